//! Finds the bill of materials of a package, a release or an installed program.

use bom::bill::{Bill, Contents};
use eval::{Evaluation, Mode};
use mirror::Address;
use run::profile::Installed;

use super::{
    AuthorLink, Call, CallRequest, Found, Project, Result, Supply, finding,
    further::Further,
    is_release_file, label, pinning,
    saved_bills::{of_package, saved},
};
use crate::tools::Tools;

/// The attribute in which a set records the contents of its packages.
const RECORDED: &str = "packageContents";

pub struct Subject {
    pub name: String,
    pub bill: Bill,
    pub installed: Option<Installed>,
}

/// Returns the packages with a name, or else all of the project. An installed program comes before
/// a built-in package, but after one of the project.
pub fn find(call: &Call, project: &Project, name: Option<&str>) -> Result<Vec<Subject>> {
    let Some(name) = name else { return packages(call, project, None) };
    if project.is_named() || Address::is_meant(name) || is_release_file(name) {
        return packages(call, project, Some(name));
    }
    let program = match Tools::find()?.filter(|it| it.tools.contains_key(name)) {
        Some(_) => Some(
            pinning::pinned(&call.machine.unattended(), project, name)?
                .ok_or(Further::InactiveTools)?,
        ),
        None => finding::installed(&call.machine, name),
    };
    if let Some(program) = program {
        if !call.unattended().defines(project, Some(name))? {
            return Ok(vec![installed(call, name, program)?]);
        }
        call.machine.frontend.warn(&format!(
            "using the project's `{name}`, which may differ from the installed one"
        ));
    }
    packages(call, &call.project_for_program(project, name)?, Some(name))
}

pub(super) fn packages(call: &Call, project: &Project, name: Option<&str>) -> Result<Vec<Subject>> {
    let release = |call: &Call, found: Found| {
        let bill = of_package(&call.evaluate_release(&found, Mode::Build)?, Some(&found));
        Ok(vec![Subject { name: found.name(), bill, installed: None }])
    };
    match name.filter(|_| project.file.is_none()) {
        Some(link) if Address::is_meant(link) => {
            let author: AuthorLink = link.parse()?;
            let call = call.trusting(&author)?;
            release(&call, call.find_release(&author.reference())?)
        }
        Some(file) if is_release_file(file) => {
            release(call, call.open_release_file(file.as_ref())?)
        }
        Some(text)
            if let Ok(reference) = text.parse()
                && !call.unattended().defines(project, name)? =>
        {
            release(call, call.find_release(&reference)?)
        }
        _ => {
            let Evaluation { roots, derivations, .. } =
                call.evaluate(project, name, Mode::Build)?.1;
            Ok(roots
                .iter()
                .map(|it| Subject {
                    name: label(it),
                    bill: Bill::new(&derivations, it),
                    installed: None,
                })
                .collect())
        }
    }
}

pub(super) fn installed(call: &Call, name: &str, program: Installed) -> Result<Subject> {
    // Earlier releases have saved no bill.
    let unchanged = || {
        let project = Project::from(&program.from);
        let attribute = &program.from.attribute;
        let (_, supply) = call.describe(&project, attribute).ok()?;
        let is_same = matches!(supply, Supply::Store { nar } | Supply::Download { nar, .. } if nar == program.nar);
        is_same.then(|| Some(packages(call, &project, Some(attribute)).ok()?.pop()?.bill))?
    };
    let bill = saved(&call.machine, &program)?
        .or_else(unchanged)
        .ok_or_else(|| Further::NoBill(name.into()))?;
    Ok(Subject { name: name.into(), bill, installed: Some(program) })
}

/// Returns the contents of a package or of its installed program. Builds nothing.
pub fn contents(
    call: &Call,
    project: &Project,
    name: &str,
    program: Option<Installed>,
) -> Option<Contents> {
    let reader = call.machine.unattended().call(CallRequest {
        may_build: false,
        only_describes: true,
        ..call.request.clone()
    });
    if let Some(program) = program {
        return Some(installed(&reader, name, program).ok()?.bill.contents());
    }
    if let Ok([only]) = packages(&reader, project, Some(name)).as_deref() {
        return Some(only.bill.contents());
    }
    let name = reader.indexed(project, name).ok()??.name;
    let (_, recorded) =
        reader.evaluate(project, Some(&format!("{RECORDED}.{name:?}")), Mode::Json).ok()?;
    serde_json::from_str(&recorded.json?).ok()
}

//! Finds the bill of materials of a package, a release or an installed program.

use bom::internal::bill::{Bill, Contents};
use eval::{Evaluation, Mode};

use run::profile::Installed;

use crate::{
    machine::{
        Call, Project, Result, Supply,
        error::extra::ExtraError,
        install::{pinning, saved_bills},
        label,
        notice::Notice,
        package_name::PackageName,
        purpose::Purpose,
        release::by_name::{OpenedRelease, open_release},
    },
    tools::Tools,
};

/// The attribute in which a set records the contents of its packages.
const RECORDED: &str = "packageContents";

/// A package or an installed program, with its bill of materials.
pub struct Subject {
    pub name: String,
    pub bill: Bill,
    pub installed: Option<Installed>,
}

/// Returns the packages with a name, or else all of the project. An installed program comes before
/// a built-in package, but after one of the project.
pub fn find(call: &Call, project: &Project, name: Option<&str>) -> Result<Vec<Subject>> {
    let Some(name) = name else { return packages(call, project, None) };
    let package = PackageName::parse(name, project.file.as_deref())?;
    if project.is_named() || matches!(package, PackageName::Link(_) | PackageName::ReleaseFile(_)) {
        return packages(call, project, Some(name));
    }
    let program = match Tools::find()?.filter(|tools| tools.tools.contains_key(name)) {
        Some(_) => Some(
            pinning::pinned(&call.machine.unattended(), project, name)?
                .ok_or(ExtraError::InactiveTools)?,
        ),
        None => pinning::started_by(&call.machine, name),
    };
    if let Some(program) = program {
        if !call.unattended().defines(project, Some(name))? {
            return Ok(vec![installed(call, name, program)?]);
        }
        call.machine.tell(Notice::ShadowsInstalled(name));
    }
    packages(call, &call.project_for_program(project, name)?, Some(name))
}

pub(crate) fn packages(call: &Call, project: &Project, name: Option<&str>) -> Result<Vec<Subject>> {
    if let Some(text) = name {
        let package = PackageName::parse(text, project.file.as_deref())?;
        let is_shadowed = matches!(package, PackageName::Release(_))
            && call.unattended().defines(project, name)?;
        if !is_shadowed && let Some(OpenedRelease { call, found }) = open_release(call, &package)? {
            let bill = saved_bills::from_evaluation(
                &call.evaluate_release(&found, Mode::Build)?,
                Some(&found),
            );
            return Ok(vec![Subject { name: found.name(), bill, installed: None }]);
        }
    }
    let (_, Evaluation { roots, derivations, .. }) = call.evaluate(project, name, Mode::Build)?;
    let subject =
        |root| Subject { name: label(root), bill: Bill::new(&derivations, root), installed: None };
    Ok(roots.iter().map(subject).collect())
}

pub(crate) fn installed(call: &Call, name: &str, program: Installed) -> Result<Subject> {
    // Earlier releases have saved no bill.
    let unchanged = || {
        let project = Project::from(&program.from);
        let attribute = &program.from.attribute;
        let (_, supply) = call.describe(&project, attribute).ok()?;
        let is_same = matches!(supply, Supply::Store { nar } | Supply::Download { nar, .. } if nar == program.nar);
        is_same.then(|| Some(packages(call, &project, Some(attribute)).ok()?.pop()?.bill))?
    };
    let bill = saved_bills::saved(&call.machine, &program)?
        .or_else(unchanged)
        .ok_or_else(|| ExtraError::NoBill(name.into()))?;
    Ok(Subject { name: name.into(), bill, installed: Some(program) })
}

/// Returns the contents of a package or of its installed program. Builds nothing.
pub fn contents(
    call: &Call,
    project: &Project,
    name: &str,
    program: Option<Installed>,
) -> Option<Contents> {
    let reader = call.unattended().with_purpose(Purpose::Describe);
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

//! Finds the bill of materials of a package, a release or an installed program.

use std::sync::Arc;

use bom::bill::{Bill, Contents};
use eval::{Evaluation, Mode, Root};
use protocol::id::NarHash;
use run::profile::Installed;
use sync::Depth;

use crate::{
    machine::{
        Call, Found, PackageOrigin, Project, Result, Supply,
        error::extra::ExtraError,
        install::{pinning, saved_bills},
        label,
        notice::Notice,
        package_name::PackageName,
        purpose::Purpose,
        release::by_name::OpenedRelease,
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
    /// The group or the publisher from which the package comes.
    pub supplier: Option<String>,
    pub(super) shipment: Shipment,
}

/// The way to the output of a bill's package.
pub(super) enum Shipment {
    Program { nar: NarHash, path: String },
    Release { root: Root, found: Box<Found> },
    Package { root: Root, evaluation: Arc<Evaluation> },
}

/// Returns the packages with a name, or else all of the project. An installed program comes before
/// a built-in package, but after one of the project.
pub fn find(call: &Call, project: &Project, name: Option<&str>) -> Result<Vec<Subject>> {
    let Some(name) = name else {
        call.refresh_for(project, Depth::Reports)?;
        return packages(call, project, None);
    };
    let package = PackageName::parse(name, project.file.as_deref())?;
    if project.is_named() || matches!(package, PackageName::Link(_) | PackageName::ReleaseFile(_)) {
        if project.builtin {
            call.refresh_once()?;
        }
        return packages(call, project, Some(name));
    }
    let program = match Tools::find()?.filter(|tools| tools.tools.contains_key(name)) {
        Some(_) => Some(
            pinning::pinned(&call.machine.unattended(), project, name)?
                .ok_or(ExtraError::InactiveTools)?,
        ),
        None => pinning::started_in_any_group(&call.machine, name),
    };
    if let Some(program) = program {
        if !call.unattended().defines(project, Some(name))? {
            return Ok(vec![installed(call, name, program)?]);
        }
        call.machine.tell(Notice::ShadowsInstalled(name));
    }

    call.refresh_for_program(project)?;
    packages(call, &call.project_for_program(project, name)?, Some(name))
}

pub(crate) fn packages(call: &Call, project: &Project, name: Option<&str>) -> Result<Vec<Subject>> {
    if let Some(text) = name
        && let package @ (PackageName::Link(_) | PackageName::ReleaseFile(_)) =
            PackageName::parse(text, project.file.as_deref())?
        && let Some(OpenedRelease { call, found }) = call.open_release(&package)?
    {
        return Ok(vec![released(&call, found)?]);
    }
    packages_in(call, &call.resolve(project, name, Mode::Build)?, name)
}

fn released(call: &Call, found: Found) -> Result<Subject> {
    let evaluation = call.evaluate_release(&found, Mode::Build)?;
    Ok(Subject {
        name: found.name(),
        bill: saved_bills::from_evaluation(&evaluation, Some(&found)),
        installed: None,
        supplier: publisher(found.publisher.as_str()),
        shipment: Shipment::Release { root: evaluation.roots[0].clone(), found: found.into() },
    })
}

fn packages_in(call: &Call, origin: &PackageOrigin, name: Option<&str>) -> Result<Vec<Subject>> {
    if let PackageOrigin::Release(reference) = origin {
        return Ok(vec![released(call, call.find_release(reference)?)?]);
    }

    let evaluation = Arc::new(call.evaluate_in(origin, name, Mode::Build)?);
    let supplier = origin.is_set().then(|| set_supplier(call)).transpose()?;
    let subject = |root| Subject {
        name: label(root),
        bill: Bill::new(&evaluation.derivations, root),
        installed: None,
        supplier: supplier.clone(),
        shipment: Shipment::Package { root: root.clone(), evaluation: evaluation.clone() },
    };
    Ok(evaluation.roots.iter().map(subject).collect())
}

/// The name `self` would mean nothing to the reader of a bill.
fn publisher(name: &str) -> Option<String> {
    (name != trust::roster::SELF).then(|| name.into())
}

/// The set of a group replaces the built-in one.
fn set_supplier(call: &Call) -> Result<String> {
    Ok(call.machine.group()?.map_or("Assize".into(), |group| group.terms().name.to_string()))
}

pub(crate) fn installed(call: &Call, name: &str, program: Installed) -> Result<Subject> {
    let group = call.machine.group_of(&program)?;
    let call = &group.as_ref().map_or(call.clone(), |group| call.in_group(group));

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
    let supplier = match PackageName::from_installed(&program) {
        Ok(PackageName::Attribute(_)) if program.from.file.is_none() => {
            group.map(|_| set_supplier(call)).transpose()?
        }
        Ok(PackageName::Release(reference)) => publisher(&reference.publisher.to_string()),
        _ => None,
    };
    let shipment = Shipment::Program { nar: program.nar, path: program.path.clone() };
    Ok(Subject { name: name.into(), bill, installed: Some(program), supplier, shipment })
}

/// Returns the time at which this machine first made the document `urn`, so that repeating a command
/// changes nothing.
pub fn first_made(call: &Call, urn: &str) -> u64 {
    let cache = call.machine.cache();
    let key = format!("time of {urn}");
    let known = cache.get(key.as_bytes()).and_then(|bytes| bytes.try_into().ok());
    known.map(u64::from_le_bytes).unwrap_or_else(|| {
        let now = attest::now();
        cache.put(key.as_bytes(), &now.to_le_bytes());
        now
    })
}

/// Returns the contents of an installed program.
pub fn installed_contents(call: &Call, name: &str, program: Installed) -> Option<Contents> {
    let reader = call.unattended().with_purpose(Purpose::Describe);
    Some(installed(&reader, name, program).ok()?.bill.contents())
}

/// Returns the contents of a package. Builds nothing.
pub(crate) fn contents(call: &Call, origin: &PackageOrigin, name: &str) -> Option<Contents> {
    let reader = call.unattended().with_purpose(Purpose::Describe);
    if let Ok([only]) = packages_in(&reader, origin, Some(name)).as_deref() {
        return Some(only.bill.contents());
    }

    let name = reader.indexed(origin, name).ok()??.name;
    let field = format!("{RECORDED}.{name:?}");
    serde_json::from_str(&reader.evaluate_in(origin, Some(&field), Mode::Json).ok()?.json?).ok()
}

//! Describes installed programs.

use node::{
    machine::package_name::PackageName,
    profile::{Installed, Selection},
};
use protocol::{name::Name, plain::escape_line};

/// Returns the version of a program, or else the first few characters of its hash.
pub fn short(program: &Installed) -> String {
    program.version.as_ref().map_or_else(|| program.nar.to_string()[..16].into(), Name::to_string)
}

/// Like [`describe`], in a store whose group may replace the built-in set.
pub fn origin(from: &Selection, group: Option<&trust::group::Document>) -> String {
    let text = describe(from);
    match (text.strip_prefix("built-in "), group) {
        (Some(package), Some(group)) if from.file.is_none() => {
            format!("{package} from the group {}", group.terms().name)
        }
        _ => text,
    }
}

/// Describes a package and its project.
pub fn describe(from: &Selection) -> String {
    if from.group().is_some() {
        return escape_line(&format!("`{}` from a further group", from.attribute));
    }
    escape_line(&match &from.file {
        Some(file) => format!("{} in {}", from.attribute, file.display()),
        None => match PackageName::parse(&from.attribute, None) {
            Ok(PackageName::Attribute(_) | PackageName::ReleaseFile(_)) => {
                format!("built-in {}", from.attribute)
            }
            _ => from.attribute.clone(),
        },
    })
}

/// The part of a first build that no package's cost includes.
pub const FIRST_USE: &str =
    "the first use of a compiler also downloads it, and takes some minutes more";

/// Describes the measured cost of building a package.
pub fn cost(cost: &node::machine::Cost) -> String {
    let time = std::time::Duration::try_from_secs_f64(cost.cpu_seconds).unwrap_or_default();
    format!(
        "about {} of CPU time and {} MiB of memory with its dependencies",
        crate::output::duration(time),
        cost.memory_mib
    )
}

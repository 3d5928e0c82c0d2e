//! Describes installed programs.

use node::profile::{Installed, Selection};
use protocol::{name::Name, plain::escape_line};

/// Returns the version of a released program, or else the first few characters of its hash.
pub fn short(program: &Installed) -> String {
    program.version.as_ref().map_or_else(|| program.nar.to_string()[..16].into(), Name::to_string)
}

/// Describes a package and its project.
pub fn describe(from: &Selection) -> String {
    escape_line(&match &from.file {
        Some(file) => format!("{} in {}", from.attribute, file.display()),
        None if from.attribute.contains('/') => from.attribute.clone(),
        None => format!("built-in {}", from.attribute),
    })
}

//! The exit codes and hints for crates as packages.

use node::{crates::CrateName, machine::error::crates::CrateError};

use super::{CliError, Code, cures::NEWER_RUST};

impl From<&CrateError> for CliError {
    fn from(error: &CrateError) -> Self {
        let with = |code| Self::new(code, error);
        match error {
            CrateError::Name { .. } => with(Code::Usage).hint("write it as in `crate:just`, `crate:just@1.40.0` or `crate:just@1.40.0:x86_64-linux`"),
            CrateError::Unknown { similar: Some(similar), .. } => with(Code::NotFound).hint(format!("write `{similar}`")),
            CrateError::Unknown { name, .. } => with(Code::NotFound).hint(format!("run `cargo search {}`; a program's crate can have another name", name.name)),
            CrateError::NoVersion { .. } => with(Code::NotFound).hint("check the name, or leave out the version to get the newest one"),
            CrateError::Yanked { .. } => with(Code::NotFound).hint("name another version, or leave it out to get the newest one"),
            CrateError::Ambiguous { name, version } => with(Code::Failed).hint(format!("remove the files `{name}-{version}.crate` from `registry/cache` in cargo's home directory")),
            CrateError::Library { name, .. } => with(Code::Failed).hint(format!("look for the crate of its program, such as `crate:{name}-cli`; for other features, write a build file with `rust.program`")),
            CrateError::NoLock { name, .. } => with(Code::Failed).hint(format!("name another version, as `crate:{name}@VERSION`, or run `cargo generate-lockfile` and `assize init` in a copy of its source")),
            CrateError::NeedsRust { name, .. } => with(Code::Failed).hint(format!("name an older version, as `crate:{name}@VERSION`")),
            CrateError::OldSet => with(Code::Failed).hint("add `--packages builtin`; for a set of your own, run `assize add packages builtin` in its directory, and add `--packages DIR`"),
            CrateError::Unlisted(name) => with(Code::NotFound).hint(format!("ask an admin to run `assize group change --add {name}`, or build it without votes with `assize build {name}`")),
            CrateError::NoGroup(name) => with(Code::NotFound).hint(format!("run `assize join LINK`, or build it without votes with `assize build {name}`")),
            CrateError::Native(name) => with(Code::Usage).hint(format!("run `assize fetch {name} -o DIR`, and start the program in `DIR/bin` yourself")),
            _ => with(Code::Failed),
        }
    }
}

/// Adds the native names of the crates for WebAssembly among `names` to the error of a build.
#[doc(hidden)]
pub fn suggest_native_crates(mut error: CliError, names: &[String]) -> CliError {
    // No other target would give the crate a newer compiler.
    if error.hint.as_ref().is_some_and(|hint| hint.starts_with(NEWER_RUST)) {
        return error;
    }

    let crates = names.iter().filter_map(|name| name.parse::<CrateName>().ok());
    for name in crates.filter(|name| !name.is_native()) {
        let advice = format!(
            "if the crate does not support WebAssembly, get its native programs with `assize build {name}:x86_64-linux -o DIR`"
        );
        error.hint = Some(error.hint.map_or(advice.clone(), |hint| format!("{hint}; {advice}")));
    }
    error
}

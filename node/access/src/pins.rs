//! The files that pin a project's programs, which those programs must not change.

pub const LOCK_FILE: &str = "assize.lock";
pub const TOOLS_FILE: &str = "assize-tools.json";
pub const TOOLS_DIRECTORY: &str = "assize-tools";

/// The names of the files and the directory that say which programs a project uses. The sandbox
/// keeps the programs that Assize runs from changing them.
pub const PIN_FILES: [&str; 3] = [LOCK_FILE, TOOLS_FILE, TOOLS_DIRECTORY];

/// The prefix of the temporary directories in which Assize prepares a file, such as one of
/// [`PIN_FILES`], before renaming it into place.
pub const STAGING_PREFIX: &str = ".assize.staging-";

pub fn is_pin_name(name: &str) -> bool {
    PIN_FILES.iter().any(|pin| pin.eq_ignore_ascii_case(name))
        || name.to_ascii_lowercase().starts_with(STAGING_PREFIX)
}

//! The files that pin a project's programs, which those programs must not change.

pub const LOCK_FILE: &str = "assize.lock";
pub const TOOLS_FILE: &str = "assize-tools.json";
pub const TOOLS_DIRECTORY: &str = "assize-tools";

/// The names of the files that say which programs a project uses. No program can change one.
pub const PIN_FILES: [&str; 3] = [LOCK_FILE, TOOLS_FILE, TOOLS_DIRECTORY];

/// Begins the name of the directory in which a command prepares such a file.
pub const STAGING_PREFIX: &str = ".assize.staging-";

pub fn is_pin_name(name: &str) -> bool {
    PIN_FILES.iter().any(|pin| pin.eq_ignore_ascii_case(name))
        || name.to_ascii_lowercase().starts_with(STAGING_PREFIX)
}

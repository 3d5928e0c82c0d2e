//! Items that only the other crates of Assize need. Any release may change them.

use crate::{Permission, WITHOUT};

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

/// Returns the permission to treat a native command as absent. `*` stands for all of them.
pub fn without(command: &str) -> Result<Permission, String> {
    match Permission::from_user("read", format!("{WITHOUT}{command}")) {
        Ok(permission) if !command.contains('/') => Ok(permission),
        _ => Err(format!("expected the name of a command or `*`, found {command:?}")),
    }
}

/// Returns the command of a permission from [`without`].
pub fn absent_command(permission: &Permission) -> Option<&str> {
    let Permission::Read(path) = permission else { return None };
    path.strip_prefix(WITHOUT)
}

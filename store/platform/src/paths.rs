//! The spellings of paths.

use std::{
    io,
    path::{Path, PathBuf},
};

pub use crate::family::paths::*;

/// `true` if a file usually has several spellings, such as `a` and `A`.
pub const IGNORES_CASE: bool = cfg!(not(target_os = "linux"));

/// The directories in a user's home that hold settings and secrets, although they have no dot.
pub const SETTINGS_IN_HOME: &[&str] = cfg_select! { windows => &["AppData", "Documents/PowerShell", "Documents/WindowsPowerShell", "OneDrive/Documents/PowerShell", "OneDrive/Documents/WindowsPowerShell"], target_os = "macos" => &["Library"], _ => &[] };

/// The directories in which shells name open files.
pub const DESCRIPTORS: [&str; 2] = ["/dev/fd", "/proc/self/fd"];

/// The extensions that make a file executable, whatever its mode is.
const EXECUTABLE: &[&str] = cfg_select! { windows => &["bat", "cmd", "com", "dll", "exe", "js", "jse", "lnk", "msc", "ps1", "vbe", "vbs", "wsf", "wsh"], _ => &[] };

pub trait Real {
    /// Returns the absolute path without symlinks, in the form that users and other programs know.
    fn real(&self) -> io::Result<PathBuf>;
}

impl Real for Path {
    fn real(&self) -> io::Result<PathBuf> {
        self.canonicalize().map(simplified)
    }
}

/// Returns an existing path with the spelling that its directory lists. Its parent must be real.
pub fn as_stored(path: &Path) -> Option<PathBuf> {
    if !path.symlink_metadata().ok()?.is_symlink() {
        return path.real().ok();
    }
    let all = path.parent()?.read_dir().ok()?.flatten().map(|it| it.path());
    all.filter(|it| folded(it) == folded(path)).max_by_key(|it| it == path)
}

/// Returns the same value for all paths that differ only in case.
pub fn folded(path: &Path) -> PathBuf {
    path.to_string_lossy().to_lowercase().to_uppercase().into()
}

/// Returns a name, or the reason why Windows would refuse it or take it for another.
pub fn windows_name(bytes: &[u8]) -> Result<&str, &'static str> {
    let name = str::from_utf8(bytes).map_err(|_| "a name that is not UTF-8")?;
    let stem = name.split('.').next().unwrap_or(name).trim_end_matches(' ').to_ascii_uppercase();
    let port = stem.strip_prefix("COM").or(stem.strip_prefix("LPT")).and_then(|it| it.parse().ok());
    if name.contains(|c| c < ' ' || r#"<>:"/\|?*"#.contains(c)) {
        Err(r#"a name with a control character, or one of <>:"/\|?*"#)
    } else if name.ends_with(['.', ' ']) {
        Err("a name that ends in a dot or a space")
    } else if matches!(port, Some('1'..='9' | '¹' | '²' | '³'))
        || ["AUX", "CON", "CONIN$", "CONOUT$", "NUL", "PRN"].contains(&&*stem)
    {
        Err("the name of a device")
    } else {
        Ok(name)
    }
}

pub fn holds_settings(path: &Path, home: &Path) -> bool {
    SETTINGS_IN_HOME.iter().any(|it| folded(&home.join(it)) == folded(path))
}

pub fn is_executable_by_name(path: &Path) -> bool {
    EXECUTABLE.iter().any(|it| path.extension().is_some_and(|found| found.eq_ignore_ascii_case(it)))
}

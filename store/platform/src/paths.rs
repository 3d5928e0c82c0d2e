//! The spellings of paths.

use std::{
    io,
    path::{Path, PathBuf},
};

pub use crate::family::paths::*;
pub use crate::names::windows_name;

/// `true` if a file usually has several spellings, such as `a` and `A`.
pub const IGNORES_CASE: bool = cfg!(not(target_os = "linux"));

/// The directories in a user's home that hold settings and secrets, although they have no dot.
pub const SETTINGS_IN_HOME: &[&str] = cfg_select! {
    windows => &[
        "AppData",
        "Documents/PowerShell",
        "Documents/WindowsPowerShell",
        "OneDrive/Documents/PowerShell",
        "OneDrive/Documents/WindowsPowerShell",
    ],
    target_os = "macos" => &["Library"],
    _ => &[],
};

/// The directories in which shells name open files.
pub const DESCRIPTORS: [&str; 2] = ["/dev/fd", "/proc/self/fd"];

/// The directory that describes the calling process on Linux.
pub const OWN_PROCESS: &str = "/proc/self";

/// The files in which Linux describes the processors and the kernel.
#[doc(hidden)]
pub const MACHINE_DESCRIPTIONS: [&str; 2] = ["/proc/cpuinfo", "/proc/version"];

/// The extensions that make a file executable, whatever its mode is.
const EXECUTABLE: &[&str] = cfg_select! {
    windows => &[
        "bat", "cmd", "com", "dll", "exe", "js", "jse", "lnk", "msc", "ps1", "vbe", "vbs", "wsf",
        "wsh",
    ],
    _ => &[],
};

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
    let siblings = path.parent()?.read_dir().ok()?.flatten().map(|entry| entry.path());
    // The exact spelling wins in a directory that has several.
    siblings.filter(|sibling| folded(sibling) == folded(path)).max_by_key(|sibling| sibling == path)
}

/// Returns the same value for all paths that differ only in case.
pub fn folded(path: &Path) -> PathBuf {
    path.to_string_lossy().to_lowercase().to_uppercase().into()
}

/// Returns `true` if `path` is one of [`SETTINGS_IN_HOME`], in any letter case.
pub fn holds_settings(path: &Path, home: &Path) -> bool {
    SETTINGS_IN_HOME.iter().any(|name| folded(&home.join(name)) == folded(path))
}

/// Returns `true` if the extension of a file is enough to make the system run or load it.
pub fn is_executable_by_name(path: &Path) -> bool {
    EXECUTABLE.iter().any(|extension| {
        path.extension().is_some_and(|found| found.eq_ignore_ascii_case(extension))
    })
}

//! Paths that are bytes, as in archives and programs.

use std::{
    borrow::Cow,
    ffi::OsStr,
    os::unix::ffi::OsStrExt as _,
    path::{Path, PathBuf},
};

/// A path below which every access fails.
pub const NOWHERE: &str = "/dev/null";

pub(crate) fn simplified(path: PathBuf) -> PathBuf {
    path
}

/// Returns a relative path with `/` between its names.
pub fn with_slashes(path: &Path) -> Cow<'_, Path> {
    path.into()
}

/// Returns `None` unless this system can have such a path.
pub fn from_bytes(bytes: &[u8]) -> Option<&Path> {
    Some(OsStr::from_bytes(bytes).as_ref())
}

/// Returns `false` if merely looking for a path would contact another machine.
pub fn is_local(_: &Path) -> bool {
    true
}

/// Returns the path that a running program means, unless it is invalid here.
pub fn from_program(bytes: &[u8]) -> Option<PathBuf> {
    from_bytes(bytes).map(Into::into)
}

pub fn to_program(path: &Path) -> PathBuf {
    path.into()
}

/// Returns the local path that an argument of a program may name.
pub use from_bytes as from_argument;

/// Gives an argument that is clearly a path the form that a program expects.
pub fn respell_argument(_: &mut std::ffi::OsString) {}

//! Paths with drives. A program sees `C:\a` as `/C:/a`.

use std::{
    borrow::Cow,
    path::{Component, Path, PathBuf, Prefix},
};

use crate::names::windows_name;

pub const NOWHERE: &str = r"C:\?";

/// The standard library adds the prefix again where a long path needs it.
pub(crate) fn simplified(path: PathBuf) -> PathBuf {
    match path.to_str().and_then(|text| text.strip_prefix(r"\\?\")) {
        Some(rest) if let Some(share) = rest.strip_prefix(r"UNC\") => format!(r"\\{share}").into(),
        Some(rest) if rest.get(1..2) == Some(":") => rest.into(),
        _ => path,
    }
}

pub fn with_slashes(path: &Path) -> Cow<'_, Path> {
    path.to_str().map_or(path.into(), |text| PathBuf::from(text.replace('\\', "/")).into())
}

pub fn from_bytes(bytes: &[u8]) -> Option<&Path> {
    str::from_utf8(bytes).ok().map(Path::new)
}

pub fn is_local(path: &Path) -> bool {
    match path.components().next() {
        Some(Component::Prefix(prefix)) => {
            matches!(prefix.kind(), Prefix::Disk(_) | Prefix::VerbatimDisk(_))
        }
        _ => true,
    }
}

/// A drive starts the path anew, because programs append an argument such as `C:\a` to their
/// directory. The result names no device, stream or other machine.
pub fn from_program(bytes: &[u8]) -> Option<PathBuf> {
    let mut text = String::new();
    for part in bytes.split_inclusive(|byte| b"/\\".contains(byte)) {
        let inner = part.strip_suffix(b"/").or(part.strip_suffix(b"\\"));
        match inner.unwrap_or(part) {
            [drive, b':'] if drive.is_ascii_alphabetic() => {
                text = format!("{}:/", char::from(*drive))
            }
            dots @ (b"." | b"..") => text += &".."[..dots.len()],
            name => text += windows_name(name).ok()?,
        }
        if inner.is_some() && !text.ends_with('/') {
            text.push('/');
        }
    }
    Some(text.into())
}

pub fn to_program(path: &Path) -> PathBuf {
    format!("{}{}", if path.is_absolute() { "/" } else { "" }, with_slashes(path).display()).into()
}

pub fn from_argument(bytes: &[u8]) -> Option<&Path> {
    let plain = if let [b'/', _, b':', b'/', ..] = bytes { &bytes[1..] } else { bytes };
    from_bytes(plain).filter(|path| is_local(path))
}

/// Patterns such as `\.` and `src\.` can name files too, and must stay.
pub fn respell_argument(argument: &mut std::ffi::OsString) {
    let path = Path::new(argument);
    let bytes = argument.as_encoded_bytes();
    if !bytes.contains(&b'\\') || !is_local(path) {
        return;
    }
    let is_path = if path.is_absolute() {
        path.ancestors().any(|ancestor| ancestor.parent().is_some() && ancestor.exists())
    } else {
        !path.has_root() && !bytes.ends_with(br"\.") && path.file_name().is_some() && path.exists()
    };
    if is_path {
        *argument = to_program(path).into();
    }
}

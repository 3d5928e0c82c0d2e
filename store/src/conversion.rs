//! Changes to a file during packing. They undo what Git does to a checkout on some systems.

use protocol::glob::Glob;

/// The form in which a file is archived, whatever form it has on disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Conversion {
    Executable,
    NotExecutable,
    /// The content is the target.
    Symlink,
    /// CRLF becomes LF.
    UnixLines,
}

impl Conversion {
    /// Returns the pattern that makes [`pack`](crate::pack) convert the file at `path`. It matches
    /// nothing, so it can be kept with the patterns that a source excludes.
    pub fn pattern(self, path: &[u8]) -> Glob {
        Glob::new(format!("./{self:?}/{}", blake3::hash(path))).expect("a hash is short")
    }

    pub fn unix_lines(bytes: &[u8]) -> Vec<u8> {
        let kept = (0..bytes.len()).filter(|at| !bytes[*at..].starts_with(b"\r\n"));
        kept.map(|at| bytes[at]).collect()
    }
}

/// The opposite of [`Conversion::UnixLines`]. It is no variant, because programs match that enum.
#[doc(hidden)]
pub struct DosLines;

impl DosLines {
    /// Like [`Conversion::pattern`].
    pub fn pattern(path: &[u8]) -> Glob {
        Glob::new(format!("./DosLines/{}", blake3::hash(path))).expect("a hash is short")
    }

    /// Turns each LF that stands alone into CRLF.
    pub fn convert(bytes: &[u8]) -> Vec<u8> {
        let mut converted = Vec::with_capacity(bytes.len());
        for byte in bytes {
            if *byte == b'\n' && converted.last() != Some(&b'\r') {
                converted.push(b'\r');
            }
            converted.push(*byte);
        }
        converted
    }
}

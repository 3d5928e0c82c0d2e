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

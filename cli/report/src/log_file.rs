//! A log file of limited size.

use std::{
    fs::{File, OpenOptions},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

/// Maximum size of the file, in bytes. A larger file is renamed to `FILE.1`, and a new one is
/// started.
const LOG_BYTES_MAX: u64 = 8 << 20;

pub struct LogFile {
    path: PathBuf,
    file: File,
    len: u64,
}

impl LogFile {
    /// Opens a log file for appending.
    pub fn open(path: &Path) -> io::Result<Self> {
        let file = OpenOptions::new().append(true).create(true).open(path)?;
        let len = file.metadata()?.len();
        Ok(Self { path: path.to_owned(), file, len })
    }

    /// Writes a line. Errors are ignored, because a node must not stop if its log cannot be
    /// written.
    pub fn write(&mut self, line: &str) {
        if self.len > LOG_BYTES_MAX {
            let mut before = self.path.clone().into_os_string();
            before.push(".1");
            let renamed = platform::files::rename(&self.path, before);
            if let Ok(new) = renamed.and_then(|()| Self::open(&self.path)) {
                *self = new;
            }
        }
        let line = format!("{line}\n");
        if self.file.write_all(line.as_bytes()).is_ok() {
            self.len += line.len() as u64;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn full_log_file_is_rotated() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("log");
        let line = "x".repeat(1 << 20);
        for _ in 0..2 {
            let mut log = LogFile::open(&path).unwrap();
            (0..15).for_each(|_| log.write(&line));
        }
        let len = |path: &Path| std::fs::metadata(path).unwrap().len();
        let before = dir.path().join("log.1");
        assert!(
            len(&path) <= LOG_BYTES_MAX + (2 << 20)
                && (LOG_BYTES_MAX..=LOG_BYTES_MAX + (2 << 20)).contains(&len(&before))
        );
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 2);
    }
}

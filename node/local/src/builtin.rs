//! Writes the packages embedded in this program to disk, where the evaluator can read them.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use platform::files::{Readers, temporary_in};

use crate::{
    cache::{Cache, set_used},
    tree::{self, Tree},
};

/// The files of a project, each with its relative path and its content. None of the files is
/// executable.
#[derive(Debug, Clone, Copy, Default)]
pub struct Files(pub &'static [(&'static str, &'static [u8])]);

impl Files {
    /// Returns a directory in the cache that contains these files. Each version of the
    /// files has its own directory, so that several versions of the program can share the cache.
    pub fn in_cache(self, cache: &Cache) -> io::Result<PathBuf> {
        let mut hasher = blake3::Hasher::new();
        for part in self.0.iter().flat_map(|(path, content)| [path.as_bytes(), content]) {
            hasher.update(&(part.len() as u64).to_le_bytes()).update(part);
        }
        let directory = cache.trees().join(format!("builtin-{:.16}", hasher.finalize().to_hex()));
        set_used(&directory);
        self.write(&directory)?;
        Ok(directory)
    }

    /// Writes the files that are missing from `directory` or have changed. Nothing is synced,
    /// because the next call repairs the effects of a crash.
    pub fn write(self, directory: &Path) -> io::Result<()> {
        for (path, content) in self.0 {
            let path = directory.join(path);
            let has_length = fs::metadata(&path).is_ok_and(|m| m.len() == content.len() as u64);
            if has_length && fs::read(&path).is_ok_and(|found| found == *content) {
                continue;
            }
            fs::create_dir_all(path.parent().unwrap_or(directory))?;
            // Create the temporary file at the top level. In a subdirectory, it would change a
            // source's hash.
            let mut file = temporary_in(directory, Readers::Default)?;
            file.write_all(content)?;
            platform::files::replace(file, path)?;
        }
        Ok(())
    }
}

/// Unpacks the built-in set of an earlier release from its archive, compressed with Zstandard.
pub fn unpack_released(cache: &Cache, compressed: &[u8]) -> io::Result<Tree> {
    let scratch = tree::scratch(cache)?;
    let path = scratch.path().join("set.nar");
    zstd::stream::copy_decode(compressed, fs::File::create(&path)?)?;
    Tree::unpack(cache, &store::Archive::open(&path).map_err(io::Error::other)?)
}

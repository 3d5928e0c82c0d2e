//! Writes the packages embedded in this program to disk, where the evaluator can read them.

use std::{
    fs,
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use platform::files::{Readers, temporary_in};
use store::Assembly;

use crate::{
    cache::{Cache, set_used},
    originals,
    tree::{Packed, Tree},
};

/// The files of a project, each with its relative path and its content. None of the files is
/// executable.
#[derive(Debug, Clone, Copy, Default)]
pub struct Files(pub &'static [(&'static str, &'static [u8])]);

impl Files {
    /// Returns a directory in the cache that contains these files. Each version of the
    /// files has its own directory, so that several versions of the program can share the cache.
    pub fn in_cache(self, cache: &Cache) -> io::Result<PathBuf> {
        let files = self.assembly()?;
        let nar = files.write(&[], io::sink())?.nar;
        let directory = cache.trees().join(format!("builtin-{:.16}", nar.to_hex()));
        set_used(&directory);
        self.write(&directory)?;
        originals::keep(cache, &directory, &nar, |to| files.write(&[], to).map(drop))?;
        Ok(directory)
    }

    pub fn assembly(self) -> io::Result<Assembly<'static>> {
        let mut all = Assembly::default();
        self.0.iter().try_for_each(|(path, content)| all.add(path, Assembly::file(content)))?;
        Ok(all)
    }

    /// Writes the files that are missing from `directory` or have changed. Nothing is synced,
    /// because the next call repairs the effects of a crash.
    pub fn write(self, directory: &Path) -> io::Result<()> {
        for (path, content) in self.0 {
            let path = directory.join(path);
            let has_length =
                fs::metadata(&path).is_ok_and(|metadata| metadata.len() == content.len() as u64);
            if has_length && fs::read(&path).is_ok_and(|found| found == *content) {
                continue;
            }
            fs::create_dir_all(path.parent().unwrap_or(directory))?;

            let mut file = temporary_in(directory, Readers::Default)?;
            file.write_all(content)?;
            platform::files::replace(file, path)?;
        }
        Ok(())
    }
}

/// Unpacks the built-in set of an earlier release from its archive, compressed with Zstandard.
pub fn unpack_released(cache: &Cache, compressed: &[u8]) -> io::Result<Tree> {
    Tree::unpack(
        cache,
        &Packed::new(cache, |to| zstd::stream::copy_decode(compressed, to))?.archive,
    )
}

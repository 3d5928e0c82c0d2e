//! The version of a store's directory. It covers the files that have no version of their own.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    path::Path,
};

use protocol::format::Format;

use crate::{
    disk::{self, DiskError, IoContext as _},
    home::Home,
    journal::segment_path,
    marks, roots,
};

const FORMAT: Format = Format { name: "store", version: 5 };

/// The version of a store that needs no further group. Earlier releases can open such a store.
const ONE_GROUP_VERSION: u64 = 4;

const FILE: &str = "version";

/// The layouts that this version can open.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Layout {
    /// Version 1, in which all builds were public. Opening the store turns it into version 2.
    Public,
    /// Version 2, or a new store.
    Unnumbered,
    /// Version 3, whose marks have names that are invalid on Windows.
    Colons,
    Current,
}

impl Layout {
    /// Returns the layout of the store in `root`. Fails if it has a later version.
    pub fn read(root: &Path) -> Result<Self, DiskError> {
        let path = root.join(FILE);
        let mut label = Vec::new();
        match File::open(&path).and_then(|file| file.take(64).read_to_end(&mut label)) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                let home = Home::new(root);
                let is_public = segment_path(&home.journal, 1).exists() && !home.shared.exists();
                Ok(if is_public { Self::Public } else { Self::Unnumbered })
            }
            read => {
                read.and_then(|_| Ok(FORMAT.check_label(&label)?)).context("read", &path)?;
                Ok(if label.starts_with(b"assize store 3") { Self::Colons } else { Self::Current })
            }
        }
    }

    /// Renames the marks of the store in `root`, and records that it needs no further migration.
    pub fn set_current(root: &Path) -> Result<(), DiskError> {
        marks::migrate(&Home::new(root).shared)?;
        if roots::directory(root).exists() {
            let _lock = roots::lock(root)?;
            for entry in disk::list(&roots::directory(root))? {
                if entry.path().is_dir() {
                    marks::migrate(&entry.path())?;
                }
            }
        }
        Self::set_further_groups(root, false)
    }

    /// Records whether earlier releases must refuse a migrated store. They would take a further
    /// group's programs for those of the first.
    #[doc(hidden)]
    pub fn set_further_groups(root: &Path, has_further_groups: bool) -> Result<(), DiskError> {
        let version = if has_further_groups { FORMAT.version } else { ONE_GROUP_VERSION };
        let path = root.join(FILE);
        let write = || {
            let mut file = tempfile::NamedTempFile::new_in(Home::new(root).tmp)?;
            writeln!(file, "assize {} {version}", FORMAT.name)?;
            disk::sync_file(file.as_file())?;
            platform::files::replace(file, &path).map(drop)
        };
        write().context("write", &path)
    }
}

//! Remembers which archives a store has for its group, in empty files below `stock/`.
//!
//! ```text
//! spared/NAME/nar-…                      garbage collection keeps these archives
//! {steps,outputs,sources}/nar-…          the role of an archive in the group's sets
//! repeated/nar-…                         a rebuilder has last used the archive at the file's time
//! ```
//!
//! Marks are only added while a set is in use. An output thus stays protected when its votes cease
//! to count for a while, as they do after the group's document has expired.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File},
    io,
    path::{Path, PathBuf},
    time::SystemTime,
};

use protocol::id::NarHash;

use crate::{
    DiskError,
    disk::{self, IoContext as _},
    marks,
};

const REPEATED: &str = "repeated";

/// The reason why a group needs an archive. If it has several, the greatest applies.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Role {
    /// Only builders need the archive, and they can make it again.
    Step,
    /// Users download the archive.
    Output,
    /// A package set or a fetched file, which nobody can build.
    Source,
}

impl Role {
    const ASCENDING: [Self; 3] = [Self::Step, Self::Output, Self::Source];

    fn directory(self) -> &'static str {
        match self {
            Self::Step => "steps",
            Self::Output => "outputs",
            Self::Source => "sources",
        }
    }
}

pub struct RetentionMarks(PathBuf);

impl RetentionMarks {
    pub fn new(home: &Path) -> Self {
        Self(home.join("stock"))
    }

    pub fn path(&self) -> &Path {
        &self.0
    }

    pub fn add(&self, role: Role, nars: impl IntoIterator<Item = NarHash>) -> io::Result<()> {
        mark(&self.0.join(role.directory()), nars)
    }

    pub fn roles(&self) -> Result<BTreeMap<NarHash, Role>, DiskError> {
        let mut roles = BTreeMap::new();
        for role in Role::ASCENDING {
            let nars = marked(&self.0.join(role.directory()))?;
            roles.extend(nars.into_iter().map(|nar| (nar, role)));
        }
        Ok(roles)
    }

    /// Notes that a rebuilder has just used or made these archives, for an action of another builder.
    pub fn touch_repeated(&self, nars: impl IntoIterator<Item = NarHash>) -> io::Result<()> {
        let directory = self.0.join(REPEATED);
        fs::create_dir_all(&directory)?;
        for nar in nars {
            File::create(marks::path(&directory, &nar))?.set_modified(SystemTime::now())?;
        }
        Ok(())
    }

    pub fn is_repeated(&self, nar: &NarHash) -> bool {
        marks::path(&self.0.join(REPEATED), nar).exists()
    }

    /// Returns the archives of [`RetentionMarks::touch_repeated`], with the times of their last use.
    pub fn repeated(&self) -> Result<BTreeMap<NarHash, SystemTime>, DiskError> {
        let mut used = BTreeMap::new();
        if self.0.join(REPEATED).exists() {
            disk::walk(&self.0.join(REPEATED), &mut |path, metadata| {
                used.extend(
                    path.file_name()
                        .and_then(marks::parse::<NarHash>)
                        .zip(metadata.modified().ok()),
                );
            })?;
        }
        Ok(used)
    }

    /// Drops the marks of a step that has left the store. Each set has thousands of steps.
    pub(crate) fn forget_step(&self, nar: &NarHash) {
        // Most archives have no such mark, and a remaining one is still true.
        for directory in [Role::Step.directory(), REPEATED] {
            let _ = fs::remove_file(marks::path(&self.0.join(directory), nar));
        }
    }

    /// Adds archives to a list that garbage collection spares. They need not be in the store yet.
    pub fn spare(&self, list: &str, nars: impl IntoIterator<Item = NarHash>) -> io::Result<()> {
        mark(&self.lists().join(list), nars)
    }

    /// Removes all other lists of spared archives.
    pub fn retain_lists(&self, kept: &BTreeSet<String>) -> Result<(), DiskError> {
        if !self.lists().exists() {
            return Ok(());
        }
        for list in disk::list(&self.lists())? {
            if !kept.contains(&*list.file_name().to_string_lossy()) {
                fs::remove_dir_all(list.path()).context("remove", &list.path())?;
            }
        }
        Ok(())
    }

    pub fn list(&self, name: &str) -> Result<BTreeSet<NarHash>, DiskError> {
        marked(&self.lists().join(name))
    }

    pub(crate) fn spared(&self) -> Result<BTreeSet<NarHash>, DiskError> {
        marked(&self.lists())
    }

    fn lists(&self) -> PathBuf {
        self.0.join("spared")
    }
}

fn mark(directory: &Path, nars: impl IntoIterator<Item = NarHash>) -> io::Result<()> {
    fs::create_dir_all(directory)?;
    for nar in nars {
        File::options().append(true).create(true).open(marks::path(directory, &nar))?;
    }
    Ok(())
}

fn marked(directory: &Path) -> Result<BTreeSet<NarHash>, DiskError> {
    let mut nars = BTreeSet::new();
    if directory.exists() {
        disk::walk(directory, &mut |path, _| {
            nars.extend(path.file_name().and_then(marks::parse::<NarHash>));
        })?;
    }
    Ok(nars)
}

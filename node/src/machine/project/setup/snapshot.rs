//! The files of a project that has no build file yet.

use std::path::{Path, PathBuf};

use eval::{BUILD_FILE, Mode, Request};
use local::{
    document,
    ignored::Checkout,
    tree::{Packed, Tree},
};
use protocol::{glob::Glob, name::Name, text};
use store::{Archive, Assembly};

use super::FILE_BYTES_MAX;
use crate::{
    archives::files,
    machine::{Call, PackageOrigin, Result, notice::Notice},
    sets::Origin,
};

const LOCK_FILE: &str = "Cargo.lock";

/// The tracked files of a directory. Reading them follows no symlink out of a foreign source.
pub(super) struct Snapshot {
    pub(super) directory: PathBuf,
    packed: Packed,
    /// The paths and the texts of lock files that Git ignores, or that Cargo has just written.
    untracked_locks: Vec<(String, String)>,
}

impl Snapshot {
    pub(super) fn new(call: &Call, directory: &Path) -> Result<Self> {
        // A module of a crate may also be called `target`, so only the top one is left out.
        let mut exclude =
            Vec::from_iter(["target", "**/node_modules"].into_iter().flat_map(Glob::new));
        exclude.extend(
            Checkout::new(directory)
                .without(Some(call.machine.written()))
                .omitted(directory, &exclude)?,
        );
        call.machine.create_home()?;
        let packed = Packed::from_path(call.machine.cache(), directory, &exclude)?;
        Ok(Self { directory: directory.into(), packed, untracked_locks: Vec::new() })
    }

    pub(super) fn archive(&self) -> &Archive {
        &self.packed.archive
    }

    pub(super) fn paths(&self) -> impl Iterator<Item = String> {
        files(self.archive()).map(|(path, _)| path)
    }

    pub(super) fn read(&self, path: &str) -> Option<String> {
        if let Some((_, text)) = self.untracked_locks.iter().find(|(known, _)| known == path) {
            return Some(text.clone());
        }
        match Assembly::part(self.archive(), path.as_bytes())? {
            Assembly::File { content, .. } if content.len() as u64 <= FILE_BYTES_MAX => {
                Some(text::decode_lossy(content).into_owned())
            }
            _ => None,
        }
    }

    /// Returns the text of a workspace's lock file, or an empty one.
    pub(super) fn lock(&self, workspace: &str) -> String {
        self.read(&join(workspace, LOCK_FILE)).unwrap_or_default()
    }

    /// Adds the untracked lock file of the user's own workspace. If there is none and `may_create`
    /// is set, Cargo writes it. A failure is only reported, because the build will repeat its hint.
    pub(super) fn add_lock(
        &mut self,
        call: &Call,
        workspace: &str,
        may_create: bool,
    ) -> Result<()> {
        let path = join(workspace, LOCK_FILE);
        if call.request.authorship.publisher().is_some() || self.read(&path).is_some() {
            return Ok(());
        }
        let file = self.directory.join(&path);
        if may_create && file.symlink_metadata().is_err() {
            let manifest = file.with_file_name("Cargo.toml");
            match call.fetching(move |config, scratch| {
                fetch::project::generate_lock(&manifest, config, scratch)
            }) {
                Ok(_) => call.machine.tell(Notice::LockedCrates),
                Err(cause) => call.machine.tell(Notice::CratesNotLocked(&cause)),
            }
        }
        let text = document::read(&file, FILE_BYTES_MAX)?;
        self.untracked_locks.extend(text.map(|text| (path, text)));
        Ok(())
    }

    /// Returns the request that evaluates these files with a build file and the built-in packages.
    pub(super) fn request(&self, call: &Call, build_file: &str, mode: Mode) -> Result<Request> {
        let mut all = Assembly::from(self.archive());
        all.add(BUILD_FILE, Assembly::file(build_file.as_bytes()))?;
        for (path, text) in &self.untracked_locks {
            all.add(path, Assembly::file(text.as_bytes()))?;
        }
        let tree = Tree::assemble(call.machine.cache(), &all)?;
        let name = Name::new("packages").expect("the name is valid");
        let pin = call.pin_newest(&name, &Origin::Builtin)?;
        call.request_in(
            &PackageOrigin::Project(crate::machine::origin::BuildFile::in_directory(
                tree.path.clone(),
            )),
            Some([(name, pin)].into()),
            None,
            mode,
        )
    }
}

/// Joins two paths in a snapshot, whose top is the empty path.
pub(super) fn join(directory: &str, name: &str) -> String {
    if directory.is_empty() { name.into() } else { format!("{directory}/{name}") }
}

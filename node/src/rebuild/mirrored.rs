//! Takes actions and their sources from mirrors, where a job has left them (SPEC §25.8).
//!
//! A member has often built a part of the same project in private. A rebuilder refuses actions with
//! private inputs, because their results could reveal those inputs. Whatever follows from the files
//! on a mirror is no secret, however, so this module shares it first.

use std::collections::BTreeSet;

use attest::sharing;
use mirror::Mirrors;
use protocol::{
    action::Action,
    id::{ActionId, NarHash},
    message::KnownAction,
    output::Output,
};
use store::{LookupError, Store};

/// Maximum length of a chain of private builds that is compared with the mirrors.
const DEPTH_MAX: usize = 256;

/// A search for private archives that any reader of the mirrors can download or build.
pub(super) struct Disclosure<'d> {
    store: &'d Store,
    mirrors: &'d Mirrors,
    visited: BTreeSet<NarHash>,
}

impl<'d> Disclosure<'d> {
    pub(super) fn new(store: &'d Store, mirrors: &'d Mirrors) -> Self {
        Self { store, mirrors, visited: BTreeSet::new() }
    }

    /// Shares those private inputs of an action that follow from the mirrors' files.
    pub(super) fn share_inputs(&mut self, action: &Action) -> Result<(), LookupError> {
        for nar in action.inputs() {
            if let Ok(file) = self.store.nar_path(nar).metadata() {
                self.share_archive(Output { nar: *nar, size: file.len() }, 0)?;
            }
        }
        Ok(())
    }

    /// Returns `true` if the archive is shared now.
    fn share_archive(&mut self, archive: Output, depth: usize) -> Result<bool, LookupError> {
        if self.store.is_shared_nar(&archive.nar) {
            return Ok(true);
        }
        if depth > DEPTH_MAX || !self.visited.insert(archive.nar) {
            return Ok(false);
        }

        for producer in self.store.producers(&archive.nar)? {
            self.share_build(&producer, depth)?;
        }
        if self.store.is_shared_nar(&archive.nar) {
            return Ok(true);
        }

        // Anyone may know a hash, so only the whole download proves that a mirror has the content.
        Ok(self.mirrors.archive(self.store, archive, &|_| ())?)
    }

    /// Shares a build of this machine if the mirrors have its action, and lead to all its inputs.
    fn share_build(&mut self, id: &ActionId, depth: usize) -> Result<(), LookupError> {
        let Some(built) = self.store.realisation(id)? else { return Ok(()) };
        // The action of a fetch is only a hash, from which nothing follows.
        let Some(KnownAction { action: action @ Action::Build(_), sizes, .. }) =
            self.mirrors.action(id)
        else {
            return Ok(());
        };

        for (nar, size) in action.inputs().zip(sizes) {
            if !self.share_archive(Output { nar: *nar, size }, depth + 1)? {
                return Ok(());
            }
        }
        Ok(sharing::share(self.store, &action, &built.outputs)?)
    }
}

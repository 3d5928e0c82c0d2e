//! The released interface for a group's admins and members. It forwards to `admin` and `member`.

use std::{path::Path, sync::Arc, time::Duration};

use attest::key::KeyFile;
use protocol::{key::AttesterKey, name::Name};
use store::Store;
use trust::group::Document;

pub use crate::{
    admin::drafting::{Changes, Member},
    member::{
        builds::GroupBuild,
        pushing::{Archives, Pushed},
    },
};
use crate::{
    admin::{Admin, drafting::Additions},
    machine::{Call, Machine, Result},
    member::{
        builder_keys,
        builds::{self, GroupWork},
        pushing::{self, PushOptions},
        statements,
    },
};

impl Call {
    /// Returns the next version of the store's group, or else version 1 of a new group. Shares a
    /// new package set.
    pub fn draft_group(&self, changes: &Changes) -> Result<Document> {
        Admin::open(self)?.draft(changes, &Additions::default())
    }

    /// Returns the version that a draft would replace, if the store has it. Fails unless this
    /// machine is an admin of either one, or if another draft has already replaced that version.
    pub fn predecessor(&self, draft: &Document) -> Result<Option<Document>> {
        Admin::open(self)?.predecessor(draft)
    }

    pub fn sign_group(&self, draft: &mut Document) -> Result<()> {
        Admin::open(self)?.sign(draft)
    }

    /// Builds what `member`, or else this machine, has not voted for. `only` replaces the
    /// attributes in the document.
    pub fn build_group(
        &self,
        member: Option<&Name>,
        only: &[String],
        time: Option<Duration>,
        jobs: Option<usize>,
    ) -> Result<GroupBuild> {
        builds::build(self, &GroupWork { member, only, time, jobs, publish: &|| {} })
    }

    /// Updates a mirror. `builder` is a key from [`Machine::create_builder`]. It signs the shared
    /// builds and the releases instead of this machine's key.
    pub fn push(
        &self,
        place: &Path,
        archives: Option<Archives>,
        builder: Option<KeyFile>,
    ) -> Result<Pushed> {
        pushing::push(self, place, PushOptions { archives, builder, ..PushOptions::default() })
    }

    /// Adds the feeds of all voters to the site in `directory`.
    pub fn push_feeds(&self, store: &Arc<Store>, directory: &Path) -> Result<()> {
        pushing::push_feeds(self, store, directory)
    }
}

impl Machine {
    /// Creates the key of a builder without a disk, and makes `place` its home.
    pub fn create_builder(&self, place: &Path, key_file: &Path) -> Result<AttesterKey> {
        builder_keys::create(self, place, key_file)
    }

    /// Returns the group's version if this machine is a member, and must acknowledge it.
    pub fn unacknowledged(&self, store: &Store) -> Result<Option<Document>> {
        statements::unacknowledged(self, store)
    }
}

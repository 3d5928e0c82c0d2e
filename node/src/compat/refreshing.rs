//! Released programs never refresh the group themselves, so their calls do it in each operation
//! that needs the group, at most twice a minute.

use std::sync::Arc;

use store::Store;
use sync::Depth;
use trust::group::Document;

use crate::machine::{Call, Project, Result};

impl Call {
    /// Asks all mirrors and nodes for new versions and votes, unless this machine has just done so.
    pub fn ask_mirrors(&self, store: &Arc<Store>) -> Result<()> {
        self.refresh_unless_recent(store, self.request.depth)
    }

    /// Like [`crate::Machine::group`], but asks the mirrors first.
    pub fn latest_group(&self) -> Result<Option<Document>> {
        if self.machine.group()?.is_some() {
            self.ask_mirrors(&self.machine.store()?)?;
        }
        self.machine.group()
    }

    /// Begins a released operation that needs the group. Does nothing in Assize's own commands.
    pub(crate) fn refresh_for_released_caller(&self) -> Result<()> {
        if !self.request.refreshes_itself || self.machine.group()?.is_none() {
            return Ok(());
        }
        self.refresh_unless_recent(&self.machine.store()?, Depth::Reports)
    }

    /// Like [`Call::refresh_for_released_caller`], for an operation on a project.
    pub(crate) fn refresh_for_released_project(&self, project: &Project) -> Result<()> {
        if !self.request.refreshes_itself || !project.means_set() {
            return Ok(());
        }
        // The caller may go on to count single votes.
        self.latest_group().map(drop)
    }
}

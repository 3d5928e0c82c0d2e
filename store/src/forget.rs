//! Removes all evidence about one key. This is the only operation that removes facts from the
//! journal.

use std::{io, sync::PoisonError};

use protocol::key::AttesterKey;

use crate::{
    Notice, OpenError, RebuildReason, Store,
    backend::{Backend, LocalBackend},
    fact::Fact,
    index::buffer::BufferedIndex,
    journal::{Journal, recover},
    open, signed_heads,
};

impl Store {
    /// Removes an attester's feed and all proofs against its key, and reclaims the disk space.
    /// Takes time proportional to the length of the journal. Nothing can be recorded in the
    /// meantime.
    ///
    /// The caller must have stopped following the attester, and must never remove its own feed:
    /// restarting a feed is an equivocation.
    ///
    /// Returns any journal problems that were found and repaired.
    ///
    /// # Errors
    ///
    /// If this fails, the store must be reopened, and the evidence may still be present.
    pub fn forget(&self, attester: &AttesterKey) -> Result<Vec<Notice>, OpenError> {
        match &self.backend {
            Backend::Local(local) => local.forget(attester),
            Backend::Remote(client) => Ok(client.forget(attester)?),
        }
    }
}

impl LocalBackend {
    pub(crate) fn forget(&self, attester: &AttesterKey) -> Result<Vec<Notice>, OpenError> {
        let mut heads = self.heads.lock().unwrap_or_else(PoisonError::into_inner);
        signed_heads::remove(&self.home, attester)?;
        let mut journal = self.journal.exclusive();
        let mut index = self.index.write().unwrap_or_else(PoisonError::into_inner);
        // Close and discard the index before the locations of the facts change.
        *index = None;
        let mut notices = Vec::new();
        match self.rewrite_without(attester, &mut notices) {
            Ok((recovered, new)) => {
                journal.replace(recovered);
                *index = Some(new);
            }
            Err(e) => {
                // The last segment may have been replaced, so prevent any more writes to the old
                // file.
                journal.refuse_writes(io::Error::other("evidence could not be removed"));
                return Err(e);
            }
        }
        heads.remove(attester);
        let mut changed = self.changed_feeds.lock().unwrap_or_else(PoisonError::into_inner);
        changed.insert(*attester);
        self.announce_change();
        // This operation always rebuilds the index, so the rebuild is not worth reporting.
        notices.retain(|notice| !matches!(notice, Notice::IndexRebuilt { .. }));
        Ok(notices)
    }

    fn rewrite_without(
        &self,
        attester: &AttesterKey,
        notices: &mut Vec<Notice>,
    ) -> Result<(Journal, BufferedIndex), OpenError> {
        let (dir, id) = (self.journal.dir(), self.journal.id());
        let keep = |payload: &[u8]| !matches!(Fact::from_bytes(payload), Ok(Fact::Evidence(e)) if e.attester() == *attester);
        open::discard_index(&self.home)?;
        for segment in recover::segments(dir)? {
            // Without this copy, the corrupted part would be lost.
            let saved = recover::save_if_damaged(dir, segment, &self.home.quarantine)?;
            notices.extend(saved.map(|saved| Notice::SegmentRewritten { segment, saved }));
            recover::filter(dir, segment, id, &self.home.tmp, keep)?;
        }
        open::recover(&self.home, Some(RebuildReason::Requested), notices)
    }
}

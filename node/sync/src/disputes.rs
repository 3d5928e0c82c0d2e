//! Remembers the disputes in the members' reports, which a later report could leave out (SPEC §26.4).

use std::{collections::BTreeSet, fs, sync::Arc};

use attest::{feed_checkpoint, group::Membership, judgement::TrustState};
use local::records::Records;
use protocol::id::ActionId;
use store::Store;
use trust::results::{self, DISPUTED_MAX, Report};

use crate::{GroupClient, Result, checkpoints::Gaps};

/// Maximum number of remembered disputes. At this number, the client uses no signed result.
pub(crate) const REMEMBERED_MAX: usize = 4 * DISPUTED_MAX;

const RECORD: &str = "actions";

impl GroupClient {
    fn disputes_file(&self) -> Records {
        Records(feed_checkpoint::directory(&self.files.home).join("disputed.json"))
    }

    fn change_disputes(&self, change: impl FnOnce(&mut BTreeSet<ActionId>)) -> Result<()> {
        fs::create_dir_all(feed_checkpoint::directory(&self.files.home))?;
        let file = self.disputes_file();
        Ok(file.change(|records| change(records.entry(RECORD.into()).or_default()))?)
    }

    /// Adds the disputes of some reports to the remembered ones, and returns them all.
    pub(crate) fn remember_disputes<'r>(
        &self,
        reports: impl IntoIterator<Item = &'r Report>,
    ) -> Result<BTreeSet<ActionId>> {
        let mut known: BTreeSet<ActionId> =
            self.disputes_file().read_or_discard()?.remove(RECORD).unwrap_or_default();

        let listed = reports.into_iter().flat_map(|report| &report.disputed).flatten();
        let new = listed.filter(|action| !known.contains(action));
        let new = Vec::from_iter(new.take(REMEMBERED_MAX.saturating_sub(known.len())));
        if !new.is_empty() {
            self.change_disputes(|saved| saved.extend(new.iter().copied()))?;
            known.extend(new);
        }
        Ok(known)
    }

    /// Forgets the disputes about which all votes are known, and agree.
    pub(crate) fn forget_ended_disputes(
        &self,
        store: &Arc<Store>,
        group: &Membership,
        trust: &TrustState,
    ) -> Result<()> {
        let known = self.remember_disputes([])?;
        if known.is_empty() {
            return Ok(());
        }

        let excerpts = self.muted().excerpts(Some(group), store, Gaps::Doubted)?;
        let mut ended = BTreeSet::new();
        for action in known {
            let Some(light) = excerpts.as_ref().and_then(|feeds| feeds.claims(&action)) else {
                continue;
            };
            if !results::is_disputed(
                trust.voters(),
                &action,
                store.claims(&action)?.iter().chain(&light),
            ) {
                ended.insert(action);
            }
        }

        if ended.is_empty() {
            return Ok(());
        }
        self.change_disputes(|saved| saved.retain(|action| !ended.contains(action)))
    }
}

//! Notices when voters begin or cease to disagree.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use attest::judgement::TrustState;
use protocol::{
    id::{ActionId, GroupId},
    key::AttesterKey,
};
use serde::{Deserialize, Serialize};
use store::Store;
use trust::{
    audit::{Dispute, Severity},
    ledger::ActionClaim,
    roster::Roster,
};

use crate::machine::{Call, Result};

#[derive(Default)]
pub struct DisputeMonitor {
    /// The current disagreements. Unknown keys do not count, because anyone can create them.
    pub disputes: BTreeMap<ActionId, Dispute>,
    revision: Option<[u8; 32]>,
    roster: Roster,
    /// The group's version, while it has a rule that is not agreed.
    unagreed: Option<GroupId>,
}

/// The part of the store that has been examined. It is in the cache, so it outlasts the node.
#[derive(Default, Serialize, Deserialize)]
struct Progress {
    /// Number of examined entries in each voter's feed.
    examined: BTreeMap<AttesterKey, u64>,
    /// The action that this machine had executed last.
    last_build: Option<ActionId>,
    disputes: BTreeSet<ActionId>,
}

impl DisputeMonitor {
    /// Updates [`DisputeMonitor::disputes`]. Returns the voters, unless nothing can have changed.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<TrustState>> {
        let revision = store.revision()?;
        let roster = call.attesters()?;
        let unagreed = call.machine.group_files().open_change()?.map(|change| change.current.id());
        if revision == self.revision && roster == self.roster && unagreed == self.unagreed {
            return Ok(None);
        }

        // A disagreement does not depend on the policy, which may be invalid.
        let trust = call.judgement(store, Some("local-only".into()))?;

        // The store lists the actions with contradicting claims. A wrong execution proof shows only
        // in comparison with a local result, so this machine's builds are suspects too.
        let mut suspects = BTreeSet::from_iter(store.disputed_actions()?);
        suspects.extend(self.disputes.keys());

        // Saved progress spares a restarted node from reading all votes again. If the cache entry
        // is missing or damaged, the search starts over.
        let cursor = format!("lookout {:?}", store.home());
        let cache = call.machine.cache();
        let saved = cache.get(cursor.as_bytes());
        let mut progress: Progress =
            saved.as_deref().and_then(|json| serde_json::from_slice(json).ok()).unwrap_or_default();
        suspects.extend(&progress.disputes);

        let builds = progress.new_builds(store)?;
        suspects.extend(&builds);
        let examined = progress.read_new_votes(store, &trust, &mut suspects)?;

        let mut disputes = BTreeMap::new();
        for action in suspects {
            let dispute = trust.dispute(&action)?;
            if dispute.severities.iter().any(|severity| *severity != Severity::UnknownKeys) {
                disputes.insert(action, dispute);
            }
        }

        let last_build = builds.first().copied().or(progress.last_build);
        progress = Progress { examined, last_build, disputes: disputes.keys().copied().collect() };
        let json = serde_json::json!(progress).to_string().into_bytes();
        if saved.as_ref() != Some(&json) {
            cache.put(cursor.as_bytes(), &json);
        }

        *self = Self { disputes, revision, roster, unagreed };
        Ok(Some(trust))
    }
}

impl Progress {
    /// Returns the actions that this machine has executed since the last step, newest first.
    fn new_builds(&self, store: &Store) -> Result<Vec<ActionId>> {
        let mut builds = Vec::new();
        for built in store.realisations()? {
            let action = built?.action;
            if Some(action) == self.last_build {
                break;
            }
            builds.push(action);
        }
        Ok(builds)
    }

    /// Adds this machine's builds that have new votes to `suspects`. Returns the number of entries
    /// that are now examined in each feed.
    fn read_new_votes(
        &self,
        store: &Store,
        trust: &TrustState,
        suspects: &mut BTreeSet<ActionId>,
    ) -> Result<BTreeMap<AttesterKey, u64>> {
        let mut examined = BTreeMap::new();
        for (key, _) in trust.voters().keys() {
            let len = store.head(key)?.len();
            // If no build has been examined yet, all builds are suspects already, so the old votes
            // can be skipped.
            let start = if self.last_build.is_some() { 0 } else { len };
            let mut seq = self.examined.get(key).map_or(start, |known| len.min(*known));

            for signed in store.statements(key, seq) {
                seq += 1;
                if let Some(ActionClaim { action, .. }) = ActionClaim::from_statement(&signed?)
                    && store.realisation(&action)?.is_some()
                {
                    suspects.insert(action);
                }
            }
            examined.insert(*key, seq);
        }
        Ok(examined)
    }
}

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
use store::Store;
use trust::{
    audit::{Dispute, Severity},
    ledger::ActionClaim,
    roster::Roster,
};

use crate::machine::{Call, Result};

#[derive(Default)]
pub struct Lookout {
    /// The current disagreements. Unknown keys do not count, because anyone can create them.
    pub disputes: BTreeMap<ActionId, Dispute>,
    /// Number of examined entries in each voter's feed.
    examined: BTreeMap<AttesterKey, u64>,
    revision: Option<[u8; 32]>,
    roster: Roster,
    /// The group's version, while it has a rule that is not agreed.
    unagreed: Option<GroupId>,
}

impl Lookout {
    /// Updates [`Lookout::disputes`]. Returns the voters, unless nothing can have changed.
    pub fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<Option<TrustState>> {
        let revision = store.revision()?;
        let roster = call.attesters()?;
        let unagreed = call.machine.open_change()?.map(|change| change.current.id());
        if revision == self.revision && roster == self.roster && unagreed == self.unagreed {
            return Ok(None);
        }
        // A disagreement does not depend on the policy, which may be invalid.
        let trust = call.judgement(store, Some("local-only".into()))?;
        // The store finds contradicting claims. Only a local result shows that a proof is wrong.
        let mut suspects = BTreeSet::from_iter(store.disputed_actions()?);
        suspects.extend(self.disputes.keys());
        let mut examined = BTreeMap::new();
        for (key, _) in trust.voters().keys() {
            let mut seq = self.examined.get(key).copied().unwrap_or(0);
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
        let mut disputes = BTreeMap::new();
        for action in suspects {
            let dispute = trust.dispute(&action)?;
            if dispute.severities.iter().any(|severity| *severity != Severity::UnknownKeys) {
                disputes.insert(action, dispute);
            }
        }
        *self = Self { disputes, examined, revision, roster, unagreed };
        Ok(Some(trust))
    }
}

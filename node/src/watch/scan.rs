//! Reads new statements from the store, and finds the actions that need this machine's vote.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use attest::judgement::TrustState;
use protocol::{id::ActionId, key::AttesterKey, name::Name, statement::Body, time::Time};
use store::LookupError;
use trust::rebuild::RebuildCandidate;

use super::{Config, RequestedActions};
use crate::rebuild::Rebuilder;

/// Maximum number of statements that one scan reads from a feed.
const SCANNED_STATEMENTS_MAX: usize = 10_000;

/// Time without a signature after which a voter loses its turns. A running node signs every hour.
const ABSENCE: Duration = Duration::from_hours(2);

/// A scan of the store.
pub(super) struct Scan {
    pub(super) seen: BTreeMap<AttesterKey, u64>,
    pub(super) actions: BTreeSet<ActionId>,
}

/// An action whose claims or requests have changed.
pub(super) struct Need {
    pub(super) action: ActionId,
    /// `None` if this machine has already signed a statement about the action.
    pub(super) candidate: Option<RebuildCandidate>,
    /// The time of the first claim.
    pub(super) since: Option<Time>,
}

/// The result of a scan.
pub(super) struct Scanned {
    /// Number of scanned entries in each feed.
    pub(super) seen: BTreeMap<AttesterKey, u64>,
    pub(super) needs: Vec<Need>,
}

impl Scan {
    /// Reads new statements, and determines which actions still have to be executed. An action is
    /// not executed if this machine has already signed a statement about it.
    pub(super) fn run(
        mut self,
        rebuilder: &Rebuilder,
        config: &Config,
        trust: &TrustState,
        requested: &RequestedActions,
        room: usize,
    ) -> Result<Scanned, LookupError> {
        let store = rebuilder.store();
        let own = rebuilder.attester();
        for (key, name) in trust.voters().keys() {
            let groups = || trust.roster().get(name).map(|attester| &attester.groups);
            let named = |entry: &Name| {
                entry == name || groups().is_some_and(|groups| groups.contains(entry))
            };
            let followed = config.attesters.is_empty() || config.attesters.iter().any(named);
            if *key == own || !followed {
                continue;
            }
            let seen = self.seen.entry(*key).or_default();
            if store.head(key)?.len() <= *seen {
                continue;
            }
            for signed in store.statements(key, *seen).take(SCANNED_STATEMENTS_MAX) {
                // If the queue is full, a later scan reads the rest.
                if self.actions.len() >= room {
                    break;
                }
                let signed = signed?;
                *seen = signed.statement().seq.saturating_add(1);
                match &signed.statement().body {
                    Body::Built(built) => _ = self.actions.insert(built.action),
                    Body::Failed(failed) => _ = self.actions.insert(failed.action),
                    Body::Release(_) | Body::Retract { .. } | Body::Succeed { .. } => {}
                }
            }
        }
        let is_present = |voter| {
            trust.voters().as_of(voter).is_some_and(|time| attest::now() < time + ABSENCE.as_secs())
        };
        let mut needs = Vec::new();
        for action in self.actions {
            let claims = store.claims(&action)?;
            let claimants = claims.iter().map(|signed| signed.statement().attester).collect();
            let since = claims
                .iter()
                .map(|signed| Time(signed.statement().time.saturating_mul(1000)))
                .min();
            let others =
                trust.voters().keys().filter(|(_, voter)| is_present(voter)).map(|(key, _)| *key);
            let claims = trust.claims(&action)?;
            let candidate = RebuildCandidate::from_claims(
                &own,
                &action,
                &claims,
                &claimants,
                requested.get(&action),
                others,
            );
            needs.push(Need { action, candidate, since });
        }
        Ok(Scanned { seen: self.seen, needs })
    }
}

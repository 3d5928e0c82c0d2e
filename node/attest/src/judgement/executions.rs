//! Adds to a [`TrustState`] what follows from this machine's own executions.

use std::collections::BTreeSet;

use protocol::{id::ActionId, key::AttesterKey, name::Name};
use store::LookupError;
use trust::{
    audit::ClaimStatus,
    policy::Policy,
    verdict::{Outcome, decide},
};

use super::TrustState;

#[doc(hidden)]
impl TrustState {
    /// Counts this machine's executions once, although these keys of other voters sign them too.
    #[must_use]
    pub fn with_own_signers(self, keys: BTreeSet<AttesterKey>) -> Self {
        Self { voters: self.voters.with_own_signers(keys), ..self }
    }

    /// Applies [`Policy::binding`] or [`Policy::ageless`].
    #[must_use]
    pub fn map_policy(self, change: impl FnOnce(Policy) -> Policy) -> Self {
        Self { policy: change(self.policy), ..self }
    }

    /// Returns the voters with a result that this machine has refuted, or has shown to be a copy.
    pub fn cheats(&self) -> Result<BTreeSet<Name>, LookupError> {
        let mut cheats = BTreeSet::new();
        for built in self.store.realisations()? {
            for (name, _, status) in self.dispute(&built?.action)?.claim_statuses() {
                if matches!(status, ClaimStatus::Refuted | ClaimStatus::Copied) {
                    cheats.insert(name.clone());
                }
            }
        }
        Ok(cheats)
    }

    /// Returns those of `voters` that have voted on an action, unless it is accepted without them.
    pub fn decisive<'v>(
        &self,
        voters: &'v BTreeSet<Name>,
        action: &ActionId,
        package: &Name,
    ) -> Result<Vec<&'v Name>, LookupError> {
        let claims = self.claims(action)?;
        let present = Vec::from_iter(voters.iter().filter(|voter| claims.vote(voter).is_some()));
        let others = present.iter().fold(claims, |claims, voter| claims.with_vote(voter, None));

        Ok(match decide(&others, &self.policy.for_package(package)) {
            Outcome::Accepted { .. } => Vec::new(),
            _ => present,
        })
    }
}

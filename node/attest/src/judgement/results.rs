//! Gives [`trust::results`] the parts of a [`TrustState`] that it needs.

use std::collections::BTreeSet;

use local::cache::Cache;
use protocol::{id::ActionId, key::AttesterKey, statement::Signed};
use store::LookupError;
use trust::{
    key_status::KeyStatuses,
    ledger::{ActionClaim, Execution},
    release::Releases,
    resolve::OutputLookup as _,
    results::verdict::{Signature, Verifier},
};

use super::{TrustState, is_after_feed};
use crate::outline::Outline;

#[doc(hidden)]
impl TrustState {
    pub fn verifier<'c>(
        &'c self,
        signatures: &'c [Signature],
        disputed: &'c BTreeSet<ActionId>,
    ) -> Verifier<'c> {
        Verifier {
            signatures,
            disputed,
            voters: &self.voters,
            statuses: &self.key_statuses,
            policy: &self.policy,
        }
    }

    pub fn key_statuses(&self) -> &KeyStatuses {
        &self.key_statuses
    }

    /// Returns the claims about an action that this machine has, whether they count or not.
    pub fn known_claims(&self, action: &ActionId) -> Result<Vec<ActionClaim>, LookupError> {
        self.knowledge().claims(action)
    }

    /// Returns this machine's execution of an action, unless it is retracted.
    pub fn own_execution(&self, action: &ActionId) -> Result<Option<Execution>, LookupError> {
        self.knowledge().execution(action)
    }

    /// Like [`TrustState::releases`], but reads no old votes, and leaves out checkpoints and reports.
    pub fn outlined_releases(
        &self,
        cache: &Cache,
        keys: &[AttesterKey],
        detached: Option<&Signed>,
    ) -> Result<Releases, LookupError> {
        let mut releases = Releases::default();
        for key in keys {
            let stored = Outline::read(&self.store, cache, key)?.others;
            for signed in stored.into_iter().chain(self.excerpted(key).cloned()) {
                releases.add(signed, &self.key_statuses);
            }
            if let Some(signed) = detached.filter(|signed| signed.statement().attester == *key)
                && is_after_feed(&self.store, self.excerpts.as_deref(), signed)?
            {
                releases.add(signed.clone(), &self.key_statuses);
            }
        }
        Ok(releases)
    }
}

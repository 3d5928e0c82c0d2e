//! Decides whether the members' entries for a name can stand in for the votes on its graph (SPEC §26.5).
//!
//! Entries only ever accept a package about which nobody disagrees. Everything else is a [`Doubt`],
//! and is left to `resolve.rs`, which knows what a dissent means under the user's policy.

use std::collections::{BTreeMap, BTreeSet};

use protocol::{id::ActionId, key::AttesterKey, name::Name, output::Output};
use serde::{Deserialize, Serialize};

use super::{Details, Report, SignedResult};
use crate::{
    group::catalogue::Offer,
    key_status::KeyStatuses,
    ledger::{ActionClaim, ClaimedResult, Voters},
    policy::Policy,
    verdict::{Verdict, judge},
};

/// The last report of a key.
#[derive(Debug, Clone)]
pub struct Signature {
    /// The key.
    pub key: AttesterKey,
    /// The page that the key has signed, or `None` if the end of its feed is unknown.
    pub page: Option<Output>,
    /// `None` if that page is unavailable, or is no valid report.
    pub report: Option<Report>,
}

/// An entry, with the report from which it comes.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Support {
    /// The key that has signed the report.
    pub key: AttesterKey,
    /// The sequence number of that signature.
    pub seq: u64,
    /// The keys whose votes the report relies on.
    pub keys: Vec<AttesterKey>,
    /// The entry.
    pub entry: SignedResult,
}

/// The reason why only the whole graph can decide about a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Doubt {
    /// The policy asks more of some steps than an entry shows, or heeds a builder without reports.
    Policy,
    /// A report or a page is unavailable, and may have a dissent.
    Withheld,
    /// The members have different entries.
    Entries,
    /// A member has found a false entry, or knows too many disputes to list them.
    Accusation,
    /// Builders disagree about this step.
    Dispute(ActionId),
    /// The entry does not fit what the admins have signed about the name.
    Catalogue,
    /// The entries are too few.
    Quorum,
}

/// The facts that apply to all names.
#[derive(Clone, Copy)]
pub struct Verifier<'c> {
    /// The last report of each member that has signed one.
    pub signatures: &'c [Signature],
    /// The actions that earlier reports have listed as disputed.
    pub disputed: &'c BTreeSet<ActionId>,
    /// The voters.
    pub voters: &'c Voters,
    /// The evidence against keys.
    pub statuses: &'c KeyStatuses,
    /// The user's policy.
    pub policy: &'c Policy,
}

impl Support {
    /// Creates the support of an entry in a key's report.
    pub fn new(key: AttesterKey, report: &Report, entry: SignedResult) -> Self {
        Self { key, seq: report.seq, keys: report.keys.clone(), entry }
    }

    /// Returns `false` if the report does not count, or if a later retraction may have withdrawn one
    /// of the votes on which it relies.
    pub fn stands(&self, statuses: &KeyStatuses) -> bool {
        statuses.get(&self.key).is_none_or(|status| {
            status.invalidation(self.seq).is_none() && !status.has_retracted_after(self.seq)
        })
    }

    /// Returns the claim in the entry's vote, if the report's signer has cast that vote.
    pub fn claim(&self, voters: &Voters) -> Option<ActionClaim> {
        let mut claim = ActionClaim::from_statement(&self.entry.vote.verify()?)?;
        let member = voters.name_of(&self.key)?;
        if self.keys.iter().chain([&claim.attester]).any(|key| voters.name_of(key) != Some(member))
        {
            return None;
        }

        let ClaimedResult::Built { execution_proof, .. } = &mut claim.result else { return None };
        execution_proof.take_if(|_| !self.entry.has_proofs);
        Some(claim)
    }
}

impl Verifier<'_> {
    /// Fails if no entry can be relied on, whatever its name.
    pub fn check(&self) -> Result<(), Doubt> {
        // A member whose removal is not agreed can dissent, but signs no further report.
        if !self.policy.is_uniform() || !self.voters.removed_keys().is_empty() {
            return Err(Doubt::Policy);
        }

        for signature in self.signatures {
            let report = signature.report.as_ref().ok_or(Doubt::Withheld)?;
            let is_voter = |key| self.voters.name_of(key).is_some();
            if report.disputed.is_none() || report.accused.iter().any(is_voter) {
                return Err(Doubt::Accusation);
            }
        }
        Ok(())
    }

    /// Returns the page of details that all entries have.
    pub fn agreed_details(supports: &[Support]) -> Result<Output, Doubt> {
        let details = supports.first().ok_or(Doubt::Quorum)?.entry.details;
        if supports.iter().any(|support| support.entry.details != details) {
            return Err(Doubt::Entries);
        }
        Ok(details)
    }

    /// Returns `true` if a report has said that builders disagree about an action.
    pub fn is_disputed(&self, action: &ActionId) -> bool {
        let reports = self.signatures.iter().flat_map(|signature| &signature.report);
        let listed = reports.flat_map(|report| &report.disputed);
        listed.chain([self.disputed]).any(|actions| actions.contains(action))
    }

    /// Returns the verdict on the last step of a package, by the entries that still stand.
    pub fn count(&self, supports: &[Support], action: &ActionId) -> Verdict {
        let standing = supports.iter().filter(|support| support.stands(self.statuses));
        let claims = Vec::from_iter(standing.filter_map(|support| support.claim(self.voters)));
        let claims = self.voters.claims(action, None, &claims, None);
        judge(&claims, &self.policy.for_package(&Name::unknown()))
    }

    /// Returns the verdict that accepts a package. `supports` has the entries of all reports for its
    /// name. `known` has all further claims about its steps that this machine has.
    pub fn accept(
        &self,
        offer: &Offer,
        supports: &[Support],
        details: &Details,
        known: &[ActionClaim],
    ) -> Result<Verdict, Doubt> {
        self.check()?;
        Self::agreed_details(supports)?;

        // A fetch must be checked against its hash, which only the set has.
        let last = details.steps.last().filter(|last| !last.is_fetch).ok_or(Doubt::Catalogue)?;
        let package = &details.package;
        // Only the admins have signed an alias in the catalogue.
        if !offer.is_package
            || offer.same_as.is_some()
            || offer.version.is_some() && offer.version != package.version
            || !package.access.iter().all(|permission| offer.access.contains(permission))
        {
            return Err(Doubt::Catalogue);
        }

        let outputs =
            BTreeMap::from_iter(details.steps.iter().map(|step| (step.action, &step.outputs)));
        if let Some(action) = outputs.keys().find(|action| self.is_disputed(action)) {
            return Err(Doubt::Dispute(*action));
        }
        let voted =
            Vec::from_iter(supports.iter().filter_map(|support| support.claim(self.voters)));
        for claim in known.iter().chain(&voted).filter(|claim| self.counts(claim)) {
            if let ClaimedResult::Built { outputs: claimed, .. } = &claim.result
                && outputs.get(&claim.action) != Some(&claimed)
            {
                return Err(Doubt::Dispute(claim.action));
            }
        }

        // A member's latest attestation decides whether its vote has a proof.
        let lacks_proof = |claim: &ActionClaim| {
            matches!(claim.result, ClaimedResult::Built { execution_proof: None, .. })
        };
        let is_after_report = |claim: &ActionClaim| {
            supports.iter().any(|support| support.key == claim.attester && support.seq < claim.seq)
        };
        if self.policy.needs_proofs()
            && known.iter().any(|claim| lacks_proof(claim) && is_after_report(claim))
        {
            return Err(Doubt::Policy);
        }

        let verdict = self.count(supports, &last.action);
        if verdict.accepted() != Some(&last.outputs) {
            return Err(Doubt::Quorum);
        }
        Ok(verdict)
    }

    fn counts(&self, claim: &ActionClaim) -> bool {
        self.voters.name_of(&claim.attester).is_some()
            && self
                .statuses
                .get(&claim.attester)
                .is_none_or(|key| key.invalidation(claim.seq).is_none())
    }
}

//! The ledger (SPEC §15.2): turns all claims about an action into at most one vote per voter.
//!
//! ```text
//! roster, key statuses ──▶ Voters ── claims, own execution ──▶ Claims ──▶ verdict.rs
//! ```
//!
//! All signatures have already been verified ([`protocol::statement::Signed`]). This module decides
//! which voter made a claim, and whether the claim counts as a vote. Claims that do not count are
//! listed, each with the reason.
//!
//! A voter may have several keys, because a key and its successors are one voter. Two names in the
//! roster are also one voter if they have the same current key.

mod agreed;
mod check;

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use protocol::{
    execution_proof::{ExecutionProof, TranscriptHash},
    feed::Head,
    id::ActionId,
    key::AttesterKey,
    name::Name,
    output::Outputs,
    statement::{Body, FailureKind, Platform, Signed},
};
use serde::Serialize;

use crate::{
    collections::inserted,
    key_status::{Invalidation, KeyStatus, KeyStatuses},
    limits,
    roster::{self, Roster},
    voter_index::VoterIndex,
};

/// A claim about one action, taken from a verified statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ActionClaim {
    /// The action.
    pub action: ActionId,
    /// The key that signed the statement.
    pub attester: AttesterKey,
    /// Sequence number of the statement in its feed.
    pub seq: u64,
    /// The claimed result.
    pub result: ClaimedResult,
}

/// The result of an action, as claimed by an attester.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ClaimedResult {
    /// The execution succeeded.
    Built {
        /// All outputs.
        outputs: Outputs,
        /// The execution proof, if any.
        execution_proof: Option<ExecutionProof>,
        /// Platform of the execution.
        platform: Platform,
    },
    /// The execution failed.
    Failed {
        /// One-based number of the step that failed, or 0 if no single step is responsible.
        step: u32,
        /// The kind of failure.
        kind: FailureKind,
    },
}

impl ActionClaim {
    /// Returns the claim in a statement, or `None` if the statement is not about an action.
    pub fn from_statement(signed: &Signed) -> Option<Self> {
        let statement = signed.statement();
        let (action, result) = match &statement.body {
            Body::Built(built) => {
                let (outputs, platform) = (built.outputs.clone(), built.platform.clone());
                (
                    built.action,
                    ClaimedResult::Built {
                        outputs,
                        execution_proof: built.execution_proof,
                        platform,
                    },
                )
            }
            Body::Failed(failed) => {
                (failed.action, ClaimedResult::Failed { step: failed.step, kind: failed.kind })
            }
            Body::Release(_) | Body::Retract { .. } | Body::Succeed { .. } => return None,
        };
        Some(Self { action, attester: statement.attester, seq: statement.seq, result })
    }
}

/// An execution of an action on this machine. Downloaded outputs do not count as an execution.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Execution {
    /// All outputs.
    pub outputs: Outputs,
    /// Platform of the execution.
    pub platform: Platform,
    /// Hash of the transcript, which is needed to check other attesters' execution proofs.
    /// `None` if the transcript was not stored.
    pub transcript: Option<TranscriptHash>,
}

/// The status of an execution proof.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum ProofStatus {
    /// The claim has no execution proof.
    Absent,
    /// This machine cannot check the proof.
    Unchecked,
    /// This machine cannot check the proof, but the voter is [known](CheckedProofs::is_known) from
    /// other proofs.
    Known,
    /// The proof matches this machine's own execution.
    Verified,
    /// The outputs match but the proof does not, which shows that the attester copied the outputs.
    Wrong,
}

impl ProofStatus {
    /// Checks a claim's execution proof against this machine's own execution of the action.
    /// Never returns [`ProofStatus::Known`], which depends on other proofs by the voter.
    ///
    /// A proof can be checked only if this machine got the same outputs, because different outputs
    /// always mean different transcripts.
    pub fn check(claim: &ActionClaim, own: Option<&Execution>) -> Self {
        let ClaimedResult::Built { outputs, execution_proof: Some(proof), .. } = &claim.result
        else {
            return Self::Absent;
        };
        let own = own.filter(|own| own.outputs == *outputs).and_then(|own| own.transcript);
        match own.map(|transcript| transcript.execution_proof(&claim.attester, &claim.action)) {
            None => Self::Unchecked,
            Some(expected) if expected == *proof => Self::Verified,
            Some(_) => Self::Wrong,
        }
    }
}

/// A claim that counts as a vote. Each voter has at most one.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct CountedVote {
    /// All outputs.
    pub outputs: Outputs,
    /// Status of the execution proof.
    pub execution_proof: ProofStatus,
    /// Execution platform, according to the voter.
    pub platform: Platform,
    /// The key that signed the statement, or `None` for this machine's own execution.
    pub key: Option<AttesterKey>,
    /// Sequence number of the statement, or `None` for this machine's own execution.
    pub seq: Option<u64>,
}

/// A claim that does not count as a vote.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct ExcludedClaim {
    /// Name of the voter that made the claim.
    pub voter: Name,
    /// The reason why the claim does not count.
    pub reason: ExclusionReason,
    /// The key that signed the statement, or `None` for this machine's own execution.
    pub key: Option<AttesterKey>,
    /// Sequence number of the statement, or `None` for this machine's own execution.
    pub seq: Option<u64>,
    /// The claimed outputs, or `None` for a failure.
    pub outputs: Option<Outputs>,
}

/// The reason why a claim does not count as a vote.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum ExclusionReason {
    /// The voter cannot vote.
    Ineligible(Ineligible),
    /// Other evidence about the key invalidates the statement.
    Invalidated(Invalidation),
    /// The voter claims different outputs in several statements. None of these claims counts until
    /// retractions have resolved the contradiction.
    Contradiction,
    /// The execution proof is wrong, which shows that the voter copied the outputs.
    WrongProof,
    /// The claimed output names differ from the action's output names.
    OtherOutputs,
    /// The voter claims that the action failed, which never counts as a vote.
    Failed {
        /// One-based number of the step that failed, or 0 if no single step is responsible.
        step: u32,
        /// The kind of failure.
        kind: FailureKind,
    },
}

/// The reason why a voter cannot vote.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase")]
pub enum Ineligible {
    /// The roster no longer trusts the voter.
    Expired {
        /// Time from which the voter cannot vote, in seconds since the Unix epoch.
        until: u64,
    },
    /// This voter has the same current key as another voter. They share one vote, under the other
    /// voter's name.
    SameAs {
        /// Name of the other voter.
        other: Name,
    },
    /// The voter's key has more than [`limits::SUCCESSIONS_MAX`] successors.
    TooManySuccessors,
    /// All statements signed by the voter's current key have been invalidated.
    Invalidated(Invalidation),
}

/// All claims about one action: the votes, and the claims that do not count.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Claims {
    pub(crate) voter_index: VoterIndex,
    /// One entry for each vote, sorted by voter.
    pub(crate) compact_votes: Vec<CompactVote>,
    /// The details of each vote, in the same order as `compact_votes`.
    votes: Vec<CountedVote>,
    /// All distinct sets of outputs that have votes, in ascending order.
    pub(crate) sides: Vec<Outputs>,
    /// Claims that do not count, in ascending order. Contains at most the latest two for each voter
    /// and reason.
    pub excluded: Vec<ExcludedClaim>,
    /// Voters that cannot vote, each with the reason.
    pub ineligible: BTreeMap<Name, Ineligible>,
    /// Number of unknown keys with claims about the action. They do not influence the verdict.
    pub unknown_keys: usize,
    /// The time at which each voter's feed was last known to be complete.
    pub(crate) as_of: Arc<BTreeMap<Name, u64>>,
    /// The same claims under a group's agreed roster, while that is not the current one.
    pub(crate) agreed: Option<Box<Self>>,
}

/// A vote without its details, for fast counting.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CompactVote {
    /// Position of the voter in [`Claims::voter_index`].
    pub(crate) position: usize,
    /// Index of the outputs in [`Claims::sides`].
    pub(crate) side: usize,
    /// Status of the execution proof.
    pub(crate) execution_proof: ProofStatus,
}

/// Voters whose execution proofs this machine has checked against its own executions (SPEC §15.2).
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct CheckedProofs {
    /// Voters with at least one verified proof.
    verified: BTreeSet<Name>,
    wrong: BTreeSet<Name>,
}

impl CheckedProofs {
    /// Adds the results of checking the proofs for one action.
    pub fn add(&mut self, claims: &Claims) {
        for (compact, vote) in claims.compact_votes.iter().zip(&claims.votes) {
            if vote.execution_proof == ProofStatus::Verified {
                self.verified.insert(claims.voter_index.name(compact.position).clone());
            }
        }
        let wrong =
            claims.excluded.iter().filter(|claim| claim.reason == ExclusionReason::WrongProof);
        self.wrong.extend(wrong.map(|claim| claim.voter.clone()));
    }

    /// Returns `true` if the voter is known to execute actions, which means that at least one of
    /// its proofs was verified and none was wrong. Proofs in invalidated statements are ignored.
    pub fn is_known(&self, voter: &Name) -> bool {
        self.verified.contains(voter) && !self.wrong.contains(voter)
    }
}

/// All voters with their keys. The voters are the attesters in the roster and `self`.
#[derive(Debug, Clone)]
pub struct Voters {
    voter_index: VoterIndex,
    keys: BTreeMap<AttesterKey, Owner>,
    ineligible: BTreeMap<Name, Ineligible>,
    checked_proofs: CheckedProofs,
    as_of: Arc<BTreeMap<Name, u64>>,
    /// The keys of other voters that sign this machine's executions, such as that of a CI job.
    own_signers: BTreeSet<AttesterKey>,
    /// The voters of a group's agreed roster, while that is not the current one.
    agreed: Option<Arc<Self>>,
}

/// The voter that a key belongs to.
#[derive(Debug, Clone)]
struct Owner {
    name: Name,
    position: usize,
    status: KeyStatus,
    /// Number of keys that the voter used before this one.
    predecessors: usize,
    /// The reason why the voter cannot vote, if it has too many successors or votes under another
    /// name.
    ineligible: Option<Ineligible>,
}

/// The key of one voter, followed by all its successors.
struct Chain {
    keys: Vec<AttesterKey>,
    end: ChainEnd,
}

/// The end of a chain of keys.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum ChainEnd {
    /// The last key. If the keys succeed each other in a cycle, this is the smallest key in the
    /// cycle.
    Key(AttesterKey),
    /// The chain is longer than the limit.
    TooLong,
}

impl Voters {
    /// Determines each voter's keys and finds the voters that cannot vote. `now` is in
    /// seconds since the Unix epoch.
    ///
    /// `own` is this node's key, or `None` if it has none.
    pub fn new(
        roster: &Roster,
        own: Option<AttesterKey>,
        statuses: &KeyStatuses,
        now: u64,
    ) -> Self {
        let voter_index = VoterIndex::from_roster(roster);
        let mut ineligible = BTreeMap::new();
        let mut chains: BTreeMap<Name, Chain> = BTreeMap::new();
        let own = own.map(|key| (roster::self_name(), key));
        for (name, key) in own.into_iter().chain(roster.iter().map(|(n, a)| (n.clone(), a.key))) {
            let chain = Chain::follow(key, statuses);
            if chain.end == ChainEnd::TooLong {
                ineligible.insert(name.clone(), Ineligible::TooManySuccessors);
            }
            chains.insert(name, chain);
        }
        for (name, other) in duplicate_names(&chains) {
            ineligible.insert(name, Ineligible::SameAs { other });
        }
        let mut keys = BTreeMap::new();
        // If a key belongs to several names, a name that can vote takes precedence.
        let reason = |name: &Name| ineligible.get(name).cloned();
        let (voting, others): (Vec<_>, Vec<_>) =
            chains.iter().partition(|(name, _)| reason(name).is_none());
        for (name, chain) in voting.into_iter().chain(others) {
            for (predecessors, key) in chain.keys.iter().enumerate() {
                let status = statuses.get(key).cloned().unwrap_or_default();
                let position = voter_index.position(name).expect("the index contains all names");
                let owner = Owner {
                    name: name.clone(),
                    position,
                    status,
                    predecessors,
                    ineligible: reason(name),
                };
                keys.entry(*key).or_insert(owner);
            }
        }
        for (name, chain) in &chains {
            let last = chain.keys.last().and_then(|key| statuses.get(key));
            if let Some(against) = last.and_then(KeyStatus::key_invalidation) {
                ineligible.entry(name.clone()).or_insert(Ineligible::Invalidated(against));
            }
        }
        for (name, attester) in roster.iter() {
            if let Some(until) = attester.until.filter(|_| attester.expired(now)) {
                ineligible.insert(name.clone(), Ineligible::Expired { until });
            }
        }
        Self {
            voter_index,
            keys,
            ineligible,
            checked_proofs: CheckedProofs::default(),
            as_of: Arc::default(),
            own_signers: BTreeSet::new(),
            agreed: None,
        }
    }

    /// Determines the age of each voter's feed (SPEC §15.7). `heads` are the heads of the local
    /// copies.
    #[must_use]
    pub fn with_heads(self, heads: impl IntoIterator<Item = Head>, now: u64) -> Self {
        let mut as_of = BTreeMap::new();
        for head in heads {
            if let Some(owner) = self.keys.get(&head.attester())
                && owner.name.as_str() != roster::SELF
                && let Some(time) = owner.status.as_of(&head, now)
            {
                let latest = as_of.entry(owner.name.clone()).or_default();
                *latest = time.max(*latest);
            }
        }
        Self { as_of: Arc::new(as_of), ..self }
    }

    /// Makes a voter stale, whatever the age of its feed (SPEC §24.3).
    pub fn set_stale(&mut self, voter: &Name) {
        Arc::make_mut(&mut self.as_of).remove(voter);
    }

    /// Returns a copy that only records which feeds were complete at or after `since`.
    pub(crate) fn without_times(&self, since: u64) -> Self {
        let fresh = self.as_of.iter().filter(|(_, time)| **time >= since);
        Self { as_of: Arc::new(fresh.map(|(name, _)| (name.clone(), 0)).collect()), ..self.clone() }
    }

    /// Adds the results of earlier execution proof checks. From then on, the status of an
    /// unchecked proof is [`ProofStatus::Known`] if its voter is [known](CheckedProofs::is_known).
    #[must_use]
    pub fn with_checked_proofs(self, checked_proofs: CheckedProofs) -> Self {
        Self { checked_proofs, ..self }
    }

    /// Adds the keys of other voters that sign this machine's executions.
    #[doc(hidden)]
    #[must_use]
    pub fn with_own_signers(self, own_signers: BTreeSet<AttesterKey>) -> Self {
        Self { own_signers, ..self }
    }

    /// Returns the name of the voter with this key, or `None` if the key is unknown.
    pub fn name_of(&self, key: &AttesterKey) -> Option<&Name> {
        self.keys.get(key).map(|owner| &owner.name)
    }

    /// Returns all voter keys, each paired with its voter's name. A node follows the feeds of
    /// these keys.
    pub fn keys(&self) -> impl Iterator<Item = (&AttesterKey, &Name)> {
        self.keys.iter().map(|(key, owner)| (key, &owner.name))
    }

    /// Returns the keys of a voter, oldest first. The list is empty if the voter cannot vote.
    pub fn keys_of(&self, name: &Name) -> Vec<AttesterKey> {
        let is_eligible = !self.ineligible.contains_key(name);
        let mut keys: Vec<_> =
            self.keys.iter().filter(|(_, owner)| is_eligible && owner.name == *name).collect();
        keys.sort_by_key(|(_, owner)| owner.predecessors);
        keys.into_iter().map(|(key, _)| *key).collect()
    }

    /// Returns the time at which a voter's feed was last known to be complete.
    pub fn as_of(&self, name: &Name) -> Option<u64> {
        self.as_of.get(name).copied()
    }

    /// Returns the voters that cannot vote, each with the reason.
    pub fn ineligible(&self) -> &BTreeMap<Name, Ineligible> {
        &self.ineligible
    }

    /// Returns the votes on an action, and the claims that do not count.
    ///
    /// * `outputs`: the names of the action's outputs. `None` only if the action is known by its id
    ///   alone, in which case no build can use its outputs as inputs.
    /// * `claims`: claims in any order, with or without duplicates. Claims about other actions are
    ///   ignored.
    /// * `own`: this machine's own execution of the action.
    pub fn claims<'r>(
        &self,
        action: &ActionId,
        outputs: Option<&BTreeSet<Name>>,
        claims: impl IntoIterator<Item = &'r ActionClaim>,
        own: Option<&'r Execution>,
    ) -> Claims {
        let Some(agreed) = &self.agreed else { return self.count(action, outputs, claims, own) };

        let claims = Vec::from_iter(claims);
        let earlier = agreed.count(action, outputs, claims.iter().copied(), own);
        Claims { agreed: Some(earlier.into()), ..self.count(action, outputs, claims, own) }
    }

    /// Like [`Voters::claims`], for this roster alone.
    fn count<'r>(
        &self,
        action: &ActionId,
        outputs: Option<&BTreeSet<Name>>,
        claims: impl IntoIterator<Item = &'r ActionClaim>,
        own: Option<&'r Execution>,
    ) -> Claims {
        let mut unknown_keys = BTreeSet::new();
        let mut voters: BTreeMap<usize, VoterClaims<'_>> = BTreeMap::new();
        for claim in claims.into_iter().filter(|record| record.action == *action) {
            let Some(owner) = self.keys.get(&claim.attester) else {
                unknown_keys.insert(claim.attester);
                continue;
            };
            let voter = voters.entry(owner.position).or_default();
            let order = (owner.predecessors, claim.seq);
            match self.check_claim(owner, claim, outputs, own) {
                Ok((outputs, vote)) => voter.add_vote(outputs, order, vote),
                Err(reason) => {
                    voter.excluded.push((order, ExcludedClaim::new(owner, claim, reason)))
                }
            }
        }
        if let Some(own) = own {
            // This machine's own execution counts as its latest claim.
            let own_position =
                self.voter_index.position(&roster::self_name()).expect("the index contains `self`");
            let voter = voters.entry(own_position).or_default();
            let vote = VoteRef {
                execution_proof: ProofStatus::Verified,
                platform: &own.platform,
                key: None,
                seq: None,
            };
            voter.add_vote(&own.outputs, (usize::MAX, u64::MAX), vote);
        }
        let (mut votes, mut excluded) = (Vec::new(), Vec::new());
        for (position, voter) in voters {
            votes.extend(
                voter
                    .into_vote(self.voter_index.name(position), &mut excluded)
                    .map(|vote| (position, vote)),
            );
        }
        let mut ineligible = self.ineligible.clone();
        if let Some(twin) = self.take_own_twin(&mut votes) {
            ineligible.insert(roster::self_name(), twin);
        }
        excluded.sort();
        Claims::new(
            self.voter_index.clone(),
            votes,
            excluded,
            ineligible,
            unknown_keys.len(),
            self.as_of.clone(),
        )
    }

    /// Removes the vote of `self` if another voter has signed the same execution, and says why.
    fn take_own_twin(&self, votes: &mut Vec<(usize, CountedVote)>) -> Option<Ineligible> {
        let is_signer =
            |vote: &CountedVote| vote.key.is_some_and(|key| self.own_signers.contains(&key));
        let (signer, twin) = votes.iter().find(|(_, vote)| is_signer(vote))?;
        let other = self.voter_index.name(*signer).clone();

        let own = self.voter_index.position(&roster::self_name()).filter(|own| own != signer)?;
        let index =
            votes.iter().position(|(voter, vote)| *voter == own && vote.outputs == twin.outputs)?;
        votes.remove(index);
        Some(Ineligible::SameAs { other })
    }

    /// Returns the reason why the roster lets no statement of a key count.
    fn exclusion<'v>(&'v self, owner: &'v Owner) -> Option<&'v Ineligible> {
        let listed = self.ineligible.get(&owner.name);
        owner
            .ineligible
            .as_ref()
            .or(listed.filter(|reason| matches!(reason, Ineligible::Expired { .. })))
    }

    /// Returns the outputs and the vote of a claim, or the reason why the claim does not count.
    fn check_claim<'r>(
        &self,
        owner: &Owner,
        claim: &'r ActionClaim,
        names: Option<&BTreeSet<Name>>,
        own: Option<&Execution>,
    ) -> Result<(&'r Outputs, VoteRef<'r>), ExclusionReason> {
        if let Some(reason) = self.exclusion(owner) {
            return Err(ExclusionReason::Ineligible(reason.clone()));
        }
        if let Some(against) = owner.status.invalidation(claim.seq) {
            return Err(ExclusionReason::Invalidated(against));
        }
        match &claim.result {
            ClaimedResult::Failed { step, kind } => {
                Err(ExclusionReason::Failed { step: *step, kind: *kind })
            }
            ClaimedResult::Built { outputs, .. }
                if names.is_some_and(|names| !names.iter().eq(outputs.keys())) =>
            {
                Err(ExclusionReason::OtherOutputs)
            }
            ClaimedResult::Built { outputs, platform, .. } => {
                let (key, seq) = (Some(claim.attester), Some(claim.seq));
                let execution_proof = match ProofStatus::check(claim, own) {
                    ProofStatus::Unchecked if self.checked_proofs.is_known(&owner.name) => {
                        ProofStatus::Known
                    }
                    state => state,
                };
                Ok((outputs, VoteRef { execution_proof, platform, key, seq }))
            }
        }
    }
}

impl Claims {
    /// `votes` must be sorted by voter, with at most one vote for each.
    fn new(
        voter_index: VoterIndex,
        votes: Vec<(usize, CountedVote)>,
        excluded: Vec<ExcludedClaim>,
        ineligible: BTreeMap<Name, Ineligible>,
        unknown_keys: usize,
        as_of: Arc<BTreeMap<Name, u64>>,
    ) -> Self {
        let sides: BTreeSet<&Outputs> = inserted(votes.iter().map(|(_, vote)| &vote.outputs));
        let sides: Vec<Outputs> = sides.into_iter().cloned().collect();
        let compact = |(position, vote): &(usize, CountedVote)| {
            let side =
                sides.binary_search(&vote.outputs).expect("`sides` contains all voted outputs");
            CompactVote { position: *position, side, execution_proof: vote.execution_proof }
        };
        let compact_votes = votes.iter().map(compact).collect();
        let votes = votes.into_iter().map(|(_, vote)| vote).collect();
        Self {
            voter_index,
            compact_votes,
            votes,
            sides,
            excluded,
            ineligible,
            unknown_keys,
            as_of,
            agreed: None,
        }
    }

    /// Returns all votes, sorted by voter name.
    pub fn votes(&self) -> impl ExactSizeIterator<Item = (&Name, &CountedVote)> {
        self.compact_votes
            .iter()
            .zip(&self.votes)
            .map(|(compact, vote)| (self.voter_index.name(compact.position), vote))
    }

    /// Returns the voters that have signed a failure, and have no vote.
    #[doc(hidden)]
    pub fn failed(&self) -> BTreeSet<&Name> {
        let failures = self
            .excluded
            .iter()
            .filter(|claim| matches!(claim.reason, ExclusionReason::Failed { .. }));
        let own = failures.map(|claim| &claim.voter).filter(|voter| self.vote(voter).is_none());
        own.chain(self.agreed.iter().flat_map(|agreed| agreed.failed())).collect()
    }

    /// Returns a voter's vote.
    pub fn vote(&self, voter: &Name) -> Option<&CountedVote> {
        let position = self.voter_index.position(voter)?;
        self.compact_votes
            .binary_search_by_key(&position, |compact| compact.position)
            .ok()
            .map(|n| &self.votes[n])
    }

    /// Returns a copy in which the vote of `voter` is replaced, or removed if `vote` is `None`.
    /// Voters outside the roster are ignored.
    pub fn with_vote(&self, voter: &Name, vote: Option<CountedVote>) -> Self {
        let position = self.voter_index.position(voter);
        let mut votes: BTreeMap<usize, CountedVote> = self
            .compact_votes
            .iter()
            .map(|compact| compact.position)
            .zip(self.votes.iter().cloned())
            .collect();
        match (position, vote) {
            (Some(seat), Some(vote)) => drop(votes.insert(seat, vote)),
            (Some(seat), None) => drop(votes.remove(&seat)),
            (None, _) => {}
        }
        let (voter_index, votes) = (self.voter_index.clone(), votes.into_iter().collect());
        let changed = Self::new(
            voter_index,
            votes,
            self.excluded.clone(),
            self.ineligible.clone(),
            self.unknown_keys,
            self.as_of.clone(),
        );
        Self { agreed: self.agreed.clone(), ..changed }
    }

    /// Returns the details of a vote, by its index in [`Claims::compact_votes`].
    pub(crate) fn vote_at(&self, n: usize) -> &CountedVote {
        &self.votes[n]
    }
}

impl Chain {
    fn follow(first: AttesterKey, statuses: &KeyStatuses) -> Self {
        let mut keys = vec![first];
        let mut last = first;
        while let Some(next) = statuses.get(&last).and_then(KeyStatus::successor) {
            if let Some(start) = keys.iter().position(|key| *key == next) {
                let smallest = *keys[start..].iter().min().expect("the cycle contains `next`");
                return Self { keys, end: ChainEnd::Key(smallest) };
            }
            if keys.len() > limits::SUCCESSIONS_MAX {
                return Self { keys, end: ChainEnd::TooLong };
            }
            keys.push(next);
            last = next;
        }
        Self { keys, end: ChainEnd::Key(last) }
    }
}

/// Returns the names that share another name's vote, each paired with that other name. Names share
/// one vote if their key chains have the same end. The vote belongs to `self` if `self` is among
/// those names, otherwise to the name with the shortest chain. Among equally short chains, the
/// alphabetically first name has the vote.
fn duplicate_names(chains: &BTreeMap<Name, Chain>) -> Vec<(Name, Name)> {
    let mut ends: BTreeMap<&ChainEnd, Vec<(bool, usize, &Name)>> = BTreeMap::new();
    for (name, chain) in chains.iter().filter(|(_, chain)| chain.end != ChainEnd::TooLong) {
        let rank = (name.as_str() != roster::SELF, chain.keys.len(), name);
        ends.entry(&chain.end).or_default().push(rank);
    }
    let mut duplicates = Vec::new();
    for mut names in ends.into_values() {
        names.sort();
        let (_, _, voting) = names[0];
        duplicates.extend(names[1..].iter().map(|(_, _, name)| ((*name).clone(), voting.clone())));
    }
    duplicates
}

/// The position of a claim among its voter's claims: the number of earlier keys, then the
/// sequence number.
type ClaimOrder = (usize, u64);

/// A [`CountedVote`] without its outputs, borrowed from a claim.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct VoteRef<'r> {
    execution_proof: ProofStatus,
    platform: &'r Platform,
    key: Option<AttesterKey>,
    seq: Option<u64>,
}

/// The claims of one voter about one action.
#[derive(Default)]
struct VoterClaims<'r> {
    /// The latest vote for each set of outputs.
    votes: BTreeMap<&'r Outputs, (ClaimOrder, VoteRef<'r>)>,
    excluded: Vec<(ClaimOrder, ExcludedClaim)>,
}

impl<'r> VoterClaims<'r> {
    fn add_vote(&mut self, outputs: &'r Outputs, order: ClaimOrder, vote: VoteRef<'r>) {
        let latest = self.votes.entry(outputs).or_insert((order, vote));
        *latest = (*latest).max((order, vote));
    }

    /// Returns the voter's vote, if any. Adds claims that do not count to `excluded`.
    fn into_vote(mut self, name: &Name, excluded: &mut Vec<ExcludedClaim>) -> Option<CountedVote> {
        let mut vote = None;
        let contradiction = self.votes.len() > 1;
        for (outputs, (order, VoteRef { execution_proof: proof, platform, key, seq })) in self.votes
        {
            let outputs = outputs.clone();
            let reason = if contradiction {
                ExclusionReason::Contradiction
            } else if proof == ProofStatus::Wrong {
                ExclusionReason::WrongProof
            } else {
                vote = Some(CountedVote {
                    outputs,
                    execution_proof: proof,
                    platform: platform.clone(),
                    key,
                    seq,
                });
                continue;
            };
            let claim =
                ExcludedClaim { voter: name.clone(), reason, key, seq, outputs: Some(outputs) };
            self.excluded.push((order, claim));
        }
        // A voter may make a million claims about one action, so keep only the latest two for each
        // reason.
        self.excluded
            .sort_by(|a, b| (a.1.reason.kind(), Reverse(a)).cmp(&(b.1.reason.kind(), Reverse(b))));
        self.excluded.dedup();
        let mut kept: BTreeMap<u8, usize> = BTreeMap::new();
        for (_, claim) in self.excluded {
            let kept = kept.entry(claim.reason.kind()).or_default();
            if *kept < 2 {
                *kept += 1;
                excluded.push(claim);
            }
        }
        vote
    }
}

impl ExclusionReason {
    /// Returns a number that identifies the kind of reason. The latest two claims of each kind are
    /// kept.
    fn kind(&self) -> u8 {
        match self {
            Self::Ineligible(_) => 0,
            Self::Invalidated(_) => 1,
            Self::Contradiction => 2,
            Self::WrongProof => 3,
            Self::OtherOutputs => 4,
            Self::Failed { .. } => 5,
        }
    }
}

impl ExcludedClaim {
    fn new(owner: &Owner, claim: &ActionClaim, reason: ExclusionReason) -> Self {
        let outputs = match &claim.result {
            ClaimedResult::Built { outputs, .. } => Some(outputs.clone()),
            ClaimedResult::Failed { .. } => None,
        };
        let (key, seq) = (Some(claim.attester), Some(claim.seq));
        Self { voter: owner.name.clone(), reason, key, seq, outputs }
    }
}

//! Judges the recent and the disputed actions, for the lists of builds, the builders' records and the metrics.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::{Duration, Instant},
};

use node::{
    attest,
    judgement::{displayed_name, package_name},
    machine::Call,
};
use protocol::{
    action::{Action, BuildAction},
    id::{ActionId, NarHash},
    name::Name,
};
use report::{disputes::equivocations, exit::CliError};
use store::{Store, Usage};
use trust::{
    audit::{ClaimStatus, Dispute, Severity},
    date::Day,
    ledger::{ActionClaim, ProofStatus},
    roster::SELF,
    verdict::{Outcome, Verdict},
};

/// Maximum number of last entries that a scan reads of each feed, and of this machine's
/// builds. The built-in set takes about as many.
const RECENT_MAX: usize = 12_000;

/// Maximum number of months in an attester's record. Older months are merged into the oldest one
/// that is kept.
const MONTHS_MAX: usize = super::plot::BARS_MAX;

/// A known action with its verdict.
pub(super) struct Build {
    pub(super) name: Name,
    pub(super) action: ActionId,
    pub(super) outcome: Outcome,
    /// The number of votes for the leading side.
    pub(super) votes: usize,
    pub(super) reasons: String,
}

/// A build whose output no other known build uses, such as that of a commit.
pub(super) struct LastStep {
    pub(super) name: Name,
    pub(super) action: ActionId,
    pub(super) outcome: Outcome,
    pub(super) voters: Vec<Name>,
    /// The time of the first vote.
    pub(super) time: u64,
}

/// An attester's statement counts, by status.
#[derive(Debug, Clone, Default)]
pub(super) struct Tally {
    /// The counts for each [`ClaimStatus`], in the order of [`ClaimStatus::ALL`].
    pub(super) status_counts: [u64; ClaimStatus::ALL.len()],
    /// The number of attestations with a verified execution proof.
    pub(super) verified: u64,
    /// The number of attestations without an execution proof.
    pub(super) unproven: u64,
}

impl Tally {
    fn add(&mut self, status: ClaimStatus, proof: ProofStatus) {
        let counts = ClaimStatus::ALL.iter().zip(&mut self.status_counts);
        counts.filter(|(one, _)| **one == status).for_each(|(_, count)| *count += 1);
        self.verified += u64::from(proof == ProofStatus::Verified);
        self.unproven += u64::from(proof == ProofStatus::Absent);
    }

    pub(super) fn sum<'t>(all: impl IntoIterator<Item = &'t Self>) -> Self {
        all.into_iter().fold(Self::default(), |mut sum, one| {
            sum.status_counts
                .iter_mut()
                .zip(one.status_counts)
                .for_each(|(sum, count)| *sum += count);
            sum.verified += one.verified;
            sum.unproven += one.unproven;
            sum
        })
    }
}

/// An attester's statement counts by month, such as `2026-11`.
pub(super) type Record = BTreeMap<String, Tally>;

/// All known actions at one point in time.
pub(super) struct Inventory {
    /// The duration of the scan.
    pub(super) took: Duration,
    /// The known actions, sorted by name.
    pub(super) builds: Vec<Build>,
    /// The builds that other builders have voted for, newest first.
    pub(super) last_steps: Vec<LastStep>,
    /// Number of builders that have equivocated. Anyone can create a key, so others do not count.
    pub(super) equivocators: usize,
    /// Number of actions about which builders disagree.
    pub(super) disagreements: usize,
    /// The record of each attester in the roster.
    pub(super) records: BTreeMap<Name, Record>,
    /// The number of pending actions that each voter has not voted on.
    pub(super) missing_votes: BTreeMap<Name, usize>,
    /// The store's disk usage.
    pub(super) usage: Option<Usage>,
    /// The number of statements before the last [`RECENT_MAX`] of their feeds.
    pub(super) omitted_statements: u64,
}

impl Inventory {
    pub(super) fn take(call: &Call, store: &Arc<Store>) -> Result<Self, CliError> {
        let begun = Instant::now();
        let time = attest::now();
        let judgement = call.judgement(store, None)?;
        let (actions, omitted_statements) = recent_actions(store)?;
        let mut records: BTreeMap<Name, Record> = BTreeMap::new();
        for (name, _) in judgement.roster().iter() {
            records.entry(name.clone()).or_default();
        }
        let mut builds = Vec::new();
        let mut ends = Ends::default();
        let mut disagreements = 0;
        let mut missing_votes = BTreeMap::new();
        for action in actions {
            let name = displayed_name(store, &action)?;
            let dispute = judgement.dispute(&action)?;
            add_to_records(&mut records, &dispute, time);
            let verdict = judgement.verdict(&action, &package_name(store, &action)?)?;
            if verdict.outcome == Outcome::Pending {
                for voter in &verdict.reasoning.missing {
                    *missing_votes.entry(voter.clone()).or_default() += 1;
                }
            }
            if let Some(Action::Build(build)) = store.action(&action)? {
                ends.add(&name, &build, &verdict, &dispute, action);
            }
            builds.push(Build {
                votes: verdict.reasoning.sides.first().map_or(0, |side| side.votes.len()),
                reasons: super::results::reasons(&verdict),
                outcome: verdict.outcome,
                name,
                action,
            });
            disagreements += usize::from(
                dispute.severities.iter().any(|severity| *severity != Severity::UnknownKeys),
            );
        }
        builds.sort_by(|one, other| (&one.name, one.action).cmp(&(&other.name, other.action)));
        let equivocators =
            equivocations(&judgement, store)?.iter().filter(|found| found.who.is_some()).count();
        let usage = store.usage().ok();
        let took = begun.elapsed();
        Ok(Self {
            took,
            builds,
            last_steps: ends.finish(),
            equivocators,
            disagreements,
            records,
            missing_votes,
            usage,
            omitted_statements,
        })
    }
}

/// Collects the last steps among the builds.
#[derive(Default)]
struct Ends {
    inputs: BTreeSet<NarHash>,
    candidates: Vec<(LastStep, Vec<NarHash>)>,
}

impl Ends {
    fn add(
        &mut self,
        name: &Name,
        build: &BuildAction,
        verdict: &Verdict,
        dispute: &Dispute,
        action: ActionId,
    ) {
        self.inputs.extend(build.inputs.values());

        let others = dispute.claim_statuses().filter(|(voter, ..)| voter.as_str() != SELF);
        let Some(time) = others.filter_map(|(_, claimant, _)| claimant.time).min() else { return };
        let sides = &verdict.reasoning.sides;
        let votes = sides.iter().take(1).flat_map(|side| &side.votes);
        let step = LastStep {
            name: name.clone(),
            action,
            outcome: verdict.outcome.clone(),
            voters: votes.map(|vote| vote.voter.clone()).collect(),
            time,
        };

        let outputs = sides.iter().flat_map(|side| side.outputs.values());
        self.candidates.push((step, outputs.map(|output| output.nar).collect()));
    }

    fn finish(mut self) -> Vec<LastStep> {
        self.candidates.retain(|(_, outputs)| outputs.iter().all(|nar| !self.inputs.contains(nar)));
        self.candidates.sort_by_key(|(step, _)| std::cmp::Reverse(step.time));
        self.candidates.into_iter().map(|(step, _)| step).collect()
    }
}

/// Returns the actions of an inventory, and the number of statements that are too old for it.
fn recent_actions(store: &Store) -> Result<(BTreeSet<ActionId>, u64), CliError> {
    let mut actions = BTreeSet::from_iter(store.disputed_actions()?);
    for built in store.realisations()?.take(RECENT_MAX) {
        actions.insert(built?.action);
    }

    let mut omitted = 0;
    for key in store.attesters()? {
        let first = store.head(&key)?.len().saturating_sub(RECENT_MAX as u64);
        omitted += first;
        for signed in store.statements(&key, first) {
            actions.extend(ActionClaim::from_statement(&signed?).map(|claim| claim.action));
        }
    }
    Ok((actions, omitted))
}

/// Adds each statement about an action to its attester's track record.
fn add_to_records(records: &mut BTreeMap<Name, Record>, dispute: &Dispute, now: u64) {
    for (voter, claimant, status) in dispute.claim_statuses() {
        // An attester whose clock is wrong must not create months in the future.
        let day = Day::from_time(claimant.time.unwrap_or(now).min(now)).to_string();
        let months = records.entry(voter.clone()).or_default();
        let month = day.get(..7).unwrap_or(&day).to_owned();
        months.entry(month).or_default().add(status, claimant.execution_proof);
        if months.len() > MONTHS_MAX
            && let (Some((_, oldest)), Some(mut next)) = (months.pop_first(), months.first_entry())
        {
            let sum = Tally::sum([&oldest, next.get()]);
            next.insert(sum);
        }
    }
}

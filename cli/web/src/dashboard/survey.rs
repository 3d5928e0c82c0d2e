//! Surveys all known actions for the lists and charts. A survey reads the whole store once, in the
//! background, so pages load quickly even if the store is large.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use node::{
    Machine, attest,
    judgement::{TrustState, displayed_name, package_name},
};
use protocol::{id::ActionId, name::Name};
use report::{
    disputes::{Disagreement, Equivocator, equivocations},
    exit::CliError,
};
use store::{Store, Usage};
use tokio::{
    sync::{Notify, watch},
    task, time,
};
use trust::{
    audit::{ClaimStatus, Dispute},
    date::Day,
    ledger::ProofStatus,
    verdict::Outcome,
};

/// Maximum number of actions in a survey.
const ACTIONS_MAX: usize = 500_000;

/// Maximum number of disagreements in a survey. Only the most serious ones are kept.
const DISPUTES_MAX: usize = 5_000;

/// Maximum number of months in an attester's record. Older months are merged into the oldest one
/// that is kept.
const MONTHS_MAX: usize = super::plot::BARS_MAX;

/// Maximum time that a page waits for a new survey before it shows the previous one. If there is no
/// previous survey, the page waits longer.
const SURVEY_TIMEOUT: Duration = Duration::from_millis(60);
const FIRST_SURVEY_TIMEOUT: Duration = Duration::from_secs(5);

/// A survey that takes longer than this is followed by a pause of [`PAUSE_FACTOR`] times its
/// duration.
const PAUSE_THRESHOLD: Duration = Duration::from_millis(200);
const PAUSE_FACTOR: u32 = 20;

/// A known action with its verdict.
pub(super) struct Package {
    pub(super) name: Name,
    pub(super) action: ActionId,
    pub(super) outcome: Outcome,
    /// The number of votes for the leading side.
    pub(super) votes: usize,
    pub(super) reasons: String,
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

/// All known actions and disagreements at one point in time.
pub(super) struct Survey {
    /// The roster, policy and statements that the verdicts are based on.
    pub(super) judgement: TrustState,
    /// The duration of the survey.
    pub(super) took: Duration,
    /// The known actions, sorted by name.
    pub(super) packages: Vec<Package>,
    pub(super) equivocations: Vec<Equivocator>,
    /// The disagreements, most serious first.
    pub(super) disputes: Vec<Disagreement>,
    /// The record of each attester in the roster.
    pub(super) records: BTreeMap<Name, Record>,
    /// The number of pending actions that each voter has not voted on.
    pub(super) missing_votes: BTreeMap<Name, usize>,
    /// The store's disk usage.
    pub(super) usage: Option<Usage>,
    /// The number of known actions beyond [`ACTIONS_MAX`], which are not in the survey.
    pub(super) omitted_actions: usize,
}

impl Survey {
    fn take(machine: &Machine, store: &Arc<Store>) -> Result<Self, CliError> {
        let begun = Instant::now();
        let time = attest::now();
        let judgement = machine.default_call().judgement(store, None)?;
        let mut actions = store.attested_actions()?;
        for built in store.realisations()? {
            actions.push(built?.action);
        }
        actions.sort_unstable();
        actions.dedup();
        let omitted_actions = actions.len().saturating_sub(ACTIONS_MAX);
        actions.truncate(ACTIONS_MAX);
        let mut records: BTreeMap<Name, Record> = BTreeMap::new();
        for (name, _) in judgement.roster().iter() {
            records.entry(name.clone()).or_default();
        }
        let mut packages = Vec::new();
        let mut disputes = Vec::new();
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
            packages.push(Package {
                votes: verdict.reasoning.sides.first().map_or(0, |side| side.votes.len()),
                reasons: super::results::reasons(&verdict),
                outcome: verdict.outcome,
                name: name.clone(),
                action,
            });
            if !dispute.severities.is_empty() {
                disputes.push(Disagreement { action: action.to_string(), package: name, dispute });
            }
            if disputes.len() >= 2 * DISPUTES_MAX {
                disputes.sort_by_key(Disagreement::order);
                disputes.truncate(DISPUTES_MAX);
            }
        }
        packages.sort_by(|one, other| (&one.name, one.action).cmp(&(&other.name, other.action)));
        disputes.sort_by_key(Disagreement::order);
        disputes.truncate(DISPUTES_MAX);
        let equivocations = equivocations(&judgement, store)?;
        let usage = store.usage().ok();
        let took = begun.elapsed();
        Ok(Self {
            judgement,
            took,
            packages,
            equivocations,
            disputes,
            records,
            missing_votes,
            usage,
            omitted_actions,
        })
    }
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

/// The latest survey, or the error that prevented it. `None` before the first survey.
type Latest = Option<Arc<Result<Survey, CliError>>>;

/// Runs surveys on demand.
pub(super) struct Surveyor {
    wanted: Arc<Notify>,
    latest: watch::Receiver<Latest>,
}

impl Surveyor {
    /// Starts a task that runs surveys until the returned value is dropped.
    pub(super) fn start(machine: Machine, store: Arc<Store>) -> Self {
        let wanted = Arc::new(Notify::new());
        let (to, latest) = watch::channel(None);
        let heard = wanted.clone();
        tokio::spawn(async move {
            loop {
                tokio::select! {
                    () = heard.notified() => {}
                    () = to.closed() => return,
                }
                let begun = Instant::now();
                let machine = machine.clone();
                let store = store.clone();
                let Ok(survey) = task::spawn_blocking(move || Survey::take(&machine, &store)).await
                else {
                    return;
                };
                to.send_replace(Some(Arc::new(survey)));
                if begun.elapsed() > PAUSE_THRESHOLD {
                    time::sleep(begun.elapsed() * PAUSE_FACTOR).await;
                }
            }
        });
        Self { wanted, latest }
    }

    /// Requests a new survey and waits for it briefly. Returns the latest one, or `None` if there
    /// is none yet.
    pub(super) async fn latest(&self) -> Latest {
        let mut latest = self.latest.clone();
        let max_wait = if latest.borrow_and_update().is_some() {
            SURVEY_TIMEOUT
        } else {
            FIRST_SURVEY_TIMEOUT
        };
        self.wanted.notify_one();
        let _ = time::timeout(max_wait, latest.changed()).await;
        latest.borrow().clone()
    }
}

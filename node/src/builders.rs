//! Collects votes on an action from peers that have agreed to build for this machine (SPEC §20.4).
//! Their answers decide nothing: only the verdict does.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::PathBuf,
    sync::{Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use attest::judgement::TrustState;
use exec::Watcher;
use net::{PeerId, control::ask_builder, driver::execute::Answer};
use protocol::{action::Action, name::Name};
use store::LookupError;
use tokio::{
    sync::Notify,
    time::{sleep, timeout},
};
use trust::verdict::{Outcome, RuleDetails, Verdict};

/// Maximum number of requests to one builder at once.
const SLOTS_MAX: usize = 32;

/// Maximum time for a vote to arrive after its builder has answered.
const VOTE_TIMEOUT: Duration = Duration::from_secs(30);

/// The number of seconds for which a builder may be busy with the work of others.
const BUSY_SECONDS_MAX: u32 = 60;

struct Builder {
    node: PeerId,
    running: usize,
    /// The number of requests that it seems to take at once. 0 if it is not asked any more.
    slots: usize,
    busy_seconds: u32,
}

pub(crate) struct Builders {
    home: PathBuf,
    all: Mutex<BTreeMap<Name, Builder>>,
    freed: Notify,
    trust: Mutex<TrustState>,
    reload: Box<dyn Fn() -> Option<TrustState> + Send + Sync>,
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// An action that needs votes.
pub(crate) struct Ballot<'b> {
    pub(crate) action: &'b Action,
    pub(crate) package: &'b Name,
    /// Maximum time for one builder.
    pub(crate) time_max: Duration,
    pub(crate) watcher: &'b dyn Watcher,
}

impl Builders {
    pub(crate) fn new(
        home: PathBuf,
        nodes: BTreeMap<Name, PeerId>,
        trust: TrustState,
        reload: impl Fn() -> Option<TrustState> + Send + Sync + 'static,
    ) -> Self {
        let builder =
            |(name, node)| (name, Builder { node, running: 0, slots: 2, busy_seconds: 0 });
        Self {
            home,
            all: Mutex::new(nodes.into_iter().map(builder).collect()),
            freed: Notify::new(),
            trust: trust.into(),
            reload: Box::new(reload),
        }
    }

    fn judge(&self, ballot: &Ballot<'_>) -> Result<Verdict, LookupError> {
        lock(&self.trust).judge(ballot.action, ballot.package)
    }

    /// Asks the fewest builders that could decide a shared action, until it is decided or nobody is left.
    pub(crate) async fn vote(&self, ballot: &Ballot<'_>) -> Result<Verdict, LookupError> {
        let asked = Mutex::default();
        loop {
            let mut verdict = self.judge(ballot)?;
            // A new vote also makes its feed fresh.
            if verdict.reasoning.sides.iter().flat_map(|side| &side.votes).any(|vote| vote.stale)
                && let Some(trust) = (self.reload)()
            {
                *lock(&self.trust) = trust;
                verdict = self.judge(ballot)?;
            }
            let wanted = match (&verdict.outcome, &verdict.reasoning.rule.is) {
                (Outcome::Accepted { .. } | Outcome::Disputed, _) => 0,
                (_, RuleDetails::AtLeast { have, need, .. }) => need.saturating_sub(*have).max(1),
                (_, RuleDetails::Voter { .. }) => 1,
            };
            let requests =
                (0..wanted).map(|_| self.ask_one(ballot, &verdict.reasoning.missing, &asked));
            if !futures::future::join_all(requests).await.contains(&true) {
                return Ok(verdict);
            }
        }
    }

    /// Waits for a free builder among `missing` that is not in `asked`.
    async fn take(
        &self,
        missing: &[Name],
        asked: &Mutex<BTreeSet<Name>>,
    ) -> Option<(Name, PeerId)> {
        loop {
            let freed = self.freed.notified();
            {
                let (mut all, mut asked) = (lock(&self.all), lock(asked));
                let useful = all.iter_mut().filter(|(name, builder)| {
                    builder.slots > 0 && missing.contains(name) && !asked.contains(*name)
                });
                let (name, best) = useful.min_by_key(|(_, builder)| {
                    (builder.running >= builder.slots, builder.running)
                })?;
                if best.running < best.slots {
                    best.running += 1;
                    asked.insert(name.clone());
                    return Some((name.clone(), best.node));
                }
            }
            freed.await;
        }
    }

    /// Changes a builder that is still asked, and wakes the requests that wait for a slot.
    fn update<T>(&self, name: &Name, change: impl FnOnce(&mut Builder) -> T) -> Option<T> {
        let result = lock(&self.all).get_mut(name).filter(|builder| builder.slots > 0).map(change);
        self.freed.notify_waiters();
        result
    }

    /// Returns `false` if nobody is left to ask.
    async fn ask_one(
        &self,
        ballot: &Ballot<'_>,
        missing: &[Name],
        asked: &Mutex<BTreeSet<Name>>,
    ) -> bool {
        while let Some((name, node)) = self.take(missing, asked).await {
            ballot.watcher.place(&place(lock(asked).iter()));
            let request = ask_builder(&self.home, node, ballot.action.id());
            let fault = match timeout(ballot.time_max, request).await {
                Ok(Ok(Some(Answer::Done))) => {
                    self.speed_up(&name);
                    if timeout(VOTE_TIMEOUT, self.wait_for_vote(ballot, &name)).await.is_ok() {
                        return true;
                    }
                    "has sent no vote".into()
                }
                Ok(Ok(Some(Answer::Failed))) => {
                    self.update(&name, |builder| builder.running -= 1);
                    ballot.watcher.warn(&format!("{name} could not build `{}`", ballot.package));
                    return true;
                }
                Ok(Ok(Some(Answer::Busy))) => {
                    if self.slow_down(&name).await {
                        lock(asked).remove(&name);
                        continue;
                    }
                    "stays busy".into()
                }
                Ok(Ok(Some(Answer::Refused))) => "does not have this node in `buildFor`".into(),
                Ok(Ok(None)) | Err(_) => "does not answer".into(),
                Ok(Err(error)) => format!("cannot be asked: {error}"),
            };
            if self.update(&name, |builder| builder.slots = 0).is_some() {
                ballot.watcher.warn(&format!("the builder {name} {fault}"));
            }
            return true;
        }
        false
    }

    async fn wait_for_vote(&self, ballot: &Ballot<'_>, name: &Name) {
        while self.judge(ballot).is_ok_and(|verdict| verdict.reasoning.missing.contains(name)) {
            sleep(Duration::from_millis(40)).await;
        }
    }

    /// Frees the slot of a request that a builder has completed, and grants that builder another.
    fn speed_up(&self, name: &Name) {
        self.update(name, |builder| {
            builder.running -= 1;
            builder.slots = SLOTS_MAX.min(builder.slots + 1);
            builder.busy_seconds = 0;
        });
    }

    /// Frees the slot of a request that has found a builder busy. Returns `false` to give up.
    async fn slow_down(&self, name: &Name) -> bool {
        let is_alone = self.update(name, |builder| {
            builder.slots = 1.max(builder.running - 1);
            builder.running == 1
        }) == Some(true);
        if is_alone {
            sleep(Duration::from_secs(1)).await;
        }
        self.update(name, |builder| {
            builder.running -= 1;
            builder.busy_seconds += u32::from(is_alone);
            builder.busy_seconds < BUSY_SECONDS_MAX
        }) == Some(true)
    }
}

/// Returns the text that tells the user which builders have an action.
pub(crate) fn place<'n>(names: impl Iterator<Item = &'n Name>) -> String {
    format!("by {}", Vec::from_iter(names.map(Name::as_str)).join(", "))
}

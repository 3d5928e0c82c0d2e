//! A continuous rebuilder. It executes actions that other attesters have attested or requested, in
//! the order given by [`trust::rebuild::Queue`], until it is stopped.
//!
//! ```text
//! feeds, rebuild requests ─ scan ─▶ Queue ─ next ─▶ Rebuilder ─▶ signed, postponed or refused
//! ```
//!
//! A running node receives new statements in the background, so this module only has to scan the
//! store for them.

mod scan;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    str::FromStr,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use attest::{judgement::TrustStateError, read_access::ReadAccess};
use exec::{Limits, Progress};
use protocol::{glob::Glob, id::ActionId, key::AttesterKey, name::Name, time::Time};
use serde::Deserialize;
use store::LookupError;
use tokio::{
    task::{self, JoinSet},
    time,
};
use trust::{
    audit::Support,
    limits::REBUILD_QUEUE_MAX,
    rebuild::{Queue, RebuildCandidate},
};

use self::scan::{Need, Scan, Scanned};
use crate::{
    rebuild::{RebuildError, Rebuilder, Rebuilt},
    supplier::on_thread,
};

/// Minimum interval between two scans of the store.
const SCAN_INTERVAL_MIN: Duration = Duration::from_secs(1);

const SECONDS_PER_DAY: u64 = 86_400;

/// Configuration of a rebuilder.
#[derive(Debug, Clone, PartialEq, Deserialize)]
#[serde(default, deny_unknown_fields, rename_all = "camelCase")]
pub struct Config {
    /// Attesters whose attested actions are rebuilt, given as names or groups from the roster.
    /// Default: all.
    pub attesters: Vec<Name>,
    /// Patterns that match the names of the packages to rebuild. Default: all packages.
    pub packages: Vec<Glob>,
    /// Attesters whose rebuild requests are accepted.
    pub accept_requests: RequestSource,
    /// Number of votes that each action should have.
    pub votes: usize,
    /// Maximum number of concurrent executions.
    pub jobs: usize,
    /// Limits for each execution.
    pub limits: Limits,
    /// Hours during which executions may begin. Default: always.
    pub hours: Option<Hours>,
    /// Maximum total execution time per day, in seconds. Once this limit is reached, no execution
    /// begins until the next day. Default: no limit.
    pub seconds_per_day: Option<u64>,
}

impl Default for Config {
    /// Three votes are enough for `majority` and `two-thirds` in small rosters, and for `strict`.
    fn default() -> Self {
        Self {
            attesters: Vec::new(),
            packages: Vec::new(),
            accept_requests: RequestSource::default(),
            votes: 3,
            jobs: 1,
            limits: Limits::default(),
            hours: None,
            seconds_per_day: None,
        }
    }
}

/// The attesters whose rebuild requests are accepted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum RequestSource {
    /// No attesters.
    Nobody,
    /// The attesters in the roster.
    #[default]
    Roster,
    /// All attesters.
    Anybody,
}

/// A daily time window, in UTC hours. The start is inclusive and the end is exclusive. If the end
/// is earlier than the start, the window spans midnight.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Deserialize)]
#[serde(try_from = "String")]
pub struct Hours {
    from: u64,
    to: u64,
}

/// An error returned when parsing [`Hours`].
#[derive(Debug, thiserror::Error)]
#[error("expected two different UTC hours from 0 to 24, such as `22-6`, found `{found}`")]
pub struct HoursError {
    found: String,
}

impl FromStr for Hours {
    type Err = HoursError;

    fn from_str(text: &str) -> Result<Self, HoursError> {
        let hour = |text: &str| text.parse().ok().filter(|hour| *hour <= 24);
        let both = text.split_once('-').and_then(|(from, to)| Some((hour(from)?, hour(to)?)));
        match both {
            Some((from, to)) if from != to => Ok(Self { from, to }),
            _ => Err(HoursError { found: text.chars().take(16).collect() }),
        }
    }
}

impl TryFrom<String> for Hours {
    type Error = HoursError;

    fn try_from(text: String) -> Result<Self, HoursError> {
        text.parse()
    }
}

impl Hours {
    /// Returns `true` if the time `now`, in seconds since the Unix epoch, is in this time window.
    fn contain(self, now: u64) -> bool {
        let hour = now % SECONDS_PER_DAY / 3600;
        match self.from < self.to {
            true => (self.from..self.to).contains(&hour),
            false => hour >= self.from || hour < self.to,
        }
    }
}

/// The error type for [`Watch::run`].
#[derive(Debug, thiserror::Error)]
pub enum WatchError {
    #[error(transparent)]
    TrustState(#[from] TrustStateError),
    #[error(transparent)]
    Lookup(#[from] LookupError),
}

/// An event reported by a rebuilder.
#[derive(Debug)]
pub enum Event<'e> {
    Began {
        action: ActionId,
        /// Name of the derivation. It may come from a peer, so it is only a hint.
        name: &'e Name,
    },
    Progress {
        action: ActionId,
        progress: Progress<'e>,
    },
    /// The action is skipped, because no configured pattern matches its package.
    Skipped {
        action: ActionId,
        name: &'e Name,
    },
    /// The action was executed, and the result has been signed.
    Rebuilt {
        action: ActionId,
        rebuilt: &'e Rebuilt,
        /// The claims of other attesters, compared with this result.
        others: BTreeMap<Name, Support>,
    },
    /// The action could not be executed, and this process will not retry it.
    Refused {
        action: ActionId,
        error: &'e RebuildError,
    },
    /// The action could not be executed, and will be retried later.
    Postponed {
        action: ActionId,
        error: &'e RebuildError,
        /// Time until the next attempt.
        wait: Duration,
    },
    /// The configuration does not currently allow executions. The action will be resumed later.
    Paused {
        action: ActionId,
    },
    /// The number of waiting actions has changed.
    Waiting {
        actions: usize,
    },
}

/// Requested actions, and the attesters that have requested them.
type RequestedActions = BTreeMap<ActionId, BTreeSet<AttesterKey>>;

/// A running rebuilder.
pub struct Watch {
    rebuilder: Arc<Rebuilder>,
    config: Arc<Config>,
    queue: Queue,
    /// Number of scanned entries in each feed.
    seen: BTreeMap<AttesterKey, u64>,
    requested: RequestedActions,
    /// Actions that this process skips from now on.
    refused: BTreeSet<ActionId>,
    /// The actions that have enough votes, if this rebuilder checks them while it is idle. Their
    /// voters may have lied, and cannot predict the order of a hash table.
    pub(crate) checks: Option<HashSet<ActionId>>,
    schedule: Arc<Schedule>,
    /// Returns the number of votes that each action should have now, if that can change.
    wanted_votes: Box<dyn Fn() -> Option<usize> + Send + Sync>,
}

/// The times at which executions may begin.
pub(crate) struct Schedule {
    hours: Option<Hours>,
    seconds_per_day: Option<u64>,
    spent: Mutex<Spent>,
}

/// The total execution time on one day.
#[derive(Default)]
struct Spent {
    /// The number of days since the Unix epoch.
    day: u64,
    time: Duration,
}

impl Schedule {
    pub(crate) fn new(config: &Config) -> Self {
        let Config { hours, seconds_per_day, .. } = *config;
        Self { hours, seconds_per_day, spent: Mutex::default() }
    }

    /// Records time spent executing, and returns `true` if the configuration allows another
    /// execution to begin now.
    pub(crate) fn spend(&self, took: Duration) -> bool {
        let now = attest::now();
        let mut spent = self.spent.lock().unwrap_or_else(PoisonError::into_inner);
        let day = now / SECONDS_PER_DAY;
        if spent.day != day {
            *spent = Spent { day, time: Duration::ZERO };
        }
        spent.time += took;
        self.hours.is_none_or(|hours| hours.contain(now))
            && self.seconds_per_day.is_none_or(|most| spent.time.as_secs() < most)
    }

    /// Returns the execution time that remains today, if there is a limit.
    pub(crate) fn time_left(&self) -> Option<Duration> {
        let spent = self.spent.lock().unwrap_or_else(PoisonError::into_inner).time;
        Some(Duration::from_secs(self.seconds_per_day?).saturating_sub(spent))
    }

    pub(crate) fn may_begin(&self) -> bool {
        self.spend(Duration::ZERO)
    }
}

impl Watch {
    pub fn new(mut rebuilder: Rebuilder, config: Config) -> Self {
        rebuilder.is_unattended = true;
        Self {
            schedule: Arc::new(Schedule::new(&config)),
            queue: Queue::new(rebuilder.attester(), config.votes),
            rebuilder: Arc::new(rebuilder),
            config: Arc::new(config),
            seen: BTreeMap::new(),
            requested: RequestedActions::new(),
            refused: BTreeSet::new(),
            checks: None,
            wanted_votes: Box::new(|| None),
        }
    }

    /// Lets [`Config::votes`] follow a roster and a policy that change.
    #[must_use]
    pub fn with_votes(self, wanted: impl Fn() -> Option<usize> + Send + Sync + 'static) -> Self {
        Self { wanted_votes: Box::new(wanted), ..self }
    }

    /// Begins with an empty queue if the wanted number of votes has changed.
    fn update_votes(&mut self) {
        if let Some(votes) =
            task::block_in_place(&self.wanted_votes).filter(|votes| *votes != self.config.votes)
        {
            Arc::make_mut(&mut self.config).votes = votes;
            self.queue = Queue::new(self.rebuilder.attester(), votes);
            self.seen.clear();
            self.requested.clear();
        }
    }

    /// Rebuilds actions until the future is dropped. If `once` is set, returns as soon as there is
    /// nothing left to do. `observe` receives the events.
    pub async fn run(
        mut self,
        observe: impl Fn(Event<'_>) + Send + Sync + 'static,
        once: bool,
    ) -> Result<(), WatchError> {
        // An action that is looked up before any peer has connected would be postponed.
        if let Some(node) = self.rebuilder.node() {
            let _ = crate::supplier::Supplier::statements(node).await;
        }
        let observe = Arc::new(observe);
        let mut running = JoinSet::new();
        let mut actions = HashMap::new();
        let mut waiting = 0;
        loop {
            let scan_start = Instant::now();
            if running.is_empty() {
                self.update_votes();
            }
            self.scan().await?;
            while running.len() < self.config.jobs && self.schedule.may_begin() {
                let Some(action) = self.next_action() else { break };
                let task = execute(
                    self.rebuilder.clone(),
                    self.config.clone(),
                    self.schedule.clone(),
                    observe.clone(),
                    action,
                );
                actions.insert(running.spawn(task).id(), action);
            }
            if waiting != self.queue.len() {
                waiting = self.queue.len();
                observe(Event::Waiting { actions: waiting });
            }
            if once && running.is_empty() {
                return Ok(());
            }
            let pause = SCAN_INTERVAL_MIN.max(4 * scan_start.elapsed());
            let finished = match running.is_empty() {
                true => None,
                false => time::timeout(pause, running.join_next_with_id()).await.ok().flatten(),
            };
            match finished {
                Some(Ok((id, result))) => {
                    let action =
                        actions.remove(&id).expect("each task has been added with its action");
                    self.handle_result(action, result, &*observe)?;
                }
                Some(Err(panic)) => std::panic::resume_unwind(panic.into_panic()),
                None if running.is_empty() => time::sleep(pause).await,
                None => {}
            }
        }
    }

    /// Turns count from the time of a statement, so that they also pass between two processes.
    fn now(&self) -> Time {
        Time(attest::now().saturating_mul(1000))
    }

    fn next_action(&mut self) -> Option<ActionId> {
        let now = self.now();
        self.queue.next(now).or_else(|| {
            let check = self.checks.as_mut()?.extract_if(|_| true).next()?;
            // Without votes, the action is due at once, and is retried like any other.
            self.queue.offer(check, RebuildCandidate::default(), now);
            self.queue.next(now)
        })
    }

    fn offer(&mut self, Need { action, candidate, since }: Need) {
        if let Some(checks) = &mut self.checks {
            checks.remove(&action);
        }
        let Some(candidate) = candidate.filter(|_| !self.refused.contains(&action)) else {
            return self.queue.done(&action);
        };
        let since = since
            .filter(|_| !candidate.requested)
            .map_or(self.now(), |since| since.min(self.now()));
        if !self.queue.offer(action, candidate, since)
            && let Some(checks) = &mut self.checks
        {
            checks.extend((checks.len() < REBUILD_QUEUE_MAX).then_some(action));
        }
    }

    /// Adds new attestations and rebuild requests to the queue.
    async fn scan(&mut self) -> Result<(), WatchError> {
        let trust = task::block_in_place(|| self.rebuilder.trust_state())?;
        let requests = match (self.config.accept_requests, self.rebuilder.node()) {
            (RequestSource::Nobody, _) | (_, None) => BTreeMap::new(),
            // If the node does not respond, the next scan asks it again.
            (RequestSource::Roster | RequestSource::Anybody, Some(node)) => {
                node.rebuild_requests().await.unwrap_or_default()
            }
        };
        let own = self.rebuilder.attester();
        // The hashes in a vote can reveal the inputs of an action that an outsider has made up.
        let is_open = self.config.accept_requests == RequestSource::Anybody
            && ReadAccess::read(self.rebuilder.store().home()) == ReadAccess::Everyone;
        let is_accepted = |attester: &AttesterKey| {
            *attester != own && (is_open || trust.voters().name_of(attester).is_some())
        };
        let mut requested = RequestedActions::new();
        for (attester, actions) in
            requests.into_iter().filter(|(attester, _)| is_accepted(attester))
        {
            for action in actions {
                requested.entry(action).or_default().insert(attester);
            }
        }
        // Actions that are no longer requested count as changed, too, because they may no longer
        // need to be executed.
        let difference = |these: &RequestedActions, others: &RequestedActions| -> Vec<ActionId> {
            these.keys().filter(|action| !others.contains_key(action)).copied().collect()
        };
        let changed =
            [difference(&requested, &self.requested), difference(&self.requested, &requested)]
                .concat();
        let changed = changed.into_iter().take(REBUILD_QUEUE_MAX).collect();
        self.requested = requested;
        let scan = Scan { seen: self.seen.clone(), actions: changed };
        let config = self.config.clone();
        let rebuilder = self.rebuilder.clone();
        let requested = self.requested.clone();
        let room = REBUILD_QUEUE_MAX - self.queue.len();
        let scanned = on_thread(move || scan.run(&rebuilder, &config, &trust, &requested, room));
        let Scanned { seen, needs } = scanned.await?;
        self.seen = seen;
        needs.into_iter().for_each(|need| self.offer(need));
        Ok(())
    }

    fn handle_result(
        &mut self,
        action: ActionId,
        result: Result<Option<Rebuilt>, RebuildError>,
        observe: &impl Fn(Event<'_>),
    ) -> Result<(), WatchError> {
        let error = match &result {
            Ok(Some(rebuilt)) => {
                let trust = task::block_in_place(|| self.rebuilder.trust_state())?;
                let others =
                    trust.dispute(&action)?.compare_claims(rebuilt.action_result().as_ref());
                observe(Event::Rebuilt { action, rebuilt, others });
                self.queue.done(&action);
                return Ok(());
            }
            Ok(None) => {
                self.refuse(action);
                return Ok(());
            }
            Err(RebuildError::Paused) => {
                observe(Event::Paused { action });
                self.queue.pause(&action);
                return Ok(());
            }
            Err(error) => error,
        };
        let now = self.now();
        match self.queue.retry(&action, now).filter(|_| !error.is_final()) {
            Some(at) => {
                let wait = Duration::from_millis(at.0.saturating_sub(now.0));
                observe(Event::Postponed { action, error, wait });
            }
            None => {
                observe(Event::Refused { action, error });
                self.refuse(action);
            }
        }
        Ok(())
    }

    /// Skips an action until this process exits.
    fn refuse(&mut self, action: ActionId) {
        self.queue.done(&action);
        if self.refused.len() < REBUILD_QUEUE_MAX {
            self.refused.insert(action);
        }
    }
}

/// Looks up an action. If the configuration includes the action's package, executes the action and
/// everything that it was built from. Checks `schedule` before each execution.
async fn execute(
    rebuilder: Arc<Rebuilder>,
    config: Arc<Config>,
    schedule: Arc<Schedule>,
    observe: Arc<impl Fn(Event<'_>) + Send + Sync>,
    action: ActionId,
) -> Result<Option<Rebuilt>, RebuildError> {
    let subject = rebuilder.find(action).await?;
    let name = subject.name();
    let watched = |package: &Glob| package.matches(name.as_str().as_bytes());
    if !config.packages.is_empty() && !config.packages.iter().any(watched) {
        observe(Event::Skipped { action, name: &name });
        return Ok(None);
    }
    let _protected = crate::running::inhibit_gc(rebuilder.store()).await?;
    observe(Event::Began { action, name: &name });
    let counted = Mutex::new(Instant::now());
    // Charges the time elapsed since the last call to the daily budget.
    let spend = || {
        let mut counted = counted.lock().unwrap_or_else(PoisonError::into_inner);
        schedule.spend(std::mem::replace(&mut *counted, Instant::now()).elapsed())
    };
    let inputs = rebuilder.rebuild_inputs(&subject, &|_| spend()).await;
    let may_begin = spend();
    inputs?;
    if !may_begin {
        return Err(RebuildError::Paused);
    }
    let progress = |progress: Progress<'_>| observe(Event::Progress { action, progress });
    let rebuilt = rebuilder.rebuild(subject, &progress).await;
    spend();
    rebuilt.map(Some)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn hours_can_span_midnight() {
        let at = |hour: u64| 20_000 * SECONDS_PER_DAY + hour * 3600 + 1800;
        let hours = |text: &str| -> Vec<u64> {
            let hours: Hours = text.parse().unwrap();
            (0..24).filter(|hour| hours.contain(at(*hour))).collect()
        };
        assert_eq!(hours("1-3"), [1, 2]);
        assert_eq!(hours("22-2"), [0, 1, 22, 23]);
        assert_eq!(hours("0-24").len(), 24);
        for wrong in ["", "-", "1", "1-1", "1-25", "a-b", "-1-2", "1-2-3"] {
            assert!(wrong.parse::<Hours>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn executions_use_up_the_day() {
        let config = Config { seconds_per_day: Some(86_400), ..Config::default() };
        let schedule = Schedule::new(&config);
        assert!(schedule.spend(Duration::from_secs(86_399)) && schedule.may_begin());
        assert!(!schedule.spend(Duration::from_secs(86_400)));
    }

    #[test]
    fn invalid_setting_is_refused() {
        let read = |json: &str| serde_json::from_str::<Config>(json);
        assert_eq!(read("{}").unwrap(), Config::default());
        let config = read(
            r#"{ "packages": ["lua*"], "acceptRequests": "anybody", "hours": "22-6", "votes": 2 }"#,
        )
        .unwrap();
        assert_eq!((config.accept_requests, config.votes), (RequestSource::Anybody, 2));
        for wrong in
            [r#"{ "hours": "6" }"#, r#"{ "packages": [""] }"#, r#"{ "requests": "anybody" }"#]
        {
            assert!(read(wrong).is_err(), "{wrong}");
        }
    }
}

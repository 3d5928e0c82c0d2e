//! Repeats the duties of a running node, and logs their results.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use node::{
    daemon::{Follower, Keeper, Kept, Lookout, Reporter, Worked, Worker},
    driver::NodeEvent,
    machine::{Error, Event, Frontend, Reach, notice::Notice},
    member::pushing,
    net::vitals::Vitals,
};
use platform::files::{ChangeStamp, change_stamp};
use report::{
    conditions::{self, Condition, Kind},
    exit::CliError,
    network::Log,
    notices::{self, Weight},
    output,
};
use serde_json::json;
use store::Store;
use tokio::{sync::watch, task::JoinSet, time::timeout};
use tracing::{debug, info};
use trust::turns::Duty;

use super::{
    alerts,
    courier::{Courier, NOT_DELIVERED},
    troubles::{self, Troubles},
};
use crate::{commands::push::Push, context::Context, passphrase};

/// Interval at which an idle chore looks for work.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

/// Interval at which an idle chore takes a step although the [`Pulse`] has not changed.
const QUIET_PAUSE: Duration = Duration::from_secs(10);

/// The pause between two pieces of work, in which garbage can be collected.
const BUSY_PAUSE: Duration = Duration::from_millis(30);

/// Minimum pause after costly work.
const RESTING_PAUSE: Duration = Duration::from_secs(5);

/// Maximum pause of a chore that is slow, or keeps failing.
const PAUSE_MAX: Duration = Duration::from_secs(30);

/// Maximum number of warnings that are remembered in order not to repeat them.
const WARNINGS_MAX: usize = 1024;

const BUILDS_NOTHING: &str = "this member builds nothing";
const GETS_NO_VOTE: &str = "gets no vote from this member";

const MEND_SET: &str =
    "if the package is at fault, an admin must mend it with `assize group change --packages`";

/// The result of one step of a chore, which decides the pause before the next one.
enum Pace {
    Idle,
    /// The chore has done something, and may have more to do.
    Busy,
    /// The chore has done something that is too costly to repeat at once.
    Resting,
}

type Step = Result<Pace, CliError>;

/// The running chores.
pub(super) struct Chores {
    shared: Arc<Shared>,
    tasks: JoinSet<()>,
}

struct Shared {
    context: Context,
    store: Arc<Store>,
    background: Arc<Background>,
    vitals: Vitals,
    troubles: Troubles,
}

/// A value that is cheap to take, and changes with nearly everything that gives a chore work.
#[derive(PartialEq)]
struct Pulse {
    revision: Option<[u8; 32]>,
    news: u64,
    /// The store's directory changes whenever one of its small files is replaced.
    files: [Option<ChangeStamp>; 3],
}

/// The state of the chore that builds.
#[derive(Default)]
struct Building {
    worker: Worker,
    /// The last failure of each package.
    failures: BTreeMap<String, Condition>,
}

/// The front end of the chores, which writes to the log and never prompts.
struct Background {
    log: Arc<Mutex<Log>>,
    warned: Mutex<BTreeSet<String>>,
    /// The compiler that the last build has lacked.
    compiler: Mutex<Option<Condition>>,
    is_stopping: watch::Sender<bool>,
}

/// Returns `true` if a warning in the log says that a member cannot build one package, or any.
pub(crate) fn is_failed_build(warning: &str) -> bool {
    warning.starts_with(BUILDS_NOTHING) || warning.contains(GETS_NO_VOTE)
}

pub(super) fn spawn(
    context: &Context,
    store: &Arc<Store>,
    log: &Arc<Mutex<Log>>,
    vitals: Vitals,
) -> Chores {
    let troubles = Troubles::new(store.home());
    let background = Arc::new(Background {
        log: log.clone(),
        warned: Mutex::default(),
        compiler: Mutex::default(),
        is_stopping: watch::Sender::new(false),
    });
    let context = context.with_call(context.call().with_frontend(background.clone()));
    let mut chores = Chores {
        shared: Arc::new(Shared { context, store: store.clone(), background, vitals, troubles }),
        tasks: JoinSet::new(),
    };
    chores.repeat("the votes of this machine become stale", (), |shared, ()| shared.stay_fresh());
    chores.repeat("this node gets no updates from the group", Follower::default(), Shared::follow);
    chores.repeat(BUILDS_NOTHING, Building::default(), Shared::build);
    chores.repeat(
        "users get no signed results from this member",
        Reporter::default(),
        Shared::sign_results,
    );
    chores.repeat("this node keeps nothing for the group", Keeper::default(), Shared::keep);
    chores.repeat("the mirror gets no updates", None, Shared::push);
    chores.repeat("dissent may go unnoticed", Lookout::default(), Shared::look_out);
    chores.repeat(NOT_DELIVERED, Courier::new(), |shared, courier| {
        shared.check_surroundings();
        courier.step(&shared.context.call(), &shared.store).map(|()| Pace::Idle)
    });
    chores
}

impl Chores {
    /// Calls `step` until the node stops. `effect` describes the effect of its failure.
    fn repeat<S: Send + 'static>(
        &mut self,
        effect: &'static str,
        mut state: S,
        step: impl Fn(&Shared, &mut S) -> Step + Send + 'static,
    ) {
        let shared = self.shared.clone();
        let runtime = tokio::runtime::Handle::current();
        self.tasks.spawn_blocking(move || {
            let mut pause = Duration::ZERO;
            let mut idle_at = None;
            let mut begun = Instant::now();
            while runtime.block_on(timeout(pause, shared.background.interruption())).is_err() {
                let pulse = Some(shared.pulse());
                if pulse == idle_at && begun.elapsed() < QUIET_PAUSE {
                    continue;
                }

                begun = Instant::now();
                let result = step(&shared, &mut state);
                idle_at = pulse.filter(|_| matches!(result, Ok(Pace::Idle)));
                pause = match result {
                    Ok(Pace::Busy) => BUSY_PAUSE,
                    Ok(Pace::Resting) => (begun.elapsed() * 4).clamp(RESTING_PAUSE, PAUSE_MAX),
                    Ok(Pace::Idle) => (begun.elapsed() * 2).clamp(IDLE_PAUSE, PAUSE_MAX),
                    Err(_) => (pause * 2).clamp(IDLE_PAUSE, PAUSE_MAX),
                };
                shared
                    .report(effect, result.err().map(|error| describe(Kind::Duty, effect, &error)));
            }
        });
    }

    /// Interrupts the chores, and gives them some time to release the store.
    pub(super) async fn stop(mut self, time: Duration) {
        self.shared.background.is_stopping.send_replace(true);
        let _ = timeout(time, async { while self.tasks.join_next().await.is_some() {} }).await;
    }
}

fn describe(kind: Kind, effect: &str, error: &CliError) -> Condition {
    let (reason, hint) = error.summary();
    Condition::new(kind, format!("{effect}: {reason}"), hint.unwrap_or("run `assize doctor`"))
        .about(effect)
}

impl Shared {
    /// Replaces the conditions of one source, and logs the new ones.
    fn report(&self, source: &'static str, conditions: impl IntoIterator<Item = Condition>) {
        if *self.background.is_stopping.borrow() {
            return;
        }
        for text in self.troubles.set(source, Vec::from_iter(conditions)) {
            self.background.write_warning(&text);
        }
    }

    fn pulse(&self) -> Pulse {
        let machine = &self.context.machine;
        let keys = machine.keys().path().with_file_name("");
        Pulse {
            // The chores themselves report an index that cannot be read.
            revision: self.store.revision().ok().flatten(),
            news: self.vitals.news(),
            files: [machine.home(), machine.config_file(), &keys]
                .map(|path| change_stamp(path).ok()),
        }
    }

    fn check_surroundings(&self) {
        let faults = self.vitals.faults();
        self.report(
            "network",
            faults.iter().map(|(fault, cause)| troubles::from_fault(*fault, cause)),
        );

        let present = change_stamp(&self.context.machine.paths().executable).ok();
        let running = platform::process::own_executable().and_then(|path| change_stamp(&path)).ok();
        let is_replaced = present.is_none() || present != running;
        let fact = "the executable was replaced or removed, and the node still runs the old one";
        self.report(
            "executable",
            is_replaced.then(|| Condition::new(Kind::Executable, fact, "restart the node")),
        );
    }

    /// Keeps this machine's votes fresh (SPEC §10.8).
    fn stay_fresh(&self) -> Step {
        let Self { context, store, .. } = self;
        let machine = &context.machine;
        let call = context.call();
        if let Some(own) = machine.keys().attester()?
            && (!machine.owed_statements(store)?.is_empty()
                || node::attest::is_head_due(store, &own)?)
        {
            // A mirror may know entries of this key that the store has lost. Another chore reports
            // the failure to ask.
            let _ = call.refresh_unless_recent(store, node::sync::Depth::WholeFeeds);
            let attester = call.attester(machine.unlock_silently(machine.key()?)?, Reach::Peers);
            for body in machine.owed_statements(store)? {
                attester.append(store, body)?;
            }
            attester.refresh_head(store)?;
        }
        Ok(Pace::Idle)
    }

    fn follow(&self, follower: &mut Follower) -> Step {
        follower.step(&self.context.call())?;
        Ok(Pace::Idle)
    }

    fn build(&self, building: &mut Building) -> Step {
        let worked = building.worker.step(&self.context.call(), &self.store)?;
        let pace = if worked.is_some() { Pace::Busy } else { Pace::Idle };
        if let Some(worked) = worked {
            self.note_build(building, worked);
            self.vitals.add_news();
        }

        let unfinished = building.worker.unfinished();
        building.failures.retain(|attribute, _| unfinished.contains(attribute.as_str()));
        self.report("packages", building.failures.values().cloned());
        Ok(pace)
    }

    fn note_build(
        &self,
        building: &mut Building,
        Worked { attribute, duty, result, left }: Worked,
    ) {
        let compiler =
            self.background.compiler.lock().unwrap_or_else(PoisonError::into_inner).take();
        let name = protocol::plain::escape_line(&attribute);
        let reason = match duty {
            Duty::Share => "as this member's share",
            Duty::Cover | Duty::Reserve => "because it lacks votes",
            Duty::Check => "to check the others",
        };
        let effect = format!("`{name}` {GETS_NO_VOTE}");
        match result {
            Ok(()) => {
                if !building.worker.has_failed(&attribute) {
                    building.failures.remove(&attribute);
                }
                self.background.write("built", &format!("built `{name}` {reason}; {left} left"));
            }
            Err(Error::Interrupted) => {}
            Err(Error::TimeUp) => {
                self.background.write("stopped", &format!("stopped `{name}`, because it was withdrawn, or the `watch` settings leave no time"));
            }
            Err(error) => {
                let mut failure = describe(Kind::Package, &effect, &error.into());
                failure.text += &format!("; {MEND_SET}");
                building.failures.insert(attribute, compiler.unwrap_or(failure));
            }
        }
    }

    fn sign_results(&self, reporter: &mut Reporter) -> Step {
        let reported = reporter.step(&self.context.call(), &self.store, self.vitals.news())?;
        let Some(reported) = reported else { return Ok(Pace::Idle) };
        self.report("results", reported.false_entries.iter().map(conditions::false_entry));
        Ok(if reported.has_more { Pace::Busy } else { Pace::Idle })
    }

    fn keep(&self, keeper: &mut Keeper) -> Step {
        let kept = keeper.step(&self.context.call(), &self.store)?;
        let Some(kept @ Kept { downloaded, evicted, .. }) = kept else { return Ok(Pace::Idle) };
        debug!(downloaded, evicted, "compared the store with the group's packages");
        if downloaded > 0 {
            self.vitals.add_news();
        }
        if evicted > 0 {
            self.background
                .write("evicted", &format!("evicted {}", output::count(evicted, "archive")));
        }
        self.report("archives", troubles::from_upkeep(&kept));

        // This step follows every build, download and new version, which all leave gaps in the heap.
        platform::heap::release_free_pages();
        Ok(if downloaded > 0 || kept.has_more { Pace::Busy } else { Pace::Idle })
    }

    /// `pushed` is the revision that the mirror has.
    fn push(&self, pushed: &mut Option<String>) -> Step {
        let Some(place) = pushing::remembered(&self.context.machine)? else {
            return Ok(Pace::Idle);
        };
        let revision = Some(pushing::revision(&self.context.machine, &self.store)?);
        if *pushed != revision {
            info!("pushing to the mirror");
            Push::to(place).write(&self.context)?;
            *pushed = revision;
            // A bucket charges for each write.
            return Ok(Pace::Resting);
        }
        Ok(Pace::Idle)
    }

    fn look_out(&self, lookout: &mut Lookout) -> Step {
        let raised = alerts::raise(&self.context.call(), &self.store, lookout, |text| {
            self.background.write_warning(text)
        });
        // The next step must not take the findings as reported.
        raised.map(|()| Pace::Idle).inspect_err(|_| *lookout = Lookout::default())
    }
}

impl Background {
    fn write(&self, event: &str, message: &str) {
        let mut log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        if log.json {
            log.write_line(
                &output::envelope("node", &json!({ "event": event, "message": message }))
                    .to_string(),
            );
        } else if !log.quiet {
            log.write_line(&output::plain(message));
        }
    }

    fn warn_once(&self, text: &str) {
        let mut warned = self.warned.lock().unwrap_or_else(PoisonError::into_inner);
        if warned.len() >= WARNINGS_MAX {
            warned.clear();
        }
        if warned.insert(text.into()) {
            self.write_warning(text);
        }
    }

    fn write_warning(&self, message: &str) {
        let warning = NodeEvent::Warning { message: message.into() };
        self.log.lock().unwrap_or_else(PoisonError::into_inner).write_event(&warning);
    }
}

impl Frontend for Background {
    fn notice(&self, notice: Notice<'_>) {
        if let Notice::MissingCompiler { argument, .. } = notice {
            let fact = format!("a package {GETS_NO_VOTE}, because a compiler is missing");
            let missing = Condition::new(
                Kind::Compiler,
                fact,
                format!("run `assize bootstrap {argument}`, and restart the node"),
            );
            *self.compiler.lock().unwrap_or_else(PoisonError::into_inner) =
                Some(missing.about(argument));
        }
        for message in notices::describe(&notice) {
            if let Notice::SetUpdate(_) = notice {
                self.write("groupChanged", &message.text);
            } else if !matches!(message.weight, Weight::Note) {
                self.warn_once(&message.text);
            }
        }
    }

    fn notify(&self, event: Event<'_>) {
        match event {
            Event::GroupChanged { old, new } => report::group::changes(old, new)
                .iter()
                .for_each(|line| self.write("groupChanged", line)),
            Event::Mirror(fault) => self.warn_once(&report::group::fault(fault)),
            Event::Standing(standing) => {
                report::group::warnings(standing).iter().for_each(|text| self.warn_once(text))
            }
            _ => {}
        }
    }

    fn passphrase(&self) -> Result<Vec<u8>, Box<dyn std::error::Error + Send + Sync>> {
        match self.knows_passphrase() {
            true => Ok(passphrase::passphrase(false)?),
            false => Err(format!("the key is locked; {}", report::exit::UNLOCK_HINT).into()),
        }
    }

    fn knows_passphrase(&self) -> bool {
        passphrase::has_passphrase_file()
    }

    fn interruption(&self) -> Pin<Box<dyn Future<Output = ()>>> {
        let mut is_stopping = self.is_stopping.subscribe();
        Box::pin(async move { _ = is_stopping.wait_for(|is_stopping| *is_stopping).await })
    }
}

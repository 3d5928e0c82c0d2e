//! Starts the tasks of a running node, and logs their results.

use std::{
    collections::{BTreeMap, BTreeSet},
    pin::Pin,
    sync::{Arc, Mutex, PoisonError, Weak},
};

use node::{
    daemon::{
        BuildTask, Daemon, DisputeMonitor, Follower, Pace, ReportTask, Seeded, Seeder, SetReviewer,
        Stop, Worked, sign_due_statements,
    },
    driver::NodeEvent,
    machine::{Error, Event, Frontend, notice::Notice},
    member::pushing,
    net::vitals::Vitals,
};
use platform::files::change_stamp;
use report::{
    conditions::{self, Condition, Kind},
    exit::CliError,
    network::Log,
    notices::{self, Weight},
    output,
};
use serde_json::json;
use store::Store;
use tracing::{debug, info};
use trust::turns::Duty;
use web::dashboard::Monitor;

use super::{
    alert_sender::{AlertSender, NOT_DELIVERED},
    alerts,
    troubles::{self, Troubles},
};
use crate::{commands::push::Push, context::Context, passphrase};

/// Maximum number of warnings that are remembered in order not to repeat them.
const WARNINGS_MAX: usize = 1024;

const BUILDS_NOTHING: &str = "this member builds nothing";
const GETS_NO_VOTE: &str = "gets no vote from this member";

const MEND_SET: &str =
    "if the package is at fault, an admin must mend it with `assize group change --packages`";

type Step = Result<Pace, CliError>;

struct Shared {
    context: Context,
    store: Arc<Store>,
    background: Arc<Background>,
    vitals: Vitals,
    troubles: Troubles,
}

/// The state of the task that builds.
#[derive(Default)]
struct Building {
    task: BuildTask,
    /// The last failure of each package.
    failures: BTreeMap<String, Condition>,
}

/// The front end of the tasks, which writes to the log and never prompts.
struct Background {
    log: Arc<Mutex<Log>>,
    /// The last refresh keeps this front end, and must not keep the monitor's store open with it.
    monitor: Weak<Monitor>,
    warned: Mutex<BTreeSet<String>>,
    /// The compiler that the last build has lacked.
    compiler: Mutex<Option<Condition>>,
    stop: Stop,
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
    monitor: &Arc<Monitor>,
) -> Daemon {
    let troubles = Troubles::new(store.home());
    let background = Arc::new(Background {
        log: log.clone(),
        monitor: Arc::downgrade(monitor),
        warned: Mutex::default(),
        compiler: Mutex::default(),
        stop: Stop::default(),
    });
    let context = context.with_call(context.call().with_frontend(background.clone()));
    let mut daemon = Daemon::new(&context.machine, store, vitals.clone(), background.stop.clone());
    let shared = Arc::new(Shared { context, store: store.clone(), background, vitals, troubles });

    start(&mut daemon, &shared, "the votes of this machine become stale", (), |shared, ()| {
        sign_due_statements(&shared.context.call(), &shared.store)?;
        Ok(Pace::Idle)
    });
    start(
        &mut daemon,
        &shared,
        "this node gets no updates from the group",
        Follower::default(),
        Shared::follow,
    );
    start(&mut daemon, &shared, BUILDS_NOTHING, Building::default(), Shared::build);
    start(
        &mut daemon,
        &shared,
        "users get no signed results from this member",
        ReportTask::default(),
        Shared::sign_results,
    );
    let seeder = Seeder::default();
    let backlog = seeder.backlog.clone();
    start(&mut daemon, &shared, "this node keeps nothing for the group", seeder, Shared::seed);
    start(&mut daemon, &shared, "downloads are larger", backlog, |shared, backlog| {
        backlog.step(&shared.store, &shared.background.stop);
        Ok(Pace::Idle)
    });
    start(
        &mut daemon,
        &shared,
        "a bad package set may go unnoticed",
        SetReviewer::default(),
        Shared::review_sets,
    );
    start(&mut daemon, &shared, "the mirror gets no updates", None, Shared::push);
    start(
        &mut daemon,
        &shared,
        "dissent may go unnoticed",
        DisputeMonitor::default(),
        Shared::watch_disputes,
    );
    start(&mut daemon, &shared, NOT_DELIVERED, AlertSender::new(), |shared, alert_sender| {
        shared.check_surroundings();
        alert_sender.step(&shared.context.call(), &shared.store).map(|()| Pace::Idle)
    });
    daemon
}

/// Starts a task with its state. `effect` describes the effect of its failure.
fn start<S: Send + 'static>(
    daemon: &mut Daemon,
    shared: &Arc<Shared>,
    effect: &'static str,
    mut state: S,
    step: fn(&Shared, &mut S) -> Step,
) {
    let shared = shared.clone();
    daemon.repeat(move || {
        let result = step(&shared, &mut state);
        shared
            .report(effect, result.as_ref().err().map(|error| describe(Kind::Duty, effect, error)));
        result.unwrap_or(Pace::Failed)
    });
}

fn describe(kind: Kind, effect: &str, error: &CliError) -> Condition {
    let (reason, hint) = error.summary();
    Condition::new(kind, format!("{effect}: {reason}"), hint.unwrap_or("run `assize doctor`"))
        .about(effect)
}

impl Shared {
    /// Replaces the conditions of one source, and logs the new ones.
    fn report(&self, source: &'static str, conditions: impl IntoIterator<Item = Condition>) {
        if self.background.stop.is_requested() {
            return;
        }
        for text in self.troubles.set(source, Vec::from_iter(conditions)) {
            self.background.write_warning(&text);
        }
    }

    fn check_surroundings(&self) {
        let faults = self.vitals.faults();
        let with_owner = |cause: &str| report::network::with_owner(&self.context.machine, cause);
        self.report(
            "network",
            faults.iter().map(|(fault, cause)| troubles::from_fault(*fault, &with_owner(cause))),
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

    fn follow(&self, follower: &mut Follower) -> Step {
        follower.step(&self.context.call())?;
        Ok(Pace::Idle)
    }

    fn build(&self, building: &mut Building) -> Step {
        let worked = building.task.step(&self.context.call(), &self.store)?;
        let pace = if worked.is_some() { Pace::Busy } else { Pace::Idle };
        if let Some(worked) = worked {
            self.note_build(building, worked);
            self.vitals.add_news();
        }

        let unfinished = building.task.unfinished();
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
                if !building.task.has_failed(&attribute) {
                    building.failures.remove(&attribute);
                }
                self.background
                    .write_build("built", &format!("built `{name}` {reason}; {left} left"));
            }
            Err(Error::Interrupted) => {}
            Err(Error::TimeUp) => {
                self.background.write_build("stopped", &format!("stopped `{name}`, because it was withdrawn, or the `watch` settings leave no time"));
            }
            Err(error) => {
                let mut failure = describe(Kind::Package, &effect, &error.into());
                self.background.show_on_dashboard(&failure.text);
                failure.text += &format!("; {MEND_SET}");
                building.failures.insert(attribute, compiler.unwrap_or(failure));
            }
        }
    }

    fn sign_results(&self, reporter: &mut ReportTask) -> Step {
        let reported = reporter.step(&self.context.call(), &self.store, self.vitals.news())?;
        let Some(reported) = reported else { return Ok(Pace::Idle) };
        self.report("results", reported.false_entries.iter().map(conditions::false_entry));
        Ok(if reported.has_more { Pace::Busy } else { Pace::Idle })
    }

    fn review_sets(&self, reviewer: &mut SetReviewer) -> Step {
        if let Some(alerts) = reviewer.step(&self.context.call(), &self.store)? {
            self.report("sets", alerts.iter().map(conditions::set_alert));
        }
        Ok(Pace::Idle)
    }

    fn seed(&self, seeder: &mut Seeder) -> Step {
        let seeded = seeder.step(&self.context.call(), &self.store)?;
        let Some(seeded @ Seeded { downloaded, evicted, .. }) = seeded else {
            return Ok(Pace::Idle);
        };
        debug!(downloaded, evicted, "compared the store with the group's packages");
        if downloaded > 0 || seeded.has_new_backlog {
            self.vitals.add_news();
        }
        if evicted > 0 {
            self.background
                .write("evicted", &format!("evicted {}", output::count(evicted, "archive")));
        }
        self.report("archives", troubles::from_upkeep(&seeded));

        // This step follows every build, download and new version, which all leave gaps in the heap.
        platform::heap::release_free_pages();
        Ok(if downloaded > 0 || seeded.has_more { Pace::Busy } else { Pace::Idle })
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

    fn watch_disputes(&self, monitor: &mut DisputeMonitor) -> Step {
        let raised = alerts::raise(&self.context.call(), &self.store, monitor, |text| {
            self.background.write_warning(text)
        });
        // The next step must not take the findings as reported.
        raised.map(|()| Pace::Idle).inspect_err(|_| *monitor = DisputeMonitor::default())
    }
}

impl Background {
    /// Writes the end of a build to the log, and shows it on the dashboard.
    fn write_build(&self, event: &str, message: &str) {
        self.write(event, message);
        self.show_on_dashboard(message);
    }

    fn show_on_dashboard(&self, message: &str) {
        if let Some(monitor) = self.monitor.upgrade() {
            monitor.live.record(message);
        }
    }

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
            if let Notice::SetUpdate(_) | Notice::GroupNews { .. } = notice {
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
        Box::pin(self.stop.clone().requested())
    }
}

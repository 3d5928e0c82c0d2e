//! Repeats the duties of a running node, and logs their results.

use std::{
    collections::BTreeSet,
    path::Path,
    pin::Pin,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use node::{
    driver::{NodeEvent, restart::RESTARTED},
    machine::{
        Error, Event, Frontend, Reach,
        group::{
            duties::{Follower, Lookout, Seeded, Seeder, Worked, Worker},
            pushing,
        },
        notice::Notice,
    },
    records::Records,
};
use report::{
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

use super::alerts;
use crate::{commands::push::Push, context::Context, passphrase};

/// Interval at which an idle chore looks for work.
const IDLE_PAUSE: Duration = Duration::from_secs(1);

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
}

/// The front end of the chores, which writes to the log and never prompts.
struct Background {
    log: Arc<Mutex<Log>>,
    warned: Mutex<BTreeSet<String>>,
    is_stopping: watch::Sender<bool>,
}

/// Returns the file with the current failure of each chore.
pub(super) fn troubles(home: &Path) -> Records {
    Records(home.join("troubles.json"))
}

/// Shows a restart of the network in the node's status, until the node is started again.
pub(super) fn note_restart(home: &Path, event: &NodeEvent) {
    if let NodeEvent::Warning { message } = event
        && message.starts_with(RESTARTED)
    {
        // The log has the message even if the disk is full.
        let _ = troubles(home).change(|all| all.insert(RESTARTED.into(), message.clone()));
    }
}

/// Returns `true` if a warning in the log says that a member cannot build one package, or any.
pub(crate) fn is_failed_build(warning: &str) -> bool {
    warning.starts_with(BUILDS_NOTHING) || warning.contains(GETS_NO_VOTE)
}

pub(super) fn spawn(context: &Context, store: &Arc<Store>, log: &Arc<Mutex<Log>>) -> Chores {
    let _ = std::fs::remove_file(troubles(store.home()).0);
    let background = Arc::new(Background {
        log: log.clone(),
        warned: Mutex::default(),
        is_stopping: watch::Sender::new(false),
    });
    let context = context.with_call(context.call().with_frontend(background.clone()));
    let mut chores = Chores {
        shared: Arc::new(Shared { context, store: store.clone(), background }),
        tasks: JoinSet::new(),
    };
    chores.repeat("the votes of this machine become stale", (), |shared, ()| shared.stay_fresh());
    chores.repeat("this node gets no updates from the group", Follower::default(), Shared::follow);
    chores.repeat(BUILDS_NOTHING, Worker::default(), Shared::build);
    chores.repeat("this node keeps nothing for the group", Seeder::default(), Shared::seed);
    chores.repeat("the mirror gets no updates", None, Shared::push);
    chores.repeat("dissent may go unnoticed", Lookout::default(), Shared::look_out);
    chores.repeat("alerts are not delivered", (), |shared, ()| {
        alerts::deliver(&shared.context.machine).map(|()| Pace::Idle)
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
            let mut trouble = None;
            while runtime.block_on(timeout(pause, shared.background.interruption())).is_err() {
                let begun = Instant::now();
                let result = step(&shared, &mut state);
                pause = match result {
                    Ok(Pace::Busy) => BUSY_PAUSE,
                    Ok(Pace::Resting) => (begun.elapsed() * 4).clamp(RESTING_PAUSE, PAUSE_MAX),
                    Ok(Pace::Idle) => (begun.elapsed() * 2).clamp(IDLE_PAUSE, PAUSE_MAX),
                    Err(_) => (pause * 2).clamp(IDLE_PAUSE, PAUSE_MAX),
                };
                let new = result.err().map(|error| describe(effect, &error));
                if new != trouble && !*shared.background.is_stopping.borrow() {
                    shared.set_trouble(effect, new.clone());
                    trouble = new;
                }
            }
        });
    }

    /// Interrupts the chores, and gives them some time to release the store.
    pub(super) async fn stop(mut self, time: Duration) {
        self.shared.background.is_stopping.send_replace(true);
        let _ = timeout(time, async { while self.tasks.join_next().await.is_some() {} }).await;
    }
}

fn describe(effect: &str, error: &CliError) -> String {
    match error.summary() {
        (reason, Some(hint)) => format!("{effect}: {reason}; {hint}"),
        (reason, None) => format!("{effect}: {reason}"),
    }
}

impl Shared {
    /// Logs a failure, and shows it in the node's status until it is replaced with `None`.
    fn set_trouble(&self, subject: &str, trouble: Option<String>) {
        let file = troubles(self.store.home());
        if file.read::<String>().is_ok_and(|all| all.get(subject) == trouble.as_ref()) {
            return;
        }
        trouble.iter().for_each(|text| self.background.write_warning(text));
        // The log has the message even if the disk is full.
        let _ = file.change(|all| match trouble {
            Some(text) => all.insert(subject.into(), text),
            None => all.remove(subject),
        });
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
            let _ = call.ask_mirrors(store);
            let attester = call.attester(machine.unlock_silently(machine.key()?)?, Reach::Peers);
            for body in machine.owed_statements(store)? {
                attester.append(store, body)?;
            }
            attester.refresh_head(store)?;
        }
        Ok(Pace::Idle)
    }

    fn follow(&self, follower: &mut Follower) -> Step {
        follower.step(&self.context.call(), &self.store)?;
        Ok(Pace::Idle)
    }

    fn build(&self, worker: &mut Worker) -> Step {
        let worked = worker.step(&self.context.call(), &self.store)?;
        let Some(Worked { attribute, duty, result, left }) = worked else { return Ok(Pace::Idle) };
        let name = protocol::plain::escape_line(&attribute);
        let reason = match duty {
            Duty::Share => "as this member's share",
            Duty::Cover | Duty::Reserve => "because it lacks votes",
            Duty::Check => "to check the others",
        };
        let effect = format!("`{name}` {GETS_NO_VOTE}");
        match result {
            Ok(()) => {
                self.set_trouble(&effect, None);
                self.background.write("built", &format!("built `{name}` {reason}; {left} left"));
            }
            Err(Error::Interrupted) => {}
            Err(error) => self.set_trouble(&effect, Some(describe(&effect, &error.into()))),
        }
        Ok(Pace::Busy)
    }

    fn seed(&self, seeder: &mut Seeder) -> Step {
        let seeded = seeder.step(&self.context.call(), &self.store)?;
        let Some(Seeded { downloaded, evicted, left_out }) = seeded else { return Ok(Pace::Idle) };
        debug!(downloaded, evicted, left_out, "compared the store with the group's packages");
        if evicted > 0 {
            self.background
                .write("evicted", &format!("evicted {}", output::count(evicted, "archive")));
        }
        let lack =
            "there is no room for all archives of the group; raise `seed.bytes`, or free the disk";
        self.set_trouble("room", (left_out > 0).then(|| lack.into()));
        Ok(if downloaded > 0 { Pace::Busy } else { Pace::Idle })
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
            // Each push rewrites whole feeds, and a bucket charges for that.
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

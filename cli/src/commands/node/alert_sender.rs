//! Passes each of the node's conditions once to the command in the setting `alert`.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::{self, Write as _},
    process::{Command, Stdio},
    sync::Arc,
    time::{Duration, Instant},
};

use node::machine::Call;
use platform::process;
use protocol::plain::escape_line;
use report::{
    conditions::{
        self,
        records::{self, Alert, WARNING},
    },
    exit::{CliError, Code},
};
use store::Store;

/// The effect of a failed delivery.
pub(super) const NOT_DELIVERED: &str = "alerts are not delivered";

/// Timeout for the operator's command.
const COMMAND_TIMEOUT: Duration = Duration::from_mins(1);

/// Minimum duration of a condition that is worth a message. A laptop that has just been opened has
/// several, until its peers answer.
const LASTING: Duration = Duration::from_secs(15);

/// Time in which a restarted node finds its old troubles again.
const WARM_UP: Duration = Duration::from_mins(2);

pub(super) struct AlertSender {
    begun: Instant,
    /// The time at which each open condition was first seen, by its id.
    open: BTreeMap<String, Instant>,
    /// The ids of those that were delivered. The file cannot say so while the disk is full.
    delivered: BTreeSet<String>,
}

impl AlertSender {
    pub(super) fn new() -> Self {
        Self { begun: Instant::now(), open: BTreeMap::new(), delivered: BTreeSet::new() }
    }

    pub(super) fn step(&mut self, call: &Call, store: &Arc<Store>) -> Result<(), CliError> {
        let command = call.machine.node_settings()?.alert;
        let Some((program, arguments)) = command.split_first() else { return Ok(()) };
        let file = records::alerts(store.home());
        let recorded = file.read_or_discard::<Alert>()?;

        let earlier = std::mem::take(&mut self.open);
        let mut due = BTreeMap::new();
        for condition in conditions::list(call, store) {
            let id = if condition.kind.needs_decision() {
                condition.subject
            } else {
                WARNING.to_owned() + &records::id(condition.kind, &condition.subject)
            };
            let since = earlier.get(&id).copied().unwrap_or_else(Instant::now);
            self.open.insert(id.clone(), since);

            let is_known = self.delivered.contains(&id)
                || recorded.get(&id).is_some_and(|alert| alert.is_delivered);
            let has_lasted = condition.kind.needs_decision() || since.elapsed() >= LASTING;
            if has_lasted && !is_known && !id.ends_with(NOT_DELIVERED) {
                due.insert(id, condition.text);
            }
        }

        // A condition that returns is delivered again.
        self.delivered.retain(|id| self.open.contains_key(id));
        let has_ended = |id: &String| {
            id.starts_with(WARNING)
                && !self.open.contains_key(id)
                && (earlier.contains_key(id) || self.begun.elapsed() >= WARM_UP)
        };
        if !due.is_empty() {
            send(Command::new(program).args(arguments), due.values()).map_err(|error| {
                CliError::new(Code::Failed, format!("`{program}` failed: {error}"))
            })?;
            self.delivered.extend(due.keys().cloned());
        } else if !recorded.keys().any(has_ended) {
            return Ok(());
        }

        Ok(file.change::<Alert, _>(|all| {
            all.retain(|id, _| !has_ended(id));
            for (id, text) in due {
                // A dissent may have been settled while the command ran.
                if id.starts_with(WARNING) || all.contains_key(&id) {
                    all.insert(id, Alert { text, is_delivered: true });
                }
            }
        })?)
    }
}

fn send<'t>(command: &mut Command, texts: impl Iterator<Item = &'t String>) -> io::Result<()> {
    let lines = String::from_iter(texts.map(|text| format!("{}\n", escape_line(text))));
    let mut child = process::spawn_apart(command.stdin(Stdio::piped()).stdout(Stdio::null()))?;
    let mut input = child.stdin.take().expect("stdin is piped");
    // The command need not read its input, and a file could not be written on a full disk.
    std::thread::spawn(move || input.write_all(lines.as_bytes()));

    let begun = Instant::now();
    while begun.elapsed() < COMMAND_TIMEOUT {
        match child.try_wait()? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(io::Error::other(status.to_string())),
            None => std::thread::sleep(Duration::from_millis(50)),
        }
    }
    process::kill_tree(&mut child).and(Err(io::ErrorKind::TimedOut.into()))
}

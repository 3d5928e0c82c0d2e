//! The state of a realisation, updated by events. This module uses neither a clock nor a terminal.

use std::{
    collections::{BTreeMap, VecDeque},
    time::{Duration, Instant},
};

use node::{
    attest::Attested, build::Progress as Building, fetch::Progress as Fetching, realise::Event,
    schedule::Counts,
};
use protocol::id::DerivationId;

use super::{
    Line,
    meter::{compiling, compiling_begins},
};
use crate::{
    exit::signing_hint,
    output::{Style, bytes, duration, list, plain, without_colours},
    verdict::summary,
};

/// Interval between reminders about a running execution, if no live tree is shown.
const REMINDER_INTERVAL: Duration = Duration::from_secs(10);

/// Minimum duration of an execution that keeps a line of its own above a live tree.
const NOTABLE_TIME_MIN: Duration = Duration::from_secs(30);

/// Maximum length of a displayed name, in characters.
const NAME_CHARS_MAX: usize = 32;

/// Maximum length of a displayed log line, in bytes.
const LOG_LINE_BYTES_MAX: usize = 400;

/// Maximum number of log lines kept for each build.
pub(super) const LOG_LINES_MAX: usize = 6;

/// The progress of a realisation.
pub(super) struct State {
    pub(super) root: String,
    pub(super) begun: Instant,
    pub(super) running: BTreeMap<DerivationId, Running>,
    pub(super) failed: usize,
    pub(super) needed: usize,
    pub(super) done: usize,
    /// The number of derivations whose inputs are not known yet. They may turn out to be
    /// unnecessary.
    pub(super) undecided: usize,
    /// The names of the executions that will start next, where known.
    pub(super) next: Vec<String>,
    /// The short executions that have ended, by their verb.
    finished: BTreeMap<&'static str, Tally>,
}

/// The executions that have ended in one way.
#[derive(Default)]
struct Tally {
    count: usize,
    /// The name of the last one, which is usually a requested package.
    last: String,
}

/// A running build or fetch.
pub(super) struct Running {
    pub(super) name: String,
    pub(super) begun: Instant,
    pub(super) fetches: bool,
    /// The current activity. For a build that writes a log, this is the last line of the log.
    pub(super) doing: String,
    /// The last lines of the log, newest last.
    pub(super) tail: VecDeque<String>,
    /// The unfinished last line of the log.
    line: Vec<u8>,
    reminded: Instant,
    /// Empty, or the place of the build with a space after it.
    place: String,
    /// The time at which the first step started. Until then, the build was preparing the compiler
    /// or waiting.
    first_step: Option<Instant>,
}

/// A message for the user.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Message {
    /// The start of an execution. This message is not printed if there is a live tree, because the
    /// tree already shows the execution.
    Started(Line),
    /// The successful end of a short execution. Below a live tree, [`State::summary`] replaces these
    /// messages.
    Finished(Line),
    /// Any other message.
    Notable(Line),
}

/// Returns the warning for a result that contradicts an earlier statement by this machine.
pub(super) fn contradiction(seq: u64) -> String {
    format!("not signed: entry {seq} of this machine's feed has a different result")
}

impl State {
    pub(super) fn new(root: String, now: Instant) -> Self {
        Self {
            root,
            begun: now,
            running: BTreeMap::new(),
            failed: 0,
            needed: 0,
            done: 0,
            undecided: 0,
            next: Vec::new(),
            finished: BTreeMap::new(),
        }
    }

    /// Returns the number of executions that are neither running nor finished. Some may turn out
    /// not to be needed.
    pub(super) fn waiting(&self) -> usize {
        self.undecided + self.needed.saturating_sub(self.done + self.running.len() + self.failed)
    }

    pub(super) fn counted(&mut self, counts: &Counts<'_>) {
        (self.needed, self.done, self.undecided) = (counts.needed, counts.done, counts.undecided);
        self.next = counts.next.iter().map(|name| short(name.as_str())).collect();
    }

    /// Applies an event and returns the message for it, if any.
    pub(super) fn handle_event(
        &mut self,
        id: &DerivationId,
        event: Event<'_>,
        now: Instant,
    ) -> Option<Message> {
        match event {
            Event::Began { name, fetches, .. } => {
                let name = short(name.as_str());
                let message = Line::default().plain(format!("{} {name}", verb(fetches)));
                let running = Running {
                    name,
                    begun: now,
                    fetches,
                    doing: String::new(),
                    tail: VecDeque::new(),
                    line: Vec::new(),
                    reminded: now,
                    place: String::new(),
                    first_step: None,
                };
                self.running.insert(*id, running);
                Some(Message::Started(message))
            }
            Event::Waiting { pid } => Some(self.running.get_mut(id)?.wait_for(pid)),
            Event::Used(_) => None,
            Event::Reused(time) => self.finish(id, "another command finished", time),
            Event::Building(progress) => self.running.get_mut(id)?.build(progress, now),
            Event::Fetching(progress) => {
                self.running.get_mut(id)?.doing = fetching(progress);
                None
            }
            Event::Substituting { done, total } => {
                self.running.get_mut(id)?.doing =
                    format!("{} of {} downloaded", bytes(done), bytes(total));
                None
            }
            Event::NotSubstituted(error) => {
                self.running.remove(id)?;
                let line = Line::default().styled(Style::Busy, "!");
                Some(Message::Notable(
                    line.plain(plain(&format!(" {error}; building it here instead"))),
                ))
            }
            Event::Alarm { name, verdict } => {
                let (style, sign, text) = summary(name.as_str(), verdict);
                Some(Message::Notable(Line::default().styled(style, sign).plain(text)))
            }
            Event::Substituted(time) => self.finish(id, "downloaded", time),
            Event::Ended(time) => {
                let Running { fetches, first_step, .. } = *self.running.get(id)?;
                let time = first_step.map_or(time, |begun| now - begun);
                self.finish(id, if fetches { "fetched" } else { "built" }, time)
            }
            Event::Failed(_) => {
                let Running { name, fetches, .. } = self.running.remove(id)?;
                self.failed += 1;
                let line = Line::default().styled(Style::Error, "✘");
                Some(Message::Notable(line.plain(format!(" {} {name} failed", verb(fetches)))))
            }
            Event::Attested(Attested::Contradicts { seq }) => {
                let line = Line::default().styled(Style::Busy, "!");
                Some(Message::Notable(line.plain(format!(" {}", contradiction(*seq)))))
            }
            Event::Attested(_) => None,
            Event::NotAttested(error) => {
                let line = Line::default().styled(Style::Busy, "!");
                Some(Message::Notable(
                    line.plain(format!(" not signed: {error}; {}", signing_hint(error))),
                ))
            }
        }
    }

    pub(super) fn place(&mut self, id: &DerivationId, place: &str) {
        if let Some(running) = self.running.get_mut(id) {
            running.doing = plain(place);
            running.place = format!("{} ", running.doing);
        }
    }

    fn finish(&mut self, id: &DerivationId, past: &'static str, time: Duration) -> Option<Message> {
        let Running { name, place, .. } = self.running.remove(id)?;
        let line =
            Line::default().styled(Style::Good, "✔").plain(format!(" {past} {name} {place}"));
        let line = line.styled(Style::Dim, duration(time));
        if time >= NOTABLE_TIME_MIN {
            return Some(Message::Notable(line));
        }
        let tally = self.finished.entry(past).or_default();
        *tally = Tally { count: tally.count + 1, last: name };
        Some(Message::Finished(line))
    }

    /// Returns one line for all short executions, if there were any.
    pub(super) fn summary(&self, now: Instant) -> Option<Line> {
        let describe = |(past, Tally { count, last }): (&&str, &Tally)| match count - 1 {
            0 => format!("{past} {last}"),
            others => format!("{past} {last} and {others} more"),
        };
        let text = list(self.finished.iter().map(describe));
        let line = Line::default().styled(Style::Good, "✔").plain(format!(" {text} "));
        (!text.is_empty()).then(|| line.styled(Style::Dim, duration(now - self.begun)))
    }

    /// Returns a reminder for each execution whose last reminder was at least [`REMINDER_INTERVAL`]
    /// ago.
    pub(super) fn reminders(&mut self, now: Instant) -> Vec<String> {
        let due =
            self.running.values_mut().filter(|running| now - running.reminded >= REMINDER_INTERVAL);
        let line = |running: &mut Running| {
            running.reminded = now;
            let since = duration(now - running.begun);
            format!("still {} {} ({since}) {}", verb(running.fetches), running.name, running.doing)
        };
        due.map(line).collect()
    }
}

fn verb(fetches: bool) -> &'static str {
    if fetches { "downloading" } else { "building" }
}

fn short(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).collect()
}

fn fetching(progress: Fetching) -> String {
    match progress {
        Fetching::Bytes { done, total: Some(total) } => {
            format!("{} of {}", bytes(done), bytes(total))
        }
        Fetching::Bytes { done, total: None } => bytes(done),
        Fetching::Trying { location } => plain(&location),
        Fetching::Resuming { at } => format!("resuming at {}", bytes(at)),
        Fetching::Verifying => "verifying".into(),
        Fetching::Running { client } => format!("running {client}"),
    }
}

impl Running {
    fn wait_for(&mut self, pid: u32) -> Message {
        self.doing =
            format!("waiting for process {pid}, which is already {} it", verb(self.fetches));
        Message::Started(Line::default().plain(format!("  {}: {}", self.name, self.doing)))
    }

    /// Applies a progress update from a build. Returns a message if a module is being compiled to
    /// machine code, because this takes a long time and happens only once.
    fn build(&mut self, progress: Building<'_>, now: Instant) -> Option<Message> {
        match progress {
            Building::Compiling { module, bytes: size, percent } => {
                let name = module.rsplit('/').next().unwrap_or(module);
                self.doing = compiling(name, percent, now - self.begun);
                let line = format!("  {}: {}", self.name, compiling_begins(name, size));
                return (percent == 0).then(|| Message::Notable(Line::default().plain(line)));
            }
            Building::Step { step, total } => {
                if step == 1 {
                    self.first_step = Some(now);
                    self.begun = now;
                }
                self.doing = format!("step {step} of {total}");
            }
            Building::Log(log) => self.log(log),
        }
        None
    }

    fn log(&mut self, log: &[u8]) {
        let mut lines = log.split(|byte| *byte == b'\n');
        // `split` always yields a first item, which continues the unfinished line.
        self.extend(lines.next().unwrap_or_default());
        for next in lines {
            self.finish_line();
            self.extend(next);
        }
        let unfinished = printable_line(&self.line);
        if let Some(last) = unfinished.or_else(|| self.tail.back().cloned()) {
            self.doing = last;
        }
    }

    fn extend(&mut self, bytes: &[u8]) {
        let room = LOG_LINE_BYTES_MAX.saturating_sub(self.line.len());
        self.line.extend_from_slice(&bytes[..bytes.len().min(room)]);
    }

    fn finish_line(&mut self) {
        if let Some(line) = printable_line(&self.line) {
            self.tail.push_back(line);
            if self.tail.len() > LOG_LINES_MAX {
                self.tail.pop_front();
            }
        }
        self.line.clear();
    }
}

/// Converts a log line to text that is safe for a terminal. Returns `None` if the line is empty.
fn printable_line(line: &[u8]) -> Option<String> {
    let text = without_colours(&String::from_utf8_lossy(line)).replace('\t', " ");
    let text = text.trim_end();
    (!text.is_empty()).then(|| plain(text))
}

#[cfg(test)]
pub(super) mod tests {
    use std::assert_matches;

    use protocol::{id::ActionId, name::Name};

    use super::*;

    /// Returns the id of derivation number `n`.
    pub(in super::super) fn id(n: u8) -> DerivationId {
        DerivationId::from_bytes([n; 32])
    }

    /// Starts building or fetching derivation number `n`.
    pub(in super::super) fn begin(
        state: &mut State,
        n: u8,
        name: &str,
        fetches: bool,
        now: Instant,
    ) {
        let name = Name::new(name).unwrap();
        let action = ActionId::from_bytes([n; 32]);
        let said = state.handle_event(&id(n), Event::Began { name: &name, action, fetches }, now);
        assert_matches!(said, Some(Message::Started(_)));
    }

    /// Writes to the log of derivation number `n`.
    pub(in super::super) fn log(state: &mut State, n: u8, text: &str) {
        let event = Event::Building(Building::Log(text.as_bytes()));
        assert_eq!(state.handle_event(&id(n), event, Instant::now()), None);
    }

    #[track_caller]
    fn assert_message(said: Option<Message>, expected: &str) {
        let Some(Message::Notable(line) | Message::Finished(line)) = said else {
            panic!("{said:?}")
        };
        assert_eq!(line.text(), expected);
    }

    #[test]
    fn finished_executions_are_removed() {
        let now = Instant::now();
        let mut state = State::new("all".into(), now);
        let names = ["c", "d"].map(|name| Name::new(name).unwrap());
        state.counted(&Counts { needed: 5, done: 0, undecided: 3, next: names.iter().collect() });
        begin(&mut state, 1, "a", false, now);
        begin(&mut state, 2, "b", true, now);
        assert_eq!((state.waiting(), state.undecided, state.next.len()), (6, 3, 2));
        assert_message(
            state.handle_event(&id(2), Event::Ended(Duration::from_millis(1500)), now),
            "✔ fetched b 1.5 s",
        );
        let error =
            node::realise::RealiseError::Io { what: "look", source: std::io::Error::other("no") };
        assert_message(
            state.handle_event(&id(1), Event::Failed(&error), now),
            "✘ building a failed",
        );
        state.counted(&Counts { needed: 5, done: 1, undecided: 0, next: vec![] });
        assert_eq!((state.running.len(), state.failed, state.waiting()), (0, 1, 3));
        // Events for unknown derivations are ignored.
        assert_eq!(state.handle_event(&id(9), Event::Ended(Duration::ZERO), now), None);
        let compiling = Building::Compiling { module: "/in/x/bin/x.wasm", bytes: 2048, percent: 0 };
        begin(&mut state, 3, "c", false, now);
        let said = state.handle_event(&id(3), Event::Building(compiling), now);
        assert_message(
            said,
            "  c: compiling x.wasm to machine code (2.0 KiB), which is needed only once",
        );
        let later = now + Duration::from_secs(10);
        let compiling = Building::Compiling { module: "/in/x.wasm", bytes: 2048, percent: 25 };
        assert_eq!(state.handle_event(&id(3), Event::Building(compiling), later), None);
        assert_eq!(state.running[&id(3)].doing, "compiling x.wasm, about 25%, 30 s left");
        state.handle_event(&id(3), Event::Building(Building::Step { step: 1, total: 1 }), later);
        let said = state.handle_event(&id(3), Event::Ended(later - now), later);
        assert_message(said, "✔ built c 0.0 s");
    }

    #[test]
    fn short_executions_share_one_line() {
        let now = Instant::now();
        let mut state = State::new("all".into(), now);
        assert_eq!(state.summary(now), None);
        for (name, fetches, seconds) in
            [("source", true, 1), ("a", false, 1), ("slow", false, 30), ("tool", false, 1)]
        {
            begin(&mut state, 1, name, fetches, now);
            let said = state.handle_event(&id(1), Event::Ended(Duration::from_secs(seconds)), now);
            assert_eq!(matches!(said, Some(Message::Notable(_))), name == "slow");
        }
        let summary = state.summary(now + Duration::from_secs(33)).unwrap();
        assert_eq!(summary.text(), "✔ built tool and 1 more, fetched source 33 s");
    }

    #[test]
    fn last_log_lines_are_kept() {
        let now = Instant::now();
        let mut state = State::new("all".into(), now);
        begin(&mut state, 1, "a", false, now);
        let doing = |state: &State| state.running[&id(1)].doing.clone();
        log(&mut state, 1, "one\ntw");
        assert_eq!(doing(&state), "tw");
        log(&mut state, 1, "o\n\n  \n");
        assert_eq!(doing(&state), "two");
        assert_eq!(state.running[&id(1)].tail, ["one", "two"]);
        log(&mut state, 1, "\x1b[31m\x1b[2Jred\ttape\r\n");
        assert_eq!(doing(&state), "\\u{1b}[2Jred tape");
        for n in 0..100 {
            log(&mut state, 1, &format!("{n}\n"));
        }
        assert_eq!(
            state.running[&id(1)].tail.iter().map(String::as_str).collect::<Vec<_>>().join(" "),
            "94 95 96 97 98 99"
        );
        // Long lines are truncated.
        log(&mut state, 1, &"x".repeat(1 << 20));
        assert_eq!(doing(&state).len(), LOG_LINE_BYTES_MAX);
    }

    #[test]
    fn long_execution_gives_reminders() {
        let begun = Instant::now();
        let mut state = State::new("all".into(), begun);
        begin(&mut state, 1, "a", false, begun);
        let at = |seconds| begun + Duration::from_secs(seconds);
        assert_eq!(state.reminders(at(9)), [""; 0]);
        assert_eq!(state.reminders(at(12)), ["still building a (12 s) "]);
        assert_eq!(state.reminders(at(21)), [""; 0]);
        assert_eq!(state.reminders(at(22)).len(), 1);
    }
}

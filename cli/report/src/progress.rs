//! Shows progress: a live tree on a terminal, plain lines elsewhere.
//!
//! ```text
//! state.rs  events ─▶ running, waiting and finished executions; messages    pure
//! tree.rs   state, width, height ─▶ lines                                   pure
//! wrap.rs   message, width ─▶ lines                                         pure
//! meter.rs  progress of a download
//! here      a thread that repaints the tree
//! ```

mod meter;
mod state;
mod tree;
mod wrap;

use std::{
    collections::VecDeque,
    io::{self, IsTerminal as _, Write as _},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::{Duration, Instant},
};

use node::{
    attest::Attested,
    realise::{Event, Observer},
    schedule::Counts,
};
use protocol::id::DerivationId;

pub use self::meter::Meter;
use self::state::{Message, State};
use crate::output::{Style, print_error};

/// Interval at which the tree is repainted.
const REPAINT_INTERVAL: Duration = Duration::from_millis(100);

/// A progress display, which stays active until [`Observer::on_end`].
pub struct Display {
    painter: Mutex<Option<JoinHandle<()>>>,
    screen: Mutex<Screen>,
    mode: Mode,
    finished: AtomicBool,
}

struct Screen {
    state: State,
    /// The number of lines on the terminal that will be replaced by the next tree.
    painted: usize,
    /// Messages to print above the tree.
    messages: VecDeque<Line>,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Mode {
    Tree,
    Lines,
    Silent,
    /// JSON on stderr, one object per line.
    Json,
}

impl Mode {
    fn from_flags(quiet: bool, json: bool) -> Self {
        match (quiet, json) {
            (true, _) => Self::Silent,
            (_, true) => Self::Json,
            _ if io::stderr().is_terminal()
                && std::env::var_os("TERM").is_none_or(|terminal| terminal != "dumb") =>
            {
                Self::Tree
            }
            _ => Self::Lines,
        }
    }
}

/// A line of text whose parts have individual styles.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct Line(Vec<(Option<Style>, String)>);

impl Line {
    fn plain(self, text: impl Into<String>) -> Self {
        self.piece(None, text)
    }

    fn styled(self, style: Style, text: impl Into<String>) -> Self {
        self.piece(Some(style), text)
    }

    fn piece(mut self, style: Option<Style>, text: impl Into<String>) -> Self {
        self.0.push((style, text.into()));
        self
    }

    /// Returns the text without styles.
    #[cfg(test)]
    fn text(&self) -> String {
        self.0.iter().map(|(_, text)| text.as_str()).collect()
    }

    fn painted(&self) -> String {
        self.0
            .iter()
            .map(|(style, text)| style.map_or_else(|| text.clone(), |style| style.paint(text)))
            .collect()
    }
}

impl Display {
    /// Starts showing the progress of building these packages.
    pub fn start(packages: &[String], quiet: bool, json: bool) -> Arc<Self> {
        let mode = Mode::from_flags(quiet, json);
        let screen = Screen {
            state: State::new(title(packages), Instant::now()),
            painted: 0,
            messages: VecDeque::new(),
        };
        let display = Arc::new(Self {
            painter: Mutex::default(),
            screen: Mutex::new(screen),
            mode,
            finished: AtomicBool::new(false),
        });
        if matches!(mode, Mode::Tree | Mode::Lines) {
            let ticking = display.clone();
            let painter = std::thread::spawn(move || ticking.tick());
            *display.painter.lock().unwrap_or_else(PoisonError::into_inner) = Some(painter);
        }
        display
    }

    fn lock(&self) -> MutexGuard<'_, Screen> {
        self.screen.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn show(&self, screen: &mut Screen, message: Option<Message>) {
        match (self.mode, message) {
            (Mode::Tree, Some(Message::Notable(line))) => screen.messages.push_back(line),
            (
                Mode::Lines,
                Some(Message::Notable(line) | Message::Started(line) | Message::Finished(line)),
            ) => print_error(&line.painted()),
            _ => {}
        }
    }

    fn tick(&self) {
        loop {
            let over = self.finished.load(Ordering::Relaxed);
            match self.mode {
                Mode::Tree => self.paint(over),
                _ => self
                    .lock()
                    .state
                    .reminders(Instant::now())
                    .iter()
                    .for_each(|line| print_error(line)),
            }
            if over {
                return;
            }
            std::thread::park_timeout(REPAINT_INTERVAL);
        }
    }

    /// Prints the new messages, then repaints the tree.
    fn paint(&self, over: bool) {
        let (width, height) = platform::terminal::size();
        let mut screen = self.lock();
        let mut text = String::new();
        if screen.painted > 0 {
            text.push_str(&format!("\x1b[{}A\x1b[J", screen.painted));
        }
        let summary = screen.state.summary(Instant::now()).filter(|_| over);
        let messages = std::mem::take(&mut screen.messages).into_iter().chain(summary);
        for line in messages.flat_map(|message| wrap::lines(message, width)) {
            text.push_str(&crate::output::harmless(&line.painted()));
            text.push('\n');
        }
        let lines = if over {
            Vec::new()
        } else {
            tree::lines(&screen.state, Instant::now(), width, height)
        };
        screen.painted = lines.len();
        for line in lines {
            text.push_str(&crate::output::harmless(&line.painted()));
            text.push('\n');
        }
        // Ignore errors, because a build must not fail if its progress cannot be shown.
        let _ = io::stderr().lock().write_all(text.as_bytes());
    }

    fn emit(&self, derivation: &DerivationId, event: &Event<'_>) {
        let data = match event {
            Event::Began { name, action, fetches } => serde_json::json!({
                "event": "began", "name": name.as_str(), "action": action.to_string(), "fetches": fetches,
            }),
            Event::Used(usage) => serde_json::json!({
                "event": "used", "cpuSeconds": usage.cpu.as_secs_f64(), "memory": usage.memory, "disk": usage.disk,
            }),
            Event::Ended(time) => {
                serde_json::json!({ "event": "ended", "seconds": time.as_secs_f64() })
            }
            Event::Waiting { pid } => serde_json::json!({ "event": "waiting", "pid": pid }),
            Event::Reused(time) => {
                serde_json::json!({ "event": "reused", "seconds": time.as_secs_f64() })
            }
            Event::Failed(error) => {
                serde_json::json!({ "event": "failed", "message": error.to_string() })
            }
            Event::Attested(Attested::Contradicts { seq }) => {
                serde_json::json!({ "event": "notAttested", "message": state::contradiction(*seq) })
            }
            Event::NotAttested(error) => {
                serde_json::json!({ "event": "notAttested", "message": error.to_string() })
            }
            Event::Substituted(time) => {
                serde_json::json!({ "event": "substituted", "seconds": time.as_secs_f64() })
            }
            Event::NotSubstituted(error) => {
                serde_json::json!({ "event": "notSubstituted", "message": error.to_string() })
            }
            Event::Alarm { name, verdict } => serde_json::json!({
                "event": "alarm", "name": name.as_str(), "message": verdict.to_string(),
                "dissenters": verdict.dissenters().map(|vote| vote.voter.as_str()).collect::<Vec<_>>(),
            }),
            Event::Building(_)
            | Event::Fetching(_)
            | Event::Substituting { .. }
            | Event::Attested(_) => {
                return;
            }
        };
        emit_json(derivation, data);
    }
}

fn emit_json(derivation: &DerivationId, mut data: serde_json::Value) {
    data["derivation"] = derivation.to_string().into();
    print_error(&crate::output::envelope("progress", &data).to_string());
}

impl Observer for Display {
    fn on_event(&self, derivation: &DerivationId, event: Event<'_>) {
        if self.mode == Mode::Json {
            return self.emit(derivation, &event);
        }
        let mut screen = self.lock();
        let message = screen.state.handle_event(derivation, event, Instant::now());
        self.show(&mut screen, message);
    }

    fn on_place(&self, derivation: &DerivationId, place: &str) {
        if self.mode == Mode::Json {
            return emit_json(derivation, serde_json::json!({ "event": "placed", "place": place }));
        }
        self.lock().state.place(derivation, place);
    }

    fn on_warning(&self, derivation: &DerivationId, message: &str) {
        if self.mode == Mode::Json {
            return emit_json(
                derivation,
                serde_json::json!({ "event": "warning", "message": message }),
            );
        }
        let line = Line::default().styled(Style::Busy, "! ").plain(crate::output::plain(message));
        self.show(&mut self.lock(), Some(Message::Notable(line)));
    }

    fn on_progress(&self, counts: &Counts<'_>) {
        self.lock().state.counted(counts);
    }

    fn on_end(&self) {
        self.finished.store(true, Ordering::Relaxed);
        if let Some(painter) = self.painter.lock().unwrap_or_else(PoisonError::into_inner).take() {
            painter.thread().unpark();
            let _ = painter.join();
        }
    }
}

/// Returns the title of the progress display: the names of the first few packages.
fn title(names: &[String]) -> String {
    match names {
        [first, second, third, _, ..] => {
            format!("{first}, {second}, {third} and {} more", names.len() - 3)
        }
        few => few.join(", "),
    }
}

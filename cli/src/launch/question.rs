//! Asks at the terminal whether a running program may have a file or a variable.
//!
//! The program has had that terminal. It may have redefined keys, hidden the text, or sent a query to
//! which the terminal replies as if the user had typed. The question undoes all three first.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Read as _, Write as _},
    path::Path,
    time::{Duration, Instant},
};

use node::{
    access::Access,
    profile::{Installed, Profile},
    run::{
        unit::QUESTION_TIMEOUT,
        view::questions::{Answer, Asker},
    },
};
use platform::{
    posix::{
        event::{self, PollFd, PollFlags, Timespec},
        fs::{self, Mode, OFlags},
        io::{Errno, OwnedFd, fcntl_dupfd_cloexec, into_file},
    },
    termios::{self, Settings},
};
use protocol::name::Name;
use report::{output, refusals};

/// Ends an open escape sequence. Then resets the colours, the character set and the wrapping of lines.
const PLAIN_TEXT: &str = "\x18\x1b\\\x1b[0m\x0f\x1b(B\x1b[?7h\x1b[J";

/// The time in which replies to earlier queries arrive, and the calls of other processes end.
const SETTLING_TIME: Duration = Duration::from_millis(100);

/// The local modes of a terminal that no editor, pager or prompt for a password is using.
const SHOWS_LINES: u32 = 0o12;

const CTRL_C: u8 = 3;
const SIGINT: i32 = 2;

/// Usual line editing, with only Backspace, Ctrl-U and Ctrl-D as special keys. Ctrl-C ends the line,
/// because its signal would end this process before it has restored the terminal.
const USUAL: Settings =
    ([0o400, 0o5, 0o1072], [0, 0, 127, 21, 4, 0, 1, 0, 0, 0, 0, CTRL_C, 0, 0, 0, 0]);

pub(super) struct Question {
    pub(super) name: Name,
    pub(super) profile: Profile,
    pub(super) program: Installed,
}

impl Question {
    /// Returns `None` if nobody would see a question.
    pub(super) fn into_asker(self) -> Option<Box<dyn Asker>> {
        io::stderr().is_terminal().then(|| Box::new(self) as _)
    }
}

impl Asker for Question {
    fn ask(&self, wanted: &Access) -> Answer {
        // After a refusal, the user gets the same error and hint as without a terminal.
        refusals::question(&self.name, wanted)
            .and_then(|text| ask(&text).ok())
            .unwrap_or(Answer::No)
    }

    fn remember(&self, granted: &Access) {
        if let Err(error) = self.profile.allow_more(&self.name, &self.program, granted) {
            output::print_error(&output::plain(&format!(
                "warning: your answer holds for this run only: {error}"
            )));
        }
    }
}

fn ask(question: &str) -> io::Result<Answer> {
    // The answer never comes from stdin, which a pipe or a file can fill.
    let terminal = fs::open(Path::new("/dev/tty"), OFlags::RDWR | OFlags::CLOEXEC, Mode::empty())?;
    let [_, _, foreground] = termios::window(&terminal)?;
    let [_, own_group] = platform::children::relatives();
    if foreground != own_group {
        return Ok(Answer::No);
    }

    // The run's other processes wait only so long, so the time for the turn counts too.
    let start = Instant::now();
    let Some(_turn) = platform::terminal::take_turn(QUESTION_TIMEOUT) else {
        return Ok(Answer::No);
    };
    std::thread::sleep(SETTLING_TIME);

    let before @ ([_, _, local_modes], _) = termios::get(&terminal)?;
    if local_modes & SHOWS_LINES != SHOWS_LINES {
        return Ok(Answer::No);
    }

    let line = read_answer(&terminal, question, QUESTION_TIMEOUT.saturating_sub(start.elapsed()));
    termios::set(&terminal, before, false)?;
    let line = line?;
    if line.ends_with(char::from(CTRL_C)) {
        platform::children::kill(0, SIGINT)?;
    }

    Ok(match line.trim().to_lowercase().as_str() {
        "y" | "yes" => Answer::Always,
        "o" | "once" => Answer::ThisRun,
        _ => Answer::No,
    })
}

/// Returns an empty line if the user gives no answer, or if a program has interfered.
fn read_answer(terminal: &OwnedFd, question: &str, timeout: Duration) -> io::Result<String> {
    // This also discards all that was typed before the question.
    termios::set(terminal, USUAL, true)?;
    let settings = termios::get(terminal)?;
    let mut file = into_file(fcntl_dupfd_cloexec(terminal, 3)?)?;
    let is_dumb = std::env::var_os("TERM").is_none_or(|kind| kind == "dumb");
    file.write_all([if is_dumb { "" } else { PLAIN_TEXT }, question].concat().as_bytes())?;

    if !has_line_within(terminal, timeout) {
        file.write_all(b"\n")?;
        return Ok(String::new());
    }

    let line = read_line(&mut file)?;
    Ok(if termios::get(terminal)? == settings { line } else { String::new() })
}

fn has_line_within(terminal: &OwnedFd, timeout: Duration) -> bool {
    let start = Instant::now();
    loop {
        let left = Timespec::try_from(timeout.saturating_sub(start.elapsed())).ok();
        match event::poll(&mut [PollFd::new(terminal, PollFlags::IN)], left.as_ref()) {
            Err(Errno::INTR) => {}
            ready => return ready == Ok(1),
        }
    }
}

/// Reads no more than one line, because the next one belongs to the program.
fn read_line(terminal: &mut File) -> io::Result<String> {
    let mut line = [0; 4096];
    loop {
        match terminal.read(&mut line) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            read => return Ok(String::from_utf8_lossy(&line[..read?]).into()),
        }
    }
}

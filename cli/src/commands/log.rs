//! `assize log`: shows the log of a build.

use std::{
    fs::File,
    io::{self, IsTerminal as _, Read, Write as _},
    path::Path,
    process::ExitCode,
    sync::Arc,
    time::Duration,
};

use node::{
    machine::{Reach, inspect::failed_inputs},
    running::{self, Activity, Running},
    sync::Depth,
};
use protocol::id::ActionId;
use report::{
    exit::{CliError, Code},
    output,
};
use store::Store;

use crate::{args::ProjectArgs, context::Context};

/// Show the log of a build's latest execution
///
/// If an input of the build has failed, shows the log of that input. On a terminal, control characters
/// are escaped.
#[derive(clap::Args, Debug)]
#[command(after_help = examples!("assize log lua", "assize log lua --follow"))]
pub(crate) struct Log {
    /// Attribute, or action (`act:…`, or a prefix of it) [default: the top-level value of the
    /// file]
    #[arg(value_name = "ATTR|act:…", default_value = "", hide_default_value = true)]
    target: String,

    #[command(flatten)]
    project: ProjectArgs,

    /// Print the log unchanged, even on a terminal
    #[arg(long)]
    raw: bool,

    /// If the build did not run on this machine, ask connected nodes for the end of the log
    #[arg(long)]
    ask: bool,

    /// If the build is running, keep printing its log until the build finishes
    #[arg(long)]
    follow: bool,
}

impl Log {
    pub(crate) fn run(self, context: &Context) -> Result<ExitCode, CliError> {
        let store = context.machine.store()?;
        if !self.target.starts_with("act:") {
            context.call().refresh_for(&self.project.get(), Depth::Votes)?;
        }

        let target = context.call().find_target(&store, &self.project.get(), &self.target)?;
        let action = match target.require_action() {
            Ok(action) => action,
            Err(error) => self.failed_input(context, &store)?.ok_or(error)?,
        };
        // Until the first step begins, the file is missing or belongs to an earlier execution.
        let is_starting =
            |running: Running| !matches!(running.activity, Activity::Executing { .. });
        while self.follow
            && running::find(context.machine.home(), &action)?.is_some_and(is_starting)
        {
            std::thread::sleep(FOLLOW_INTERVAL);
        }
        let log = match File::open(store.log_path(&action)) {
            Ok(log) => log,
            Err(error) if error.kind() == io::ErrorKind::NotFound && self.ask => {
                return self.print(context, &action, &*fetch_log_end(context, &store, &action)?);
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => {
                return Err(CliError::new(Code::NotFound, format!("there is no log of `{}`", target.label))
                    .hint("add `--ask` to ask connected nodes; fetches have no log, and garbage collection removes old logs"));
            }
            Err(error) => return Err(error.into()),
        };
        // Close the store now, because a pager may keep this process alive for a long time.
        drop(store);
        match self.follow {
            true => {
                self.print(context, &action, Followed { log, home: context.machine.home(), action })
            }
            false => self.print(context, &action, log),
        }
    }

    /// Returns the action that keeps the target from being built.
    fn failed_input(
        &self,
        context: &Context,
        store: &Arc<Store>,
    ) -> Result<Option<ActionId>, CliError> {
        let inputs =
            failed_inputs::inputs(&context.call(), store, &self.project.get(), &self.target)?;
        let Some(((name, action), others)) = inputs.split_first() else { return Ok(None) };
        context.tell(&format!("this is the log of the input `{name}`, which has no result"));
        for (name, other) in others {
            context.tell(&output::hint(&format!("for `{name}`, run `assize log {other}`")));
        }
        Ok(Some(*action))
    }

    fn print(
        &self,
        context: &Context,
        action: &ActionId,
        mut log: impl Read,
    ) -> Result<ExitCode, CliError> {
        // Copy the log in pieces, because the configured maximum log size can exceed the
        // available memory.
        let mut to = output::Stdout;
        if context.json {
            let data = serde_json::json!({ "action": action.to_string(), "log": "" });
            let envelope = output::envelope("log", &data).to_string();
            let (before, after) = envelope.split_once(EMPTY_LOG_FIELD).unwrap_or((&envelope, ""));
            write!(to, "{before}\"log\":\"")?;
            for_each_piece(log, |text| {
                let quoted = serde_json::Value::from(text).to_string();
                to.write_all(&quoted.as_bytes()[1..quoted.len() - 1])
            })?;
            writeln!(to, "\"{after}")?;
        } else if self.raw || !io::stdout().is_terminal() {
            io::copy(&mut log, &mut to)?;
        } else {
            for_each_piece(log, |text| to.write_all(output::log_text(text).as_bytes()))?;
        }
        to.flush()?;
        Ok(ExitCode::SUCCESS)
    }
}

/// Interval between checks for new lines in the log of a running build.
const FOLLOW_INTERVAL: Duration = Duration::from_millis(100);

/// A log reader that does not report end-of-file until the build has finished.
struct Followed<'h> {
    log: File,
    home: &'h Path,
    action: ActionId,
}

impl Read for Followed<'_> {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        loop {
            let running = running::find(self.home, &self.action).map_err(io::Error::other)?;
            match self.log.read(to)? {
                0 if running.is_some() => std::thread::sleep(FOLLOW_INTERVAL),
                read => return Ok(read),
            }
        }
    }
}

/// Asks connected nodes for the end of an action's log.
fn fetch_log_end(
    context: &Context,
    store: &Arc<Store>,
    action: &ActionId,
) -> Result<Vec<u8>, CliError> {
    let call = context.call();
    let (node, _local) = call.node(store, Reach::LocalNetwork)?;
    let response = match node {
        Some(node) => call.block_on(node.log(*action))??,
        None => None,
    };
    let Some((end, before)) = response else {
        return Err(CliError::new(
            Code::NotFound,
            format!("no connected node has a log of {action}"),
        )
        .hint(format!("run `assize attest rebuild {action}` to execute it here")));
    };
    if before > 0 {
        context.tell(&format!("the first {} of the log are missing", output::bytes(before)));
    }
    Ok(end)
}

/// The empty `log` field in the envelope. The actual log is inserted here.
const EMPTY_LOG_FIELD: &str = "\"log\":\"\"";

/// Number of log bytes to read at a time.
const PIECE_BYTES: usize = 64 << 10;

/// Reads text and passes it to `each` in pieces. Invalid UTF-8 becomes `U+FFFD`, exactly as if the
/// whole text were converted at once.
fn for_each_piece(
    mut from: impl Read,
    mut each: impl FnMut(&str) -> io::Result<()>,
) -> io::Result<()> {
    let mut bytes = Vec::new();
    let mut piece = vec![0; PIECE_BYTES];
    loop {
        let read = from.read(&mut piece)?;
        bytes.extend_from_slice(&piece[..read]);
        // If the input ends in the middle of a character, keep the incomplete character (at most
        // three bytes) for the next piece.
        let cut = match bytes.utf8_chunks().last() {
            Some(last) if read > 0 && is_incomplete(last.invalid()) => last.invalid().len(),
            _ => 0,
        };
        let rest = bytes.split_off(bytes.len() - cut);
        each(&String::from_utf8_lossy(&bytes))?;
        bytes = rest;
        if read == 0 {
            return Ok(());
        }
    }
}

/// Returns `true` if more bytes could complete the character.
fn is_incomplete(bytes: &[u8]) -> bool {
    std::str::from_utf8(bytes).is_err_and(|error| error.error_len().is_none())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A reader that returns only a few bytes at a time.
    struct Drip<'b>(&'b [u8], usize);

    impl Read for Drip<'_> {
        fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
            let n = self.1.min(self.0.len()).min(to.len());
            to[..n].copy_from_slice(&self.0[..n]);
            self.0 = &self.0[n..];
            Ok(n)
        }
    }

    #[test]
    fn pieces_equal_the_whole_text() {
        for fill in [0, 1, 2, 3] {
            let text =
                [&b"x".repeat(PIECE_BYTES - fill)[..], "ü€😀".as_bytes(), b"\xff\xf0\x9f\xe2\x82"]
                    .concat();
            for drip in [1, 1000, text.len()] {
                let mut found = String::new();
                let each = |piece: &str| {
                    assert!(piece.len() <= 3 * (PIECE_BYTES + 3), "{} bytes at once", piece.len());
                    found.push_str(piece);
                    Ok(())
                };
                for_each_piece(Drip(&text, drip), each).unwrap();
                assert_eq!(found, String::from_utf8_lossy(&text));
            }
        }
    }
}

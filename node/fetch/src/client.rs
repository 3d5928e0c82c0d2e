//! Runs package managers: npm, pip and cargo.
//!
//! A package manager runs without a shell or a terminal, in its own process group, with limits
//! on its running time and output. It inherits the environment, because proxies and registries are
//! configured there. The whole process group is killed when the package manager exits, when it
//! exceeds the time limit, or when the fetch is cancelled.
//!
//! Each caller chooses arguments that keep the package manager from executing anything that it
//! downloads.

use std::{
    fs,
    io::{self, Read},
    path::Path,
    process::{Child, ExitStatus, Stdio},
    sync::{atomic::AtomicBool, mpsc},
    time::{Duration, Instant},
};

use platform::process;

use super::{
    error::{FetchError, quote},
    partial::{POLL_INTERVAL, check_cancelled},
};

/// Maximum number of bytes kept from each output stream. If the output is longer, only the tail is
/// kept.
const CAPTURED_BYTES_MAX: usize = 1 << 20;

/// Maximum length of the output quoted in an error message, in characters.
const QUOTED_CHARS_MAX: usize = 400;

/// Maximum time to wait for output after the process group has been killed.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);

/// A package manager, and the settings to run it with.
pub(super) struct Client<'a> {
    /// Name used in error messages.
    pub(super) name: &'static str,
    /// Command lines that start this package manager. The first one whose program exists is used.
    pub(super) programs: &'a [&'a [&'a str]],
    /// Working directory, which is used only by this package manager.
    pub(super) dir: &'a Path,
    /// Variables that are set in addition to the inherited environment.
    pub(super) env: &'a [(&'a str, &'a str)],
    /// The location to fetch, for error messages.
    pub(super) location: &'a str,
    pub(super) timeout: Duration,
}

impl Client<'_> {
    /// Runs the package manager, and returns its stdout if it succeeds.
    pub(super) fn run(&self, args: &[&str], cancel: &AtomicBool) -> Result<String, FetchError> {
        self.run_for_both(args, cancel).map(|[stdout, _]| stdout)
    }

    /// Like [`Client::run`], but returns its stderr.
    pub(super) fn messages(
        &self,
        args: &[&str],
        cancel: &AtomicBool,
    ) -> Result<String, FetchError> {
        self.run_for_both(args, cancel).map(|[_, stderr]| stderr)
    }

    fn run_for_both(&self, args: &[&str], cancel: &AtomicBool) -> Result<[String; 2], FetchError> {
        let mut child = self.spawn(args, || Ok(Stdio::null()))?;
        let outputs = [drain(child.stdout.take()), drain(child.stderr.take())];
        let ended = self.wait(&mut child, cancel);
        let [stdout, stderr] =
            outputs.map(|output| output.recv_timeout(DRAIN_TIMEOUT).unwrap_or_default());
        self.check(ended?, if stderr.trim().is_empty() { &stdout } else { &stderr })?;
        Ok([stdout, stderr])
    }

    /// Like [`Client::run`], with an input. Returns `None` if the output exceeds `limit` bytes.
    pub(super) fn pipe(
        &self,
        args: &[&str],
        input: &[u8],
        limit: u64,
        cancel: &AtomicBool,
    ) -> Result<Option<Vec<u8>>, FetchError> {
        let path = self.dir.join("input");
        let mut child = self
            .spawn(args, || fs::write(&path, input).and(fs::File::open(&path)).map(Into::into))?;
        let stderr = drain(child.stderr.take());
        let stdout = child.stdout.take().expect("spawn() pipes stdout");
        let mut output = Vec::new();
        let (ended, read) = std::thread::scope(|scope| {
            let reader = scope.spawn(|| stdout.take(limit + 1).read_to_end(&mut output));
            (self.wait(&mut child, cancel), reader.join().expect("reading does not panic"))
        });
        if read.map_err(|source| FetchError::Client { client: self.name, source })? as u64 > limit {
            return Ok(None);
        }
        self.check(ended?, &stderr.recv_timeout(DRAIN_TIMEOUT).unwrap_or_default())?;
        Ok(Some(output))
    }

    fn check(&self, status: ExitStatus, output: &str) -> Result<(), FetchError> {
        if status.success() {
            return Ok(());
        }
        Err(FetchError::ClientFailed {
            client: self.name,
            status,
            output: quote(output, QUOTED_CHARS_MAX),
        })
    }

    fn spawn(
        &self,
        args: &[&str],
        stdin: impl Fn() -> io::Result<Stdio>,
    ) -> Result<Child, FetchError> {
        for program in self.programs {
            let mut command = platform::shell::command(program[0]);
            command
                .args(&program[1..])
                .args(args)
                .current_dir(self.dir)
                .envs(self.env.iter().copied());
            // Git sets these for its hooks, and they would lead into the user's repository.
            for name in ["DIR", "COMMON_DIR", "WORK_TREE", "OBJECT_DIRECTORY", "QUARANTINE_PATH"] {
                command.env_remove(format!("GIT_{name}"));
            }
            command.stdout(Stdio::piped()).stderr(Stdio::piped());
            match stdin().and_then(|input| process::spawn_apart(command.stdin(input))) {
                Ok(child) => return Ok(child),
                Err(error) if error.kind() == io::ErrorKind::NotFound && self.dir.is_dir() => {}
                Err(source) => return Err(FetchError::Client { client: self.name, source }),
            }
        }
        Err(FetchError::MissingClient { client: self.name, location: self.location.to_owned() })
    }

    /// Waits until the package manager exits, and kills the rest of its process group.
    fn wait(&self, child: &mut Child, cancel: &AtomicBool) -> Result<ExitStatus, FetchError> {
        let failed = |source| FetchError::Client { client: self.name, source };
        let deadline = Instant::now() + self.timeout;
        let result = loop {
            match process::has_exited(child) {
                Ok(false) => {}
                Ok(true) => break Ok(()),
                Err(error) => break Err(failed(error)),
            }
            if let Err(cancelled) = check_cancelled(cancel) {
                break Err(cancelled);
            }
            if Instant::now() >= deadline {
                break Err(FetchError::ClientTimeout { client: self.name, timeout: self.timeout });
            }
            std::thread::sleep(POLL_INTERVAL);
        };
        let status = process::kill_tree(child).map_err(failed)?;
        result.map(|()| status)
    }
}

/// Reads `source` to the end on a separate thread, which then sends the last [`CAPTURED_BYTES_MAX`]
/// bytes.
fn drain(source: Option<impl Read + Send + 'static>) -> mpsc::Receiver<String> {
    // The thread sends exactly one message.
    let (sender, receiver) = mpsc::sync_channel(1);
    let mut source = source.expect("spawn() pipes stdout and stderr");
    std::thread::spawn(move || {
        let mut kept = Vec::new();
        let mut chunk = vec![0; 16 << 10];
        while let Ok(n @ 1..) = source.read(&mut chunk) {
            kept.extend_from_slice(&chunk[..n]);
            if kept.len() > 2 * CAPTURED_BYTES_MAX {
                kept.drain(..kept.len() - CAPTURED_BYTES_MAX);
            }
        }
        let kept = &kept[kept.len().saturating_sub(CAPTURED_BYTES_MAX)..];
        let _ = sender.send(String::from_utf8_lossy(kept).into_owned());
    });
    receiver
}

#[cfg(test)]
mod tests {
    use std::{assert_matches, sync::atomic::Ordering};

    use super::*;

    #[test]
    fn finished_client_returns_output_and_status() {
        assert_eq!(run("printf 'a\\033b'", 600).unwrap(), "a\u{1b}b");
        match run("printf 'no\\033[1m way\\n' >&2; exit 3", 600) {
            Err(FetchError::ClientFailed { client: "sh", status, output }) => {
                assert_eq!((status.code(), output.as_str()), (Some(3), "no [1m way"));
            }
            other => panic!("{other:?}"),
        }
        assert!(run("yes | head -c 10000000", 600).unwrap().len() <= CAPTURED_BYTES_MAX);
        assert_eq!(run("read line; echo \"$line$ASSIZE_TEST\"", 600).unwrap(), "x\n"); // Stdin is empty.
    }

    #[test]
    fn timeout_or_cancellation_kills_process_group() {
        let dir = tempfile::tempdir().unwrap();
        let script = "(sleep 600; touch late) & sleep 600";
        let timed_out = client(dir.path(), 1).run(&["-c", script], &AtomicBool::new(false));
        assert_matches!(timed_out, Err(FetchError::ClientTimeout { .. }));
        // A background process that keeps stdout open does not delay the result.
        client(dir.path(), 60)
            .run(&["-c", "(sleep 600; touch late) & echo"], &AtomicBool::new(false))
            .unwrap();
        let cancel = AtomicBool::new(false);
        std::thread::scope(|scope| {
            let running = scope.spawn(|| client(dir.path(), 60).run(&["-c", script], &cancel));
            std::thread::sleep(Duration::from_millis(200));
            cancel.store(true, Ordering::Relaxed);
            assert_matches!(running.join().unwrap(), Err(FetchError::Cancelled));
        });
        assert!(!dir.path().join("late").exists(), "a call has waited for a background process");
    }

    #[test]
    fn missing_program_is_reported() {
        let dir = tempfile::tempdir().unwrap();
        let client = Client {
            name: "cargo",
            location: "crate:a@1.0.0",
            programs: &[&["assize-no-such-program"]],
            ..client(dir.path(), 1)
        };
        let error = client.run(&[], &AtomicBool::new(false)).unwrap_err();
        assert_eq!(error.to_string(), "cargo not found; it is needed to fetch crate:a@1.0.0");
        assert!(error.hint().unwrap().starts_with("install Rust"));
    }

    fn run(script: &str, seconds: u64) -> Result<String, FetchError> {
        let dir = tempfile::tempdir().unwrap();
        client(dir.path(), seconds).run(&["-c", script], &AtomicBool::new(false))
    }

    fn client(dir: &Path, seconds: u64) -> Client<'_> {
        Client {
            name: "sh",
            programs: &[&["sh"]],
            dir,
            env: &[("ASSIZE_TEST", "x")],
            location: "npm:a@1.0.0",
            timeout: Duration::from_secs(seconds),
        }
    }
}

//! Starts the worker process of a build, and receives its log and its answer.

use std::{
    fs,
    path::Path,
    process::{ExitStatus, Stdio},
    time::Duration,
};

use platform::process;
use tokio::{
    io::{AsyncRead, AsyncWriteExt as _},
    process::Command,
};

use super::{
    BuildError, Failure, Progress,
    failed_test::Finder,
    frames::{self, FrameError},
    io,
    job::{Answer, Frame, Job},
};

/// Maximum number of log lines included in a build error.
const TAIL_LINES_MAX: usize = 25;

/// Maximum number of log bytes included in a build error.
const TAIL_BYTES_MAX: usize = 16 << 10;

/// The time for which a silent command may run for each second of its alarm. Machines can be slow.
const ALARM_SECOND: Duration = Duration::from_secs(30);

/// Runs a worker process and returns its answer.
pub(crate) async fn run_worker(
    executable: &Path,
    job: &Job,
    steps: usize,
    log: &mut Log,
    progress: &(dyn Fn(Progress<'_>) + Send + Sync),
) -> Result<Answer, WorkerExit> {
    let mut command = Command::from(process::worker(executable, "build"));
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null()).kill_on_drop(true);
    let mut child = process::spawn(command).map_err(io("start a worker process"))?;
    let (Some(mut input), Some(output)) = (child.stdin.take(), child.stdout.take()) else {
        return Err(BuildError::Communication(FrameError::Closed).into());
    };
    let text = serde_json::to_vec(job).map_err(|error| BuildError::Communication(error.into()))?;
    // Ignore write errors. They mean that the worker has died, and that is reported below.
    let _ = input.write_all(&text).await;
    drop(input);
    let mut output = tokio::io::BufReader::new(output);
    match listen(&mut output, steps, log, progress).await {
        Ok(mut answer) => {
            if let Answer::Built(done) = &mut answer {
                done.usage.cpu = child.id().and_then(platform::usage::cpu_time).unwrap_or_default();
            }
            // Left running, a worker that executes untrusted code could modify its files while
            // they are being stored. An error means that the worker has already exited.
            let _ = child.kill().await;
            Ok(answer)
        }
        Err(BuildError::Communication(FrameError::Closed)) => {
            Err(WorkerExit::Crashed(child.wait().await.map_err(io("wait for a worker process"))?))
        }
        Err(error) => Err(error.into()),
    }
}

/// The reason why a worker process exited without responding.
pub(crate) enum WorkerExit {
    Crashed(ExitStatus),
    Error(BuildError),
}

impl From<BuildError> for WorkerExit {
    fn from(error: BuildError) -> Self {
        Self::Error(error)
    }
}

async fn listen(
    from: &mut (impl AsyncRead + Unpin),
    steps: usize,
    log: &mut Log,
    progress: &(dyn Fn(Progress<'_>) + Send + Sync),
) -> Result<Answer, BuildError> {
    let mut step = 0;
    let mut timeout = Duration::MAX;
    loop {
        let Ok(frame) = tokio::time::timeout(timeout, frames::next(from)).await else {
            log.append_place()?;
            let trap =
                "a program keeps computing, and its alarm cannot interrupt it in a build".into();
            let program = "sh".into();
            return Ok(Answer::Failed(Failure::Trap {
                step,
                program,
                trap,
                backtrace: Vec::new(),
                deterministic: false,
            }));
        };
        match frame.map_err(BuildError::Communication)? {
            Some((Frame::Log, bytes)) => {
                log.append(&bytes)?;
                progress(Progress::Log(&bytes));
            }
            Some((Frame::Step, bytes)) => {
                timeout = Duration::MAX;
                log.failed_test = Finder::default();
                step = serde_json::from_slice(&bytes)
                    .map_err(|error| BuildError::Communication(error.into()))?;
                progress(Progress::Step { step, total: steps });
            }
            Some((Frame::Place, lines)) => {
                log.place = lines;
                timeout = Duration::MAX;
            }
            Some((Frame::Alarm, bytes)) => {
                timeout = match serde_json::from_slice::<u32>(&bytes) {
                    Ok(seconds @ 1..) => ALARM_SECOND * seconds,
                    _ => Duration::MAX,
                };
            }
            Some((Frame::Answer, bytes)) => {
                return serde_json::from_slice(&bytes)
                    .map_err(|error| BuildError::Communication(error.into()));
            }
            None => return Err(BuildError::Communication(FrameError::Closed)),
        }
    }
}

/// The log of a build. The whole log is written to a file in the store, and its last bytes are also
/// kept in memory.
pub struct Log {
    file: fs::File,
    tail: Vec<u8>,
    /// The content of the last [`Frame::Place`].
    place: Vec<u8>,
    failed_test: Finder,
}

impl Log {
    pub fn new(file: fs::File) -> Self {
        Self { file, tail: Vec::new(), place: Vec::new(), failed_test: Finder::default() }
    }

    /// Ends the log of a build that is stopped with the commands that were running.
    pub(crate) fn append_place(&mut self) -> Result<(), BuildError> {
        match self.place.len() {
            0 | 1 => Ok(()),
            _ => self.append(&[b"the time was up", &*self.place].concat()),
        }
    }

    pub fn append(&mut self, bytes: &[u8]) -> Result<(), BuildError> {
        io::Write::write_all(&mut self.file, bytes).map_err(io("write the log"))?;
        self.failed_test.append(bytes);
        self.tail.extend_from_slice(bytes);
        if self.tail.len() > 2 * TAIL_BYTES_MAX {
            self.tail.drain(..self.tail.len() - TAIL_BYTES_MAX);
        }
        Ok(())
    }

    /// Returns the last lines of the log, after the output of the first failed test.
    pub fn tail(&self) -> String {
        let text =
            String::from_utf8_lossy(&self.tail[self.tail.len().saturating_sub(TAIL_BYTES_MAX)..]);
        let lines: Vec<_> = text.lines().collect();
        self.failed_test.prepend_to(lines[lines.len().saturating_sub(TAIL_LINES_MAX)..].join("\n"))
    }
}

//! The worker process that runs an evaluation. It reads a job, limits its own resources, writes an
//! answer, and exits.
//!
//! ```text
//! stdin: a job, then replies (`omitted.rs`)   stdout: an answer (`wire.rs`)   stderr: `stderr.rs`
//! ```
//!
//! The evaluation runs on a separate thread with a large stack. The main thread watches the parser,
//! which can take exponential time. The process exits without dropping its values, because
//! recursively dropping a deeply nested value could overflow the stack.

use std::{
    fs::File,
    io::{BufRead as _, Read as _},
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    process::ExitCode,
    sync::{Arc, Mutex, PoisonError, mpsc},
    thread,
    time::Duration,
};

use platform::{confine, process};
use serde::{Deserialize, Serialize};

use super::{
    Pack, Request,
    error::{EvalError, Fault, SourceLocation, clean},
    run,
    session::{Activity, cpu_time},
    wire::Answer,
};

/// The job that the parent sends to the worker.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Job {
    pub(super) request: Request,
    /// The unpacked trees of the request, each with the file of its archive.
    pub(super) originals: Vec<(PathBuf, PathBuf)>,
    pub(super) memory: u64,
    pub(super) cpu_seconds: u64,
    pub(super) answer_bytes: u64,
}

/// Maximum length of a job, in bytes. A job contains some paths and an attribute.
pub(super) const JOB_BYTES_MAX: u64 = 1 << 20;

/// Stack size of the evaluation thread. Only the part that is actually used takes up memory.
const STACK_BYTES: usize = 256 << 20;

/// CPU time for parsing one file. A megabyte takes about half a second. If parsing takes much
/// longer, the parser is backtracking.
const PARSE_TIMEOUT: Duration = Duration::from_secs(10);

/// Interval at which the main thread checks the parser.
const PARSE_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Runs this process as a worker. The CLI calls this function from a hidden subcommand.
///
/// `pack` returns the NAR hash of a source. The process must exit when this function returns. The
/// exit code is 1 only if the answer cannot be written.
pub fn worker(pack: Pack) -> ExitCode {
    // Do not write through `Stdout`, because it is line-buffered and would search all output for
    // newlines.
    let Ok(out) = process::unbuffered_stdout() else {
        return ExitCode::FAILURE;
    };
    let written = match read_job() {
        Ok(job) => {
            let answer = Answer::new(out, job.answer_bytes);
            evaluate(job, pack, answer)
        }
        Err(why) => Answer::new(out, u64::MAX).end(Err(Fault::Worker { why }.into())),
    };
    if written.is_ok() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}

/// Reads the job, applies its limits to this process, and confines the process to the project.
fn read_job() -> Result<Job, String> {
    let mut text = Vec::new();
    let stdin = std::io::stdin().lock();
    stdin.take(JOB_BYTES_MAX).read_until(b'\n', &mut text).map_err(|error| error.to_string())?;
    let job: Job = serde_json::from_slice(&text).map_err(|error| error.to_string())?;
    process::limit_self(job.memory);
    process::limit_cpu(job.cpu_seconds);
    process::die_with_parent();
    for original in &job.originals {
        local::originals::open(original.clone()).map_err(|error| error.to_string())?;
    }
    // The first use of this clock makes a system call that a confined process may not make.
    cpu_time();
    let outlines = job.request.outlines.iter().filter(|directory| directory.exists());
    let readable = [&job.request.root].into_iter().chain(job.request.sets.values()).chain(outlines);
    confine::confine_and_verify(readable.map(AsRef::as_ref), None)?;
    Ok(job)
}

/// Converts a panic in the evaluator to an error.
fn panic_fault(message: String) -> Fault {
    // The `stacker` crate, which grows the stack in segments, panics with this message if it
    // cannot allocate more memory.
    if message.contains("mprotect/mmap failed") {
        return Fault::StackOverflow { doing: None };
    }
    Fault::Panicked { message }
}

/// Evaluates on a thread with a large stack while this thread watches the parser. Either thread can
/// complete the answer.
fn evaluate(job: Job, pack: Pack, answer: Answer<File>) -> std::io::Result<()> {
    let activity = Arc::new(Activity::reporting());
    let answer = Arc::new(answer);
    let (send, receive) = mpsc::sync_channel(1);
    let panic_message = Arc::new(Mutex::new(String::new()));
    let hook_message = panic_message.clone();
    std::panic::set_hook(Box::new(move |info| {
        let message = clean(info.payload_as_str().unwrap_or("panic")).replace('\n', " ");
        let line = info.location().map_or(0, std::panic::Location::line);
        let file = info.location().map_or("", |at| at.file().rsplit('/').next().unwrap_or(""));
        *hook_message.lock().unwrap_or_else(PoisonError::into_inner) =
            format!("{message} ({file}:{line})");
    }));
    let thread_activity = activity.clone();
    let thread_answer = answer.clone();
    let spawned =
        thread::Builder::new().name("evaluation".into()).stack_size(STACK_BYTES).spawn(move || {
            let sink = thread_answer.clone();
            let on_derivation = Box::new(move |encoding: &[u8]| sink.derivation(encoding));
            let result = catch_unwind(AssertUnwindSafe(|| {
                run::run(&job.request, pack, thread_activity, on_derivation)
            }));
            let result = result.unwrap_or_else(|_| {
                let message = panic_message.lock().unwrap_or_else(PoisonError::into_inner).clone();
                Err(panic_fault(message).into())
            });
            // The main thread waits for this message, unless it has completed the answer itself.
            let _ = send.send(thread_answer.end(result));
            // If this thread exited, it would drop the evaluator's thread-local values, which may
            // be nested deeply enough to overflow the stack.
            loop {
                thread::park();
            }
        });
    if let Err(error) = spawned {
        return answer.end(Err(Fault::Worker { why: error.to_string() }.into()));
    }
    loop {
        match receive.recv_timeout(PARSE_CHECK_INTERVAL) {
            Ok(written) => return written,
            Err(mpsc::RecvTimeoutError::Timeout) => {}
            Err(mpsc::RecvTimeoutError::Disconnected) => {
                let fault =
                    Fault::Panicked { message: "the evaluation ended without an answer".into() };
                return answer.end(Err(fault.into()));
            }
        }
        if let Some(file) = activity.parsing_longer_than(PARSE_TIMEOUT) {
            let fault = Fault::SlowToParse { seconds: PARSE_TIMEOUT.as_secs() };
            return answer.end(Err(EvalError {
                at: Some(SourceLocation::whole_file(file)),
                ..fault.into()
            }));
        }
    }
}

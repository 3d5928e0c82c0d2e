//! The parent's side of an evaluation. The parent starts the worker and reads its output. A worker
//! limits its own CPU time, and the parent kills one that does not finish.

use std::{
    io::{BufRead, BufReader, Read, Write},
    path::Path,
    process::{Child, ExitStatus, Stdio},
    sync::mpsc,
    thread,
    time::{Duration, Instant},
};

use platform::process::{self, Death};

use super::{
    EvalError, EvalLimits, Evaluation, Fault, Request,
    error::clean,
    omitted::Omissions,
    stderr::{DOING, QUESTION, TRACE},
    wire,
    worker::{JOB_BYTES_MAX, Job},
};

/// Maximum number of `std.trace` lines that are forwarded to the caller.
const TRACE_LINES_MAX: usize = 10_000;

/// Maximum length of a line that is read from stderr, in bytes.
const LINE_BYTES_MAX: u64 = 64 << 10;

/// Maximum length of the worker's runtime messages, in bytes. The last line may exceed it.
const RUNTIME_BYTES_MAX: usize = 4096;

/// Maximum number of queued events. When the queue is full, the worker has to wait.
const QUEUED_EVENTS_MAX: usize = 256;

/// The elapsed time that a worker gets, as a multiple of its CPU time. On a busy machine, a correct
/// evaluation spends most of its time waiting for a processor.
const ELAPSED_TIME_FACTOR: u32 = 10;

/// Settings for the worker's memory allocator. They affect only the GNU C library.
///
/// The evaluator allocates millions of small blocks, and the process exits soon afterwards. By
/// default, the heap of a second thread grows by one page per system call, and only 7 free blocks
/// of each size are cached. Allocation would then take up a third of the evaluation time.
///
/// With these settings, all threads share one heap, which grows by 16 MiB at a time. All free
/// blocks are cached, and huge pages are used. Allocated memory counts towards the limits as usual.
const ALLOCATOR: [(&str, &str); 3] = [
    ("MALLOC_ARENA_MAX", "1"),
    ("MALLOC_TOP_PAD_", "16777216"),
    ("GLIBC_TUNABLES", "glibc.malloc.tcache_count=60000:glibc.malloc.hugetlb=1"),
];

/// Evaluates a request in a worker process.
///
/// `exe` is a program that acts as a worker when it is run with the arguments `worker evaluate`.
/// `on_trace` receives the output of `std.trace`, one line at a time and without control
/// characters. Blocks until the worker has answered or has been killed, which never takes much
/// longer than ten times `limits.time`.
///
/// The project's files can cause an error, but they can never crash this process. If the worker was
/// killed, the error says why.
pub fn evaluate(
    exe: &Path,
    request: &Request,
    limits: &EvalLimits,
    on_trace: impl FnMut(&str),
) -> Result<Evaluation, EvalError> {
    evaluate_with(exe, request, limits, &Omissions::new(request, false, None), on_trace)
}

pub(super) fn evaluate_with(
    exe: &Path,
    request: &Request,
    limits: &EvalLimits,
    omissions: &Omissions<'_>,
    mut on_trace: impl FnMut(&str),
) -> Result<Evaluation, EvalError> {
    let end = Instant::now() + elapsed_time_max(limits);
    let (mut child, input) = start(exe, request, limits)?;
    // An honest worker has only one open question.
    let answer = |question: &str| _ = input.try_send(omissions.answer(question));
    let mut output = listen(&mut child, limits, end, &mut on_trace, &answer);
    // A worker that has closed both pipes exits on its own. Any other worker is no longer needed,
    // so it is killed.
    if !output.is_complete() {
        let _ = child.kill();
    }
    let status = child.wait().map_err(|error| worker_error(&error))?;
    let has_succeeded = output.is_complete() && status.success();
    match output.answer.take() {
        Some(answer) if has_succeeded => answer,
        _ => Err(output.fault(status, limits).into()),
    }
}

fn elapsed_time_max(limits: &EvalLimits) -> Duration {
    limits.time.saturating_mul(ELAPSED_TIME_FACTOR)
}

fn worker_error(error: &std::io::Error) -> EvalError {
    Fault::Worker { why: error.to_string() }.into()
}

/// Starts the worker and sends it the job. Also returns the channel for further lines.
fn start(
    exe: &Path,
    request: &Request,
    limits: &EvalLimits,
) -> Result<(Child, mpsc::SyncSender<Vec<u8>>), EvalError> {
    let job = Job {
        request: request.clone(),
        originals: request
            .sets
            .values()
            .chain([&request.root])
            .filter_map(|directory| local::originals::find(directory))
            .collect(),
        memory: limits.memory,
        cpu_seconds: limits.time.as_secs().max(1),
        answer_bytes: limits.answer,
    };
    let job = serde_json::to_vec(&job).map_err(|error| Fault::Worker { why: error.to_string() })?;
    if job.len() as u64 >= JOB_BYTES_MAX {
        return Err(Fault::Worker { why: "the request is too long".into() }.into());
    }
    let mut child = process::worker(exe, "evaluate")
        .envs(ALLOCATOR)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .map_err(|error| worker_error(&error))?;
    let (input, lines) = mpsc::sync_channel(1);
    if let Some(mut stdin) = child.stdin.take() {
        // A worker that does not read its stdin must not block the caller, so a separate thread
        // writes the job. A write error means that the worker has died. The error is ignored
        // because the exit status is more informative.
        thread::spawn(move || {
            let _ = [job]
                .into_iter()
                .chain(lines)
                .try_for_each(|line| stdin.write_all(&[&line[..], b"\n"].concat()));
        });
    }
    Ok((child, input))
}

enum Event {
    Line(String),
    Answer(Box<Result<Evaluation, EvalError>>),
    /// One of the two pipes is closed.
    Closed,
}

/// The output of a worker.
#[derive(Default)]
struct WorkerOutput {
    answer: Option<Result<Evaluation, EvalError>>,
    closed_pipes: usize,
    /// The number of lines from `std.trace` so far.
    trace_lines: usize,
    /// The last activity that the worker reported.
    doing: Option<String>,
    /// Messages from the worker's Rust runtime.
    runtime: String,
    timed_out: bool,
}

/// Reads the output of a worker until both pipes are closed or the time is up.
fn listen(
    child: &mut Child,
    limits: &EvalLimits,
    end: Instant,
    on_trace: &mut dyn FnMut(&str),
    answer: &dyn Fn(&str),
) -> WorkerOutput {
    let (send, events) = mpsc::sync_channel(QUEUED_EVENTS_MAX);
    if let Some(stdout) = child.stdout.take() {
        let send = send.clone();
        let limit = limits.answer.saturating_add(1 << 20);
        thread::spawn(move || {
            // If the worker has timed out, the receiver has been dropped and sending fails.
            let _ = send.send(Event::Answer(wire::read(stdout.take(limit)).into()));
            let _ = send.send(Event::Closed);
        });
    }
    if let Some(stderr) = child.stderr.take() {
        thread::spawn(move || {
            let mut stderr = BufReader::new(stderr);
            while let Some(line) = next_line(&mut stderr) {
                if send.send(Event::Line(line)).is_err() {
                    return;
                }
            }
            let _ = send.send(Event::Closed);
        });
    }
    let mut output = WorkerOutput::default();
    while !output.is_complete() {
        match events.recv_timeout(end.saturating_duration_since(Instant::now())) {
            Ok(Event::Line(line)) => match line.strip_prefix(QUESTION) {
                Some(question) if Instant::now() < end => answer(question),
                _ => output.add_line(&line, on_trace),
            },
            Ok(Event::Answer(answer)) => output.answer = Some(*answer),
            Ok(Event::Closed) => output.closed_pipes += 1,
            Err(mpsc::RecvTimeoutError::Timeout) => {
                output.timed_out = true;
                return output;
            }
            Err(mpsc::RecvTimeoutError::Disconnected) => return output,
        }
    }
    output
}

/// Returns the next line, or `None` at the end. Long lines are split.
fn next_line(from: &mut impl BufRead) -> Option<String> {
    let mut line = Vec::new();
    let read = from.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line);
    match read {
        Ok(0) | Err(_) => None,
        Ok(_) => Some(String::from_utf8_lossy(&line).trim_end_matches('\n').to_owned()),
    }
}

impl WorkerOutput {
    fn is_complete(&self) -> bool {
        self.closed_pipes == 2
    }

    fn add_line(&mut self, line: &str, on_trace: &mut dyn FnMut(&str)) {
        if let Some(doing) = line.strip_prefix(DOING) {
            self.doing = Some(clean(doing)).filter(|activity| !activity.is_empty());
        } else if let Some(text) = line.strip_prefix(TRACE) {
            self.trace_lines += 1;
            match self.trace_lines.cmp(&TRACE_LINES_MAX) {
                std::cmp::Ordering::Less => on_trace(&clean(text)),
                std::cmp::Ordering::Equal => on_trace("further output from std.trace is not shown"),
                std::cmp::Ordering::Greater => {}
            }
        } else if self.runtime.len() < RUNTIME_BYTES_MAX {
            self.runtime.push_str(&clean(line));
            self.runtime.push('\n');
        }
    }

    /// Determines why there is no valid answer.
    fn fault(&self, status: ExitStatus, limits: &EvalLimits) -> Fault {
        let doing = self.doing.clone();
        let bytes = limits.memory;
        match process::death(status) {
            _ if self.timed_out => {
                Fault::TimedOut { seconds: elapsed_time_max(limits).as_secs(), doing }
            }
            Some((Death::TimeUp, _)) => Fault::TimedOut { seconds: limits.time.as_secs(), doing },

            Some((Death::Killed, _)) => Fault::OutOfMemory { bytes, doing },
            Some((Death::Aborted, _)) if self.runtime.contains("memory allocation of") => {
                Fault::OutOfMemory { bytes, doing }
            }
            Some((Death::Aborted, _)) if self.runtime.contains("has overflowed its stack") => {
                Fault::StackOverflow { doing }
            }
            Some((Death::InvalidAddress, _)) => Fault::StackOverflow { doing },
            Some((_, signal)) => Fault::Crashed { signal, doing },
            None => {
                Fault::Answer { why: format!("the process ended without sending one ({status})") }
            }
        }
    }
}

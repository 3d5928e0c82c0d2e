//! Child processes that use a store and can be killed at any time.
//!
//! To run one of the `child_…` functions in a child process, a test re-executes its own binary
//! with `STORE_HOME` set. Without this variable, these functions do nothing. A child reports on
//! stdout what the store has acknowledged.

use std::{
    io::{BufRead as _, BufReader, Write as _},
    path::{Path, PathBuf},
    process::{Child, ChildStdout, Command, Stdio},
};

/// Returns the path of the store that this child should use, or `None` if this process is not a
/// child.
pub(crate) fn home() -> Option<PathBuf> {
    std::env::var_os("STORE_HOME").map(PathBuf::from)
}

/// Returns the number of the first build that this child may add.
pub(crate) fn first_number() -> u32 {
    std::env::var("STORE_FIRST").unwrap().parse().unwrap()
}

/// Reports an event and an associated number.
pub(crate) fn report(event: &str, n: u32) {
    let mut out = std::io::stdout().lock();
    // The test harness may have left an incomplete line, so start a new one.
    writeln!(out, "\n{event} {n}").and_then(|()| out.flush()).unwrap();
}

/// Starts the test function `child`, whose name includes its module.
pub(crate) fn start(mut command: Command, child: &str, home: &Path, first: u32) -> Child {
    command
        .args(["--exact", child, "--include-ignored", "--nocapture", "--test-threads=1"])
        .env("STORE_HOME", home)
        .env("STORE_FIRST", first.to_string())
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::inherit())
        .spawn()
        .unwrap()
}

pub(crate) fn this_binary() -> Command {
    Command::new(std::env::current_exe().unwrap())
}

pub(crate) fn output(child: &mut Child) -> BufReader<ChildStdout> {
    BufReader::new(child.stdout.take().unwrap())
}

/// Waits until a child reports an event, and returns the number from the report.
#[track_caller]
pub(crate) fn wait_for(out: &mut BufReader<ChildStdout>, event: &str) -> u32 {
    let mut line = String::new();
    while out.read_line(&mut line).unwrap() > 0 {
        if let Some(n) = line.trim().strip_prefix(event) {
            return n.trim().parse().unwrap();
        }
        line.clear();
    }
    panic!("the child did not report `{event}`")
}

/// Reads a child's output to the end. Returns the numbers that the child reported for `event`,
/// and the rest of the output.
pub(crate) fn read_reports(out: BufReader<ChildStdout>, event: &str) -> (Vec<u32>, String) {
    let mut numbers = Vec::new();
    let mut rest = String::new();
    for line in out.lines() {
        let line = line.unwrap();
        match line.strip_prefix(event) {
            Some(n) => numbers.push(n.trim().parse().unwrap()),
            None => rest += &line,
        }
    }
    (numbers, rest)
}

//! Reports what a test cannot test on this machine. A missing tool is a failure, never a skip.

use std::{
    env,
    fs::File,
    io::{self, Write as _},
    thread,
};

/// Records that the current test lacks a privilege. `.ci/test` lists these records at its end,
/// and `.ci/prove` fails.
pub fn skip(reason: &str) {
    let line = format!("{}: {reason}\n", thread::current().name().unwrap_or("a test"));
    let written = match env::var_os("ASSIZE_SKIPS") {
        Some(path) => File::options()
            .append(true)
            .open(path)
            .and_then(|mut file| file.write_all(line.as_bytes())),
        // The test runner hides the output of `eprintln!`, but not this.
        None => write!(io::stderr(), "skipped: {line}"),
    };
    written.expect("a skip must not go unnoticed");
}

//! Quotes words and finds commands as a POSIX shell does, or as PowerShell does on Windows.

use std::{env, ffi::OsString, path::PathBuf, process::Command};

/// `true` if a script can be a command, and a symlink can be on the `PATH`.
pub const HAS_SCRIPTS: bool = cfg!(unix);

const SUFFIXES: &[&str] = if cfg!(windows) { &[".exe", ".cmd", ".bat"] } else { &[""] };

/// Returns the user's shell.
pub fn preferred() -> OsString {
    let usual = if cfg!(windows) { "powershell" } else { "/bin/sh" };
    env::var_os("SHELL").filter(|shell| !shell.is_empty()).unwrap_or(usual.into())
}

/// Returns the file name of an executable.
pub fn executable_name(command: &str) -> String {
    [command, env::consts::EXE_SUFFIX].concat()
}

/// Like [`Command::new`], which on Windows would not find `npm.cmd`.
pub fn command(name: &str) -> Command {
    if cfg!(windows)
        && let Some(path) = find_command(name)
        && path.extension().is_some_and(|extension| extension != "exe")
    {
        return Command::new(path);
    }
    Command::new(name)
}

/// Quotes a word if it contains characters that are special to the shell.
pub fn quote(word: &str) -> String {
    let is_plain =
        |character: char| character.is_ascii_alphanumeric() || "_-+./:".contains(character);
    if !word.is_empty() && word.chars().all(is_plain) { word.to_owned() } else { quoted(word) }
}

/// Quotes a path, whatever characters it has.
pub fn quote_path(path: &std::path::Path) -> String {
    quoted(&path.to_string_lossy())
}

fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', if cfg!(windows) { "''" } else { r"'\''" }))
}

/// Returns the directories listed in `PATH`.
pub fn search_path() -> Vec<PathBuf> {
    env::var_os("PATH").map(|path| env::split_paths(&path).collect()).unwrap_or_default()
}

/// Returns the file that a shell would run for a command.
pub fn find_command(name: &str) -> Option<PathBuf> {
    let candidates = |directory: PathBuf| {
        SUFFIXES.iter().map(move |suffix| directory.join([name, suffix].concat()))
    };
    search_path().into_iter().flat_map(candidates).find(|path| path.is_file())
}

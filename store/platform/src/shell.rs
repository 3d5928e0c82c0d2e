//! Quotes words and finds commands as a POSIX shell does.

use std::{env, path::PathBuf};

/// Quotes a word if it contains characters that are special to the shell.
pub fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-+./:".contains(c);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => quoted(word),
    }
}

/// Quotes a path, whatever characters it has.
pub fn quote_path(path: &std::path::Path) -> String {
    quoted(&path.to_string_lossy())
}

fn quoted(word: &str) -> String {
    format!("'{}'", word.replace('\'', r"'\''"))
}

/// Returns the directories listed in `PATH`.
pub fn search_path() -> Vec<PathBuf> {
    env::var_os("PATH").map(|path| env::split_paths(&path).collect()).unwrap_or_default()
}

/// Returns the file that a shell would run for a command.
pub fn find_command(name: &str) -> Option<PathBuf> {
    search_path().iter().map(|directory| directory.join(name)).find(|path| path.is_file())
}

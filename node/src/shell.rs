//! Quoting for POSIX shell command lines.

/// Quotes a word if it contains characters that are special to the shell.
pub fn quote(word: &str) -> String {
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "_-+./:".contains(c);
    match !word.is_empty() && word.chars().all(is_plain) {
        true => word.to_owned(),
        false => format!("'{}'", word.replace('\'', r"'\''")),
    }
}

/// Like [`quote`], for a path.
pub fn quote_path(path: &std::path::Path) -> String {
    quote(&path.to_string_lossy())
}

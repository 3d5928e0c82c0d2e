//! Exposes private parsers to fuzz tests. Programs must not use this module.

use super::{http, pypi};

/// Returns the URLs of the files listed on a Python package index page. The page is parsed both as
/// JSON and as HTML.
pub fn index_page(bytes: &[u8]) -> Vec<String> {
    let Ok(base) = http::parse("https://user:secret@example.org/simple/a/") else {
        return Vec::new();
    };
    let mut files = pypi::json_page(bytes, &base).unwrap_or_default();
    if let Ok(text) = std::str::from_utf8(bytes) {
        files.extend(pypi::html_page(text, &base));
    }
    files.into_iter().map(|file| file.url.into()).collect()
}

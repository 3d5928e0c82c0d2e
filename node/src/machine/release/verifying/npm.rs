//! Decides which files of a directory `npm pack` leaves out.

use protocol::glob::Glob;
use serde::Deserialize;

use super::subject::{Entry, Files};

/// The files that npm never packs.
const NEVER_PACKED: [&str; 4] = [".gitignore", ".npmignore", ".npmrc", "package-lock.json"];

/// The beginnings of the names that npm always packs from the top of a package.
const ALWAYS_PACKED: [&str; 4] = ["package.json", "readme", "license", "licence"];

#[derive(Deserialize)]
pub(super) struct Manifest {
    files: Option<Vec<String>>,
    main: Option<String>,
}

impl Manifest {
    /// Returns `None` unless the files are a package for npm.
    pub(super) fn find(files: &Files) -> Option<Self> {
        serde_json::from_slice(files.get(&b"package.json"[..]).and_then(Entry::content)?).ok()
    }

    pub(super) fn leaves_out(&self, path: &str) -> bool {
        if NEVER_PACKED.contains(&path.rsplit('/').next().unwrap_or_default()) {
            return true;
        }
        let lower_case = path.to_lowercase();
        let is_needed = self.main.as_deref().map(relative) == Some(path)
            || !path.contains('/')
                && ALWAYS_PACKED.iter().any(|start| lower_case.starts_with(start));
        let Some(patterns) = self.files.as_ref().filter(|_| !is_needed) else { return false };
        // The last pattern that matches decides.
        let decisive =
            patterns.iter().rfind(|pattern| matches(pattern.trim_start_matches('!'), path));
        decisive.is_none_or(|pattern| pattern.starts_with('!'))
    }
}

fn relative(path: &str) -> &str {
    path.trim_start_matches("./").trim_matches('/')
}

/// A pattern that is not understood matches, so that a missing file is reported.
fn matches(pattern: &str, path: &str) -> bool {
    let pattern = relative(pattern);
    let forms = [pattern.to_owned(), format!("{pattern}/**")];
    pattern.contains(['{', '[', '('])
        || forms
            .iter()
            .any(|form| Glob::new(form).ok().is_none_or(|glob| glob.matches(path.as_bytes())))
}

//! Explains why a checkout does not get the votes for its commit.

use node::ignored::{
    Gap,
    differences::{Cause, Difference},
};
use protocol::plain::escape_line;

use crate::output;

/// Maximum number of files that one sentence names.
const FILES_SHOWN_MAX: usize = 4;

/// Returns the Git command that closes a gap.
pub fn remedy(gap: Gap) -> &'static str {
    match gap {
        Gap::Submodule => "git submodule update --init --recursive",
        Gap::Sparse => "git sparse-checkout disable",
        Gap::Lfs => "git lfs pull",
    }
}

/// Returns `true` if taking the project from Git would remove a difference.
pub fn commit_helps(differences: &[Difference]) -> bool {
    differences.iter().any(|found| found.cause != Cause::Absent(Gap::Lfs))
}

/// Returns one sentence for each cause.
pub fn describe(differences: &[Difference]) -> Vec<String> {
    let causes =
        [Cause::Uncommitted, Cause::Converted].into_iter().chain(Gap::ALL.map(Cause::Absent));
    let sentences = causes.filter_map(|cause| {
        let files = list(Vec::from_iter(differences.iter().filter(|found| found.cause == cause)))?;
        Some(match cause {
            Cause::Absent(gap @ Gap::Submodule) => {
                format!("votes for the commit need the submodule {files}; run `{}`", remedy(gap))
            }
            Cause::Absent(gap) => {
                format!("votes for the commit need the content of {files}; run `{}`", remedy(gap))
            }
            Cause::Converted => {
                format!("votes for the commit do not cover {files}, which Git has converted in this clone")
            }
            _ => format!("votes for the commit do not cover your untracked or changed {files}"),
        })
    });
    sentences.map(|sentence| escape_line(&sentence)).collect()
}

fn list(files: Vec<&Difference>) -> Option<String> {
    let shown = files.iter().take(FILES_SHOWN_MAX);
    let mut names = Vec::from_iter(shown.map(|found| format!("`{}`", found.path.display())));
    if files.len() > FILES_SHOWN_MAX {
        names.push(format!("{} more", files.len() - FILES_SHOWN_MAX));
    }
    (!names.is_empty()).then(|| output::list(&names))
}

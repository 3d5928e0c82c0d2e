//! Takes the checked files out of a source, since a build could merely pass them on.

use std::collections::BTreeSet;

use eval::{Evaluation, Mode, Request};
use local::tree::{Packed, Tree};
use store::{Assembly, Store};

use super::{sha256, subject::Subject};
use crate::{
    archives::files,
    machine::{Call, Result},
    release,
};

/// The SHA-256 of each checked file that a source also has.
#[derive(Default)]
pub(super) struct Copies {
    pub(super) binaries: BTreeSet<String>,
    pub(super) texts: BTreeSet<String>,
    /// `true` if the source has all checked files.
    pub(super) is_complete: bool,
}

impl Copies {
    pub(super) fn find(store: &Store, evaluation: &Evaluation, subject: &Subject) -> Result<Self> {
        let forms =
            Vec::from_iter(subject.forms.iter().map(|form| BTreeSet::from_iter(form.digests())));
        let mut copies = Self::default();
        for source in &evaluation.sources {
            for (_, content) in files(&store.open_nar(&source.hash)?) {
                let digest = sha256(content);
                if forms.iter().any(|digests| digests.contains(&digest)) {
                    let kind =
                        if content.contains(&0) { &mut copies.binaries } else { &mut copies.texts };
                    kind.insert(digest);
                }
            }
        }
        let all = copies.all();
        copies.is_complete = forms.iter().any(|digests| digests.is_subset(&all));
        Ok(copies)
    }

    pub(super) fn all(&self) -> BTreeSet<String> {
        &self.binaries | &self.texts
    }
}

/// Returns a request for the same source without the files that have these hashes.
pub(super) fn without(
    call: &Call,
    request: &Request,
    evaluation: &Evaluation,
    digests: &BTreeSet<String>,
) -> Result<Request> {
    let cache = call.machine.cache();
    let whole =
        Packed::from_path(cache, &release::collect(cache, request, &evaluation.uses)?.path, &[])?;
    let mut rest = Assembly::from(&whole.archive);
    remove(&mut rest, digests);
    let attribute = request.attribute.as_deref().unwrap_or_default();
    Ok(release::request(&Tree::assemble(cache, &rest)?, attribute, Mode::Build)?)
}

/// Returns `true` if `tree` has had nothing but such files.
fn remove(tree: &mut Assembly<'_>, digests: &BTreeSet<String>) -> bool {
    match tree {
        Assembly::File { content, .. } => !content.is_empty() && digests.contains(&sha256(content)),
        Assembly::Directory(entries) if !entries.is_empty() => {
            entries.retain(|_, entry| !remove(entry, digests));
            entries.is_empty()
        }
        _ => false,
    }
}

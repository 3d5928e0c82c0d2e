//! Tells absolute paths from relative ones, for a program that does not know its directory.
//!
//! wasi-libc turns both `/a/b` and `a/b` into `a/b`, so this module has to guess which was meant. A
//! wrong guess cannot grant access, because the view checks the result.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Component, Path, PathBuf},
};

/// An error returned when a program could not tell two path arguments apart.
#[derive(Debug, Clone, thiserror::Error)]
#[error("the program cannot tell `{0}` from `/{0}`; use absolute paths for both")]
pub struct Ambiguous(PathBuf);

/// The paths that the user has supplied, in the form in which the program passes them to WASI.
#[derive(Debug, Clone, Default)]
pub(super) struct Spellings {
    /// The value is `true` if the original path was absolute.
    named: BTreeMap<PathBuf, bool>,
    /// The directories on the way to the absolute ones.
    leading: BTreeSet<PathBuf>,
    pub(super) ambiguous: Option<Ambiguous>,
}

impl Spellings {
    /// Returns the previous entry in `named`.
    pub(super) fn add(&mut self, path: &Path) -> Option<bool> {
        if path.has_root() {
            self.leading.extend(as_passed(path).ancestors().map(Path::to_owned));
        }
        self.add_exactly(path)
    }

    /// Like [`Spellings::add`], but a relative `dev` or `tmp` keeps its meaning.
    pub(super) fn add_exactly(&mut self, path: &Path) -> Option<bool> {
        self.named.insert(as_passed(path), path.has_root())
    }

    pub(super) fn add_argument(&mut self, argument: &Path, current: &Path) {
        let passed = as_passed(argument);
        let meanings = [current.join(&passed), Path::new("/").join(&passed)];
        if self.add(argument) == Some(!argument.has_root())
            && meanings[0] != meanings[1]
            && meanings.iter().any(|path| path.exists())
        {
            self.ambiguous = Some(Ambiguous(passed));
        }
    }

    pub(super) fn is_absolute(&self, path: &Path, current: &Path) -> bool {
        let passed = as_passed(path);
        let exists_in = |dir: &Path, path: &Path| dir.join(path).symlink_metadata().is_ok();
        let guess = || match passed.components().next() {
            Some(Component::Normal(_)) if self.leading.contains(&passed) => {
                !exists_in(current, &passed)
            }
            Some(Component::Normal(first)) if passed != first => {
                !exists_in(current, first.as_ref()) && exists_in("/".as_ref(), first.as_ref())
            }
            _ => false,
        };
        let named =
            passed.ancestors().filter(|at| !at.is_empty()).find_map(|at| self.named.get(at));
        named.copied().unwrap_or_else(guess)
    }
}

/// Removes `/` and `./` from the beginning of a path, as wasi-libc does.
fn as_passed(path: &Path) -> PathBuf {
    path.components()
        .filter(|component| !matches!(component, Component::RootDir | Component::CurDir))
        .collect()
}

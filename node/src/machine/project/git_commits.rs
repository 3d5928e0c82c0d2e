//! Provides the files of commits, for Git dependencies and for the sources of foreign files.

use std::path::PathBuf;

use eval::{Request, checkout::Wanted};
use fetch::git::{self, Form, Origin};
use local::tree::{self, Tree};
use platform::paths::Real as _;

use crate::machine::{Call, Error, PackageOrigin, Result, notice::Notice, purpose::Authorship};

pub(crate) struct CommitTree {
    pub(crate) commit: String,
    pub(crate) tree: Tree,
    /// The files of LFS whose content is missing.
    pub(crate) pointers: Vec<PathBuf>,
}

impl Call {
    /// Returns a commit with its files. Fetches them unless they are in the cache.
    pub(crate) fn commit_tree(&self, origin: Origin, form: Form) -> Result<CommitTree> {
        let cache = self.machine.cache();
        // The key has the whole request, so that a foreign one never gets a private repository.
        let key = match (&origin, form) {
            (Origin::Remote(request), Form::Stored) => format!("{request:?}"),
            _ => format!("{form:?} {origin:?}"),
        };
        let find = |nar| Tree::find(cache, &String::from_utf8(nar).ok()?.parse().ok()?);
        if origin.is_exact()
            && let Some(tree) = cache.get(key.as_bytes()).and_then(find)
        {
            return Ok(CommitTree { commit: origin.revision().into(), tree, pointers: Vec::new() });
        }

        self.machine.create_home()?;
        let (repository, revision) = (&origin.location(), origin.revision());
        self.machine.tell(Notice::FetchingCommit { repository, revision });
        let (git::Exported { commit, archive, pointers, .. }, _scratch) =
            self.fetching(move |config, scratch| {
                git::export(&origin, form, tree::BYTES_MAX, config, scratch)
            })?;

        let tree = Tree::unpack(cache, &archive)?;
        // The user may yet download the missing content.
        if pointers.is_empty() {
            cache.put(key.as_bytes(), tree.archive.nar.to_string().as_bytes());
        }
        Ok(CommitTree { commit, tree, pointers })
    }

    /// Adds the commit that an evaluation lacks to its request. Returns any other error.
    pub(super) fn supply_commit(
        &self,
        origin: &PackageOrigin,
        request: &mut Request,
        error: eval::EvalError,
    ) -> Result<()> {
        let wanted =
            Wanted::from_error(&error).filter(|wanted| !request.sets.contains_key(&wanted.key()));
        let wanted = wanted.ok_or(Error::Eval(error))?;
        let may_read_private = match self.request.authorship {
            Authorship::Own => matches!(origin, PackageOrigin::Project(_)),
            Authorship::Foreign(_) => false,
            Authorship::Confidant(_) => true,
        };
        let is_foreign = !(wanted.is_named_by_project && may_read_private);
        let key = wanted.key();
        let Wanted { url, commit: revision, .. } = wanted;
        let remote = git::Request { url, revision, is_foreign, has_foreign_submodules: is_foreign };
        let CommitTree { tree, .. } = self.commit_tree(Origin::Remote(remote), Form::Stored)?;
        request.sets.insert(key, tree.path.real()?);
        Ok(())
    }
}

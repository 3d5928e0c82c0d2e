//! Provides the files of commits, for Git dependencies and for the sources of foreign files.

use std::path::Path;

use eval::{Request, checkout::Wanted};
use fetch::git;
use local::tree::{self, Packed, Tree};
use platform::paths::Real as _;

use crate::{
    archives::files,
    machine::{Call, Error, PackageOrigin, Result, notice::Notice, purpose::Authorship},
};

impl Call {
    /// Returns a commit with its files. Fetches them unless they are in the cache.
    pub(crate) fn commit_tree(&self, request: git::Request) -> Result<(String, Tree)> {
        // The key has the whole request, so that a foreign one never gets a private repository.
        let key = format!("{request:?}");
        let find =
            |nar| Tree::find(self.machine.cache(), &String::from_utf8(nar).ok()?.parse().ok()?);
        if request.is_exact()
            && let Some(tree) = self.machine.cache().get(key.as_bytes()).and_then(find)
        {
            return Ok((request.revision, tree));
        }
        self.machine.create_home()?;
        let repository = &git::shown(&request.url).to_string();
        self.machine.tell(Notice::FetchingCommit { repository, revision: &request.revision });
        let ((commit, archive), _scratch) = self.fetching(move |config, scratch| {
            git::export(&request, tree::BYTES_MAX, config, scratch)
        })?;
        let tree = Tree::unpack(self.machine.cache(), &archive)?;
        self.machine.cache().put(key.as_bytes(), tree.archive.nar.to_string().as_bytes());
        Ok((commit, tree))
    }

    /// Reports the rules in a commit's `.gitattributes` files that would give a clone other files.
    pub(crate) fn report_ignored_attributes(&self, commit: &Tree) -> Result<()> {
        let packed = Packed::from_path(self.machine.cache(), &commit.path, &[])?;
        let settings =
            files(&packed.archive).filter(|(path, _)| Path::new(path).ends_with(".gitattributes"));
        let text = String::from_iter(settings.map(|(_, content)| String::from_utf8_lossy(content)));

        for rule in ["eol=crlf", "filter=lfs", "working-tree-encoding"] {
            if text.contains(rule) {
                self.machine.tell(Notice::IgnoredGitAttribute(rule));
            }
        }
        Ok(())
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
        let (_, tree) = self.commit_tree(git::Request {
            url,
            revision,
            is_foreign,
            has_foreign_submodules: is_foreign,
        })?;
        request.sets.insert(key, tree.path.real()?);
        Ok(())
    }
}

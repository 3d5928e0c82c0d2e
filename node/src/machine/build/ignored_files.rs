//! Keeps the files that Git ignores from becoming public by accident.

use std::path::Path;

use eval::Evaluation;
use exec::BuildError;
use local::{ignored::Checkout, tree::Tree, written::Written};
use protocol::{
    derivation::{Input, Kind},
    glob::Glob,
    graph::Graph,
    id::NarHash,
};
use store::Store;

use crate::{
    machine::{Event, Machine, PublishError, Result},
    realise::{Failed, RealiseError},
};

/// The kinds of files that may become public, apart from ordinary ones.
#[derive(Debug, Clone, Copy, Default)]
pub struct Allowed {
    /// `.git`, and the files that Git ignores.
    pub ignored: bool,
    /// Names that begin with a dot, even if Git ignores them. Without this, a release refuses all
    /// such names, and a shared build only the ignored ones.
    pub hidden: bool,
}

impl Allowed {
    /// Fails if the archive `nar` of `directory` has an ignored file.
    pub(crate) fn check(self, store: &Store, directory: &Path, nar: &NarHash) -> Result<()> {
        if self.ignored || !directory.is_dir() {
            return Ok(());
        }
        let project =
            directory.ancestors().find(|ancestor| ancestor.join(eval::BUILD_FILE).exists());
        let mut ignored = local::ignored::in_archive(project, directory, &store.open_nar(nar)?);
        if self.hidden {
            ignored.retain(|path| {
                !path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."))
            });
        }
        if ignored.is_empty() {
            return Ok(());
        }
        Err(PublishError::Ignored(ignored).into())
    }
}

impl Machine {
    /// Returns the records of what this store's commands have written outside the store.
    #[doc(hidden)]
    pub fn written(&self) -> Written {
        Written::new(self.home())
    }

    /// Copies a project as a package set, without the names that begin with a dot.
    pub(crate) fn copy_project(&self, root: &Path, allowed: Allowed) -> Result<Tree> {
        let mut exclude = Vec::from_iter(Glob::new("**/.*"));
        let checkout = Checkout::new(root).without(Some(self.written()));
        if !allowed.ignored {
            let mut omitted = checkout.omitted(root, &exclude)?;
            omitted.retain(|glob| !exclude[0].matches(glob.as_str().as_bytes()));
            if !omitted.is_empty() {
                self.notify(Event::Omitted(&omitted));
            }
            exclude.extend(omitted);
        }
        exclude.extend(checkout.conversions(root));
        Ok(Tree::copy(self.cache(), root, &exclude)?)
    }

    /// Checks the sources of an evaluation, which must be in the store.
    pub(crate) fn check_sources(
        &self,
        allowed: Allowed,
        store: &Store,
        evaluation: &Evaluation,
    ) -> Result<()> {
        self.check_like_commit(evaluation)?;

        // Package sets and releases are public already.
        let mut own =
            evaluation.sources.iter().filter(|source| !self.cache().has_tree_with(&source.path));
        own.try_for_each(|source| allowed.check(store, &source.path, &source.hash))
    }
}

/// Adds a line to the log of a failure that an omitted file may have caused.
pub(super) fn mention_omitted(failed: &mut Failed, evaluation: &Evaluation) {
    let RealiseError::Build(BuildError::Failed { tail, .. }) = &mut failed.error else { return };
    let Ok(graph) = Graph::new(&evaluation.derivations, &[failed.derivation].into()) else {
        return;
    };
    let uses = |nar| {
        graph.nodes().iter().any(|node| match node.derivation.kind() {
            Kind::Build(build) => build.inputs.values().any(|input| *input == Input::Nar(nar)),
            Kind::Fetch(_) => false,
        })
    };
    if let Some(hint) =
        eval::omission_hint(evaluation.sources.iter().filter(|source| uses(source.hash)), tail)
    {
        *tail = format!("{}\nassize: {hint}", tail.trim_end());
    }
}

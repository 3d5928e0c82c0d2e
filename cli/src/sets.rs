//! Gets the files of package sets: the pinned version for an evaluation, or the newest one.

use std::path::Path;

use node::{
    fetch::{self, FetchError, newest},
    release::Reference,
    sets::{LOCK_FILE, LockError, Origin, Pin, archive},
    tree::{self, Tree},
};
use protocol::{location::Location, name::Name, output::Output};

use crate::{
    compat::RELEASED_SETS,
    context::Context,
    exit::{CliError, Code},
    project::BUILTIN,
};

/// The tool that unpacks archives, in the built-in packages.
const UNPACK: &str = "stage0/seeds/unpack.wasm";

impl Context {
    /// Returns the files of a pinned set. Downloads them unless they are in the cache.
    pub(crate) fn pinned_set(&self, name: &Name, pin: &Pin) -> Result<Tree, CliError> {
        if pin.origin == Origin::Builtin && Tree::find(self.cache(), &pin.nar).is_none() {
            self.create_home()?;
            match RELEASED_SETS.iter().find(|(nar, _)| *nar == pin.nar.to_string()) {
                Some((_, archive)) => node::builtin::unpack_released(self.cache(), archive)?,
                None => self.builtin_set()?,
            };
        }
        if let Some(tree) = Tree::find(self.cache(), &pin.nar) {
            return Ok(tree);
        }
        let update = format!("run `assize update {name}` to use the current version");
        if pin.locations.is_empty() {
            return self.tree_from_peers(Output { nar: pin.nar, size: pin.size }).map_err(
                |error| {
                    let what =
                        format!("cannot get the pinned version of `{name}` from {}", pin.origin);
                    let hint = format!("add a peer that has it, or {update}");
                    CliError::new(error.code, what).detail(error.summary().0).hint(hint)
                },
            );
        }
        let tree = self.download_set(name, pin.locations.clone())?;
        if tree.archive.nar != pin.nar {
            return Err(CliError::new(
                Code::HashMismatch,
                format!("the files of `{name}` have changed"),
            )
            .detail(format!("{LOCK_FILE} has {}", pin.nar))
            .detail(format!("{} has {}", pin.origin, tree.archive.nar))
            .hint(format!("if you expect this, {update}")));
        }
        Ok(tree)
    }

    /// Downloads the newest version of a set, and returns its pin.
    pub(crate) fn pin_newest(&self, name: &Name, origin: &Origin) -> Result<Pin, CliError> {
        let of_archive = |location: Location| {
            (
                newest::package(&location).map(|(_, version)| version.into()),
                vec![location.to_string()],
            )
        };
        let (version, locations) = match origin.clone() {
            Origin::Builtin => {
                let version = Some(env!("CARGO_PKG_VERSION").into());
                return Ok(Pin::new(Origin::Builtin, version, vec![], &self.builtin_set()?));
            }
            Origin::Release(reference) => return self.pin_release(reference),
            Origin::Archive(location) => of_archive(location),
            Origin::Registry(any) => of_archive(
                self.fetching(move |config, scratch| {
                    newest::location(&any, None, config, scratch)
                })?
                .0,
            ),
            Origin::Git { repository, reference } => {
                let missing = format!("{repository} has no branch or tag `{reference}`");
                let url = repository.clone();
                let (commit, _) =
                    self.fetching(move |config, _| newest::commit(&url, &reference, config))?;
                let commit = commit.ok_or_else(|| CliError::new(Code::NotFound, missing))?;
                (Some(commit.clone()), archive::forge_locations(&repository, &commit))
            }
        };
        let tree = self.download_set(name, locations.clone())?;
        Ok(Pin::new(origin.clone(), version, locations, &tree))
    }

    fn pin_release(&self, reference: Reference) -> Result<Pin, CliError> {
        let found = self.find_release(&reference)?;
        if found.release().package.is_some() {
            return Err(CliError::new(Code::Usage, format!("`{reference}` is not a package set"))
                .hint(format!("run `assize install {reference}` to install it")));
        }
        // Other users of the lock file may know the publisher by another name.
        let publisher = found.published.signed.statement().attester.to_string();
        let origin = Origin::Release(Reference { publisher, ..reference });
        Ok(Pin::new(origin, Some(found.release().version.to_string()), vec![], &found.source))
    }

    fn builtin_set(&self) -> Result<Tree, CliError> {
        self.create_home()?;
        Ok(Tree::create(self.cache(), |to| BUILTIN.write(to))?)
    }

    fn download_set(&self, name: &Name, locations: Vec<String>) -> Result<Tree, CliError> {
        self.tell(&format!("downloading the package set `{name}`"));
        let (builder, label) = (self.builder(&self.store()?), name.clone());
        let (file, _scratch) = self.fetching(move |config, scratch| {
            newest::download(locations, &label, config, scratch)
        })?;
        let tool = BUILTIN.in_cache(self.cache())?.join(UNPACK);
        self.block_on(archive::unpack(&builder, &tool, &file))?.map_err(|e| {
            CliError::new(Code::Failed, format!("cannot unpack `{name}`")).caused_by(Some(&e))
        })
    }

    /// Calls a function with the settings for fetches and an empty directory. Also returns that
    /// directory, which is removed when it is dropped.
    pub(crate) fn fetching<T: Send + 'static>(
        &self,
        work: impl FnOnce(&fetch::Config, &Path) -> Result<T, FetchError> + Send + 'static,
    ) -> Result<(T, tempfile::TempDir), CliError> {
        let mut config = self.config()?.fetch;
        config.offline |= self.offline;
        let scratch = tree::scratch(self.cache())?;
        let result =
            self.block_on_thread(move || work(&config, scratch.path()).map(|it| (it, scratch)))?;
        result.map_err(|error| {
            error
                .hint()
                .into_iter()
                .fold(CliError::from_error(Code::Failed, &error), CliError::hint)
        })
    }
}

impl From<LockError> for CliError {
    fn from(error: LockError) -> Self {
        Self::from_error(Code::Evaluation, &error)
            .hint("fix the file, or remove it and add the sets again with `assize add NAME ORIGIN`")
    }
}

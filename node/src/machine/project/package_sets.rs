//! Gets the files of package sets: the pinned version for an evaluation, or the newest one.

use std::path::Path;

use fetch::{FetchError, newest};
use local::tree::{self, Tree};
use protocol::{id::NarHash, location::Location, name::Name, output::Output};
use store::Assembly;

use crate::{
    machine::{Call, Error, Event, Machine, MemberError, Result, SetError},
    release::{PROJECT, Reference},
    sets::{Origin, Pin, archive},
};

impl Call {
    /// Returns the files of a pinned set. Downloads them unless they are in the cache.
    pub(crate) fn pinned_set(&self, name: &Name, pin: &Pin) -> Result<Tree> {
        if pin.origin == Origin::Builtin && Tree::find(self.machine.cache(), &pin.nar).is_none() {
            self.machine.create_home()?;
            match self.machine.builtin.released_set(&pin.nar) {
                Some(archive) => local::builtin::unpack_released(self.machine.cache(), archive)?,
                None => self.machine.builtin_set()?,
            };
        }
        if let Some(tree) = Tree::find(self.machine.cache(), &pin.nar) {
            return Ok(tree);
        }

        if pin.locations.is_empty() {
            return self.tree_from_peers(Output { nar: pin.nar, size: pin.size }).map_err(
                |error| {
                    SetError::Unavailable {
                        name: name.clone(),
                        origin: pin.origin.clone().into(),
                        source: error.into(),
                    }
                    .into()
                },
            );
        }
        let tree = self.download_set(name, &pin.locations, Some(pin.nar))?;
        if tree.archive.nar != pin.nar {
            return Err(SetError::Changed {
                name: name.clone(),
                pin: pin.clone().into(),
                found: tree.archive.nar,
            }
            .into());
        }
        Ok(tree)
    }

    /// Downloads the newest version of a set, and returns its pin.
    pub fn pin_newest(&self, name: &Name, origin: &Origin) -> Result<Pin> {
        let version_and_locations = |location: Location| {
            (
                newest::package(&location).map(|(_, version)| version.into()),
                vec![location.to_string()],
            )
        };
        let (version, locations) = match origin.clone() {
            Origin::Builtin => {
                let version = Some(env!("CARGO_PKG_VERSION").into());
                return Ok(Pin::new(
                    Origin::Builtin,
                    version,
                    vec![],
                    &self.machine.builtin_set()?,
                ));
            }
            Origin::Release(_)
                if self.machine.group()?.is_some_and(|group| origin.is_of(&group)) =>
            {
                self.refresh_once()?;
                let set = self.current_set()?.ok_or(MemberError::NoGroup)?;
                self.check_quorum(&self.machine.store()?)?;
                let tree = self.tree_from_peers(set.archive())?;
                return Ok(Pin::new(origin.clone(), None, vec![], &tree));
            }
            Origin::Release(reference) => return self.pin_release(reference),
            Origin::Archive(location) => version_and_locations(location),
            Origin::Registry(any) => {
                let (location, _) = self.fetching(move |config, scratch| {
                    newest::location(&any, None, config, scratch)
                })?;
                version_and_locations(location)
            }
            Origin::Git { repository, reference } => {
                let missing = SetError::NoReference {
                    repository: repository.clone(),
                    reference: reference.clone(),
                };
                let url = repository.clone();
                let (commit, _) =
                    self.fetching(move |config, _| newest::commit(&url, &reference, config))?;
                let commit = commit.ok_or(missing)?;
                (Some(commit.clone()), archive::forge_locations(&repository, &commit))
            }
        };
        let tree = self.download_set(name, &locations, None)?;
        Ok(Pin::new(origin.clone(), version, locations, &tree))
    }

    fn pin_release(&self, reference: Reference) -> Result<Pin> {
        let found = self.find_release(&reference)?;
        if found.release().package.is_some() {
            return Err(SetError::IsPackage(reference).into());
        }
        // Other users of the lock file may know the publisher by another name.
        let publisher = found.published.signed.statement().attester.to_string();
        let origin = Origin::Release(Reference { publisher, ..reference });
        Ok(Pin::new(origin, Some(found.release().version.to_string()), vec![], &found.source))
    }

    /// Tries each location, because a server may answer a wrong address with a page to sign in. If none
    /// has the `pinned` files, other files are preferred to an error.
    fn download_set(
        &self,
        name: &Name,
        locations: &[String],
        pinned: Option<NarHash>,
    ) -> Result<Tree> {
        self.machine.notify(Event::DownloadingSet(name));
        let mut attempts = Vec::new();
        let mut closest = None;
        for location in locations {
            match self.set_at_location(name, location, pinned) {
                Ok(tree) if pinned.is_none_or(|nar| nar == tree.archive.nar) => return Ok(tree),
                Ok(other) => closest = Some(Ok(other)),
                Err(error @ Error::Set(_)) => _ = closest.get_or_insert(Err(error)),
                Err(Error::Fetch(error))
                    if locations.len() > 1 && !matches!(*error, FetchError::Offline { .. }) =>
                {
                    attempts.push((fetch::redacted(location), *error))
                }
                Err(error) => return Err(error),
            }
        }
        closest.unwrap_or_else(|| {
            Err(Error::Fetch(FetchError::AllFailed { name: name.to_string(), attempts }.into()))
        })
    }

    /// Downloads and unpacks the archive at one location.
    fn set_at_location(
        &self,
        name: &Name,
        location: &str,
        pinned: Option<NarHash>,
    ) -> Result<Tree> {
        let builder = self.machine.builder(&self.machine.store()?);
        let label = name.clone();
        let locations = vec![location.into()];
        let (file, _scratch) = self.fetching(move |config, scratch| {
            newest::download(locations, &label, config, scratch)
        })?;
        let unpack = |packages: &Path, litter| {
            self.block_on(archive::unpack_with(
                &builder,
                &packages.join(archive::UNPACK),
                &file,
                litter,
            ))
        };
        let unpacked = unpack(
            &self.machine.builtin.files.in_cache(self.machine.cache())?,
            &archive::FOLDER_SETTINGS[..],
        )?;
        if pinned.is_some() && pinned != unpacked.as_ref().ok().map(|(tree, _)| tree.archive.nar) {
            // The pin may be from a release that unpacked this archive differently.
            for (_, packages) in self.machine.builtin.released {
                let packages = local::builtin::unpack_released(self.machine.cache(), packages)?;
                if let Ok((tree, _)) = unpack(&packages.path, &[])?
                    && pinned == Some(tree.archive.nar)
                {
                    return Ok(tree);
                }
            }
        }
        let (tree, notices) =
            unpacked.map_err(|source| SetError::Unpack { name: name.clone(), source })?;
        notices.iter().for_each(|notice| self.machine.notify(Event::Unpacked(notice)));
        Ok(tree)
    }

    /// Calls a function with the settings for fetches and an empty directory. Also returns that
    /// directory, which is removed when it is dropped.
    pub fn fetching<T: Send + 'static>(
        &self,
        work: impl FnOnce(&fetch::Config, &Path) -> Result<T, FetchError> + Send + 'static,
    ) -> Result<(T, tempfile::TempDir)> {
        let mut config = self.machine.config()?.fetch;
        config.offline |= self.beyond_group().is_offline();
        let scratch = tree::scratch(self.machine.cache())?;
        let result = self
            .block_on_thread(move || work(&config, scratch.path()).map(|done| (done, scratch)))?;
        result.map_err(|error| Error::Fetch(error.into()))
    }
}

impl Machine {
    /// Returns the built-in set, and then those of all releases, the newest first.
    pub(crate) fn own_sets(&self) -> impl Iterator<Item = Result<Tree>> {
        let unpack = |(_, archive): &(&str, &[u8])| {
            Ok(local::builtin::unpack_released(self.cache(), archive)?)
        };
        std::iter::once_with(|| self.builtin_set())
            .chain(self.builtin.released.iter().rev().map(unpack))
    }

    /// Returns the built-in set with this version's library, in the form of a group's set.
    pub(crate) fn builtin_source_tree(&self) -> Result<Tree> {
        self.create_home()?;
        let mut all = Assembly::default();
        all.add(PROJECT, self.builtin.files.assembly()?)?;
        eval::pin_library(&mut all)?;
        Ok(Tree::assemble(self.cache(), &all)?)
    }

    pub(crate) fn builtin_set(&self) -> Result<Tree> {
        self.create_home()?;
        Ok(Tree::assemble(self.cache(), &self.builtin.files.assembly()?)?)
    }
}

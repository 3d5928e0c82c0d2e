//! Chooses the package set from which a tool is pinned, and decides which sets the user trusts.

use std::cell::OnceCell;

use eval::Mode;
use local::{builtin::unpack_released, tree::Tree};
use protocol::{id::NarHash, name::Name, output::Output};
use tracing::debug;
use trust::{date::Day, group::Document};

use crate::{
    machine::{
        Call, Error, PackageOrigin, Result,
        error::extra::{ExtraError, KnownVersions},
        group::updates::waiting_set,
        origin::BuildFile,
    },
    sets::{self, Origin, Pin},
    tools::Source,
};

/// The sets that one group makes available to a project.
pub(crate) struct ToolSets {
    pub(crate) call: Call,
    /// The label of a further group, unless the user has typed it.
    unnamed_group: Option<String>,
    group: Option<Document>,
    /// The sources of the project's pinned tools.
    pinned: Vec<Source>,
    current: OnceCell<Source>,
}

fn set_name() -> Name {
    "tools".parse().expect("the name is valid")
}

fn exact_source(set: Pin, group: Option<String>) -> Source {
    Source { set, group, is_exact: true }
}

impl ToolSets {
    pub(super) fn new(
        call: Call,
        unnamed_group: Option<String>,
        pinned: Vec<Source>,
    ) -> Result<Self> {
        Ok(Self {
            group: call.machine.group()?,
            call,
            unnamed_group,
            pinned,
            current: OnceCell::new(),
        })
    }

    pub(super) fn is_of_own_group(&self, source: &Source) -> bool {
        self.group.as_ref().is_some_and(|group| source.set.origin.is_of(group))
    }

    fn is_of_other_group(&self, source: &Source) -> bool {
        source.group.is_some() && !self.is_of_own_group(source)
    }

    /// Fails if the sets of this store would replace those of another group.
    fn check_group(&self) -> Result<()> {
        if self.pinned.iter().any(|source| self.is_of_other_group(source)) {
            return Err(ExtraError::OtherGroup.into());
        }
        Ok(())
    }

    /// Returns the origin of a set's tools. A set with a catalogue is downloaded only when it is
    /// evaluated, and any other one at once.
    pub(crate) fn package_origin(&self, source: &Source) -> Result<PackageOrigin> {
        let delivered = || self.call.group_set(|set| set.nar == source.set.nar);
        if self.is_of_own_group(source) && self.group.as_ref().is_some_and(Document::has_results) {
            // The set may be older than this store's membership. The search then downloads the
            // earlier versions of the group, which list it.
            self.is_delivered(source.set.nar)?;
            if let Some(set) = delivered()?.filter(|set| set.catalogue().is_some()) {
                return Ok(PackageOrigin::Group(set));
            }
        }

        let tree = match self.call.pinned_set(&set_name(), &source.set) {
            Err(_) if self.is_of_other_group(source) => return Err(ExtraError::OtherGroup.into()),
            tree => tree?.path,
        };
        if !sets::is_source_tree(&tree) {
            return Ok(PackageOrigin::Pinned(BuildFile::in_directory(tree)));
        }
        Ok(delivered()?.map_or(PackageOrigin::Undelivered(tree), PackageOrigin::Group))
    }

    /// Returns the set of the group, or else the built-in one.
    pub(crate) fn current(&self) -> Result<Source> {
        if let Some(current) = self.current.get() {
            return Ok(current.clone());
        }

        self.check_group()?;
        let set = match self.call.current_set()?.filter(|set| set.catalogue().is_some()) {
            Some(set) => {
                self.call.check_quorum(&self.call.machine.store()?)?;
                self.locked_set(set.archive())
            }
            None => self.call.pin_newest(&set_name(), &self.origin())?,
        };

        let source = Source { set, group: self.link()?, is_exact: false };
        Ok(self.current.get_or_init(|| source).clone())
    }

    fn origin(&self) -> Origin {
        self.group.as_ref().map_or(Origin::Builtin, Origin::of_group)
    }

    /// Returns the group's link for a project's files, which may be more public than the group.
    fn link(&self) -> Result<Option<String>> {
        let Some(group) = &self.group else { return Ok(None) };
        Ok(Some(self.call.link(group, None)?.without_secret().to_string()))
    }

    /// Returns the same set, with the current link if the set is from the store's group.
    pub(crate) fn with_current_link(&self, source: &Source) -> Result<Source> {
        let group = if self.is_of_own_group(source) { self.link()? } else { source.group.clone() };
        Ok(Source { group, ..source.clone() })
    }

    /// Returns `false` if a set has no such attribute.
    pub(crate) fn has(&self, source: &Source, name: &str) -> Result<bool> {
        let origin = self.package_origin(source)?;
        if let Some(is_offered) = self.call.is_offered(&origin, name)? {
            return Ok(is_offered);
        }

        match self.call.without_builds().evaluate_in(&origin, Some(name), Mode::List) {
            Err(Error::Interrupted) => Err(Error::Interrupted),
            // The evaluation for the build reports any other error.
            listed => Ok(!listed.is_err_and(|error| error.is_missing())),
        }
    }

    /// Returns the set for a further tool: the newest one that the project follows, if it has the
    /// tool, and otherwise the current one.
    pub(crate) fn for_new_tool(&self, name: &str) -> Result<Source> {
        let mut followed = Vec::from_iter(self.pinned.iter().filter(|source| !source.is_exact));
        if followed.iter().any(|source| source.set.nar != followed[0].set.nar) {
            let newest = self
                .find_delivered(|set| Ok(followed.iter().any(|source| source.set.nar == set.nar)))?
                .set;
            followed.retain(|source| newest.as_ref().is_some_and(|set| set.nar == source.set.nar));
        }

        match followed.first() {
            Some(source) if self.is_of_other_group(source) || self.has(source, name)? => {
                self.with_current_link(source)
            }
            _ => self.current(),
        }
    }

    /// Returns the newest set that has this version of a tool.
    pub(crate) fn with_version(&self, name: &str, version: &str) -> Result<Source> {
        self.check_group()?;
        let group = self.link()?;
        let mut known = KnownVersions::default();

        let search = self.find_delivered(|set| {
            self.has_version(&exact_source(set.clone(), group.clone()), name, version, &mut known)
        })?;
        if let Some(set) = search.set {
            return Ok(exact_source(set, group));
        }

        // After a merge, the version may come from a set that only the project's own files name.
        for pinned in &self.pinned {
            if self.has_version(pinned, name, version, &mut known)? {
                return Ok(Source { is_exact: true, ..self.with_current_link(pinned)? });
            }
        }

        // No set has the version. The waiting set is read only to improve the error.
        known.is_partial |= !search.is_complete;
        if let Some(waiting) = self.group.as_ref().and_then(waiting_set) {
            match self.version_in(&exact_source(self.locked_set(waiting.archive()), group), name) {
                Ok(Some(found)) if !known.versions.contains(&found) => {
                    known.waiting = Some((found, waiting.from))
                }
                Ok(_) => {}
                Err(error) => debug!(%error, "cannot read the waiting set"),
            }
        }
        Err(ExtraError::NoVersion { name: name.into(), version: version.into(), known }.into())
    }

    /// Returns `true` if a set has this version of a tool. Records in `known` which version the set
    /// has, or that the set cannot be read.
    fn has_version(
        &self,
        source: &Source,
        name: &str,
        version: &str,
        known: &mut KnownVersions,
    ) -> Result<bool> {
        match self.version_in(source, name) {
            Ok(Some(found)) => {
                let is_wanted = found == version;
                if !known.versions.contains(&found) {
                    known.versions.push(found);
                }
                Ok(is_wanted)
            }
            Ok(None) => Ok(false),
            Err(Error::Interrupted) => Err(Error::Interrupted),
            Err(error) => {
                debug!(name, %error, "cannot read the version in a set");
                known.is_partial = true;
                Ok(false)
            }
        }
    }

    fn version_in(&self, source: &Source, name: &str) -> Result<Option<String>> {
        let mut versions = self.call.versions(&self.package_origin(source)?, &[name.into()])?;
        Ok(versions.remove(name).flatten())
    }

    fn locked_set(&self, Output { nar, size }: Output) -> Pin {
        Pin { origin: self.origin(), version: None, locations: Vec::new(), nar, size }
    }

    /// Searches the sets that the group has delivered, or else the built-in ones, from the newest
    /// on.
    fn find_delivered(&self, mut is_wanted: impl FnMut(&Pin) -> Result<bool>) -> Result<Search> {
        if self.group.is_some() {
            let client = self.call.client()?;
            let mut delivered = client.delivered_sets(&self.call.machine.store()?)?;
            while let Some(set) = delivered.next_set()?.map(|set| self.locked_set(set.archive())) {
                if is_wanted(&set)? {
                    return Ok(Search::found(set));
                }
            }
            return Ok(Search { set: None, is_complete: delivered.is_complete() });
        }

        let current = self.current()?.set;
        if is_wanted(&current)? {
            return Ok(Search::found(current));
        }

        let machine = &self.call.machine;
        for (hash, archive) in machine.builtin.released.iter().rev() {
            // The hash only serves to find the set in the cache, which saves unpacking it.
            let cached = hash.parse().ok().and_then(|nar| Tree::find(machine.cache(), &nar));
            let tree = cached.map_or_else(|| unpack_released(machine.cache(), archive), Ok)?;
            let set = self.locked_set(tree.archive);
            if is_wanted(&set)? {
                return Ok(Search::found(set));
            }
        }
        Ok(Search { set: None, is_complete: true })
    }

    /// Returns the request to approve a set, unless the user trusts the set anyway.
    pub(crate) fn request(&self, set: &Pin) -> Result<Option<String>> {
        if self.is_trusted(set)? {
            let group = self.unnamed_group.as_ref();
            return Ok(group.map(|label| format!("the packages come from your group `{label}`")));
        }

        let nar = set.nar;
        if self.call.machine.group_files().withdrawn_sets()?.contains(&nar) {
            return Ok(Some(format!("the packages are {nar}, which your group has withdrawn")));
        }
        Ok(Some(match self.group.as_ref().and_then(waiting_set) {
            Some(waiting) if waiting.nar == nar => {
                let day = Day::from_time(waiting.from);
                format!("the packages are {nar}, which your group holds back until {day}")
            }
            _ if self.call.group_set(|set| set.nar == nar)?.is_some() => {
                format!(
                    "the packages are {nar}, which too few members of your group have acknowledged"
                )
            }
            _ => format!("the packages are {nar}, which neither this Assize nor your group lists"),
        }))
    }

    /// Returns `true` if a set comes with Assize, or if the group has delivered it. A project's
    /// file can claim any origin for a set, so only the hash can make the set trusted.
    fn is_trusted(&self, set: &Pin) -> Result<bool> {
        let machine = &self.call.machine;
        if machine.builtin.released_set(&set.nar).is_some() {
            return Ok(true);
        }

        if self.group.is_some() && set.origin != Origin::Builtin && self.is_delivered(set.nar)? {
            return Ok(true);
        }
        Ok(machine.builtin_set()?.archive.nar == set.nar)
    }

    /// Returns `true` if the group has delivered a set, and this machine may take it.
    fn is_delivered(&self, nar: NarHash) -> Result<bool> {
        let client = self.call.client()?;
        Ok(client.delivered_sets(&self.call.machine.store()?)?.only(nar).next_set()?.is_some())
    }
}

/// The result of [`ToolSets::find_delivered`].
struct Search {
    set: Option<Pin>,
    /// `false` if earlier versions of the group are unavailable.
    is_complete: bool,
}

impl Search {
    fn found(set: Pin) -> Self {
        Self { set: Some(set), is_complete: true }
    }
}

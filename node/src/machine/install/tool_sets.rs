//! Chooses the package set from which a tool is pinned, and decides which sets the user trusts.

use std::{cell::OnceCell, path::PathBuf};

use eval::Mode;
use local::{builtin::unpack_released, tree::Tree};
use protocol::{name::Name, output::Output};
use trust::{date::Day, group::Document};

use crate::{
    machine::{
        Call, Error, Project, Result,
        error::extra::{ExtraError, KnownVersions},
        group::{earlier_sets::DeliveredSets, updates::waiting_set},
    },
    release::PROJECT,
    sets::{self, Origin, Pin},
    tools::Source,
};

/// The sets that are available to a project.
pub(crate) struct ToolSets<'c> {
    call: &'c Call,
    group: Option<Document>,
    /// The sources of the project's pins.
    pinned: Vec<Source>,
    current: OnceCell<Source>,
}

fn set_name() -> Name {
    "tools".parse().expect("the name is valid")
}

impl<'c> ToolSets<'c> {
    pub(crate) fn new(call: &'c Call, pinned: Vec<Source>) -> Result<Self> {
        Ok(Self { call, group: call.machine.group()?, pinned, current: OnceCell::new() })
    }

    fn is_of_own_group(&self, source: &Source) -> bool {
        self.group.as_ref().is_some_and(|group| source.set.origin.is_of(group))
    }

    fn is_of_other_group(&self, source: &Source) -> bool {
        source.group.is_some() && !self.is_of_own_group(source)
    }

    /// Fails if the sets of this store would replace those of another group.
    fn check_group(&self) -> Result<()> {
        match self.pinned.iter().any(|source| self.is_of_other_group(source)) {
            true => Err(ExtraError::OtherGroup.into()),
            false => Ok(()),
        }
    }

    /// Returns the project directory of a set. A set with a catalogue is downloaded only when it is
    /// evaluated, and any other one at once.
    pub(crate) fn directory(&self, source: &Source) -> Result<PathBuf> {
        let place = self.call.set_place(&source.set.nar);
        if self.is_of_own_group(source) && self.group.as_ref().is_some_and(Document::has_results) {
            // This gets the versions from before the store has joined, if the set is that old.
            self.find_delivered(|set| Ok(set.nar == source.set.nar))?;
            if self.call.set_at(&place)?.is_some_and(|set| set.catalogue().is_some()) {
                return Ok(place);
            }
        }
        let tree = match self.call.pinned_set(&set_name(), &source.set) {
            Err(_) if self.is_of_other_group(source) => return Err(ExtraError::OtherGroup.into()),
            tree => tree?.path,
        };
        Ok(if sets::is_source_tree(&tree) { tree.join(PROJECT) } else { tree })
    }

    /// Returns the set of the group, or else the built-in one.
    pub(crate) fn current(&self) -> Result<Source> {
        if let Some(current) = self.current.get() {
            return Ok(current.clone());
        }
        self.check_group()?;
        let set = match self.call.for_results().latest_group()?.filter(Document::has_results) {
            Some(group) => {
                self.call.check_quorum(&self.call.machine.store()?)?;
                self.pin(group.packages(attest::now()).archive())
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
        let directory = self.directory(source)?;
        if let Some(set) = self.call.set_at(&directory)?
            && self.call.offer(&set, name)?.is_some()
        {
            return Ok(true);
        }

        let project = Project::at(directory);
        match self.call.without_builds().evaluate(&project, Some(name), Mode::List) {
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
            let is_followed =
                |set: &Pin| Ok(followed.iter().any(|source| source.set.nar == set.nar));
            let newest = self.find_delivered(is_followed)?.set;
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
        let source = |set: &Pin| Source { set: set.clone(), group: group.clone(), is_exact: true };
        let version_in = |source: &Source| {
            let mut versions = self.call.versions(&self.directory(source)?, &[name.into()])?;
            Ok::<_, Error>(versions.remove(name).flatten())
        };
        let mut known = KnownVersions::default();
        let mut has_version = |source: &Source| match version_in(source) {
            Err(Error::Interrupted) => Err(Error::Interrupted),
            Err(_) => {
                known.is_partial = true;
                Ok(false)
            }
            Ok(found) => {
                let is_wanted = found.as_deref() == Some(version);
                known.versions.extend(found.filter(|found| !known.versions.contains(found)));
                Ok(is_wanted)
            }
        };
        let search = self.find_delivered(|set| has_version(&source(set)))?;
        if let Some(set) = &search.set {
            return Ok(source(set));
        }
        // A side of a merge may be from a set that nobody lists.
        for pinned in &self.pinned {
            if has_version(pinned)? {
                return Ok(Source { is_exact: true, ..self.with_current_link(pinned)? });
            }
        }
        known.is_partial |= !search.is_complete;
        if let Some(waiting) = self.group.as_ref().and_then(waiting_set)
            && let Ok(Some(found)) = version_in(&source(&self.pin(waiting.archive())))
            && !known.versions.contains(&found)
        {
            known.waiting = Some((found, waiting.from));
        }
        Err(ExtraError::NoVersion { name: name.into(), version: version.into(), known }.into())
    }

    fn pin(&self, Output { nar, size }: Output) -> Pin {
        Pin { origin: self.origin(), version: None, locations: Vec::new(), nar, size }
    }

    /// Searches the sets that the group has delivered, or else the built-in ones, from the newest on.
    fn find_delivered(&self, mut is_wanted: impl FnMut(&Pin) -> Result<bool>) -> Result<Search> {
        let found = |set| Ok(Search { set: Some(set), is_complete: true });
        if self.group.is_some() {
            let mut delivered = DeliveredSets::new(self.call)?;
            while let Some(set) = delivered.next_set()?.map(|set| self.pin(set.archive())) {
                if is_wanted(&set)? {
                    return found(set);
                }
            }
            return Ok(Search { set: None, is_complete: delivered.is_complete() });
        }
        let current = self.current()?.set;
        if is_wanted(&current)? {
            return found(current);
        }
        let machine = &self.call.machine;
        for (hash, archive) in machine.builtin.released.iter().rev() {
            let cached = hash.parse().ok().and_then(|nar| Tree::find(machine.cache(), &nar));
            let tree = cached.map_or_else(|| unpack_released(machine.cache(), archive), Ok)?;
            let set = self.pin(tree.archive);
            if is_wanted(&set)? {
                return found(set);
            }
        }
        Ok(Search { set: None, is_complete: true })
    }

    /// Returns the request to approve a set, unless the user trusts it anyway. A file can claim any
    /// origin for a hash, so only the hash counts.
    pub(crate) fn request(&self, set: &Pin) -> Result<Option<String>> {
        let machine = &self.call.machine;
        let is_delivered = || {
            let search = self.find_delivered(|delivered| Ok(delivered.nar == set.nar));
            search.map(|search| search.set.is_some())
        };
        if machine.builtin.released_set(&set.nar).is_some()
            || self.group.is_some() && set.origin != Origin::Builtin && is_delivered()?
            || machine.builtin_set()?.archive.nar == set.nar
        {
            return Ok(None);
        }
        let nar = set.nar;
        Ok(Some(match self.group.as_ref().and_then(waiting_set) {
            Some(waiting) if waiting.nar == nar => {
                let day = Day::from_time(waiting.from);
                format!("the packages are {nar}, which your group holds back until {day}")
            }
            _ => format!("the packages are {nar}, which neither this Assize nor your group lists"),
        }))
    }
}

/// The result of [`ToolSets::find_delivered`].
struct Search {
    set: Option<Pin>,
    /// `false` if earlier versions of the group are unavailable.
    is_complete: bool,
}

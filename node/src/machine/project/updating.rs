//! Moves a project's package sets and fetches to new versions.

use std::collections::BTreeSet;

use eval::Mode;
use fetch::newest;
use protocol::{location::Location, name::Name, sri::Sri};
use serde::Serialize;

use crate::{
    machine::{Call, Event, Project, Result, SetError, notice::Notice},
    sets::{
        self, Origin, Pin, Pins,
        fetches::{self, OwnFetch},
    },
};

/// A change to a set or a fetch.
#[derive(Serialize)]
pub struct Change {
    pub name: String,
    pub before: Option<Pinned>,
    pub after: Pinned,
}

#[derive(Serialize)]
pub struct Pinned {
    pub version: Option<String>,
    pub hash: String,
}

/// A fetch with its new location and hash, which are not in the project's files yet.
struct Edit {
    fetch: OwnFetch,
    location: Location,
    hash: Sri,
}

impl Change {
    fn from_set(name: &Name, old: Option<&Pin>, new: &Pin) -> Self {
        let state = |pin: &Pin| Pinned { version: pin.version.clone(), hash: pin.nar.to_string() };
        Self { name: name.to_string(), before: old.map(state), after: state(new) }
    }

    fn from_fetch(old: &OwnFetch, location: &Location, hash: &Sri) -> Self {
        let state = |location, hash: &Sri| Pinned {
            version: newest::package(location).map(|(_, version)| version.into()),
            hash: hash.to_string(),
        };
        Self {
            name: old.name().into(),
            before: Some(state(&old.location, old.hash())),
            after: state(location, hash),
        }
    }
}

impl Call {
    /// Pins the newest version of a set in the project's lock file.
    pub fn add_set(&self, project: &Project, name: &Name, origin: &Origin) -> Result<Change> {
        let root = self.own_root(project)?;
        let old = sets::read(&root)?.remove(name);
        let new = self.pin_newest(name, origin)?;
        let change = Change::from_set(name, old.as_ref(), &new);
        sets::write(&root, [(name.clone(), new)].into())?;
        Ok(change)
    }

    /// Updates the named sets and fetches, or else all sets and registry packages.
    pub fn update(
        &self,
        project: &Project,
        names: &[String],
        dry_run: bool,
    ) -> Result<Vec<Change>> {
        let root = self.own_root(project)?;
        let mut pins = sets::read(&root)?;
        let mut changed = Pins::new();
        let mut changes = Vec::new();
        for (name, old) in pins.iter().filter(|(name, _)| selects(names, name.as_str())) {
            let new = self.pin_newest(name, &old.origin)?;
            if new.is_older_than(old) {
                self.machine.notify(Event::KeptNewerSet { name, origin: &old.origin });
            } else if new.nar != old.nar
                && new.version.is_some()
                && new.version == old.version
                && old.origin != Origin::Builtin
            {
                return Err(SetError::SameVersion {
                    name: name.clone(),
                    origin: old.origin.clone().into(),
                }
                .into());
            } else if new != *old {
                changes.push(Change::from_set(name, Some(old), &new));
                changed.insert(name.clone(), new);
            }
        }
        pins.extend(changed.clone());
        let mut edits = Vec::new();
        for fetch in self.own_fetches(project, names, pins)? {
            if matches!(fetch.location, Location::Debian { .. })
                && !fetch::debian::reads_security_archive(&self.machine.config()?.fetch)
            {
                self.machine.tell(Notice::NoSecurityArchive);
            }
            let old = fetch.clone();
            let (newest, _) = self.fetching(move |config, scratch| old.newest(config, scratch))?;
            if let Some((location, hash)) = newest {
                changes.push(Change::from_fetch(&fetch, &location, &hash));
                edits.push(Edit { fetch, location, hash });
            }
        }
        // Nothing is written until all downloads have succeeded.
        if !dry_run {
            if !changed.is_empty() {
                sets::write(&root, changed)?;
            }
            for Edit { fetch, location, hash } in &edits {
                fetch.replace(&root, location, hash)?;
            }
        }
        Ok(changes)
    }

    /// Returns the fetches to update. The project is evaluated with the new `pins`, because the old
    /// versions may no longer be available.
    fn own_fetches(
        &self,
        project: &Project,
        names: &[String],
        pins: Pins,
    ) -> Result<Vec<OwnFetch>> {
        let mut unknown: BTreeSet<_> =
            names.iter().map(String::as_str).filter(|name| !pins.contains_key(*name)).collect();
        if unknown.is_empty() && !names.is_empty() {
            return Ok(Vec::new());
        }
        let origin = self.locate(project, true)?;
        let request = self.request_in(&origin, Some(pins), None, Mode::Build)?;
        let mut found = match self.run_evaluation(&origin, &mut request.clone()) {
            Ok(evaluation) => fetches::find(&request, &evaluation),
            Err(error) if error.is_missing() => Vec::new(),
            Err(error) => return Err(SetError::Evaluation(error.into()).into()),
        };
        found.retain(|fetch| {
            unknown.remove(fetch.name());
            let is_url = matches!(fetch.location, Location::Url(_));
            let is_selected = selects(names, fetch.name()) && !(is_url && names.is_empty());
            if is_selected && !fetch.is_editable {
                self.machine.notify(Event::FetchNotEditable(&fetch.location));
            }
            is_selected && fetch.is_editable
        });
        match unknown.first() {
            None => Ok(found),
            Some(name) => Err(SetError::Unknown((*name).into()).into()),
        }
    }
}

fn selects(names: &[String], name: &str) -> bool {
    names.is_empty() || names.iter().any(|named| named == name)
}

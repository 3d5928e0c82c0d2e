//! Finds the set for a name such as `crate:just`.
//!
//! If the group's set lists the crate, the name is one of its attributes. Otherwise, a command that
//! builds chooses a version where it begins, and leaves a source tree with it in the cache. Resolving
//! the name only looks that choice up, so it needs no network.

use eval::{BUILD_FILE, Mode};
use local::tree::Tree;
use protocol::id::NarHash;
use serde::{Deserialize, Serialize};

use super::Chooser;
use crate::{
    crates::{CrateName, Pin, Table},
    machine::{
        Call, Error, PackageOrigin, Project, Result,
        error::{
            crates::CrateError,
            extra::{ExtraError, Instead},
        },
        notice::Notice,
    },
};

/// The version that this machine has last chosen for a name.
#[derive(Serialize, Deserialize)]
struct Choice {
    pin: Pin,
    tree: NarHash,
}

fn choice_key(name: &CrateName) -> Vec<u8> {
    format!("version of {name}").into_bytes()
}

#[doc(hidden)]
impl Call {
    /// Returns the crate that a text means beside a project, if it means one.
    pub fn crate_name(&self, project: &Project, text: &str) -> Result<Option<CrateName>> {
        if !CrateName::is_meant(text) || project.file.is_some() || project.root.is_some() {
            return Ok(None);
        }

        if !project.means_set() {
            let own = self.locate(project, false);
            match own.and_then(|own| self.evaluate_in(&own, Some(text), Mode::List)) {
                Ok(_) => {
                    self.machine
                        .tell(Notice::ShadowsSet { attribute: text, file: BUILD_FILE.as_ref() });
                    return Ok(None);
                }
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                // A project that cannot be evaluated does not have the attribute either.
                Err(_) => {}
            }
        }
        Ok(Some(text.parse().map_err(|reason| CrateError::Name { text: text.into(), reason })?))
    }

    /// Returns the crates among some names.
    pub fn crate_names(&self, project: &Project, texts: &[String]) -> Result<Vec<CrateName>> {
        texts.iter().filter_map(|text| self.crate_name(project, text).transpose()).collect()
    }

    /// Returns a call for which only the group's set can give a crate its version.
    #[must_use]
    pub fn with_listed_crates_only(&self) -> Self {
        self.with(|request| request.needs_listed_crates = true)
    }

    /// Like [`Call::choose_crate`], for any name of a program that is to be started.
    pub fn choose_program(&self, project: &Project, text: &str) -> Result<()> {
        match self.crate_name(project, text)? {
            Some(name) if name.is_native() => Err(CrateError::Native(name).into()),
            Some(name) => self.choose_crate(&name),
            None => Ok(()),
        }
    }

    /// Chooses a version, unless the group's set lists the crate.
    pub fn choose_crate(&self, name: &CrateName) -> Result<()> {
        let set = self.current_set()?;
        if let Some(set) = &set {
            if self.may_be_built(set, &name.to_string())? {
                return Ok(());
            }
            if set.catalogue().is_some() {
                self.check_earlier_set(set, &name.to_string())?;
            }
        }

        // With the group's compiler, the steps that the members have built can be downloaded.
        let of_group = set.as_ref().map(|set| self.tree_from_peers(set.archive())).transpose()?;
        if let Some(base) = &of_group
            && let Some(chooser) = Chooser::new(self, base)?
        {
            self.save_choice(name, base, &chooser)?;
        } else {
            let base = self.machine.builtin_source_tree()?;
            self.save_choice(name, &base, &Chooser::new(self, &base)?.ok_or(CrateError::OldSet)?)?;
        }
        self.machine.tell(Notice::CrateWithoutVotes { name, has_group: set.is_some() });
        Ok(())
    }
}

impl Call {
    /// Like [`Call::choose_crate`], but only for a crate whose version this machine has chosen
    /// before. A crate that an admin has dropped must not turn into a build without votes.
    pub(crate) fn renew_crate(&self, text: &str) -> Result<()> {
        match text.parse() {
            Ok(name) if self.choice(&name).is_some() => self.choose_crate(&name),
            _ => Ok(()),
        }
    }

    fn save_choice(&self, name: &CrateName, base: &Tree, chooser: &Chooser<'_>) -> Result<()> {
        let is_offline = self.beyond_group().is_offline() || self.machine.config()?.fetch.offline;
        let pin = match self.choice(name) {
            Some(earlier) if is_offline => earlier.pin,
            earlier => chooser.choose(name, earlier.as_ref().map(|choice| &choice.pin))?,
        };

        let cache = self.machine.cache();
        let mut table = Table::default();
        table.insert(name, pin.clone());
        let choice = Choice { pin, tree: table.put_into(cache, base)?.archive.nar };
        cache.put(&choice_key(name), &serde_json::to_vec(&choice).map_err(std::io::Error::from)?);
        Ok(())
    }

    fn choice(&self, name: &CrateName) -> Option<Choice> {
        serde_json::from_slice(&self.machine.cache().get(&choice_key(name))?).ok()
    }

    /// Returns the origin of a crate that the group's set does not list.
    pub(super) fn unlisted_crate(&self, name: CrateName) -> Result<PackageOrigin> {
        if !self.request.needs_listed_crates
            && let Some(choice) = self.choice(&name)
            && let Some(tree) = Tree::find(self.machine.cache(), &choice.tree)
        {
            return Ok(PackageOrigin::Undelivered(tree.path));
        }
        Err(self.explain_unlisted(name)?)
    }

    /// Returns the error for a crate that the group's current set lacks.
    pub(crate) fn explain_unlisted(&self, name: CrateName) -> Result<Error> {
        let Some(group) = self.machine.group()? else {
            return Ok(CrateError::NoGroup(name).into());
        };

        let text = name.to_string();
        let newest = group.packages(u64::MAX);
        if !self.may_be_built(newest, &text)? {
            return Ok(CrateError::Unlisted(name).into());
        }
        let instead = if newest.from > attest::now() {
            Instead::Later(newest.from)
        } else if self.current_set()?.is_some_and(|current| current.nar == newest.nar) {
            Instead::Newer
        } else {
            return Ok(ExtraError::SetUnacknowledged(text).into());
        };
        Ok(ExtraError::NoPackage { name: text, instead }.into())
    }
}

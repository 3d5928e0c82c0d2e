//! Chooses the crates that a draft's set lists.

use trust::group::PackageSet;

use super::{Additions, Changes};
use crate::{
    admin::Admin,
    crates::{CrateName, Table},
    machine::{Project, Result, error::crates::CrateError, notice::Notice, project::Chooser},
};
use local::tree::Tree;

impl Admin {
    /// Returns the crates of the set that a draft replaces.
    pub(super) fn listed_crates(
        &self,
        last: Option<&PackageSet>,
        changes: &Changes,
    ) -> Result<Table> {
        let Some(last) = last else { return Ok(Table::default()) };
        let listed = self.call.with_list(last);
        let has_crates =
            |set: &PackageSet| set.attributes.iter().any(|name| CrateName::is_meant(name));
        if listed.as_ref().is_ok_and(|set| !has_crates(set)) {
            return Ok(Table::default());
        }

        match self.call.tree_from_peers(last.archive()) {
            Ok(tree) => Ok(Table::read(&tree.path)?),
            // A set that is lost must still be replaceable, but no crate may vanish unnoticed.
            Err(_) if !changes.only.is_empty() || listed.is_err() => Ok(Table::default()),
            Err(error) => Err(error),
        }
    }

    /// Returns the table for a new `set`. Only a new or an updated crate needs the registry.
    pub(super) fn choose_crates(
        &self,
        set: &Tree,
        old: &Table,
        changes: &Changes,
        additions: &Additions,
    ) -> Result<Table> {
        let typed = [&changes.only[..], &additions.built].concat();
        let mut names = self.call.crate_names(&Project::builtin(), &typed)?;
        if changes.only.is_empty() || changes.only.iter().any(|name| name == ".") {
            names.extend(old.names());
        }

        let mut table = Table::default();
        if names.is_empty() {
            return Ok(table);
        }

        let chooser = Chooser::new(&self.call, set)?.ok_or(CrateError::OldSet)?;
        for name in names {
            let pin = match table.pin(&name).cloned() {
                Some(pin) => pin,
                None if let Some(pin) = old.pin(&name).filter(|_| !additions.updates_crates) => {
                    pin.clone()
                }
                None => chooser.choose(&name, old.pin(&name))?,
            };
            table.insert(&name, pin);
        }

        if old.is_empty() && self.current.is_some() {
            self.call.machine.tell(Notice::CratesNeedNewMembers);
        }
        Ok(table)
    }
}

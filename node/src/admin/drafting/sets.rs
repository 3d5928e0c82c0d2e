//! Chooses the package sets of a draft, and the packages in them that the members build.

use std::collections::BTreeSet;

use eval::{Evaluation, Mode};
use local::tree::{Packed, Tree};
use protocol::id::NarHash;
use store::Assembly;
use tracing::debug;
use trust::group::{GroupError, PackageSet, Terms};

use super::{Additions, Changes, own_version};
use crate::member::cataloguing;
use crate::{
    admin::Admin,
    crates::{CrateName, Table},
    machine::{Allowed, PackageOrigin, Project, Result, release::publishing::add_tree},
    release::{self, PROJECT},
};

/// The attribute in which a set lists the packages that `assize eval --list` omits.
const HIDDEN_PACKAGES: &str = "hiddenPackages";

impl Admin {
    /// Replaces the sets in `terms`. Users keep the current set until the delay of a new one is
    /// over. Returns `true` if the newest set was drafted here.
    pub(super) fn change_packages(
        &self,
        terms: &mut Terms,
        changes: &Changes,
        additions: &Additions,
        withdrawn: &[NarHash],
        has_results: bool,
    ) -> Result<bool> {
        let now = attest::now();
        let used = self.current.as_ref().map(|current| current.packages(now));
        terms.packages.retain(|set| Some(set) == used || set.from > now);

        // A new selection builds on the newest set. With other crates, a withdrawn set would
        // return under another hash.
        let keeps_selection =
            changes.only.is_empty() && additions.built.is_empty() && !additions.updates_crates;
        let has_new_set = changes.packages.is_some() || used.is_none();
        if has_new_set {
            self.replace_sets(terms, changes, additions)?;
        }
        self.drop_withdrawn(terms, withdrawn, has_new_set)?;
        if !has_new_set && !keeps_selection {
            self.replace_sets(terms, changes, additions)?;
        }

        for set in &mut terms.packages {
            *set = match set.catalogue() {
                None if has_results => {
                    let tree = self.call.tree_from_peers(set.archive())?;
                    set.with_catalogue(cataloguing::make(&self.call, &tree, &set.attributes)?)
                }
                Some(_) if !has_results => self.call.with_list(set)?,
                _ => continue,
            };
        }
        Ok(has_new_set || !keeps_selection)
    }

    /// Chooses the sets. A new one lists its attributes, which the caller turns into a catalogue if
    /// the format has those.
    fn replace_sets(
        &self,
        terms: &mut Terms,
        changes: &Changes,
        additions: &Additions,
    ) -> Result<()> {
        let now = attest::now();
        let used = terms.packages.first().cloned();
        let base = match (&changes.packages, terms.packages.last()) {
            (None, Some(newest)) => self.call.tree_from_peers(newest.archive())?,
            (project, _) => {
                terms.assize = own_version();
                self.pin_packages(project.as_ref().unwrap_or(&Project::builtin()), changes.allowed)?
            }
        };

        let old_crates = self.listed_crates(terms.packages.last(), changes)?;
        let crates = self.choose_crates(&base, &old_crates, changes, additions)?;
        let tree = crates.put_into(self.call.machine.cache(), &base)?;
        if tree.archive != base.archive {
            terms.assize = own_version();
            add_tree(&*self.call.machine.store()?, &tree)?;
        }

        let known = terms.packages.iter().find(|set| set.archive() == tree.archive);
        let first_use =
            if used.is_some() { now.saturating_add(changes.delay.as_secs()) } else { now };
        let from = known.map_or(first_use, |set| set.from);

        let only = without_crates(&changes.only);
        let mut attributes = match (&only[..], terms.packages.last()) {
            ([], _) if !changes.only.is_empty() => Vec::new(),
            ([], Some(last)) => self.kept_attributes(last, &old_crates, &tree)?,
            ([all], _) if all == "." => self.attributes(&tree, &[])?,
            // A set may have a package with that name.
            ([none], _) if none == "none" => match self.attributes(&tree, &only) {
                Err(error) if error.is_missing() => Vec::new(),
                found => found?,
            },
            (only, _) => self.attributes(&tree, only)?,
        };
        for added in without_crates(&additions.built) {
            if !attributes.contains(&added) {
                attributes.extend(self.attributes(&tree, &[added])?);
            }
        }
        attributes.extend(crates.attributes());

        let new = PackageSet { nar: tree.archive.nar, size: tree.archive.size, from, attributes };
        terms.packages = match used {
            Some(used) if from > now => vec![used, new],
            _ => vec![new],
        };
        Ok(())
    }

    /// Returns the packages of `new` that the members have built so far, or all if they built all.
    /// The `crates` of the last set are not among them.
    fn kept_attributes(
        &self,
        last: &PackageSet,
        crates: &Table,
        new: &Tree,
    ) -> Result<Vec<String>> {
        let last = match self.call.with_list(last) {
            Ok(listed) => PackageSet { attributes: without_crates(&listed.attributes), ..listed },
            // If the catalogue is lost, the document still has the number of its packages. The same
            // number in the new set suggests that the members have built all.
            Err(error) => {
                let all = self.attributes(new, &[])?;
                let count = all.len() + crates.attributes().len();
                return if count == last.count() { Ok(all) } else { Err(error) };
            }
        };

        let before = BTreeSet::from_iter(&last.attributes);
        // A set that is lost or broken must still be replaceable.
        let all =
            self.call.tree_from_peers(last.archive()).and_then(|tree| self.attributes(&tree, &[]));
        if all.is_ok_and(|attributes| BTreeSet::from_iter(&attributes) == before) {
            return self.attributes(new, &[]);
        }

        // One evaluation finds nearly all attributes. If it fails, the loop evaluates each by
        // itself, and returns the errors that matter.
        let visible = match self.attributes(new, &[]) {
            Ok(attributes) => BTreeSet::from_iter(attributes),
            Err(error) => {
                debug!(%error, "cannot list the packages of the new set");
                BTreeSet::new()
            }
        };

        let mut kept = Vec::new();
        for attribute in &last.attributes {
            if visible.contains(attribute) {
                kept.push(attribute.clone());
                continue;
            }
            match self.attributes(new, std::slice::from_ref(attribute)) {
                Err(error) if error.is_missing() => {}
                found => kept.extend(found?),
            }
        }
        Ok(kept)
    }

    /// Adds a source tree to the store, with a project, its sets and this version's library.
    fn pin_packages(&self, project: &Project, allowed: Allowed) -> Result<Tree> {
        let store = self.call.machine.store()?;
        let cache = self.call.machine.cache();

        if project.builtin {
            let tree = self.call.machine.builtin_source_tree()?;
            add_tree(&store, &tree)?;
            return Ok(tree);
        }

        let request = self.call.request(project, None, None, Mode::List)?;
        let copy = self.call.machine.copy_project(&request.root, allowed)?;
        add_tree(&store, &copy)?;
        allowed.check(&store, &request.root, &copy.archive.nar)?;

        let parts = Vec::from_iter(request.sets.into_iter().chain([(PROJECT.into(), copy.path)]));
        let packed = parts.iter().map(|(_, from)| Packed::from_path(cache, from, &[]));
        let packed = packed.collect::<std::io::Result<Vec<_>>>()?;
        let mut all = Assembly::default();
        for ((name, _), part) in parts.iter().zip(&packed) {
            all.add(name, Assembly::from(&part.archive))?;
        }
        eval::pin_library(&mut all)?;

        let tree = Tree::assemble(cache, &all)?;
        add_tree(&store, &tree)?;
        Ok(tree)
    }

    /// Returns `only` if the set has these attributes, or all packages if `only` is empty.
    fn attributes(&self, tree: &Tree, only: &[String]) -> Result<Vec<String>> {
        if !only.is_empty() {
            for attribute in only {
                self.evaluate_in_tree(tree, attribute, Mode::List)?;
            }
            return Ok(only.to_vec());
        }

        let hidden: Vec<String> = match self.evaluate_in_tree(tree, HIDDEN_PACKAGES, Mode::Json) {
            Err(error) if error.is_missing() => Vec::new(),
            listed => serde_json::from_str(&listed?.json.unwrap_or_default()).map_err(|_| {
                GroupError::Field { field: HIDDEN_PACKAGES, rule: "be a list of attributes" }
            })?,
        };

        let mut visible = self.evaluate_in_tree(tree, "", Mode::List)?.attributes;
        visible.retain(|listed| {
            matches!(listed.kind.as_str(), "derivation" | "output" | "object" | "error")
        });
        Ok(visible.into_iter().map(|listed| listed.path).chain(hidden).collect())
    }

    fn evaluate_in_tree(&self, tree: &Tree, attribute: &str, mode: Mode) -> Result<Evaluation> {
        self.call.run_evaluation(
            &PackageOrigin::Undelivered(tree.path.clone()),
            &mut release::request(tree, attribute, mode)?,
        )
    }
}

fn without_crates(names: &[String]) -> Vec<String> {
    names.iter().filter(|name| !CrateName::is_meant(name)).cloned().collect()
}

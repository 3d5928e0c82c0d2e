//! Writes a member's provenance for the group's packages to a mirror, where users and their tools
//! can get it. Only the member can sign it.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use attest::{intoto::output_files, key::KeyFile};
use mirror::{Destination, envelopes};
use protocol::{
    id::ActionId,
    name::Name,
    output::Outputs,
    statement::{Body, Signed},
};
use serde_json::json;
use store::Store;
use tracing::debug;
use trust::{
    group::Document,
    results::{Encoded, table},
};

use crate::machine::{
    Call, Error, Result,
    results::catalogues::is_within,
    votes::{lineage::Lineage, listings},
};
use crate::member::Member;

/// Minimum interval between two searches for the package of one action. A search can also fail
/// because the cache has lost what a recipe reads.
const SEARCH_INTERVAL: Duration = Duration::from_hours(24);

/// A member's push, after its feed has been written.
pub(super) struct EnvelopePush<'p> {
    pub(super) call: &'p Call,
    pub(super) store: &'p Arc<Store>,
    pub(super) to: &'p Arc<Destination>,
    pub(super) group: &'p Document,
    pub(super) member: &'p Name,
    pub(super) key: &'p KeyFile,
}

impl EnvelopePush<'_> {
    /// Writes the envelopes that the destination lacks. Evaluates nothing if there are none.
    pub(super) fn run(&self) -> Result<()> {
        let built = self.offered_builds()?;
        let mut votes = self.unwritten_votes(&built)?;
        if votes.is_empty() {
            return Ok(());
        }

        let local = self.call.unattended().within_store();
        let reader = Member::new(&local, self.store, self.group.clone(), self.member.clone()).call;
        let trust = reader.judgement(self.store, None)?;
        let sets = self.group.terms().packages.iter().rev().map(|set| self.call.with_list(set));
        let mut listed =
            Vec::from_iter(sets.collect::<Result<Vec<_>>>()?.iter().flat_map(listings::in_set));

        // The member's entries tell which packages have the new votes, so that no other is
        // evaluated.
        let named = self.names_of(&votes)?;
        listed.sort_by_key(|listing| !named.iter().any(|name| is_within(name, &listing.name)));

        for listing in listed {
            let package = match listings::judge(&reader, &trust, &listing) {
                Ok(Some(package)) => package,
                Err(Error::Interrupted) => return Err(Error::Interrupted),
                Ok(None) => continue,
                // The member has no vote for a package that cannot be evaluated.
                Err(error) => {
                    debug!(package = %listing.name, %error, "cannot write the provenance");
                    continue;
                }
            };
            if package.evaluation.is_incomplete {
                continue;
            }

            let roots = package.evaluation.roots.iter();
            for last in roots.filter_map(|root| package.step(&root.derivation)) {
                let Some(vote) = votes.remove(&last.action) else { continue };
                let files = output_files(self.store, &built[&last.action])?;
                let envelope = Lineage::new(&package, last).sign(&vote, &files, self.key)?;
                let to = self.to.clone();
                self.call.block_on_thread(move || envelopes::write(&to, &vote, &envelope))??;
            }
            if votes.is_empty() {
                break;
            }
        }

        // The remaining votes are for no package's last step, but for example for an output that an
        // evaluation reads. Remembering them spares the next push the same search.
        let cache = self.call.machine.cache();
        for action in votes.keys() {
            cache.put(self.search_key(action).as_bytes(), &attest::now().to_le_bytes());
        }
        Ok(())
    }

    /// Returns the names of the member's entries that contain one of `votes`.
    fn names_of(&self, votes: &BTreeMap<ActionId, Signed>) -> Result<Vec<String>> {
        let reports =
            self.call.within_store().read_only_view(self.group).client()?.reports(self.store)?;
        let wanted = Vec::from_iter(votes.values().map(|vote| json!(Encoded::from(vote))));

        let mut names = Vec::new();
        for set in &self.group.terms().packages {
            for own in reports.tables(&set.nar).filter(|table| table.key == self.key.attester()) {
                let entries =
                    table::read(&|pages| reports.pages.load(pages), own.first).entries.into_iter();
                names.extend(
                    entries
                        .filter(|(_, entry)| wanted.contains(&entry["vote"]))
                        .map(|(name, _)| name),
                );
            }
        }
        Ok(names)
    }

    /// Returns `true` if a recent search has found no package for an action. A damaged cache entry
    /// is a miss.
    fn was_searched(&self, action: &ActionId) -> bool {
        let time = self.call.machine.cache().get(self.search_key(action).as_bytes());
        time.and_then(|bytes| bytes.try_into().ok())
            .map(u64::from_le_bytes)
            .is_some_and(|time| attest::now().abs_diff(time) < SEARCH_INTERVAL.as_secs())
    }

    /// Returns the cache key of the time at which no package had an action as its last step.
    fn search_key(&self, action: &ActionId) -> String {
        format!("no package {:?} {} {action}", self.call.machine.home(), self.group.id())
    }

    /// Returns the shared builds that users may ask for, and whose outputs are all in the store.
    fn offered_builds(&self) -> Result<BTreeMap<ActionId, Outputs>> {
        let Self { call, store, .. } = self;
        let mut built = BTreeMap::new();
        for nar in call.machine.offered()? {
            for action in store.producers(&nar)? {
                if store.is_shared_action(&action)
                    && !self.was_searched(&action)
                    && let Some(own) = store.realisation(&action)?
                    && own.outputs.values().all(|output| store.contains(&output.nar))
                {
                    built.insert(action, own.outputs);
                }
            }
        }
        Ok(built)
    }

    /// Returns the member's votes for the outputs in `built` that have no envelope on the mirror
    /// yet.
    fn unwritten_votes(
        &self,
        built: &BTreeMap<ActionId, Outputs>,
    ) -> Result<BTreeMap<ActionId, Signed>> {
        if built.is_empty() {
            return Ok(BTreeMap::new());
        }

        let to = self.to.clone();
        let store = self.store.clone();
        let key = self.key.attester();
        let actions = built.keys().copied().collect();
        let votes = self
            .call
            .block_on_thread(move || envelopes::unwritten(&to, &store, key, &actions))??;

        let mut by_action = BTreeMap::new();
        for vote in votes {
            if let Body::Built(voted) = &vote.statement().body
                && voted.outputs == built[&voted.action]
            {
                by_action.insert(voted.action, vote);
            }
        }
        Ok(by_action)
    }
}

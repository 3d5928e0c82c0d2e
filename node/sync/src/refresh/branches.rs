//! Notices that members follow another branch of the group, and ends such a split (SPEC §24.2).
//!
//! A machine asks its sources only for later numbers, so it would never see a rival of a version
//! that it has. The members' acknowledgements name such a rival by its hash.

use std::sync::Arc;

use attest::{agreement::Agreement, group::Membership};
use store::Store;
use trust::group::{Chain, Document, GroupError};

use super::versions::{self, Sources};
use crate::{Error, Event, GroupClient, Result};

impl GroupClient {
    /// Looks for other branches. Returns `true` if a split has ended, or if the store's chain has
    /// changed.
    pub(super) fn compare_branches(&self, store: &Arc<Store>, own: &Chain) -> Result<bool> {
        let mut for_group = self.muted().with_policy(None);
        for_group.terms.is_for_others = true;
        let trust = for_group.trust_state(store, &[])?;
        let split = self.files.split()?;
        let mut sources = Sources::new(self)?;

        let mut tips = Vec::new();
        for version in trust.unknown_versions(own, &self.cache)? {
            tips.extend(sources.get(version)?);
        }
        // A key that has equivocated after a restore can no longer say which branch it follows.
        if !trust.voters().ineligible().is_empty() {
            tips.extend(self.offers_for_next(own.current())?);
        }
        for known in split.iter().flatten() {
            tips.push(self.last_successor(known)?);
        }

        // The longest branch may end all others.
        tips.sort_by_key(|tip| std::cmp::Reverse(tip.terms().number));

        for tip in tips {
            let Some(branch) = self.trace(own, tip)? else {
                if self.files.membership()?.is_some_and(|group| group.chain != *own) {
                    return Ok(true);
                }
                continue;
            };

            let ends_split = split
                .iter()
                .flatten()
                .all(|known| contains(&branch, known) || branch.outranks(known));
            if ends_split && self.switch_branch(own, &branch)? {
                return Ok(true);
            }

            let is_open = split.is_none() && !own.outranks(branch.current());
            // A retired admin's key and one member must not be able to stop a working group.
            let matters = own.has_admin_on(&branch) || !trust.policy().has_quorum(trust.voters());
            if is_open && matters && !self.is_rejected(own, &branch)? {
                self.files.remember_split([own.current().clone(), branch.current().clone()])?;
                return Ok(false);
            }
        }
        Ok(false)
    }

    /// Returns `true` if the user has chosen against `branch` when they ended a split.
    fn is_rejected(&self, own: &Chain, branch: &Chain) -> Result<bool> {
        let mut rejected = self.files.dismissed_branches()?;
        rejected.retain(|tip| own.lacks(&tip.acknowledgement()));
        if rejected.iter().any(|tip| contains(branch, tip)) {
            return Ok(true);
        }

        // A member can still be on an earlier version than the one that the user has seen.
        for tip in rejected {
            if self.trace(own, tip)?.is_some_and(|whole| contains(&whole, branch.current())) {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the unverified versions that peers have with the number after that of `own`.
    fn offers_for_next(&self, own: &Document) -> Result<Vec<Document>> {
        let number = own.terms().number + 1;
        let files = self.block_on(self.peers.handle().versions(number, None))?;
        Ok(versions::parse_offers(&files)
            .filter(|offer| offer.first() == own.first() && offer.terms().number == number)
            .collect())
    }

    /// Returns the last version that the sources have on the branch of `version`.
    fn last_successor(&self, version: &Document) -> Result<Document> {
        let mut chain = Chain::new(version.clone(), u64::MAX)?;
        if let Some(mirrors) = self.mirrors()? {
            chain = self.block_on_thread(move || {
                while mirrors.advance(&mut chain)? {}
                Ok::<_, GroupError>(chain)
            })??;
        }

        let known = chain.current().terms().number;
        self.advance_by_nodes(&mut chain, known, None)?;
        Ok(chain.current().clone())
    }

    /// Returns the valid chain that leads from a version of `own` to `tip`, if the sources have
    /// one.
    pub(crate) fn trace(&self, own: &Chain, tip: Document) -> Result<Option<Chain>> {
        let mut sources = Sources::new(self)?;
        let mut wanted = versions::previous(&tip);
        let mut branch = vec![tip];

        while branch.len() <= versions::DOWNLOADS_MAX
            && let Some(version) = wanted
        {
            if own.find(&version).is_some() {
                let common = own
                    .versions()
                    .iter()
                    .take_while(|known| known.terms().number <= version.number);
                let all = common.cloned().chain(branch.into_iter().rev());
                // Anyone can offer versions, so a branch that fails verification is simply no
                // branch.
                return Ok(Chain::from_versions(own.versions()[0].clone(), all, attest::now()).ok());
            }

            // The branches part before the version at which this store joined. The caller tries
            // again once the store has the earlier versions.
            if version.number < own.versions()[0].terms().number {
                self.complete_history()?;
                break;
            }

            let Some(found) = sources.get(version)? else { break };
            wanted = versions::previous(&found);
            branch.push(found);
        }
        Ok(None)
    }

    /// Replaces the store's chain. Returns `false` if that needs the user's consent.
    fn switch_branch(&self, own: &Chain, branch: &Chain) -> Result<bool> {
        let mut agreed = Agreement::read(&self.files.directory, own)?.agreed(own);
        if !contains(branch, own.current()) {
            // Versions that an admin has lost with a disk must not silently undo a later fix.
            if self.files.has_chosen_against(own.current(), branch)? {
                return Ok(false);
            }
            let Some(counterpart) = branch.agreed_after_switch(own, agreed) else {
                return Ok(false);
            };
            agreed = counterpart;
        }

        self.files.group_file().change(|stored| {
            let stored = stored.ok_or(Error::NoGroup)?;
            // Another command has been faster. The next round compares its chain.
            if stored.chain != *own {
                return Ok(stored);
            }

            let mut switched = Membership { chain: branch.clone(), ..stored };
            switched.forget_removed_address();
            self.mark_privacy(&switched, None)?;
            Agreement::switch(&self.files.directory, branch, agreed)?;
            self.files.end_split(branch.current().first(), false)?;
            self.notify(Event::GroupChanged { old: own.current(), new: branch.current() });
            Ok::<_, Error>(switched)
        })?;
        Ok(true)
    }
}

fn contains(branch: &Chain, version: &Document) -> bool {
    branch.find(&version.acknowledgement()).is_some()
}

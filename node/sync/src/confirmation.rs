//! Keeps a user on the last package set that the members have acknowledged (SPEC §24.8).

use std::collections::BTreeSet;

use attest::{agreement::Agreement, confirmed_sets, group::Membership, judgement::TrustState};
use protocol::id::NarHash;
use trust::group::{
    Chain, PackageSet,
    sets::{ConfirmedSets, Listing, Witnesses},
};

use crate::{GroupClient, GroupFiles, HeldSet, MissingApprovals, Result};

/// The statements that the group's earlier users wait for.
pub struct Outstanding {
    pub approvals: Option<MissingApprovals>,
    pub set: Option<HeldSet>,
}

impl GroupFiles {
    /// Returns the sets that the admins have withdrawn.
    pub fn withdrawn_sets(&self) -> Result<BTreeSet<NarHash>> {
        Ok(self.membership()?.map(|group| group.chain.withdrawn_sets()).unwrap_or_default())
    }

    /// Returns `true` if the store is that of a member or an admin. The admins could name any user
    /// as either, so the last version alone does not decide.
    fn is_insider(&self, chain: &Chain) -> Result<bool> {
        let agreement = Agreement::read(&self.directory, chain)?;
        let mut own = self.keys().attesters()?;
        if agreement.agreed(chain).member(&own).is_some() {
            return Ok(true);
        }

        own.extend(self.keys().admin()?.map(|key| key.attester()));
        own.retain(|key| chain.current().terms().admins.contains(key));
        let chosen = confirmed_sets::read(&self.directory, chain)?.chosen(chain);
        Ok(own.iter().any(|key| {
            chosen.terms().admins.contains(key)
                || chain.versions().iter().any(|version| version.is_signed_by(key))
        }))
    }
}

impl GroupClient {
    /// Returns the set that this machine takes now, or `None` if no group has been joined.
    pub fn current_set(&self) -> Result<Option<PackageSet>> {
        let Some(Membership { chain, .. }) = self.files.membership()? else { return Ok(None) };
        let due = chain.current().packages(attest::now());
        let confirmed = confirmed_sets::read(&self.files.directory, &chain)?;
        let current = confirmed.choice(&chain, attest::now()).current;

        let is_held = current != due && self.awaits_confirmation(&chain)?;
        Ok(Some(if is_held { current.clone() } else { due.clone() }))
    }

    /// Returns a set that this machine has left because of a withdrawal, while too few members have
    /// acknowledged the replacement. An admin could show that withdrawal to one user only.
    pub fn unseen_withdrawal(&self) -> Result<Option<PackageSet>> {
        let Some(Membership { chain, .. }) = self.files.membership()? else { return Ok(None) };
        let confirmed = confirmed_sets::read(&self.files.directory, &chain)?;
        let choice = confirmed.choice(&chain, attest::now());
        let Some(withdrawn) = choice.withdrawn else { return Ok(None) };

        let is_held = !choice.passed.is_empty() && self.awaits_confirmation(&chain)?;
        Ok(is_held.then(|| withdrawn.clone()))
    }

    /// Returns `false` if this machine takes each set as soon as it is due.
    pub(crate) fn awaits_confirmation(&self, chain: &Chain) -> Result<bool> {
        Ok(!self.terms.takes_due_set && !self.files.is_insider(chain)?)
    }

    /// Returns the due set if this machine keeps another one.
    pub(crate) fn held_set(&self, trust: &TrustState) -> Result<Option<HeldSet>> {
        let Some(group) = self.files.document()? else { return Ok(None) };
        let due = group.packages(attest::now());
        if self.current_set()?.is_none_or(|current| current.nar == due.nar)
            && self.unseen_withdrawal()?.is_none()
        {
            return Ok(None);
        }
        Ok(Some(
            self.unacknowledged_set(trust)?
                .unwrap_or(HeldSet { set: due.clone(), missing: Vec::new() }),
        ))
    }

    /// Returns `None` unless this machine is a member's or an admin's.
    pub fn outstanding(&self, trust: &TrustState) -> Result<Option<Outstanding>> {
        let Some(Membership { chain, .. }) = self.files.membership()? else { return Ok(None) };
        if !self.files.is_insider(&chain)? {
            return Ok(None);
        }
        Ok(Some(Outstanding {
            approvals: self.missing_approvals(trust)?,
            set: self.unacknowledged_set(trust)?,
        }))
    }

    /// Returns the due set if too few members have acknowledged it for the group's earlier users,
    /// whichever set this machine takes.
    fn unacknowledged_set(&self, trust: &TrustState) -> Result<Option<HeldSet>> {
        let Some(Membership { chain, .. }) = self.files.membership()? else { return Ok(None) };
        let due = chain.current().packages(attest::now());
        let linked = Agreement::read(&self.files.directory, &chain)?.linked(&chain);
        let listing = Listing::new(chain.current().terms().number, due);
        if ConfirmedSets::new(linked).has(&chain, listing) {
            return Ok(None);
        }

        let missing = self.witnesses(trust, &chain)?.missing(listing);
        Ok(missing.map(|missing| HeldSet { set: due.clone(), missing }))
    }

    /// Saves the sets that a quorum of the agreed members has acknowledged.
    pub(crate) fn confirm_sets(&self, trust: &TrustState, chain: &Chain) -> Result<()> {
        let before = confirmed_sets::read(&self.files.directory, chain)?;
        if before.lacking(chain).is_empty() {
            return Ok(());
        }

        let witnesses = self.witnesses(trust, chain)?;
        let mut after = before.clone();
        after.confirm(&witnesses);
        if after == before {
            return Ok(());
        }
        Ok(confirmed_sets::change(&self.files.directory, chain, |sets| sets.confirm(&witnesses))?)
    }

    /// Returns `true` if this machine passes over a set that the last version no longer lists. A
    /// report repeats only a member's last acknowledgement, so the old votes may confirm that set.
    pub(crate) fn passes_over_replaced_set(&self) -> Result<bool> {
        let Some(Membership { chain, .. }) = self.files.membership()? else { return Ok(false) };
        let confirmed = confirmed_sets::read(&self.files.directory, &chain)?;
        let listed = Vec::from_iter(chain.current().terms().packages.iter().map(PackageSet::id));
        let passed = confirmed.choice(&chain, attest::now()).passed;
        Ok(passed.iter().any(|set| !listed.contains(&set.id())))
    }

    fn witnesses<'c>(&self, trust: &TrustState, chain: &'c Chain) -> Result<Witnesses<'c>> {
        let agreed = Agreement::read(&self.files.directory, chain)?.agreed(chain);
        let acknowledgements = self.group_statements(trust, chain, agreed)?.acknowledgements;
        Ok(Witnesses::new(chain, agreed, &acknowledgements, trust.key_statuses(), attest::now()))
    }
}

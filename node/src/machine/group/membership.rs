//! Reads and updates the store's record of its group. Nothing here uses the network.

use std::sync::Arc;

use attest::{agreement::Agreement, group::Membership};
use mirror::Address;
use protocol::name::Name;
use store::Store;
use tracing::debug;
use trust::group::{Chain, Document};

use crate::machine::{
    Call, Error, Event, Machine, MemberError, Result, Standing, error::extra::ExtraError,
};

/// Returns the mirror in the link by which the store has joined.
pub(super) fn link_address(membership: &Membership) -> Option<Address> {
    parse_mirror(membership.address.as_ref()?)
}

/// Parses a stored address. An invalid one is skipped, because the group's other sources may work.
pub(super) fn parse_mirror(text: &str) -> Option<Address> {
    let address = text.parse().ok();
    if address.is_none() {
        // The log must not contain the address, which may include a login.
        debug!("skipping a mirror with an invalid address");
    }
    address
}

impl Call {
    /// Returns the state of the group, without using the network.
    pub fn standing(&self, store: &Arc<Store>) -> Result<Option<Standing>> {
        let Some(document) = self.machine.group()? else { return Ok(None) };
        let trust = self.judgement(store, Some(document.terms().policy.clone()))?;
        let faults = self.last_contact().and_then(|contact| contact.faults());
        Ok(Some(Standing { document, trust, faults }))
    }

    /// Fails if the group can accept nothing. Its set may then be outdated, with known faults.
    pub(crate) fn check_quorum(&self, store: &Arc<Store>) -> Result<()> {
        let Some(Standing { document, trust, .. }) = self.standing(store)? else { return Ok(()) };
        document.check_expiry(attest::now())?;

        if !trust.policy().has_quorum(trust.voters()) {
            return Err(MemberError::NoQuorum(document.terms().name.clone()).into());
        }
        if !trust.policy().has_agreed_quorum(trust.voters()) {
            return Err(ExtraError::RuleNotAgreed.into());
        }
        Ok(())
    }
}

impl Machine {
    /// Returns the last known version of the group that the store has joined.
    pub fn group(&self) -> Result<Option<Document>> {
        Ok(self.group_file().read()?.map(|membership| membership.chain.current().clone()))
    }

    /// Returns this machine's name in the group, if it is a member.
    pub(super) fn member_name(&self) -> Result<Option<Name>> {
        let own = self.keys().attesters()?;
        Ok(self.group()?.and_then(|group| group.member(&own).cloned()))
    }

    /// Stores new versions. Another command may have been faster, or have left the group.
    pub(super) fn adopt(&self, chain: &Chain) -> Result<()> {
        self.group_file().change(|stored| {
            let mut stored: Membership = stored.ok_or(MemberError::NoGroup)?;
            let old = stored.chain.current().clone();
            Agreement::keep(self.home(), &stored.chain)?;

            for version in chain.versions() {
                stored.chain.adopt(version.clone(), attest::now())?;
            }

            stored.forget_removed_address();
            self.mark_privacy(&stored, None)?;
            self.notify(Event::GroupChanged { old: &old, new: stored.chain.current() });
            Ok::<_, Error>(stored)
        })
    }
}

//! Holds a machine to the last agreed rule of its group, and moves that rule on (SPEC §24.6).

use attest::{
    agreement::Agreement,
    judgement::{TrustState, TrustStateError},
};
use serde_json::Value;
use trust::{
    group::{Chain, Document},
    policy::Policy,
    roster::Roster,
};

use crate::{Error, GroupClient, GroupFiles, Result};

/// A change of the members or the policy that is not agreed yet.
pub struct OpenChange {
    pub agreed: Document,
    pub current: Document,
    /// `true` if this machine's approval counts for other users.
    pub needs_own_approval: bool,
}

impl GroupFiles {
    /// Returns `None` if the store's group has the agreed rule, or if there is no group.
    pub fn open_change(&self) -> Result<Option<OpenChange>> {
        let Some(current) = self.document()? else { return Ok(None) };
        self.change_to(&current)
    }

    /// Returns the change that agreeing to a version would mean, if any.
    pub fn change_to(&self, version: &Document) -> Result<Option<OpenChange>> {
        let Some(group) = self.membership()? else { return Ok(None) };
        let agreed = Agreement::read(&self.directory, &group.chain)?.agreed(&group.chain);
        if version.terms().number <= agreed.terms().number || version.has_same_rule(agreed) {
            return Ok(None);
        }

        Ok(Some(OpenChange {
            needs_own_approval: agreed.member(&self.keys().attesters()?).is_some(),
            agreed: agreed.clone(),
            current: version.clone(),
        }))
    }

    /// Agrees to a version that the store has. A member's node, or its next push, publishes that.
    pub fn agree(&self, version: &Document) -> Result<()> {
        let group = self.membership()?.ok_or(Error::NoGroup)?;
        Ok(Agreement::choose(&self.directory, &group.chain, version)?)
    }
}

impl GroupClient {
    /// Adds the agreed rule to `trust`, whose policy was compiled from `policy`.
    pub(crate) fn hold_to_agreed_rule(
        &self,
        trust: TrustState,
        chain: &Chain,
        policy: Option<&Value>,
    ) -> Result<TrustState> {
        if self.terms.is_for_others {
            return Ok(trust);
        }
        let Some(agreed) = Agreement::read(&self.files.directory, chain)?.outdated(chain) else {
            return Ok(trust);
        };

        // The user's own policy stays, but its names mean the keys that were agreed.
        let own_policy = policy.filter(|policy| **policy != chain.current().terms().policy);
        let policy = own_policy.unwrap_or(&agreed.terms().policy);

        let mut roster = self.agreed_roster(agreed, chain.current())?;
        let compiled = Policy::compile(policy, &roster, attest::now()).or_else(|_| {
            // The user's policy may name a member who has joined since the agreed version. Adding a
            // name or a key that the roster already has fails, which keeps the agreed entry.
            for (name, attester) in trust.roster().iter() {
                let _ = roster.add(name.clone(), attester.clone());
            }
            Policy::compile(policy, &roster, attest::now())
        });

        // If only the new version gives the user's policy a meaning, for example through a new pool
        // of members, the agreed version's own policy applies.
        let compiled = compiled
            .or_else(|_| Policy::compile(&agreed.terms().policy, &roster, attest::now()))
            .map_err(TrustStateError::Policy)?;
        Ok(trust.with_agreed(agreed, compiled, &roster)?)
    }

    /// Returns the user's roster with the members of `agreed`. They expire with `current`, so
    /// renewing the group renews them too.
    fn agreed_roster(&self, agreed: &Document, current: &Document) -> Result<Roster> {
        let own = self.files.keys().attesters()?;
        let expires = current.terms().expires;

        // The user may have given a former member's name to another builder.
        let mut roster = agreed
            .extend_until(&self.files.roster_file().read()?, &own, expires)
            .or_else(|_| agreed.extend_until(&Roster::default(), &own, expires))?;
        self.add_author(&mut roster)?;
        Ok(roster)
    }

    /// Moves the agreed rule on, as far as the approvals in `trust` allow. Returns `true` if it
    /// moved.
    pub(crate) fn advance_agreement(&self, trust: &TrustState, chain: &Chain) -> Result<bool> {
        let directory = &self.files.directory;
        let agreed = Agreement::read(directory, chain)?.agreed(chain);
        if agreed.id() == chain.current().id() {
            return Ok(false);
        }

        let last = trust.last_agreed(chain, agreed, &self.cache)?;
        let has_moved = last.id() != agreed.id();
        if has_moved {
            Agreement::advance(directory, chain, last)?;
        }
        Ok(has_moved)
    }
}

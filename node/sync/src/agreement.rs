//! Holds a machine to the last agreed rule of its group, and moves that rule on (SPEC §24.6).

use attest::{
    agreement::Agreement,
    group::Membership,
    judgement::{GroupStatements, TrustState, TrustStateError},
};
use protocol::name::Name;
use serde_json::Value;
use trust::{
    group::{
        Chain, Document,
        approvals::{Approval, missing_approvals},
    },
    ledger::Voters,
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

/// A change of the members or the policy that too few members have approved.
pub struct MissingApprovals {
    /// The number of the version whose rule earlier users keep.
    pub agreed: u64,
    /// The members of that version who have not approved.
    pub members: Vec<Name>,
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

        let approvals = self.group_statements(trust, chain, agreed)?.approvals;
        let last = chain.last_agreed(agreed, &approvals, trust.key_statuses(), attest::now());
        let has_moved = last.id() != agreed.id();
        if has_moved {
            Agreement::advance(directory, chain, last)?;
        }
        Ok(has_moved)
    }

    /// Returns the approvals that the group's earlier users still wait for. Admins and members have
    /// usually agreed themselves, so their own agreement does not show that.
    pub(crate) fn missing_approvals(&self, trust: &TrustState) -> Result<Option<MissingApprovals>> {
        let Some(Membership { chain, .. }) = self.files.membership()? else { return Ok(None) };
        let now = attest::now();

        // The store has followed the members' feeds since it has joined. No link leads to a version
        // that has expired.
        let linked = Agreement::read(&self.files.directory, &chain)?.linked(&chain);
        let mut recent = chain.since(linked).iter().filter(|old| old.check_expiry(now).is_ok());
        let Some(first) = recent.next() else { return Ok(None) };
        if first.has_same_rule(chain.current()) && recent.all(|old| old.has_same_rule(first)) {
            return Ok(None);
        }

        let approvals = self.group_statements(trust, &chain, first)?.approvals;
        let agreed = chain.last_agreed(first, &approvals, trust.key_statuses(), now);
        if agreed.has_same_rule(chain.current()) {
            return Ok(None);
        }

        let run =
            chain.versions().chunk_by(Document::has_same_rule).next_back().unwrap_or_default();
        let members = missing_approvals(agreed, run, &approvals, trust.key_statuses(), now);
        Ok(members.map(|members| MissingApprovals { agreed: agreed.terms().number, members }))
    }

    /// Returns the members' statements since `first`, without those of builders that the user has
    /// removed.
    pub(crate) fn group_statements(
        &self,
        trust: &TrustState,
        chain: &Chain,
        first: &Document,
    ) -> Result<GroupStatements> {
        let roster = self.files.roster_file().read()?;
        let own = Voters::new(&roster, None, trust.key_statuses(), attest::now());
        let counts = |statement: &Approval| {
            let builder = own.name_of(&statement.key).and_then(|name| roster.get(name));
            builder.is_none_or(|builder| !builder.expired(attest::now()))
        };

        let mut statements = trust.group_statements(chain, first, &self.cache)?;
        statements.approvals.retain(counts);
        statements.acknowledgements.retain(counts);
        Ok(statements)
    }
}

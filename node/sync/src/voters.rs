//! Collects the voters, the policy and the known statements, by which `trust` then decides.

use std::sync::Arc;

use attest::{
    group::Membership,
    judgement::{TrustState, TrustStateError},
    key::Keys,
};
use protocol::{evidence::Evidence, id::bare, name::Name};
use serde_json::Value;
use store::Store;
use trust::{
    policy::Policy,
    roster::{Attester, Roster},
};

use crate::{Error, GroupClient, Result, Standing, checkpoints::Gaps};

impl GroupClient {
    /// Returns a client with another policy. `None` means that of the group.
    #[must_use]
    pub fn with_policy(&self, policy: Option<Value>) -> Self {
        let mut client = self.clone();
        client.terms.policy = policy;
        client
    }

    /// Returns the state in which single votes are counted. A vote that the store has skipped may
    /// be a dissent, so the caller usually loads [`crate::Depth::Votes`] first. `evidence` has
    /// further statements, such as those in a release file.
    pub fn trust_state(&self, store: &Arc<Store>, evidence: &[Evidence]) -> Result<TrustState> {
        self.trust_state_in(self.files.membership()?.as_ref(), Gaps::Doubted, store, evidence)
    }

    pub(crate) fn trust_state_in(
        &self,
        group: Option<&Membership>,
        gaps: Gaps,
        store: &Arc<Store>,
        evidence: &[Evidence],
    ) -> Result<TrustState> {
        let policy = self.policy_in(group);
        let own = self.files.keys().attester()?;
        let roster = self.roster_in(group)?;
        let excerpts = self.excerpts(group, store, gaps)?;

        let trust =
            TrustState::with_excerpts(store.clone(), roster, policy, own, evidence, excerpts)?;
        let mut trust = trust.with_own_signers(self.terms.own_signers.clone());
        for home in &self.terms.other_stores {
            let other = Store::join(home, |_| {}).map_err(std::io::Error::other)?;
            trust = trust.with_executions_in(other.into(), Keys::new(home).attester()?)?;
        }
        if self.terms.is_binding {
            trust = trust.map_policy(Policy::binding);
        }

        let Some(group) = group else { return Ok(trust) };
        let trust = trust.in_group(&group.chain, &self.cache)?;
        self.hold_to_agreed_rule(trust, &group.chain, policy)
    }

    /// Returns the user's policy, or else that of the group.
    fn policy_in<'p>(&'p self, group: Option<&'p Membership>) -> Option<&'p Value> {
        self.terms.policy.as_ref().or(group.map(|group| &group.chain.current().terms().policy))
    }

    /// Returns the user's roster with the members of the group.
    pub fn roster(&self) -> Result<Roster> {
        self.roster_in(self.files.membership()?.as_ref())
    }

    pub(crate) fn roster_in(&self, group: Option<&Membership>) -> Result<Roster> {
        let mut roster = self.files.roster_file().read()?;
        if let Some(group) = group {
            roster = self.files.group_file().extend(&group.chain, &roster, &self.files.keys())?;
        }

        self.add_author(&mut roster)?;
        Ok(roster)
    }

    /// Gives the author a vote, unless their key has one already.
    pub(crate) fn add_author(&self, roster: &mut Roster) -> Result<()> {
        let Some(key) = self.terms.author.as_ref().map(|author| author.key) else { return Ok(()) };
        if self.files.keys().attester()? == Some(key) || roster.name_of(&key).is_some() {
            return Ok(());
        }

        let name =
            Name::new(format!("author-{:.8}", bare(&key))).expect("base32 is valid in a name");
        Ok(roster.add(name, Attester::new(key)).map_err(TrustStateError::Own)?)
    }

    /// Returns the state of the group, without using the network.
    pub fn standing(&self, store: &Arc<Store>) -> Result<Option<Standing>> {
        let Some(group) = self.files.membership()? else { return Ok(None) };
        self.standing_in(&group, store).map(Some)
    }

    pub(crate) fn standing_in(&self, group: &Membership, store: &Arc<Store>) -> Result<Standing> {
        Ok(Standing {
            document: group.chain.current().clone(),
            trust: self.with_policy(None).trust_state_in(Some(group), Gaps::Doubted, store, &[])?,
            faults: self.state.last().and_then(|last| last.faults()),
        })
    }
}

#[doc(hidden)]
impl Standing {
    /// Fails if the group can accept nothing. Its set may then be outdated, with known faults.
    pub fn check_quorum(&self) -> Result<()> {
        let Self { document, trust, .. } = self;
        document.check_expiry(attest::now())?;

        if !trust.policy().has_quorum(trust.voters()) {
            return Err(Error::NoQuorum(document.terms().name.clone()));
        }
        if !trust.policy().has_agreed_quorum(trust.voters()) {
            return Err(Error::RuleNotAgreed);
        }
        Ok(())
    }
}

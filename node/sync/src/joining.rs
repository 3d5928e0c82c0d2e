//! Joins a group in two steps. Between them, the user reviews who could deceive them.

use attest::{
    agreement::Agreement,
    confirmed_sets,
    group::Membership,
    group_settings::LocalGroupSettings,
    judgement::TrustStateError,
    read_access::{AdmissionFile, ReadAccess},
};
use mirror::{Address, Link, invitation::Invitation};
use net::control::NodeClient;
use protocol::id::GroupId;
use store::{LookupError, retention::RetentionMarks};
use tracing::warn;
use trust::{
    group::{Chain, Document},
    policy::Policy,
};

use crate::{
    Error, GroupClient, Result,
    files::{link_address, parse_mirror, splits},
    refresh::advance,
};

/// The verified outcome of joining, which the user reviews before it is stored.
pub struct JoinPlan {
    before: Option<Membership>,
    after: Membership,
    /// `true` if the user chooses one branch of a split group.
    ends_split: bool,
    /// The version to whose rule the user agrees by joining.
    chosen: Option<Document>,
    /// The tickets in the link.
    nodes: Vec<String>,
    /// The policy that will apply.
    pub policy: Policy,
    /// `true` if the user's settings replace the group's policy.
    pub has_own_policy: bool,
}

impl JoinPlan {
    pub fn document(&self) -> &Document {
        self.after.chain.current()
    }

    /// Returns `false` if the user has already agreed to this group, and to its branch after a
    /// split.
    pub fn is_new(&self) -> bool {
        self.before.is_none() || self.ends_split
    }
}

#[doc(hidden)]
impl JoinPlan {
    /// Returns the version of the link or the file, which may be earlier than
    /// [`JoinPlan::document`].
    pub fn chosen(&self) -> &Document {
        self.chosen.as_ref().unwrap_or(self.document())
    }

    /// Adopts the versions without the user's approval. A store that has already joined keeps its
    /// agreed rule.
    #[must_use]
    pub fn without_agreeing(self) -> Self {
        Self { chosen: None, ..self }
    }
}

impl GroupClient {
    /// Downloads the version that a link names by its hash.
    pub fn open_link(&self, link: Link) -> Result<Document> {
        let mirrors = self.mirrors_of(Some(link.address.clone()), None)?.ok_or(Error::Offline)?;
        Ok(self.block_on_thread(move || mirrors.pinned(&link))??)
    }

    /// Finds the latest version that follows from `chosen`. `address` is that of the link.
    pub fn plan_join(&self, chosen: Document, address: Option<Address>) -> Result<JoinPlan> {
        self.plan_join_by(chosen, address, None)
    }

    /// Like [`GroupClient::plan_join`], and also asks the nodes of a link, which must be connected.
    pub(crate) fn plan_join_by(
        &self,
        chosen: Document,
        address: Option<Address>,
        link: Option<&Invitation>,
    ) -> Result<JoinPlan> {
        let now = attest::now();
        let before = self.files.membership()?;
        let split = self.files.split()?;

        // A document from a file comes without an address. It stands for the link that `push` would
        // print, which names the first mirror.
        let implied = match &before {
            Some(membership) => link_address(membership),
            None => chosen.terms().mirrors.first().and_then(|text| parse_mirror(text)),
        };
        // Until the user has agreed, a file must not direct requests into a private network.
        let address = if before.is_some() { address.or(implied.clone()) } else { address };

        let mut chain = match &before {
            Some(membership) => membership.chain.clone(),
            None => Chain::new(chosen.clone(), now)?,
        };
        if let Some(tips) = &split {
            chain = self
                .despite_split(address.clone(), &chain)?
                .chosen_branch(&chain, &chosen, tips)?;
        }

        let known = chain.current().terms().number;
        self.advance_by_mirrors(&mut chain, address.as_ref(), before.is_some())?;
        if let Some(link) = link {
            self.advance_by_nodes(&mut chain, known, link.secret)?;
        }
        if chosen.follows(chain.current()) {
            chain.adopt(chosen.clone(), now)?;
        }

        let current = chain.current();
        let terms = current.terms();
        if chosen.first() != current.first() || chain.lacks(&chosen.acknowledgement()) {
            return Err(other_group(current));
        }
        current.check_expiry(now)?;

        let roster =
            current.extend(&self.files.roster_file().read()?, &self.files.keys().attesters()?)?;
        let own = &self.terms.policy;
        let policy = Policy::compile(own.as_ref().unwrap_or(&terms.policy), &roster, now);

        Ok(JoinPlan {
            before,
            ends_split: split.is_some(),
            chosen: Some(chosen),
            nodes: link.iter().flat_map(|link| &link.nodes).map(ToString::to_string).collect(),
            policy: policy.map_err(|error| match own {
                Some(_) => Error::BreaksPolicy(error.into()),
                None => TrustStateError::Policy(error).into(),
            })?,
            has_own_policy: own.is_some(),
            after: Membership {
                chain,
                address: address.or(implied).map(|address| address.to_string()),
            },
        })
    }

    /// Adds the later versions that the mirrors have. Each new version may list further mirrors,
    /// which are asked in turn.
    fn advance_by_mirrors(
        &self,
        chain: &mut Chain,
        address: Option<&Address>,
        has_joined: bool,
    ) -> Result<()> {
        let asker = if address.is_some() { self.clone() } else { self.muted() };

        while let Some(mirrors) = asker.mirrors_of(address.cloned(), Some(chain))? {
            let known = chain.clone();
            let (longer, split) =
                self.block_on_thread(move || (advance(&mirrors, known), mirrors.split()))?;
            if has_joined && let Some(both) = split {
                self.files.remember_split(both)?;
            }

            let Some(longer) = longer? else { break };
            *chain = longer;
        }
        Ok(())
    }

    /// Returns the chain that ends with `chosen`. Fails unless that version decides between the
    /// `tips` of a split, which a link from before the split does not.
    fn chosen_branch(&self, own: &Chain, chosen: &Document, tips: &[Document; 2]) -> Result<Chain> {
        if let Some(branch) = self.trace(own, chosen.clone())?
            && tips.iter().any(|tip| branch.find(&tip.acknowledgement()).is_some())
        {
            return Ok(branch);
        }
        Err(splits::fork(tips).into())
    }

    /// Joins the group. The next refresh downloads the votes of its members.
    pub fn join(&self, plan: JoinPlan) -> Result<()> {
        let JoinPlan { before, mut after, chosen, nodes, ends_split, .. } = plan;
        after.forget_removed_address();
        let directory = &self.files.directory;
        let chain = after.chain.clone();
        let first = chain.current().first();

        // The store has lost the file of a private group. Its builds must not reach the new group.
        if before.is_none()
            && LocalGroupSettings::read(directory)?.private.is_some_and(|lost| lost != first)
        {
            self.withhold_private()?;
        }

        self.files.group_file().change(|stored| {
            if let Some(stored) = stored {
                // Another command may have changed the group since the plan was made. Only the last
                // version is compared: the node may have added earlier ones, and will add them
                // again.
                let found = stored.chain.current();
                let mut expected = before.iter().chain([&after]);
                if !expected.any(|own| own.chain.current().id() == found.id()) {
                    return Err(other_group(found));
                }
                Agreement::keep(directory, &stored.chain)?;
            } else {
                Agreement::begin(directory, &after.chain, chosen.is_some())?;
            }

            if ends_split && let Some(chosen) = &chosen {
                Agreement::choose(directory, &after.chain, chosen)?;
                Agreement::switch(directory, &after.chain, chosen)?;
            }

            self.mark_privacy(&after, None)?;
            Ok(after)
        })?;

        if ends_split {
            self.files.end_split(first, true)?;
        }
        if let Some(chosen) = &chosen {
            self.files.agree(chosen)?;
            confirmed_sets::change(directory, &chain, |sets| sets.choose(&chain, chosen))?;
        }
        if !nodes.is_empty() {
            LocalGroupSettings::change(directory, |settings| settings.nodes.clone_from(&nodes))?;
        }

        store::shared::share_again(&self.files.home, &first).map_err(LookupError::from)?;
        self.state.set(None);
        Ok(())
    }

    /// Leaves the group, even if its file is damaged. Installed programs and statements stay.
    pub fn leave(&self) -> Result<()> {
        let directory = &self.files.directory;
        self.state.set(None);
        self.withhold_private()?;

        local::cache::remove(&LocalGroupSettings::path(directory))?;
        local::cache::remove(&self.files.splits_file().0)?;
        local::cache::remove(&AdmissionFile::new(directory).0.0)?;
        local::cache::remove(RetentionMarks::new(&self.files.home).path())?;
        local::cache::remove(&attest::feed_checkpoint::directory(&self.files.home))?;
        if self.files.group_file().path().exists() {
            local::cache::remove(&net::book::file(directory).0)?;
        }

        let removed = std::fs::remove_file(self.files.group_file().path());
        // This comes last, because a group without an agreement has the rule of its last version.
        local::cache::remove(&Agreement::path(directory))?;
        local::cache::remove(&confirmed_sets::path(directory))?;
        match removed {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => Err(Error::NoGroup),
            result => Ok(result?),
        }
    }

    /// Stops sharing what the store has shared in a private group. Without the group, its node
    /// would serve those builds to everyone.
    fn withhold_private(&self) -> Result<()> {
        let home = &self.files.home;
        let Some(group) = self.private_group()? else { return Ok(()) };

        if NodeClient::connect(home).is_ok() {
            return Err(Error::LeavesWhileServing);
        }
        Ok(store::shared::withhold(home, &group).map_err(LookupError::from)?)
    }

    /// Returns the id of the store's private group. Two files record it, so a user can leave even
    /// if one of them is damaged.
    fn private_group(&self) -> Result<Option<GroupId>> {
        let directory = &self.files.directory;

        // The errors stay out of the log, because they may quote the group's secret.
        let Ok(group) = self.files.document() else {
            warn!("cannot read the group's file");
            return Ok(LocalGroupSettings::read(directory)?.private);
        };
        if let Some(group) = group
            && ReadAccess::read(directory) != ReadAccess::Everyone
        {
            return Ok(Some(group.first()));
        }

        let Ok(settings) = LocalGroupSettings::read(directory) else {
            warn!("cannot read whether the store's earlier group was private");
            return Ok(None);
        };
        Ok(settings.private)
    }
}

/// Returns the error for a store that follows `found`, and not the group that the user has chosen.
fn other_group(found: &Document) -> Error {
    let terms = found.terms();
    Error::OtherGroup { name: terms.name.clone(), number: terms.number }
}

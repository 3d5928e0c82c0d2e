//! Joins a group in two steps. Between them, the user reviews who could deceive them.

use std::{
    path::{Path, PathBuf},
    sync::PoisonError,
    time::Duration,
};

use attest::{
    agreement::Agreement,
    audience::{AdmissionFile, Audience},
    group::Membership,
    judgement::TrustStateError,
    ties::Ties,
};
use local::tree::Tree;
use mirror::{Address, Link, invitation::Invitation};
use net::control::NodeClient;
use protocol::id::NarHash;
use store::{LookupError, stock::Stock};
use tokio::time::Instant;
use trust::{
    group::{Chain, Document, GroupError, PackageSet},
    policy::Policy,
};

use crate::{
    machine::{
        Call, Error, MemberError, Result,
        error::extra::ExtraError,
        group::{contact::advance, rival_versions},
    },
    release,
};

/// Minimum interval between two checks of one set's files in the cache.
const SET_CHECK_INTERVAL: Duration = Duration::from_secs(10);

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

    /// Returns `false` if the user has already agreed to this group, and to its branch after a split.
    pub fn is_new(&self) -> bool {
        self.before.is_none() || self.ends_split
    }
}

#[doc(hidden)]
impl JoinPlan {
    /// Returns the version of the link or the file, which may be earlier than [`JoinPlan::document`].
    pub fn chosen(&self) -> &Document {
        self.chosen.as_ref().unwrap_or(self.document())
    }

    /// Makes a store that has already joined adopt the versions, and keep its agreed rule.
    #[must_use]
    pub fn without_agreeing(self) -> Self {
        Self { chosen: None, ..self }
    }
}

impl Call {
    /// Downloads the version that a link pins.
    pub fn open_link(&self, link: Link) -> Result<Document> {
        let mirrors =
            self.mirrors_of(Some(link.address.clone()), None)?.ok_or(MemberError::Offline)?;
        Ok(self.block_on_thread(move || mirrors.pinned(&link))??)
    }

    /// Finds the latest version that follows from `chosen`. `address` is that of the link.
    pub fn plan_join(&self, chosen: Document, address: Option<Address>) -> Result<JoinPlan> {
        self.plan_join_by(chosen, address, None)
    }

    /// Like [`Call::plan_join`], and also asks the nodes of a link, which must be connected.
    pub(super) fn plan_join_by(
        &self,
        chosen: Document,
        address: Option<Address>,
        link: Option<&Invitation>,
    ) -> Result<JoinPlan> {
        let now = attest::now();
        let before = self.machine.group_file().read()?;
        let split = rival_versions::find(&self.machine)?;
        // A file stands for the link that `push` would print.
        let implied = before
            .as_ref()
            .map_or(chosen.terms().mirrors.first(), |membership| membership.address.as_ref());
        let implied: Option<Address> = implied.and_then(|text| text.parse().ok());
        // Until the user has agreed, a file must not direct requests into a private network.
        let address = address.or(implied.clone().filter(|_| before.is_some()));
        let asker = if address.is_some() { self.clone() } else { self.unattended() };
        let mut chain = before
            .clone()
            .map_or_else(|| Chain::new(chosen.clone(), now), |membership| Ok(membership.chain))?;
        if let Some(tips) = &split {
            chain = self
                .despite_split(address.clone(), &chain)?
                .chosen_branch(&chain, &chosen, tips)?;
        }
        let known = chain.current().terms().number;
        while let Some(mirrors) = asker.mirrors_of(address.clone(), Some(&chain))? {
            let known = chain.clone();
            let (longer, split) =
                self.block_on_thread(move || (advance(&mirrors, known), mirrors.split()))?;
            if let Some(both) = split.filter(|_| before.is_some()) {
                rival_versions::remember(&self.machine, both)?;
            }
            let Some(longer) = longer? else { break };
            chain = longer;
        }
        if let Some(link) = link {
            self.advance_by_nodes(&mut chain, known, link.secret)?;
        }
        if chosen.follows(chain.current()) {
            chain.adopt(chosen.clone(), now)?;
        }
        let current = chain.current();
        let terms = current.terms();
        if chosen.first() != current.first() || chain.lacks(&chosen.acknowledgement()) {
            return Err(
                MemberError::OtherGroup { name: terms.name.clone(), number: terms.number }.into()
            );
        }
        current.check_expiry(now)?;
        let roster =
            current.extend(&self.machine.roster().read()?, &self.machine.keys().attesters()?)?;
        let own = self.machine.config()?.policy;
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

    /// Returns the chain that ends with `chosen`. Fails unless that version decides between the `tips`
    /// of a split, which a link from before the split does not.
    fn chosen_branch(&self, own: &Chain, chosen: &Document, tips: &[Document; 2]) -> Result<Chain> {
        let has_tip =
            |branch: &Chain| tips.iter().any(|tip| branch.find(&tip.acknowledgement()).is_some());
        let fork = GroupError::Fork(tips[0].terms().number.min(tips[1].terms().number));
        Ok(self.trace(own, chosen.clone())?.filter(has_tip).ok_or(fork)?)
    }

    /// Joins the group, and downloads the votes of its members.
    pub fn join(
        &self,
        JoinPlan { before, mut after, chosen, nodes, ends_split, .. }: JoinPlan,
    ) -> Result<()> {
        after.forget_removed_address();
        let store = self.machine.store()?;
        let first = after.chain.current().first();
        if before.is_none() && Ties::read(store.home())?.private.is_some_and(|lost| lost != first) {
            self.withhold_private()?;
        }
        self.machine.group_file().change(|stored| match stored {
            // The node may have added earlier versions in the meantime, and will add them again.
            Some(other)
                if before
                    .iter()
                    .chain([&after])
                    .all(|own| own.chain.current().id() != other.chain.current().id()) =>
            {
                let terms = other.chain.current().terms();
                Err(Error::from(MemberError::OtherGroup {
                    name: terms.name.clone(),
                    number: terms.number,
                }))
            }
            stored => {
                match stored {
                    Some(stored) => Agreement::keep(store.home(), &stored.chain)?,
                    None => Agreement::begin(store.home(), &after.chain)?,
                }
                if let Some(chosen) = chosen.as_ref().filter(|_| ends_split) {
                    Agreement::choose(store.home(), &after.chain, chosen)?;
                    Agreement::switch(store.home(), &after.chain, chosen)?;
                }
                self.machine.mark_privacy(&after, None).map(|()| after)
            }
        })?;
        if ends_split {
            rival_versions::end(&self.machine, first, true)?;
        }
        chosen.iter().try_for_each(|version| self.machine.agree(version))?;
        if !nodes.is_empty() {
            Ties::change(self.machine.home(), |ties| ties.nodes.clone_from(&nodes))?;
        }
        store::shared::share_again(self.machine.home(), &first).map_err(LookupError::from)?;
        self.forget_mirrors();
        self.for_results().ask_mirrors(&store)
    }

    /// Leaves the group, even if its file is damaged. Installed programs and statements stay.
    pub fn leave(&self) -> Result<()> {
        if let (Ok(config), Ok(roster)) = (self.machine.config(), self.machine.roster().read()) {
            self.keep_policy_valid(config.policy, &roster)?;
        }
        self.forget_mirrors();
        self.withhold_private()?;
        local::cache::remove(&Ties::path(self.machine.home()))?;
        local::cache::remove(&rival_versions::proofs(&self.machine).0)?;
        local::cache::remove(&AdmissionFile::new(self.machine.home()).0.0)?;
        local::cache::remove(Stock::new(self.machine.home()).path())?;
        local::cache::remove(&attest::briefing::directory(self.machine.home()))?;
        if self.machine.group_file().path().exists() {
            local::cache::remove(&net::book::file(self.machine.home()).0)?;
        }
        let removed = std::fs::remove_file(self.machine.group_file().path());
        // This comes last, because a group without an agreement has the rule of its last version.
        local::cache::remove(&Agreement::path(self.machine.home()))?;
        match removed {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                Err(MemberError::NoGroup.into())
            }
            result => Ok(result?),
        }
    }

    /// Without its private group, a store would serve to everyone what it has shared in the group.
    fn withhold_private(&self) -> Result<()> {
        let home = self.machine.home();
        let joined = self
            .machine
            .group()
            .ok()
            .flatten()
            .filter(|_| Audience::read(home) != Audience::Everyone);
        let marked = Ties::read(home).unwrap_or_default().private;
        let Some(group) = joined.map(|group| group.first()).or(marked) else { return Ok(()) };
        if NodeClient::connect(home).is_ok() {
            return Err(ExtraError::LeavesWhileServing.into());
        }
        Ok(store::shared::withhold(home, &group).map_err(LookupError::from)?)
    }

    /// Like [`Machine::group`], but asks the mirrors first.
    pub fn latest_group(&self) -> Result<Option<Document>> {
        if self.machine.group()?.is_some() {
            self.ask_mirrors(&self.machine.store()?)?;
        }
        self.machine.group()
    }

    /// Returns the project directory of a group's set.
    pub(crate) fn set_directory(&self, set: &PackageSet) -> Result<PathBuf> {
        // Finding a set checks all its files, which a round must not repeat for each package.
        let checked_sets =
            || self.machine.checked_sets.lock().unwrap_or_else(PoisonError::into_inner);
        let place = self.set_place(&set.nar);
        checked_sets().retain(|_, time| time.elapsed() < SET_CHECK_INTERVAL);
        if checked_sets().contains_key(&set.nar) && place.exists() {
            return Ok(place);
        }

        let tree: Tree =
            self.tree_from_peers(set.archive()).map_err(|error| MemberError::Set(error.into()))?;
        let root = release::request(&tree, "", eval::Mode::List)?.root;
        if root == place {
            checked_sets().insert(set.nar, Instant::now());
        }
        Ok(root)
    }

    /// Returns the directory that [`Call::set_directory`] would return, without downloading the set.
    pub(crate) fn set_place(&self, nar: &NarHash) -> PathBuf {
        self.machine.cache().trees().join(nar.to_hex()).join(release::PROJECT)
    }

    /// Returns the set of the group whose project directory is `root`, even if that does not exist yet.
    pub(crate) fn set_at(&self, root: &Path) -> Result<Option<PackageSet>> {
        let Some(group) = self.machine.group()?.filter(|_| self.machine.is_set(root)) else {
            return Ok(None);
        };
        let mut sets = self.known_sets()?.into_iter().chain(group.terms().packages.iter().cloned());
        Ok(sets.find(|set| self.set_place(&set.nar) == root))
    }

    /// Returns `true` if `root` is a set of a group, and the request leaves the policy as it is.
    pub(crate) fn is_judged_by_group(&self, root: &Path) -> bool {
        self.request.policy.is_none() && self.group_tree(root).is_some()
    }

    /// Returns the source tree if `root` is the project of a group's set, which may be an earlier one.
    pub(crate) fn group_tree<'r>(&self, root: &'r Path) -> Option<&'r Path> {
        let is_cached = |tree: &&Path| tree.parent() == Some(&self.machine.cache().trees());
        root.parent().filter(is_cached).filter(|tree| {
            self.request.authorship.publisher().is_none() && crate::sets::is_source_tree(tree)
        })
    }
}

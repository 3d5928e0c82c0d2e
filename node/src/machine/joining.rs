//! Joins a group in two steps. Between them, the user reviews who could deceive them.

use std::path::{Path, PathBuf};

use attest::{group::Membership, judgement::TrustStateError};
use local::tree::Tree;
use mirror::{Address, Link};
use trust::{
    group::{Chain, Document, PackageSet},
    policy::Policy,
};

use super::{Error, Machine, MemberError, Result, mirrors::advance};
use crate::release;

pub struct JoinPlan {
    before: Option<Membership>,
    after: Membership,
    /// The policy that will apply.
    pub policy: Policy,
    /// `true` if the user's settings replace the group's policy.
    pub has_own_policy: bool,
}

impl JoinPlan {
    pub fn document(&self) -> &Document {
        self.after.chain.current()
    }

    /// Returns `false` if the user has already agreed to this group.
    pub fn is_new(&self) -> bool {
        self.before.is_none()
    }
}

impl Machine {
    /// Downloads the version that a link pins.
    pub fn open_link(&self, link: Link) -> Result<Document> {
        let mirrors =
            self.mirrors_of(Some(link.address.clone()), None)?.ok_or(MemberError::Offline)?;
        Ok(self.block_on_thread(move || mirrors.pinned(&link))??)
    }

    /// Finds the latest version that follows from `chosen`. `address` is that of the link.
    pub fn plan_join(&self, chosen: Document, address: Option<Address>) -> Result<JoinPlan> {
        let now = attest::now();
        let before = self.group_file().read()?;
        let address = address.or_else(|| before.as_ref()?.address.as_ref()?.parse().ok());
        let mut chain =
            before.clone().map_or_else(|| Chain::new(chosen.clone(), now), |it| Ok(it.chain))?;
        while let Some(mirrors) = self.mirrors_of(address.clone(), Some(&chain))? {
            let known = chain.clone();
            let Some(longer) = self.block_on_thread(move || advance(&mirrors, known))?? else {
                break;
            };
            chain = longer;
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
        let roster = current.extend(&self.roster().read()?, &self.keys().attesters()?)?;
        let own = self.config()?.policy;
        let policy = Policy::compile(own.as_ref().unwrap_or(&terms.policy), &roster, now);
        Ok(JoinPlan {
            before,
            policy: policy.map_err(|error| match own {
                Some(_) => Error::BreaksPolicy(error.into()),
                None => TrustStateError::Policy(error).into(),
            })?,
            has_own_policy: own.is_some(),
            after: Membership { chain, address: address.map(|it| it.to_string()) },
        })
    }

    /// Joins the group, and downloads the votes of its members.
    pub fn join(&self, JoinPlan { before, mut after, .. }: JoinPlan) -> Result<()> {
        after.forget_removed_address();
        let store = self.store()?;
        self.group_file().change(|stored| match stored {
            Some(other) if Some(&other) != before.as_ref() && other.chain != after.chain => {
                let terms = other.chain.current().terms();
                Err(Error::from(MemberError::OtherGroup {
                    name: terms.name.clone(),
                    number: terms.number,
                }))
            }
            _ => Ok(after),
        })?;
        self.forget_mirrors();
        self.ask_mirrors(&store)
    }

    /// Leaves the group, even if its file is damaged. Installed programs and statements stay.
    pub fn leave(&self) -> Result<()> {
        if let (Ok(config), Ok(roster)) = (self.config(), self.roster().read()) {
            self.keep_policy_valid(config.policy, &roster)?;
        }
        self.forget_mirrors();
        match std::fs::remove_file(self.group_file().path()) {
            Err(error) if error.kind() == std::io::ErrorKind::NotFound => {
                Err(MemberError::NoGroup.into())
            }
            result => Ok(result?),
        }
    }

    /// Like [`Machine::group`], but asks the mirrors first.
    pub fn latest_group(&self) -> Result<Option<Document>> {
        if self.group()?.is_some() {
            self.ask_mirrors(&self.store()?)?;
        }
        self.group()
    }

    /// Returns the project directory of a group's set.
    pub(super) fn set_directory(&self, set: &PackageSet) -> Result<PathBuf> {
        let tree: Tree =
            self.tree_from_peers(set.archive()).map_err(|it| MemberError::Set(it.into()))?;
        Ok(release::request(&tree, "", eval::Mode::List)?.root)
    }

    /// Returns the source tree if `root` is a result of [`Machine::set_directory`].
    pub(super) fn group_tree(&self, root: &Path) -> Result<Option<Tree>> {
        let sets = self.group()?.map(|it| it.terms().packages.clone()).unwrap_or_default();
        let tree = |set: &PackageSet| Tree {
            path: self.cache().trees().join(set.nar.to_hex()),
            archive: set.archive(),
        };
        Ok(sets.iter().map(tree).find(|tree| root.parent() == Some(&tree.path)))
    }
}

//! The version of its group whose rule a store has last agreed to, in `agreed.json` (SPEC §24.6).

use std::{
    collections::BTreeSet,
    io,
    path::{Path, PathBuf},
};

use local::records::Records;
use protocol::{id::bare, key::AttesterKey, name::Name};
use serde::{Deserialize, Serialize};
use trust::{
    group::{Acknowledgement, Chain, Document},
    roster::{Attester, Roster},
};

use crate::{confirmed_sets, group::GroupFile, judgement::TrustStateError};

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Agreement {
    /// The version that the user, or a quorum of members, has last agreed to.
    agreed: Acknowledgement,
    /// The version that the user has last chosen with a command. A member publishes its approval.
    chosen: Option<Acknowledgement>,
    /// The version of the user's link. A node also gets the versions before it.
    linked: Option<Acknowledgement>,
}

impl Agreement {
    pub fn path(home: &Path) -> PathBuf {
        home.join("agreed.json")
    }

    /// Reads the agreement. A store from an earlier version of Assize has no file, and counts as
    /// having agreed to the rule that it is using.
    pub fn read(home: &Path, chain: &Chain) -> io::Result<Self> {
        let stored = Records(Self::path(home)).read()?.remove(&record(chain));
        Ok(stored.unwrap_or_else(|| Self::implied(chain)))
    }

    fn implied(chain: &Chain) -> Self {
        Self { agreed: chain.current().acknowledgement(), chosen: None, linked: None }
    }

    /// Begins with the first version of a chain, which is the link's, for a store that is about to
    /// join its group. A member approves that version only if `is_chosen` is `true`.
    pub fn begin(home: &Path, chain: &Chain, is_chosen: bool) -> io::Result<()> {
        confirmed_sets::begin(home, chain)?;
        let version = chain.versions()[0].acknowledgement();
        let first = Self {
            agreed: version,
            chosen: (is_chosen && version.number > 1).then_some(version),
            linked: Some(version),
        };
        Records(Self::path(home)).change(|all| *all = [(record(chain), first)].into())
    }

    /// Stores the present agreement and the confirmed sets. This must come before the chain grows.
    pub fn keep(home: &Path, chain: &Chain) -> io::Result<()> {
        confirmed_sets::change(home, chain, |_| {})?;
        Self::change(home, chain, |known| {
            _ = known.linked.get_or_insert(chain.versions()[0].acknowledgement())
        })
    }

    /// Moves on to a version that a quorum has approved.
    pub fn advance(home: &Path, chain: &Chain, version: &Document) -> io::Result<()> {
        Self::change(home, chain, |known| {
            known.agreed = known.agreed.max(version.acknowledgement())
        })
    }

    /// Moves to a version on another branch of a split group, whatever its number.
    pub fn switch(home: &Path, chain: &Chain, version: &Document) -> io::Result<()> {
        Self::change(home, chain, |known| known.agreed = version.acknowledgement())
    }

    /// Moves on to a version that the user has chosen, unless a later one is agreed.
    pub fn choose(home: &Path, chain: &Chain, version: &Document) -> io::Result<()> {
        Self::change(home, chain, |known| {
            if version.acknowledgement() <= known.agreed {
                return;
            }
            if !version.has_same_rule(known.agreed(chain)) {
                known.chosen = Some(version.acknowledgement());
            }
            known.agreed = version.acknowledgement();
        })
    }

    fn change(home: &Path, chain: &Chain, change: impl FnOnce(&mut Self)) -> io::Result<()> {
        Records(Self::path(home))
            .change(|all| change(all.entry(record(chain)).or_insert_with(|| Self::implied(chain))))
    }

    /// Returns the agreed version. If only one of the two files was restored from a backup, the chain
    /// may lack it. The link's version is then the safe choice.
    pub fn agreed<'c>(&self, chain: &'c Chain) -> &'c Document {
        chain.find(&self.agreed).unwrap_or_else(|| self.linked(chain))
    }

    /// Returns the version with which the store has joined.
    pub fn linked<'c>(&self, chain: &'c Chain) -> &'c Document {
        self.linked.and_then(|linked| chain.find(&linked)).unwrap_or(&chain.versions()[0])
    }

    /// Returns the agreed version if the current one has another rule.
    pub fn outdated<'c>(&self, chain: &'c Chain) -> Option<&'c Document> {
        Some(self.agreed(chain)).filter(|agreed| !agreed.has_same_rule(chain.current()))
    }

    /// Returns the version that a member with this store approves.
    pub fn chosen<'c>(&self, chain: &'c Chain) -> Option<&'c Document> {
        chain.find(&self.chosen?)
    }

    /// Returns the former members whose feeds this store needs for its own agreement.
    pub fn awaited_members(&self, chain: &Chain) -> BTreeSet<AttesterKey> {
        self.outdated(chain).map(|agreed| chain.former_members(agreed)).unwrap_or_default()
    }

    /// Returns the former members whose feeds a node or a mirror passes on. Its users may still be
    /// waiting for the approval of a member that has just left.
    pub fn relayed_members(&self, chain: &Chain) -> BTreeSet<AttesterKey> {
        let mut keys = self.awaited_members(chain);
        keys.extend(chain.before_current_rule().iter().flat_map(|last| chain.former_members(last)));
        keys
    }
}

fn record(chain: &Chain) -> String {
    chain.current().first().to_string()
}

/// Returns the roster of a store's node, which also follows [`Agreement::relayed_members`].
pub fn with_former_members(
    home: &Path,
    own: Option<AttesterKey>,
) -> Result<Roster, TrustStateError> {
    let mut roster = crate::group::roster(home)?;
    let Some(group) = GroupFile::new(home).read()? else { return Ok(roster) };
    let agreement = Agreement::read(home, &group.chain).map_err(|source| TrustStateError::Io {
        what: "use",
        path: Agreement::path(home),
        source,
    })?;

    for key in agreement.relayed_members(&group.chain).into_iter().filter(|key| Some(*key) != own) {
        let name = Name::new(bare(&key)).expect("base32 is valid in a name");
        // This fails if the user trusts the key under another name, so the node follows it anyway.
        let _ = roster.add(name, Attester::new(key));
    }
    Ok(roster)
}

//! Lists the package sets that a group has delivered, also before this store joined.

use std::collections::BTreeSet;

use protocol::id::{GroupId, NarHash};
use serde::{Deserialize, Serialize};
use trust::group::{Acknowledgement, Document, PackageSet};

use super::versions::{self, Sources};
use crate::{
    lag,
    machine::{Call, LocalNode, Reach, Result},
};

/// The part of a version that concerns its sets. Only this part is cached, because the whole
/// document contains the secret of a private group.
#[derive(Serialize, Deserialize)]
struct Summary {
    number: u64,
    previous: Option<GroupId>,
    packages: Vec<PackageSet>,
}

impl From<&Document> for Summary {
    fn from(document: &Document) -> Self {
        let terms = document.terms();
        Self { number: terms.number, previous: terms.previous, packages: terms.packages.clone() }
    }
}

/// The sets that users take or have taken, newest first. A set that is waiting, or that the admins
/// have withdrawn while it was waiting, is left out.
pub(crate) struct DeliveredSets<'c> {
    call: &'c Call,
    /// The versions in the store that are still to be read, oldest first.
    adopted: Vec<Summary>,
    /// The version before the last one that was read.
    previous: Option<Acknowledgement>,
    /// The time until which the sets of the next version to be read could come into use.
    until: u64,
    /// The sets of the versions read that are still to be returned, oldest first.
    pending: Vec<PackageSet>,
    seen: BTreeSet<NarHash>,
    downloads_left: usize,
    /// The sets of each version that was read, newest first.
    history: Vec<Vec<PackageSet>>,
    sources: Option<Sources<'c>>,
    temporary_node: Option<LocalNode>,
}

impl Call {
    /// Returns the delivered sets that this machine knows without asking anyone.
    pub(crate) fn known_sets(&self) -> Result<Vec<PackageSet>> {
        let mut sets = DeliveredSets { downloads_left: 0, ..DeliveredSets::new(self)? };
        std::iter::from_fn(|| sets.next_set().transpose()).collect()
    }
}

impl<'c> DeliveredSets<'c> {
    pub(crate) fn new(call: &'c Call) -> Result<Self> {
        let group = call.machine.group_file().read()?;
        let adopted = group.iter().flat_map(|group| group.chain.versions()).map(Summary::from);
        Ok(Self {
            call,
            adopted: adopted.collect(),
            previous: None,
            until: attest::now(),
            pending: Vec::new(),
            seen: BTreeSet::new(),
            downloads_left: versions::DOWNLOADS_MAX,
            history: Vec::new(),
            sources: None,
            temporary_node: None,
        })
    }

    /// Returns the next set. Asks the mirrors and the nodes only if the store knows no further one.
    pub(crate) fn next_set(&mut self) -> Result<Option<PackageSet>> {
        loop {
            while let Some(set) = self.pending.pop() {
                if self.seen.insert(set.nar) {
                    return Ok(Some(set));
                }
            }
            if !self.read_version()? {
                return Ok(None);
            }
        }
    }

    /// Returns `true` if the admins have skipped or shortened the delay of a set from
    /// [`Self::next_set`], or if the versions that would tell are unavailable.
    pub(super) fn was_hurried(&mut self, nar: NarHash) -> Result<bool> {
        while self.history.last().is_some_and(|sets| sets.iter().any(|set| set.nar == nar)) {
            if !self.read_version()? {
                return Ok(true);
            }
        }

        Ok(self.history.windows(2).any(|pair| lag::is_hurried(nar, &pair[1], &pair[0])))
    }

    /// Returns `false` if no further version is available.
    fn read_version(&mut self) -> Result<bool> {
        let version = match (self.adopted.pop(), self.previous) {
            (None, Some(previous)) => self.earlier_version(previous)?,
            (adopted, _) => adopted,
        };
        let Some(Summary { number, previous, mut packages }) = version else { return Ok(false) };

        self.previous = previous.map(|id| Acknowledgement { number: number - 1, id });
        self.history.push(packages.clone());

        // If the version was replaced while its second set was still waiting, users never got that
        // set.
        let was_last_used = packages.last().is_some_and(|set| set.from <= self.until);
        packages.truncate(if was_last_used { 2 } else { 1 });
        self.until = packages.first().map_or(0, |first| first.from).min(attest::now());
        self.pending.splice(..0, packages);
        Ok(true)
    }

    /// Returns `true` if all versions have been read, down to the first.
    pub(crate) fn is_complete(&self) -> bool {
        self.adopted.is_empty() && self.previous.is_none()
    }

    fn earlier_version(&mut self, version: Acknowledgement) -> Result<Option<Summary>> {
        let cache = self.call.machine.cache();
        let key = format!("sets of {}", version.id);
        // A damaged cache entry is a miss.
        let cached = cache.get(key.as_bytes()).and_then(|json| serde_json::from_slice(&json).ok());
        if cached.is_some() || self.downloads_left == 0 {
            return Ok(cached);
        }

        self.downloads_left -= 1;
        let sources = match &mut self.sources {
            Some(sources) => sources,
            none => {
                self.temporary_node =
                    self.call.for_results().node(&self.call.machine.store()?, Reach::Peers)?.1;
                none.insert(Sources::new(self.call)?)
            }
        };

        let document = sources.get(version)?;
        let summary = document.as_ref().map(Summary::from);
        if let Some(summary) = &summary {
            cache.put(key.as_bytes(), serde_json::json!(summary).to_string().as_bytes());
        }
        Ok(summary)
    }
}

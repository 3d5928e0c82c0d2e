//! Lists the package sets that a group has delivered, also before this store joined.

use std::{collections::BTreeSet, sync::Arc};

use attest::{confirmed_sets, group::Membership};
use protocol::id::{GroupId, NarHash};
use serde::{Deserialize, Serialize};
use store::Store;
use trust::group::{
    Acknowledgement, Document, PackageSet,
    sets::{Listing, Timeline},
};

use crate::{
    Connection, Depth, GroupClient, Result,
    refresh::versions::{self, Sources},
};

/// Number of replaced sets whose tables stay in a report, because projects are likely to
/// have locked them.
pub const RECENT_SETS: usize = 3;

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

/// A set, with the number of a version that lists it.
struct ListedSet {
    number: u64,
    set: PackageSet,
}

/// The sets that have come due, newest first. A set that is waiting, or that the admins have
/// replaced while it was waiting, is left out.
pub struct DeliveredSets<'c> {
    client: &'c GroupClient,
    /// `None` if no version may be downloaded.
    store: Option<Arc<Store>>,
    /// The versions in the store that are still to be read, oldest first.
    adopted: Vec<Summary>,
    /// The version before the last one that was read.
    previous: Option<Acknowledgement>,
    timeline: Timeline,
    /// The sets of the versions read that are still to be returned, oldest first.
    pending: Vec<ListedSet>,
    /// `false` if the sets that this machine must not take are returned too.
    is_for_use: bool,
    /// The only set that the caller wants.
    wanted: Option<NarHash>,
    seen: BTreeSet<NarHash>,
    withdrawn: BTreeSet<NarHash>,
    downloads_left: usize,
    /// The sets of each version that was read, newest first.
    history: Vec<Vec<PackageSet>>,
    sources: Option<Sources<'c>>,
    connection: Option<Connection>,
}

impl GroupClient {
    /// Returns the delivered sets that this machine knows without asking anyone. Some user may
    /// have each of them.
    pub fn known_sets(&self) -> Result<Vec<PackageSet>> {
        let mut sets = DeliveredSets { is_for_use: false, ..DeliveredSets::new(self, None)? };
        std::iter::from_fn(|| sets.next_set().transpose()).collect()
    }

    /// Like [`GroupClient::delivered_sets`], without asking anyone.
    pub fn usable_sets(&self) -> Result<DeliveredSets<'_>> {
        DeliveredSets::new(self, None)
    }

    /// Returns all delivered sets that this machine may take. Versions from before the store has joined are downloaded by
    /// their hashes when they are needed.
    pub fn delivered_sets(&self, store: &Arc<Store>) -> Result<DeliveredSets<'_>> {
        DeliveredSets::new(self, Some(store.clone()))
    }

    /// Returns the sets whose results the members keep and check. For any other set, no honest
    /// member would contradict a result that liars have made up.
    pub fn reported_sets(&self, group: &Document) -> Result<Vec<PackageSet>> {
        let mut sets = self.known_sets()?;
        sets.truncate(1 + RECENT_SETS);
        sets.retain(|set| group.terms().packages.iter().all(|listed| listed.nar != set.nar));
        Ok([group.terms().packages.clone(), sets].concat())
    }
}

impl<'c> DeliveredSets<'c> {
    fn new(client: &'c GroupClient, store: Option<Arc<Store>>) -> Result<Self> {
        let group = client.files.membership()?;
        let adopted = group.iter().flat_map(|group| group.chain.versions()).map(Summary::from);
        Ok(Self {
            client,
            store,
            adopted: adopted.collect(),
            previous: None,
            timeline: Timeline::new(attest::now()),
            is_for_use: true,
            wanted: None,
            pending: Vec::new(),
            seen: BTreeSet::new(),
            withdrawn: client.files.withdrawn_sets()?,
            downloads_left: versions::DOWNLOADS_MAX,
            history: Vec::new(),
            sources: None,
            connection: None,
        })
    }

    /// Skips all other sets, whose acknowledgements then need no download.
    #[must_use]
    pub fn only(self, wanted: NarHash) -> Self {
        Self { wanted: Some(wanted), ..self }
    }

    /// Returns the next set. Asks the mirrors and the nodes only if the store knows no further one.
    pub fn next_set(&mut self) -> Result<Option<PackageSet>> {
        loop {
            while let Some(ListedSet { number, set }) = self.pending.pop() {
                if self.wanted.is_none_or(|wanted| wanted == set.nar)
                    && !self.seen.contains(&set.nar)
                    && self.may_be_taken(number, &set)?
                {
                    self.seen.insert(set.nar);
                    return Ok(Some(set));
                }
            }
            if !self.read_version()? {
                return Ok(None);
            }
        }
    }

    /// Returns `false` for a set that is withdrawn, or that this machine needs to see confirmed.
    fn may_be_taken(&self, number: u64, set: &PackageSet) -> Result<bool> {
        let client = self.client;
        let Some(Membership { chain, .. }) = client.files.membership()? else { return Ok(true) };
        if !self.is_for_use {
            return Ok(true);
        }
        if self.withdrawn.contains(&set.nar) {
            return Ok(false);
        }

        let is_confirmed = || -> Result<bool> {
            Ok(confirmed_sets::read(&client.files.directory, &chain)?
                .has(&chain, Listing::new(number, set)))
        };
        if is_confirmed()? || !client.awaits_confirmation(&chain)? {
            return Ok(true);
        }

        // A report repeats only a member's last acknowledgement.
        let is_replaced = !chain.current().terms().packages.contains(set);
        if let Some(store) = self.store.as_ref().filter(|_| is_replaced)
            && client.state.last().is_some()
        {
            _ = client.load(store, Depth::Votes)?;
        }
        is_confirmed()
    }

    /// Returns `true` if the admins have skipped or shortened the delay of a set from
    /// [`Self::next_set`], or if the versions that would tell are unavailable.
    pub fn was_hurried(&mut self, nar: NarHash) -> Result<bool> {
        while self.history.last().is_some_and(|sets| sets.iter().any(|set| set.nar == nar)) {
            if !self.read_version()? {
                return Ok(true);
            }
        }

        Ok(self.history.windows(2).any(|pair| is_hurried(nar, &pair[1], &pair[0])))
    }

    /// Returns `false` if no further version is available.
    fn read_version(&mut self) -> Result<bool> {
        let version = match (self.adopted.pop(), self.previous) {
            (None, Some(previous)) => self.earlier_version(previous)?,
            (adopted, _) => adopted,
        };
        let Some(Summary { number, previous, packages }) = version else { return Ok(false) };

        self.previous = previous.map(|id| Acknowledgement { number: number - 1, id });
        let due = self.timeline.step_back(&packages).iter();
        self.pending.splice(..0, due.map(|set| ListedSet { number, set: set.clone() }));
        self.history.push(packages);
        Ok(true)
    }

    /// Returns `true` if all versions have been read, down to the first.
    pub fn is_complete(&self) -> bool {
        self.adopted.is_empty() && self.previous.is_none()
    }

    fn earlier_version(&mut self, version: Acknowledgement) -> Result<Option<Summary>> {
        let cache = &self.client.cache;
        let key = format!("sets of {}", version.id);
        // A damaged cache entry is a miss.
        let cached = cache.get(key.as_bytes()).and_then(|json| serde_json::from_slice(&json).ok());
        let Some(store) = &self.store else { return Ok(cached) };
        if cached.is_some() || self.downloads_left == 0 {
            return Ok(cached);
        }

        self.downloads_left -= 1;
        let sources = match &mut self.sources {
            Some(sources) => sources,
            none => {
                self.connection = Some(self.client.connect_for_downloads(store)?);
                none.insert(Sources::new(self.client)?)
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

/// Returns `true` if a version with the sets `after` hurries the set `nar`. The version before it
/// has the sets `before`.
pub fn is_hurried(nar: NarHash, before: &[PackageSet], after: &[PackageSet]) -> bool {
    let announced = before.iter().rfind(|set| set.nar == nar).map(|set| set.from);
    match after {
        [first, ..] if first.nar == nar => announced != Some(first.from),
        [_, waiting] if waiting.nar == nar => announced > Some(waiting.from),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn set_is_hurried_unless_it_waits_as_announced() {
        let set = |name, from| PackageSet {
            nar: NarHash::from_bytes([name; 32]),
            size: 1,
            from,
            attributes: Vec::new(),
        };
        let old = || set(0, 0);
        for (event, before, after, expected) in [
            ("announced", vec![old()], vec![old(), set(1, 9)], false),
            ("postponed", vec![old(), set(1, 9)], vec![old(), set(1, 20)], false),
            ("come due", vec![old(), set(1, 9)], vec![set(1, 9)], false),
            ("followed", vec![set(1, 9)], vec![set(1, 9), set(2, 20)], false),
            ("replaced", vec![set(1, 9)], vec![set(2, 20)], false),
            ("delivered at once", vec![old()], vec![set(1, 9)], true),
            ("brought forward", vec![old(), set(1, 9)], vec![old(), set(1, 5)], true),
            ("declared urgent", vec![set(1, 9)], vec![set(1, 12)], true),
        ] {
            assert_eq!(is_hurried(set(1, 0).nar, &before, &after), expected, "{event}");
        }
    }
}

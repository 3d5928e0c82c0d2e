//! Lists the package sets that a group has delivered, also before this store joined.
//!
//! Each version has the hash of the one before it, so the sources of earlier versions need no trust.

use std::collections::BTreeSet;

use mirror::{Address, Link};
use net::control::NodeClient;
use protocol::id::{GroupId, NarHash};
use serde::{Deserialize, Serialize};
use trust::group::{Acknowledgement, Document, PackageSet};

use crate::machine::{Call, LocalNode, Reach, Result};

/// Maximum number of versions that are read from before the store's first one.
const EARLIER_VERSIONS_MAX: usize = 1000;

/// The part of a version that concerns its sets. The cache gets no secret of a private group.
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
    /// The sets of the last version that are still to be returned, oldest first.
    pending: Vec<PackageSet>,
    seen: BTreeSet<NarHash>,
    downloads_left: usize,
    /// The mirrors to ask. The one that has answered last comes first.
    mirrors: Vec<Address>,
    connection: Option<(Option<NodeClient>, Option<LocalNode>)>,
}

impl Call {
    /// Returns the delivered sets that this machine knows without asking anyone.
    pub(super) fn known_sets(&self) -> Result<Vec<NarHash>> {
        let mut sets = DeliveredSets { downloads_left: 0, ..DeliveredSets::new(self)? };
        std::iter::from_fn(|| sets.next_set().transpose()).map(|set| Ok(set?.nar)).collect()
    }
}

impl<'c> DeliveredSets<'c> {
    pub(crate) fn new(call: &'c Call) -> Result<Self> {
        let group = call.machine.group_file().read()?;
        let adopted = group.iter().flat_map(|group| group.chain.versions()).map(Summary::from);
        let urls = group
            .iter()
            .flat_map(|group| group.address.iter().chain(&group.chain.current().terms().mirrors));
        Ok(Self {
            call,
            adopted: adopted.collect(),
            previous: None,
            until: attest::now(),
            pending: Vec::new(),
            seen: BTreeSet::new(),
            downloads_left: EARLIER_VERSIONS_MAX,
            mirrors: BTreeSet::from_iter(urls).into_iter().flat_map(|url| url.parse()).collect(),
            connection: None,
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
            let version = match (self.adopted.pop(), self.previous) {
                (None, Some(previous)) => self.earlier_version(previous)?,
                (adopted, _) => adopted,
            };
            let Some(Summary { number, previous, mut packages }) = version else { return Ok(None) };
            self.previous = previous.map(|id| Acknowledgement { number: number - 1, id });
            // A second set that came too late was never in use.
            packages.truncate(
                1 + usize::from(packages.last().is_some_and(|set| set.from <= self.until)),
            );
            self.until = packages.first().map_or(0, |first| first.from).min(attest::now());
            self.pending = packages;
        }
    }

    /// Returns `true` if all versions have been read, down to the first.
    pub(crate) fn is_complete(&self) -> bool {
        self.adopted.is_empty() && self.previous.is_none()
    }

    fn earlier_version(&mut self, version: Acknowledgement) -> Result<Option<Summary>> {
        let cache = self.call.machine.cache();
        let key = format!("sets of {}", version.id);
        let cached = cache.get(key.as_bytes()).and_then(|json| serde_json::from_slice(&json).ok());
        if cached.is_some() || self.downloads_left == 0 {
            return Ok(cached);
        }
        self.downloads_left -= 1;
        let document = match self.ask_mirrors(version)? {
            None => self.ask_nodes(version)?,
            found => found,
        };
        let summary = document.as_ref().map(Summary::from);
        if let Some(summary) = &summary {
            cache.put(key.as_bytes(), serde_json::json!(summary).to_string().as_bytes());
        }
        Ok(summary)
    }

    fn ask_mirrors(&mut self, version: Acknowledgement) -> Result<Option<Document>> {
        self.call.latest_group()?;
        let Some(client) = self.call.mirrors() else { return Ok(None) };
        // A mirror that is down would be tried again and again.
        let faults = self.call.last_contact().and_then(|contact| contact.faults());
        self.mirrors
            .sort_by_key(|mirror| faults.iter().flatten().any(|fault| fault.mirror == *mirror));
        for (index, address) in self.mirrors.clone().into_iter().enumerate() {
            let (client, link) = (client.clone(), Link { address, version });
            if let Ok(document) = self.call.block_on_thread(move || client.pinned(&link))? {
                self.mirrors.swap(0, index);
                return Ok(Some(document));
            }
        }
        Ok(None)
    }

    fn ask_nodes(&mut self, version: Acknowledgement) -> Result<Option<Document>> {
        let machine = &self.call.machine;
        if self.connection.is_none() {
            self.connection = Some(self.call.node(&machine.store()?, Reach::Peers)?);
        }
        let Some((Some(_), _)) = &self.connection else { return Ok(None) };
        let files = self.call.block_on(machine.handle().versions(version.number, None))?;
        let mut offers = files.iter().flat_map(|file| Document::parse(file.as_bytes()));
        Ok(offers.find(|offer| offer.acknowledgement() == version))
    }
}

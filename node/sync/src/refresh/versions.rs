//! Adopts later versions of the group, and downloads earlier ones by their hashes.

use std::collections::BTreeSet;

use attest::{agreement::Agreement, group::Membership};
use mirror::{Address, Link, Problem};
use tracing::debug;
use trust::group::{Acknowledgement, Chain, Document};

use crate::{Error, Event, GroupClient, Result, files::parse_mirror};

/// Maximum number of versions that one search downloads.
pub(crate) const DOWNLOADS_MAX: usize = 1000;

/// Returns the number and the hash of the version before this one.
pub(crate) fn previous(version: &Document) -> Option<Acknowledgement> {
    let terms = version.terms();
    terms.previous.map(|id| Acknowledgement { number: terms.number - 1, id })
}

/// Parses the files that peers have sent. Any peer can send one, so a malformed file is skipped.
pub(crate) fn parse_offers(files: &[String]) -> impl Iterator<Item = Document> {
    files.iter().filter_map(|file| {
        let offer = Document::parse(file.as_bytes()).ok();
        if offer.is_none() {
            debug!("a peer has sent a malformed version of a group");
        }
        offer
    })
}

/// The mirrors of the last refresh, and the peers of the client's node.
pub(crate) struct Sources<'c> {
    client: &'c GroupClient,
    /// The mirror that has answered last comes first.
    mirrors: Vec<Address>,
}

impl<'c> Sources<'c> {
    pub(crate) fn new(client: &'c GroupClient) -> Result<Self> {
        let group = client.files.membership()?;
        let urls = group
            .iter()
            .flat_map(|group| group.address.iter().chain(&group.chain.current().terms().mirrors));
        let mut mirrors = Vec::from_iter(
            BTreeSet::from_iter(urls).into_iter().filter_map(|url| parse_mirror(url)),
        );

        // A mirror that is down is left out, or each version would wait for its timeout.
        let faults = client.state.last().and_then(|last| last.faults());
        for fault in faults.iter().flatten() {
            if let Problem::Silent(_) = fault.problem {
                mirrors.retain(|mirror| *mirror != fault.mirror);
            }
        }
        Ok(Self { client, mirrors })
    }

    /// Returns `None` if no source supplies the version.
    pub(crate) fn get(&mut self, version: Acknowledgement) -> Result<Option<Document>> {
        for (index, address) in self.mirrors.clone().into_iter().enumerate() {
            let Some(mirrors) = self.client.mirrors()? else { break };
            let link = Link { address, version };
            if let Ok(document) = self.client.block_on_thread(move || mirrors.pinned(&link))? {
                self.mirrors.swap(0, index);
                return Ok(Some(document));
            }
            // A mirror need not have every version, for example one from another branch.
            debug!(version.number, "a mirror has not supplied a version");
        }

        if self.client.settings.offline {
            return Ok(None);
        }

        let files =
            self.client.block_on(self.client.peers.handle().versions(version.number, None))?;
        let offers = parse_offers(&files);

        // The hash does not cover the signatures, so a peer can leave some out. The most complete
        // copy wins.
        let copies = offers.filter(|offer| offer.acknowledgement() == version);
        Ok(copies.max_by_key(|copy| {
            (copy.check_adoption(None, u64::MAX).is_ok(), copy.to_string().len())
        }))
    }
}

impl GroupClient {
    /// Stores new versions. `Chain::adopt` checks their signatures again, because another command
    /// may have been faster, or have left the group.
    pub(super) fn adopt(&self, chain: &Chain) -> Result<()> {
        self.files.group_file().change(|stored| {
            let mut stored: Membership = stored.ok_or(Error::NoGroup)?;
            let old = stored.chain.current().clone();
            Agreement::keep(&self.files.directory, &stored.chain)?;

            for version in chain.versions() {
                stored.chain.adopt(version.clone(), attest::now())?;
            }

            stored.forget_removed_address();
            self.mark_privacy(&stored, None)?;
            self.notify(Event::GroupChanged { old: &old, new: stored.chain.current() });
            Ok::<_, Error>(stored)
        })
    }

    /// Gets the versions from before the store has joined, with which its node can bring any user
    /// up to date. Returns `false` if some are still missing.
    pub fn complete_history(&self) -> Result<bool> {
        let Some(group) = self.files.membership()? else { return Ok(true) };
        let mut sources = Sources::new(self)?;
        let mut oldest = group.chain.versions()[0].clone();
        let mut later = Vec::new();

        while later.len() < DOWNLOADS_MAX
            && let Some(wanted) = previous(&oldest)
            && let Some(found) = sources.get(wanted)?
            && Chain::from_versions(found.clone(), [oldest.clone()], u64::MAX).is_ok()
        {
            later.push(std::mem::replace(&mut oldest, found));
        }

        let is_complete = previous(&oldest).is_none();
        if later.is_empty() {
            return Ok(is_complete);
        }

        self.files.group_file().change(|stored| {
            let stored = stored.ok_or(Error::NoGroup)?;
            Agreement::keep(&self.files.directory, &stored.chain)?;

            let rest = later.into_iter().rev().chain(stored.chain.versions().iter().cloned());
            Ok::<_, Error>(Membership {
                chain: Chain::from_versions(oldest, rest, u64::MAX)?,
                ..stored
            })
        })?;
        Ok(is_complete)
    }
}

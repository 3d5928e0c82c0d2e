//! Decides which peers may read what the store shares, and exchanges the versions of its group
//! (SPEC §24.4). The machine decides which versions to adopt.

use std::{cmp::Reverse, path::Path, time::Duration};

use attest::{
    group::GroupFile,
    read_access::{AdmissionFile, ReadAccess},
};
use futures::future::join_all;
use libp2p::PeerId;
use protocol::{
    id::GroupId,
    key::AttesterKey,
    secret::{Pass, Secret},
    swarm::Message,
};
use trust::{
    group::{Chain, admission::Admission},
    limits::GROUP_LIST_MAX,
};

use super::{Driver, dials::parse_tickets};
use crate::{
    classes::{Class, Setting},
    peers::{Peers, key_of},
    query::GroupPeers,
};

/// Maximum time that a silent peer delays a command which asks for a version.
const VERSION_TIMEOUT: Duration = Duration::from_secs(5);

/// The store's group, as last read from its files.
pub(super) struct Group {
    pub(super) read_access: ReadAccess,
    chain: Option<Chain>,
    /// The nodes in the current document.
    pub(super) listed: Peers,
    admission: Admission,
}

impl Group {
    pub(super) fn read(home: &Path) -> Self {
        // In this order, a concurrent change cannot pair a private document with access for
        // everyone.
        let chain = GroupFile::new(home).read().ok().flatten().map(|group| group.chain);
        let listed =
            parse_tickets(chain.as_ref().map_or(&[], |chain| &chain.current().terms().peers));
        Self {
            read_access: ReadAccess::read(home),
            chain,
            listed,
            admission: AdmissionFile::new(home).read(),
        }
    }

    pub(super) fn first(&self) -> Option<GroupId> {
        Some(self.chain.as_ref()?.current().first())
    }

    /// Returns `true` if the group has nodes, and a member with one of these keys.
    pub(super) fn gets_votes_by_nodes(&self, own: &[AttesterKey]) -> bool {
        !self.listed.peers.is_empty()
            && self.chain.iter().any(|chain| chain.current().member(own).is_some())
    }

    /// Returns the key under which the document lists the member whose node this is.
    pub(super) fn member_at(&self, peer: &PeerId) -> Option<AttesterKey> {
        let tag = self.chain.as_ref()?.current().node_tag(&key_of(peer)?);
        let mut nodes = self.admission.member_nodes.iter();
        nodes.find(|(_, named)| **named == tag).map(|(key, _)| *key)
    }

    /// Returns the members with other keys than `own`, or `None` without a group.
    pub(super) fn other_members(&self, own: &[AttesterKey]) -> Option<Vec<AttesterKey>> {
        let members = self.chain.as_ref()?.current().members().iter();
        Some(members.map(|(_, member)| member.key).filter(|key| !own.contains(key)).collect())
    }

    pub(super) fn has_named_node(&self, member: &AttesterKey) -> bool {
        self.admission.member_nodes.contains_key(member)
    }

    pub(super) fn version(&self) -> u64 {
        self.chain.as_ref().map_or(0, |chain| chain.current().terms().number)
    }

    fn setting(&self) -> Setting {
        match self.read_access {
            ReadAccess::Everyone if self.chain.is_none() => Setting::NoGroup,
            ReadAccess::Everyone => Setting::Public,
            ReadAccess::Group(_) | ReadAccess::Nobody => Setting::Private,
        }
    }

    /// Returns the secret of the group's passes. Anyone can compute that of a public group.
    pub(super) fn secret(&self) -> Option<Secret> {
        match self.read_access {
            ReadAccess::Everyone => Some(Secret::derive(self.first()?.as_bytes())),
            ReadAccess::Group(secret) => Some(secret),
            ReadAccess::Nobody => None,
        }
    }
}

pub(super) fn pass(secret: Option<Secret>, sender: &PeerId, receiver: &PeerId) -> Option<Pass> {
    Some(secret?.pass(&key_of(sender)?, &key_of(receiver)?))
}

impl Driver {
    fn is_valid(&self, peer: &PeerId, shown: Option<Pass>) -> bool {
        shown.is_some() && shown == pass(self.group.secret(), peer, &self.id())
    }

    fn honours_passes(&self) -> bool {
        let Some((chain, own)) = self.group.chain.as_ref().zip(key_of(&self.id())) else {
            return false;
        };
        self.group.read_access == ReadAccess::Everyone
            || self.group.admission.honours_passes(chain.current(), &own)
    }

    /// Decides the class of a connected peer, from which each service takes its budget.
    pub(super) fn classify(&mut self, peer: PeerId) {
        let class = match self.group.chain.as_ref().zip(key_of(&peer)) {
            // With `peersOnly`, the owner has chosen each peer as a reader.
            _ if self.swarm.behaviour().allowed.is_enabled() => Class::Named,
            // The owner's other peers are no readers of a private group.
            _ if self.dials.peering.is_named(&peer) && self.group.setting() != Setting::Private => {
                Class::Named
            }
            Some((chain, node)) => self.group.admission.class(
                chain.current(),
                &node,
                self.is_fellow(&peer) && self.honours_passes(),
            ),
            None => Class::Outsider,
        };

        self.classes.set(peer, class);
        self.note_witness(&peer);
        let has_answered =
            self.connected.get(&peer).is_some_and(|link| !link.conversation.is_new());
        self.dials.peering.set_outsider(&peer, class == Class::Outsider && has_answered);
    }

    /// Classifies all peers again, after the group or the named peers have changed.
    pub(super) fn classify_all(&mut self) {
        self.classes.set_setting(self.group.setting());
        for peer in Vec::from_iter(self.connected.keys().copied()) {
            self.classify(peer);
        }
    }

    /// Returns `true` if a peer has joined the same group as this node.
    pub(super) fn is_fellow(&self, peer: &PeerId) -> bool {
        self.connected.get(peer).is_some_and(|link| self.is_valid(peer, link.conversation.pass))
    }

    /// Returns `true` if a peer may read archives, actions, logs and the group's documents.
    pub(super) fn is_reader(&self, peer: &PeerId) -> bool {
        self.classes.budget(peer).may_read
    }

    pub(super) fn group_peers(&self) -> GroupPeers {
        let is_released = |peer| {
            self.group.listed.peers.contains_key(peer)
                && self.connected[peer].conversation.is_mute()
        };
        let nodes = self.connected.keys().filter(|peer| self.is_fellow(peer) || is_released(*peer));
        GroupPeers {
            nodes: nodes.map(ToString::to_string).collect(),
            announcements: self.announcements,
        }
    }

    pub(super) fn answer_version(
        &self,
        peer: &PeerId,
        number: u64,
        shown: Option<Pass>,
    ) -> Message {
        let has_link = self.is_valid(peer, shown) && self.honours_passes();
        let chain = self.group.chain.iter().filter(|_| self.is_reader(peer) || has_link);
        let found =
            chain.flat_map(Chain::versions).find(|version| version.terms().number == number);
        found.map_or(Message::Absent, |version| Message::Document(version.to_string().into()))
    }

    /// Asks the peers that have announced a version for its file. Other peers cannot take the
    /// places of the named ones.
    pub(super) fn request_version(
        &mut self,
        number: u64,
        secret: Option<Secret>,
    ) -> impl Future<Output = Vec<String>> + use<> {
        let announcers =
            self.connected.iter().filter(|(_, link)| link.conversation.version >= number);
        let mut peers = Vec::from_iter(announcers.map(|(peer, _)| *peer));
        peers.sort_by_cached_key(|peer| {
            Reverse((self.dials.peering.origin(peer), self.is_fellow(peer)))
        });
        let ask = |peer| {
            let pass = pass(secret.or(self.group.secret()), &self.id(), &peer);
            self.exchange(peer, Message::Version { number, pass }, VERSION_TIMEOUT)
        };
        let responses = join_all(peers.into_iter().take(2 * GROUP_LIST_MAX).map(ask));
        let text = |response| match response {
            Message::Document(file) => String::from_utf8(file).ok(),
            _ => None,
        };
        async move { responses.await.into_iter().flatten().filter_map(text).collect() }
    }
}

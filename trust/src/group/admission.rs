//! Decides what a peer is to the node of a group (SPEC §17.7, §24.4).

use std::collections::BTreeMap;

use protocol::{key::AttesterKey, ticket::Ticket};
use serde::{Deserialize, Serialize};

use super::Document;

/// The relation between a peer and a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Class {
    /// The owner or the group's document names the peer, or it is the node of a member.
    Named,
    /// The peer has shown the pass of the node's group.
    Fellow,
    /// Any other peer.
    Outsider,
}

/// The facts from the members' feeds on which the class of a peer depends.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "camelCase")]
pub struct Admission {
    /// The tag of each member's node, by the member's key in the document.
    pub member_nodes: BTreeMap<AttesterKey, String>,
    /// The number of the latest version that a member has acknowledged, and that the node lacks.
    pub announced: Option<u64>,
}

impl Admission {
    /// Returns the class of the peer with the key `node`, at a node whose last version is `group`.
    /// `has_pass` is `true` if the peer has shown a pass that [`Admission::honours_passes`] allows.
    pub fn class(&self, group: &Document, node: &[u8; 32], has_pass: bool) -> Class {
        let tag = group.node_tag(node);
        let mut members = group.members().iter();
        let is_member = members.any(|(_, member)| self.member_nodes.get(&member.key) == Some(&tag));

        if is_member || group.lists(node) {
            Class::Named
        } else if has_pass {
            Class::Fellow
        } else {
            Class::Outsider
        }
    }

    /// Returns `false` if the node `own` of a private group lacks a version, which may have voided
    /// all passes. A listed node gets every version, so only a liar could make it seem to lack one.
    pub fn honours_passes(&self, group: &Document, own: &[u8; 32]) -> bool {
        self.announced <= Some(group.terms().number) || group.lists(own)
    }
}

#[doc(hidden)]
impl Document {
    /// Returns `true` if `peers` has the node with this key.
    pub fn lists(&self, node: &[u8; 32]) -> bool {
        let mut listed = self.terms().peers.iter().flat_map(|ticket| ticket.parse::<Ticket>());
        listed.any(|ticket| ticket.node == *node)
    }
}

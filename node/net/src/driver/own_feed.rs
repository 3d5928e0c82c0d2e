//! Compares this machine's feed with its peers' copies (SPEC §10.7).
//!
//! The replicator downloads missing entries, as it does for any followed feed. This module detects
//! when the feed is complete.

use std::time::Duration;

use attest::key::{Doubt, Keys};
use libp2p::PeerId;
use protocol::{
    evidence::UnverifiedEvidence,
    key::AttesterKey,
    message::{Request, Response},
};
use replication::{Input, peering::Origin};
use store::Store;

use super::Driver;

/// Grace period for other nodes to reconnect to a node that has no configured peers.
const RECONNECT_TIME: Duration = Duration::from_secs(10);

/// A peer's report on this machine's feed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Report {
    /// The peer did not send its heads.
    Silent,
    /// The peer has this many entries.
    Entries(u64),
}

/// The state of a member's node. It outlasts the connection, because laptops are open at different times.
pub(super) struct Witness {
    /// The number of entries that the node has of this machine's feed.
    entries: u64,
    /// The node's version of the group.
    version: u64,
}

impl Report {
    /// Returns `None` if the exchange says nothing about the feed of `own`.
    pub(super) fn from_exchange(
        own: AttesterKey,
        request: &Request,
        response: Option<&Response>,
    ) -> Option<Self> {
        match (request, response) {
            (Request::Heads { after }, _) if *after >= Some(own) => None,
            (Request::Heads { .. }, Some(Response::Heads { heads, more })) => {
                match heads.iter().find(|head| head.attester >= own) {
                    Some(head) if head.attester == own => Some(Self::Entries(head.len)),
                    None if *more => None,
                    _ => Some(Self::Entries(0)),
                }
            }
            (Request::Heads { .. }, _) => Some(Self::Silent),
            // The peer announced more entries than it has.
            (Request::Statements { attester, from }, Some(Response::Items(items)))
                if *attester == own && items.is_empty() =>
            {
                Some(Self::Entries(*from))
            }
            _ => None,
        }
    }
}

impl Driver {
    pub(super) fn on_report(&mut self, peer: &PeerId, own: AttesterKey, report: Report) {
        if let Some(link) = self.connected.get_mut(peer)
            && self.own == Some(own)
            && (report != Report::Silent || link.report.is_none())
        {
            link.report = Some(report);
            self.note_witness(peer);
            self.confirm_own_feed();
        }
    }

    pub(super) fn note_witness(&mut self, peer: &PeerId) {
        if let Some(link) = self.connected.get(peer).filter(|link| !link.conversation.is_new())
            && let Some(Report::Entries(entries)) = link.report
            && let Some(member) = self.group.member_at(peer)
        {
            self.witnesses.insert(member, Witness { entries, version: link.conversation.version });
        }
    }

    /// Returns `true` if more than half of these members know nothing that this store lacks, and if none
    /// has more of its feed than `len` entries.
    fn has_majority(&self, members: &[AttesterKey], len: u64) -> bool {
        let witnesses = members.iter().filter_map(|member| self.witnesses.get(member));
        if witnesses.clone().any(|witness| witness.entries > len) {
            return false;
        }

        let vouching = witnesses.filter(|witness| witness.version <= self.group.version());
        2 * vouching.count() > members.len()
    }

    /// Returns `true` if this machine is a member, and no connected node of its group has its whole
    /// feed. Gossip alone would lose the last votes of a command that ends at once.
    pub(super) fn has_undelivered_votes(&mut self) -> bool {
        let keys = self.keys.file.attesters().unwrap_or_default();
        let Some(own) = self.own.filter(|_| self.group.gets_votes_by_nodes(&keys)) else {
            return false;
        };
        let len = self.replicator.head(&own).map_or(0, |head| head.len);
        let digest = self.replicator.heads_digest();
        let mut fellows = self.connected.iter().filter(|(peer, _)| self.is_fellow(peer)).peekable();
        fellows.peek().is_some()
            && !fellows.any(|(_, link)| {
                link.conversation.heads == Some(digest)
                    || matches!(link.report, Some(Report::Entries(known)) if known >= len)
            })
    }

    /// Follows the feed of a key that was created, restored or rotated while the node was running.
    pub(super) fn read_own_key(&mut self) {
        match self.keys.file.attester() {
            Ok(own) if own == self.own => {}
            Ok(own) => {
                self.own = own;
                self.witnesses.clear();
                self.connected.values_mut().for_each(|link| link.report = None);
                let attesters = self.replicator.followed().iter().copied().chain(own).collect();
                self.input(Input::Follow { attesters });
            }
            Err(error) => self.warn(&error),
        }
    }

    /// Returns this machine's key if there is no peer left to wait for. If one of the peers has
    /// answered, also clears any `Doubt` caused by a restore or reboot.
    pub(super) fn confirm_own_feed(&self) -> Option<AttesterKey> {
        let own = self.own?;
        let len = self.replicator.head(&own).map_or(0, |head| head.len);
        let is_complete = |report| matches!(report, Some(Report::Entries(n)) if n <= len);
        let named =
            || self.dials.named().filter_map(|peer| Some(self.connected.get(&peer)?.report));
        let is_settled = self.dials.peering.is_settled(self.now())
            && named().all(|report| is_complete(report) || report == Some(Report::Silent))
            // The replicator also counts entries that have not been moved to the store yet.
            && !self.is_moving_feeds
            && self.unknown.feed_state(&own).is_none();
        if !is_settled {
            return None;
        }
        let Some(doubt) = self.keys.file.doubt().ok()? else { return Some(own) };

        let others = self.group.other_members(&self.keys.file.attesters().ok()?);
        let is_sole_member = others.as_ref().is_some_and(Vec::is_empty);
        let mut with_nodes = others.unwrap_or_default();
        with_nodes.retain(|member| self.group.has_named_node(member));
        let is_listed = self.group.listed.peers.contains_key(&self.id());
        let has_own_peers = self.dials.peering.nodes(Origin::Configured).next().is_some();
        // A peer that lacks even the first entry has never seen the feed.
        let vouches =
            |report| is_complete(report) && (len == 0 || report != Some(Report::Entries(0)));
        let is_confirmed = match doubt {
            Doubt::UsedElsewhere { .. } => false,
            Doubt::Rebooted if named().any(is_complete) => true,
            // A server hands its entries to whichever laptop is open, so any one of them may lack some.
            Doubt::Restored if is_listed && !with_nodes.is_empty() => {
                self.has_majority(&with_nodes, len)
            }
            // A laptop hands its entries to the servers.
            Doubt::Restored if named().any(vouches) => true,
            Doubt::Restored if !is_sole_member => self.has_majority(&with_nodes, len),
            Doubt::Rebooted | Doubt::Restored if has_own_peers => false,
            // Most reboots do not involve a restore, and a sole member has only users to ask.
            Doubt::Rebooted | Doubt::Restored => {
                if self.began.elapsed() < RECONNECT_TIME {
                    return None;
                }
                self.connected.values().any(|link| vouches(link.report))
                    && self.replicator.status().missing == 0
            }
        };
        if is_confirmed {
            self.keys.file.change_doubt(|now| now.filter(|now| *now != doubt)).ok()?;
        }
        Some(own)
    }
}

/// Returns a warning if a batch from a peer contains a statement by this machine's key that the store
/// lacks. If the feed was complete, the key must be in use elsewhere, so this machine stops signing
/// with it.
///
/// Call this before the batch is stored, so that no command can sign in between.
pub(super) fn check_batch(
    store: &Store,
    own: AttesterKey,
    items: &[UnverifiedEvidence],
) -> Option<String> {
    let mut statements = items
        .iter()
        .filter_map(|item| match item {
            UnverifiedEvidence::Statement(signed) if item.attester() == own => Some(signed),
            _ => None,
        })
        .peekable();
    statements.peek()?;
    let keys = Keys::new(store.home());
    let was_complete = !matches!(keys.doubt(), Ok(Some(_)));
    let seq = store.head(&own).ok()?.len();
    statements.find(|&signed| signed.statement().seq >= seq && signed.clone().verify().is_ok())?;
    if !was_complete {
        return Some(format!(
            "a peer sent this machine's own statements, starting at entry {seq}; this is normal only after a restore"
        ));
    }
    let doubt = Doubt::UsedElsewhere { seq };
    Some(match keys.change_doubt(|known| known.or(Some(doubt))) {
        Ok(()) => doubt.to_string(),
        Err(error) => format!("{doubt}; {error}"),
    })
}

#[cfg(test)]
mod tests {
    use protocol::{id::StatementId, message::FeedHead};

    use super::*;

    #[test]
    fn only_page_with_own_key_is_a_report() {
        let key = |n| AttesterKey::from_bytes([n; 32]);
        let report = |after: Option<u8>, listed: u8, more| {
            let last = StatementId::from_bytes([1; 32]);
            let heads =
                vec![FeedHead { attester: key(listed), len: 7, last, proofs: Default::default() }];
            let request = Request::Heads { after: after.map(key) };
            Report::from_exchange(key(5), &request, Some(&Response::Heads { heads, more }))
        };
        assert_eq!(report(Some(4), 5, true), Some(Report::Entries(7)));
        assert_eq!(report(None, 4, false), Some(Report::Entries(0)));
        assert_eq!(report(None, 6, true), Some(Report::Entries(0)));
        assert_eq!(report(None, 4, true), None);
        assert_eq!(report(Some(5), 6, false), None);
    }
}

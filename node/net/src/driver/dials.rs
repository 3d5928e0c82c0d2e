//! Dials the configured peers. Failed dials are retried with exponential backoff until the peer is
//! connected.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use libp2p::{Multiaddr, PeerId};

use crate::peers::Peers;

/// Delay before the first redial of a peer. The delay then doubles each time, up to
/// [`REDIAL_PAUSE_MAX`].
const REDIAL_PAUSE_MIN: Duration = Duration::from_secs(1);
/// Maximum delay between dials of the same peer while at most [`REDIAL_GROUP`] peers are
/// absent. After a network failure, connections are restored within this time.
const REDIAL_PAUSE_MAX: Duration = Duration::from_secs(5);

/// Maximum number of absent peers for which [`REDIAL_PAUSE_MAX`] applies. If more peers are absent,
/// the delays are longer, which limits the number of dials per second.
const REDIAL_GROUP: u32 = 16;

/// The configured peers and the state of their dials.
#[derive(Default)]
pub(super) struct Dials {
    /// Additional peers that are not listed in `peers.json`.
    additional: Peers,
    dials: BTreeMap<PeerId, Dial>,
}

struct Dial {
    addresses: Vec<Multiaddr>,
    next: Instant,
    pause: Duration,
    /// `true` if at least one dial has ended, successfully or not.
    tried: bool,
}

impl Dials {
    /// Starts with the `additional` peers, which are not listed in `peers.json`.
    pub(super) fn new(additional: Peers) -> Self {
        Self { additional, dials: BTreeMap::new() }
    }

    /// Replaces the peers from `peers.json`, and returns those that were removed. Ignores the peer
    /// id `own`, because a node does not dial itself.
    pub(super) fn set(&mut self, file: &Peers, own: &PeerId) -> Vec<PeerId> {
        let mut wanted = file.peers.clone();
        for (peer, addresses) in &self.additional.peers {
            let all = wanted.entry(*peer).or_default();
            all.extend(
                addresses
                    .iter()
                    .filter(|address| !all.contains(address))
                    .cloned()
                    .collect::<Vec<_>>(),
            );
        }
        wanted.remove(own);
        let gone: Vec<_> =
            self.dials.keys().filter(|peer| !wanted.contains_key(peer)).copied().collect();
        self.dials.retain(|peer, _| wanted.contains_key(peer));
        for (peer, addresses) in wanted {
            let new = Dial {
                addresses: vec![],
                next: Instant::now(),
                pause: REDIAL_PAUSE_MIN,
                tried: false,
            };
            let dial = self.dials.entry(peer).or_insert(new);
            if dial.addresses != addresses {
                (dial.addresses, dial.next) = (addresses, Instant::now());
            }
        }
        gone
    }

    /// Returns `true` if a peer is configured.
    pub(super) fn contains(&self, peer: &PeerId) -> bool {
        self.dials.contains_key(peer)
    }

    /// Returns all configured peers.
    pub(super) fn all(&self) -> impl Iterator<Item = &PeerId> {
        self.dials.keys()
    }

    /// Records that a dial attempt has finished.
    pub(super) fn dial_ended(&mut self, peer: &PeerId, connected: bool) {
        if let Some(dial) = self.dials.get_mut(peer) {
            dial.tried = true;
            if connected {
                dial.pause = REDIAL_PAUSE_MIN;
            }
        }
    }

    /// Returns `true` if every peer is connected or has been dialled. A peer that connected to this
    /// node may never have been dialled.
    pub(super) fn all_tried(&self, is_connected: impl Fn(&PeerId) -> bool) -> bool {
        self.dials.iter().all(|(peer, dial)| dial.tried || is_connected(peer))
    }

    /// Returns the peers to dial now, each with its addresses.
    pub(super) fn due(&mut self, connected: &BTreeSet<PeerId>) -> Vec<(PeerId, Vec<Multiaddr>)> {
        let now = Instant::now();
        let absent = self.dials.keys().filter(|peer| !connected.contains(peer)).count();
        let pause_max = REDIAL_PAUSE_MAX
            * u32::try_from(absent).unwrap_or(u32::MAX).div_ceil(REDIAL_GROUP).max(1);
        let mut due = Vec::new();
        for (peer, dial) in &mut self.dials {
            if connected.contains(peer) || dial.next > now {
                continue;
            }
            dial.next = now + dial.pause;
            dial.pause = (dial.pause * 2).min(pause_max);
            due.push((*peer, dial.addresses.clone()));
        }
        due
    }
}

//! The class of each peer, and the budgets of each class (SPEC §17.7).
//!
//! Every service has a separate budget for each class. Outsiders can thus use up only their own, and
//! the group notices nothing. The driver classifies peers, and libp2p's protocols read the result here.

use std::{
    collections::HashMap,
    ops::{Index, IndexMut},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use libp2p::PeerId;
pub(crate) use trust::group::admission::Class;

/// The kind of group that a node serves, which decides what outsiders get.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Setting {
    /// The node has no group, so nearly all of its peers are outsiders.
    #[default]
    NoGroup,
    Public,
    Private,
}

/// The resources that all peers of one class share.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Budget {
    /// `true` if the peers may read archives, actions, logs and the group's documents.
    pub(crate) may_read: bool,
    /// The share of the rates for uploads and for relaying, in percent.
    pub(crate) rate_percent: u64,
    /// Maximum number of connections that the peers may open through this node.
    pub(crate) circuits: usize,
    /// Maximum memory for their announcements in the hash table, in bytes.
    pub(crate) table_bytes: usize,
}

impl Budget {
    pub(crate) const FULL: Self =
        Self { may_read: true, rate_percent: 100, circuits: 256, table_bytes: 16 << 20 };

    /// Anyone can join a public group, so its nodes have little reason to serve those who have not.
    const SMALL: Self =
        Self { may_read: true, rate_percent: 25, circuits: 32, table_bytes: 4 << 20 };

    const NONE: Self = Self { may_read: false, rate_percent: 0, circuits: 0, table_bytes: 0 };

    pub(crate) fn new(class: Class, setting: Setting) -> Self {
        match (class, setting) {
            (Class::Named | Class::Fellow, _) | (Class::Outsider, Setting::NoGroup) => Self::FULL,
            (Class::Outsider, Setting::Public) => Self::SMALL,
            (Class::Outsider, Setting::Private) => Self::NONE,
        }
    }
}

/// One value for each class.
#[derive(Debug, Clone, Default)]
pub(crate) struct PerClass<T>([T; 3]);

impl<T> PerClass<T> {
    pub(crate) fn from_fn(new: impl FnMut(Class) -> T) -> Self {
        Self([Class::Named, Class::Fellow, Class::Outsider].map(new))
    }
}

impl<T> Index<Class> for PerClass<T> {
    type Output = T;

    fn index(&self, class: Class) -> &T {
        &self.0[class as usize]
    }
}

impl<T> IndexMut<Class> for PerClass<T> {
    fn index_mut(&mut self, class: Class) -> &mut T {
        &mut self.0[class as usize]
    }
}

/// The classes of a node's peers. All clones share them.
#[derive(Debug, Clone, Default)]
pub(crate) struct Classes(Arc<Mutex<State>>);

#[derive(Debug, Default)]
struct State {
    setting: Setting,
    /// The connected peers that are no outsiders.
    known: HashMap<PeerId, Class>,
    /// The number of open circuits that each peer has requested.
    circuits: HashMap<PeerId, usize>,
}

impl State {
    fn class(&self, peer: &PeerId) -> Class {
        self.known.get(peer).copied().unwrap_or(Class::Outsider)
    }
}

impl Classes {
    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn set_setting(&self, setting: Setting) {
        self.state().setting = setting;
    }

    pub(crate) fn set(&self, peer: PeerId, class: Class) {
        let known = &mut self.state().known;
        match class {
            Class::Outsider => known.remove(&peer),
            _ => known.insert(peer, class),
        };
    }

    /// Forgets a peer whose last connection has closed.
    pub(crate) fn remove(&self, peer: &PeerId) {
        let mut state = self.state();
        state.known.remove(peer);
        state.circuits.remove(peer);
    }

    pub(crate) fn class(&self, peer: &PeerId) -> Class {
        self.state().class(peer)
    }

    pub(crate) fn budget(&self, peer: &PeerId) -> Budget {
        let state = self.state();
        Budget::new(state.class(peer), state.setting)
    }

    /// Returns `true` if the budget of a peer's class has room for another circuit.
    pub(crate) fn allows_circuit(&self, source: &PeerId) -> bool {
        let state = self.state();
        let class = state.class(source);
        let of_class = state.circuits.iter().filter(|(peer, _)| state.class(peer) == class);
        of_class.map(|(_, open)| open).sum::<usize>() < Budget::new(class, state.setting).circuits
    }

    pub(crate) fn circuit_opened(&self, source: PeerId) {
        *self.state().circuits.entry(source).or_default() += 1;
    }

    pub(crate) fn circuit_closed(&self, source: &PeerId) {
        if let Some(open) = self.state().circuits.get_mut(source) {
            *open = open.saturating_sub(1);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn outsiders_use_up_only_their_own_circuits() {
        let classes = Classes::default();
        let fellow = PeerId::random();
        classes.set_setting(Setting::Public);
        classes.set(fellow, Class::Fellow);

        let outsiders = [(); Budget::SMALL.circuits].map(|()| PeerId::random());
        for outsider in outsiders {
            assert!(classes.allows_circuit(&outsider));
            classes.circuit_opened(outsider);
        }
        assert!(!classes.allows_circuit(&PeerId::random()) && classes.allows_circuit(&fellow));

        classes.circuit_closed(&outsiders[0]);
        assert!(classes.allows_circuit(&PeerId::random()));
        classes.set_setting(Setting::Private);
        assert!(!classes.allows_circuit(&outsiders[0]) && classes.allows_circuit(&fellow));
    }
}

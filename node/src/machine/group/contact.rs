//! Asks the mirrors and the nodes for new versions of the group and for new votes, and reports who
//! is silent.

mod mirrors;
mod round;

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use attest::key::Doubt;
use mirror::{Fault, LightFeeds, Mirrors};
use net::{control::NodeClient, driver::NodeStatus};
use store::Store;
use trust::group::GroupError;

pub(super) use self::mirrors::advance;
use self::round::{Attempt, Round};
use crate::{
    machine::{
        Call, Error, Event, Result, Standing,
        error::extra::ExtraError,
        group::{nodes::NodesAsked, rival_versions, updates},
        notice::Notice,
    },
    supplier::{Explained, Suppliers},
};

/// Minimum interval between two rounds of requests.
const CONTACT_INTERVAL: Duration = Duration::from_secs(30);

/// The first fault of each mirror.
type Faults = Arc<Mutex<Vec<Arc<Fault>>>>;

/// The time that mirrors get to answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Timeouts {
    Short,
    /// The timeouts and retries of fetches.
    Long,
}

/// The last round of requests.
#[derive(Clone)]
pub(crate) struct Contact {
    at: Instant,
    /// `None` if the machine is offline.
    mirrors: Option<Arc<Mirrors>>,
    timeouts: Timeouts,
    faults: Faults,
    pub(super) light: Option<Arc<LightFeeds>>,
    pub(super) nodes: NodesAsked,
    /// `false` if the group has only nodes.
    has_mirrors: bool,
    /// `true` if the round has skipped old votes, so that it is no use to a call that needs them.
    is_brief: bool,
}

impl Contact {
    pub(super) fn has_working_mirror(&self) -> bool {
        self.has_mirrors && self.mirrors.as_ref().is_some_and(|mirrors| !mirrors.is_cut_off())
    }

    /// Returns the first fault of each mirror, or `None` if the machine is offline.
    pub(super) fn faults(&self) -> Option<Vec<Arc<Fault>>> {
        self.mirrors.as_ref()?;
        Some(lock(&self.faults).clone())
    }

    /// Returns `true` if the machine is online, but neither a mirror nor a node works.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.mirrors.is_some() && !self.has_working_mirror() && !self.nodes.has_answer
    }

    /// Returns the error for a source that may have votes or archives which it has not sent.
    pub(crate) fn unreached(&self) -> Option<ExtraError> {
        if let Some(mirror) = self.mirrors.as_ref()?.unreached() {
            return Some(ExtraError::Unreached(mirror));
        }
        if self.is_cut_off() { Some(ExtraError::NodesUnreached) } else { None }
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Call {
    /// Returns the mirrors and the peers of `node`. The mirrors come first, unless one is failing.
    pub fn suppliers(&self, store: &Arc<Store>, node: Option<&NodeClient>) -> Result<Suppliers> {
        let mut suppliers = Suppliers(Vec::new());
        if let Some(node) = node {
            let peers = Explained { node: node.clone(), handle: self.machine.handle() };
            suppliers.0.push(Arc::new(peers));
        }

        if let Some(mirrors) = self.mirrors() {
            let has_nodes = self.last_contact().is_some_and(|contact| contact.nodes.has_answer);
            let place =
                if has_nodes && mirrors.unreached().is_some() { suppliers.0.len() } else { 0 };
            suppliers.0.insert(place, Arc::new(self.mirrored(store, mirrors)?));
        }
        Ok(suppliers)
    }

    /// Asks all mirrors and nodes for new versions and votes, unless this machine has just done so.
    pub fn ask_mirrors(&self, store: &Arc<Store>) -> Result<()> {
        if let Some(contact) = self.last_contact()
            && contact.at.elapsed() < CONTACT_INTERVAL
            && (!contact.is_brief || self.is_brief()?)
        {
            return Ok(());
        }
        self.contact_sources(store, Timeouts::Short)
    }

    pub(crate) fn last_contact(&self) -> Option<Contact> {
        lock(&self.request.contact).clone()
    }

    /// Returns `true` if the last round has already waited for peers in vain.
    pub(crate) fn has_found_no_peer(&self) -> bool {
        self.last_contact().is_some_and(|contact| contact.nodes.is_alone)
    }

    /// Returns the mirrors of the last round of requests.
    pub(crate) fn mirrors(&self) -> Option<Arc<Mirrors>> {
        lock(&self.request.contact).as_ref()?.mirrors.clone()
    }

    /// Asks again with the timeouts of a fetch, if a mirror's fault may have passed. Returns `true`
    /// if it has asked. Only an operation that lacks votes waits so long.
    pub(crate) fn insist(&self, store: &Arc<Store>) -> Result<bool> {
        let has_insisted = lock(&self.request.contact)
            .as_ref()
            .is_some_and(|contact| contact.timeouts == Timeouts::Long);
        if has_insisted {
            return Ok(false);
        }
        let Some(mirror) = self.mirrors().and_then(|mirrors| mirrors.unreached()) else {
            return Ok(false);
        };

        self.machine.tell(Notice::WaitingForMirror(&mirror));
        self.contact_sources(store, Timeouts::Long)?;
        Ok(true)
    }

    /// Runs a round of requests, and adopts the new versions of the group that it brings.
    pub(super) fn contact_sources(&self, store: &Arc<Store>, timeouts: Timeouts) -> Result<()> {
        let was_split = self.request.offline || rival_versions::find(&self.machine)?.is_some();
        match self.run_round(store, timeouts) {
            // The admins may have ended a split that this machine sees only now.
            Err(Error::Group(GroupError::Fork(_))) if !was_split => self.run_round(store, timeouts),
            result => result,
        }
    }

    /// Returns a call that uses the sources of an unfinished round.
    fn with_contact(&self, contact: &Contact) -> Self {
        let contact = Contact { at: Instant::now(), ..contact.clone() };
        self.with(|request| request.contact = Arc::new(Mutex::new(Some(contact))))
    }

    fn run_round(&self, store: &Arc<Store>, timeouts: Timeouts) -> Result<()> {
        let mut round = Round { call: self.clone(), store, timeouts, temporary_node: None };
        let before = self.machine.group()?;
        let mut contact = loop {
            match round.attempt()? {
                Attempt::Done(contact) => break contact,
                Attempt::Again => {}
                Attempt::NoSource => return Ok(()),
            }
        };

        if contact.light.is_none() {
            contact.light = Some(self.load_light_feeds(store, contact.mirrors.clone())?);
        }
        *lock(&self.request.contact) = Some(Contact { at: Instant::now(), ..contact });

        if let Some(standing) = self.record_news(store)? {
            self.machine.notify(Event::Standing(&standing));
            // This comes last, because the sets are downloaded from the sources of this round.
            if let Some(replaced) = before.filter(|before| before.id() != standing.document.id()) {
                updates::tell(self, Some(&replaced), &standing.document)?;
            }
        }
        Ok(())
    }

    /// Updates the admitted nodes and the agreed rule from the members' new statements. Returns the
    /// resulting standing.
    fn record_news(&self, store: &Arc<Store>) -> Result<Option<Standing>> {
        let Some((standing, group)) = self.standing(store)?.zip(self.machine.group_file().read()?)
        else {
            return Ok(None);
        };

        self.machine.record_admission(&standing)?;
        if self.advance_agreement(&standing.trust, &group.chain)? {
            return self.standing(store);
        }
        Ok(Some(standing))
    }

    /// Lets a member sign again after a reboot, if its feed reaches others only through mirrors,
    /// and all of them have answered (SPEC §10.7). `node` is the status of the running node.
    pub(crate) fn confirm_feed(&self, contact: &Contact, node: Option<&NodeStatus>) -> Result<()> {
        let Self { machine, request } = self;
        let keys = machine.keys();
        if keys.has_node()
            && keys.doubt()? == Some(Doubt::Rebooted)
            && request.author.is_none()
            && lock(&contact.faults).is_empty()
            && machine.member_name()?.is_some()
            && !machine.group_has_nodes()?
            && net::peers::PeersFile::new(machine.home()).read()?.peers.is_empty()
            // The peers of a running node may still supply entries of this key's feed.
            && node.is_none_or(|node| node.synced_key.is_some() && node.feeds.missing == 0)
        {
            keys.change_doubt(|doubt| doubt.filter(|doubt| *doubt != Doubt::Rebooted))?;
        }
        Ok(())
    }

    /// Returns the status of the store's node, or `None` if no node listens on its socket.
    fn running_status(&self) -> Result<Option<NodeStatus>> {
        let Ok(node) = NodeClient::connect(self.machine.home()) else { return Ok(None) };
        Ok(self.block_on(node.status())?.map(Some)?)
    }

    /// Lets this call reuse the last round of requests of `other`.
    pub(super) fn take_contact_from(&self, other: &Self) {
        *lock(&self.request.contact) = other.last_contact();
    }

    /// Makes the next operation ask the mirrors again.
    pub(super) fn forget_mirrors(&self) {
        *lock(&self.request.contact) = None;
    }
}

//! Asks the mirrors and the nodes for new versions of the group and for new votes, and reports who
//! is silent.

mod round;

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use attest::{agreement::Agreement, briefing::Tail, key::Doubt};
use mirror::{Address, Fault, LightFeeds, Mirrors, Wanted};
use net::{control::NodeClient, driver::NodeStatus};
use protocol::secret::Secret;
use store::Store;
use trust::group::{Chain, GroupError};

use self::round::{Attempt, Round};
use crate::{
    machine::{
        Call, Error, Event, Result, Standing,
        error::extra::ExtraError,
        group::{logins, nodes::NodesAsked, rival_versions, updates},
        notice::Notice,
        purpose::Feeds,
    },
    rebuild::mirrored::CurrentMirrors,
    supplier::{Explained, Mirrored, Suppliers, on_thread},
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
        self.mirrors.is_some().then(|| lock(&self.faults).clone())
    }

    /// Returns `true` if the machine is online, but neither a mirror nor a node works.
    pub(crate) fn is_cut_off(&self) -> bool {
        self.mirrors.is_some() && !self.has_working_mirror() && !self.nodes.has_answer
    }

    /// Returns the error for a source that may have votes or archives which it has not sent.
    pub(crate) fn unreached(&self) -> Option<ExtraError> {
        let mirror = self.mirrors.as_ref()?.unreached().map(ExtraError::Unreached);
        mirror.or(self.is_cut_off().then_some(ExtraError::NodesUnreached))
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Call {
    /// Returns the mirrors and the peers of `node`. The mirrors come first, unless one is failing.
    pub fn suppliers(&self, store: &Arc<Store>, node: Option<&NodeClient>) -> Result<Suppliers> {
        let peers =
            node.map(|node| Explained { node: node.clone(), handle: self.machine.handle() });
        let mut suppliers = Suppliers(Vec::from_iter(peers.map(|peers| Arc::new(peers) as _)));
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
        let Some(mirror) =
            self.mirrors().and_then(|mirrors| mirrors.unreached()).filter(|_| !has_insisted)
        else {
            return Ok(false);
        };
        self.machine.tell(Notice::WaitingForMirror(&mirror));
        self.contact_sources(store, Timeouts::Long).map(|()| true)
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

    /// Records what follows from the members' new statements. Returns the resulting standing.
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

    /// Stores the mirrors' votes, and returns what else they have.
    fn read_mirrors(
        &self,
        store: &Arc<Store>,
        mirrors: Arc<Mirrors>,
        chain: Option<Chain>,
    ) -> Result<MirrorNews> {
        let is_brief = self.is_brief()?;
        let supplier = self.mirrored(store, mirrors.clone())?;
        let former = chain.as_ref().map(|chain| self.former_feeds(&supplier, chain)).transpose()?;
        let versions = on_thread(move || chain.map_or(Ok(None), |chain| advance(&mirrors, chain)));
        let (versions, votes) =
            self.block_on(futures::future::join(versions, supplier.update(is_brief)))?;
        if let Some(both) = supplier.mirrors.split() {
            rival_versions::remember(&self.machine, both)?;
        }
        let mut tails = votes?;
        if let Some(former) = former.filter(|former| !former.wanted.keys.is_empty()) {
            tails.extend(self.block_on(former.update(is_brief))??);
        }
        Ok(MirrorNews { longer: versions?, tails })
    }

    /// Returns the supplier of former members' feeds. They are read whole, because a claim that an
    /// excerpt withholds would count as a dissent.
    fn former_feeds(&self, current: &Mirrored, chain: &Chain) -> Result<Mirrored> {
        let agreement = Agreement::read(self.machine.home(), chain)?;
        let keys = if current.wanted.is_light {
            agreement.awaited_members(chain)
        } else {
            agreement.relayed_members(chain)
        };
        let wanted =
            Wanted { keys: Vec::from_iter(keys), is_light: false, ..current.wanted.clone() };
        Ok(Mirrored { wanted, ..current.clone() })
    }

    /// Lets a member sign again after a reboot, if its feed reaches others only through mirrors, and
    /// all of them have answered (SPEC §10.7). `node` is the status of the running node.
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

    fn running_status(&self) -> Result<Option<NodeStatus>> {
        let Ok(node) = NodeClient::connect(self.machine.home()) else { return Ok(None) };
        Ok(self.block_on(node.status())?.map(Some)?)
    }

    /// Makes the last round of another call that of this one.
    pub(super) fn take_contact_from(&self, other: &Self) {
        *lock(&self.request.contact) = other.last_contact();
    }

    /// Makes the next operation ask the mirrors again.
    pub(super) fn forget_mirrors(&self) {
        *lock(&self.request.contact) = None;
    }

    /// Returns a call that can download single versions, although a split makes each round fail.
    pub(super) fn despite_split(&self, typed: Option<Address>, chain: &Chain) -> Result<Self> {
        Ok(self.with_contact(&self.new_contact(typed, Some(chain), Timeouts::Short)?))
    }

    /// Returns the mirrors of a group that the store need not have joined.
    pub(super) fn mirrors_of(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
    ) -> Result<Option<Arc<Mirrors>>> {
        Ok(self.new_contact(typed, chain, Timeouts::Short)?.mirrors)
    }

    /// Returns the mirrors for a task that outlasts the group's versions, and a mirror's faults.
    pub(crate) fn current_mirrors(&self) -> CurrentMirrors {
        let call = self.unattended();
        let last = Mutex::new(None::<Contact>);

        Arc::new(move || {
            let mut last = lock(&last);
            if last.as_ref().is_none_or(|contact| contact.at.elapsed() >= CONTACT_INTERVAL) {
                *last = call.group_contact().map_err(std::io::Error::other)?;
            }
            Ok(last
                .as_ref()
                .filter(|contact| contact.has_mirrors)
                .and_then(|contact| contact.mirrors.clone()))
        })
    }

    fn group_contact(&self) -> Result<Option<Contact>> {
        let Some(group) = self.machine.group_file().read()? else { return Ok(None) };
        let typed = group.address.as_ref().and_then(|text| text.parse().ok());
        self.new_contact(typed, Some(&group.chain), Timeouts::Short).map(Some)
    }

    /// Returns the mirror of a link. A node's web server wants the secret of its private group.
    pub(super) fn mirror_of_link(
        &self,
        address: Address,
        secret: Option<Secret>,
    ) -> Result<Option<Arc<Mirrors>>> {
        Ok(self.contact_with_secret(Some(address), None, secret, Timeouts::Short)?.mirrors)
    }

    /// Prepares a round of requests. `typed` is the address in a link, beside the mirrors in `chain`.
    fn new_contact(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
        timeouts: Timeouts,
    ) -> Result<Contact> {
        self.contact_with_secret(
            typed,
            chain,
            chain.and_then(|chain| chain.current().secret()),
            timeouts,
        )
    }

    fn contact_with_secret(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
        secret: Option<Secret>,
        timeouts: Timeouts,
    ) -> Result<Contact> {
        let config = self.machine.config()?.fetch;
        let faults = Faults::default();
        let seen = faults.clone();
        let frontend = self.machine.frontend.clone();
        let report = Arc::new(move |fault: Fault| {
            let mut seen = lock(&seen);
            if seen.iter().all(|earlier| earlier.mirror != fault.mirror) {
                frontend.notify(Event::Mirror(&fault));
                seen.push(fault.into());
            }
        });
        let listed = chain.map_or(&[][..], |chain| &chain.current().terms().mirrors);
        let has_mirrors = typed.is_some() || !listed.is_empty();
        let is_online = !self.request.offline && !config.offline;
        let logins = is_online.then(|| logins::read(&self.machine)).transpose()?;
        let mirrors = logins.map(|mut logins| {
            // The mirror of an author is no reader of the group.
            let own =
                typed.iter().filter(|_| self.request.author.is_none()).map(ToString::to_string);
            for address in own.chain(listed.iter().cloned()) {
                secret.inspect(|secret| logins.add_for_group(&address, &secret.login()));
            }
            Mirrors::new(&config, typed, listed, report)
                .with(&logins, self.request.mirror_copy.as_deref(), timeouts == Timeouts::Long)
                .into()
        });
        Ok(Contact {
            at: Instant::now(),
            mirrors,
            timeouts,
            faults,
            light: None,
            nodes: NodesAsked::default(),
            has_mirrors,
            is_brief: self.is_brief()?,
        })
    }

    /// Returns the mirrors as a supplier, with the feeds that this call wants.
    fn mirrored(&self, store: &Arc<Store>, mirrors: Arc<Mirrors>) -> Result<Mirrored> {
        let group = self.machine.group()?.map(Arc::new);
        let members =
            group.iter().flat_map(|group| group.members().iter()).map(|(_, member)| member.key);
        let keys = self
            .request
            .author
            .as_ref()
            .map_or_else(|| members.collect(), |author| vec![author.key]);
        let own = self.machine.keys().attesters()?;
        let is_light = self.request.feeds == Feeds::Excerpts
            && group.iter().all(|group| group.member(&own).is_none());
        Ok(Mirrored {
            mirrors,
            store: store.clone(),
            cache: self.machine.cache().clone(),
            wanted: Wanted { keys, group, is_light },
        })
    }
}

/// The news of the mirrors, beside the statements that have entered the store.
struct MirrorNews {
    /// The chain with their later versions, if there are any.
    longer: Option<Chain>,
    /// The ends of the feeds that were skipped.
    tails: Vec<Tail>,
}

/// Returns the chain with all later versions that the mirrors have, if there are any.
pub(super) fn advance(mirrors: &Mirrors, mut chain: Chain) -> Result<Option<Chain>> {
    let known = chain.versions().len();
    while mirrors.advance(&mut chain)? {}
    Ok((chain.versions().len() > known).then_some(chain))
}

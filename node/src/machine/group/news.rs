//! Asks the mirrors and the nodes for new versions of the group and for new votes, and reports who
//! is silent.

use std::{
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use attest::{group::Membership, internal::ties::Ties, judgement::Excerpts as _, key::Doubt};
use mirror::{Address, Fault, LightFeeds, Mirrors, Problem, Wanted};
use net::{control::NodeClient, driver::NodeStatus};
use store::Store;
use trust::group::{Chain, Document};

use crate::{
    machine::{
        Call, Error, Event, Machine, MemberError, Reach, Result, Standing,
        error::extra::ExtraError, group::logins, group::nodes::NodesAsked, group::rival_versions,
        notice::Notice, purpose::Feeds,
    },
    supplier::{Explained, Mirrored, Supplier as _, Suppliers, on_thread},
};

/// Minimum interval between two rounds of requests for news.
const CONTACT_INTERVAL: Duration = Duration::from_secs(30);

type Faults = Arc<Mutex<Vec<Arc<Fault>>>>;

/// The last round of requests.
#[derive(Clone)]
pub(crate) struct Contact {
    at: Instant,
    /// `None` if the machine is offline.
    mirrors: Option<Arc<Mirrors>>,
    /// `true` if the requests had the timeouts and retries of fetches.
    is_patient: bool,
    faults: Faults,
    light: Option<Arc<LightFeeds>>,
    pub(crate) nodes: NodesAsked,
    /// `false` if the group has only nodes.
    has_mirrors: bool,
}

impl Contact {
    fn has_working_mirror(&self) -> bool {
        self.has_mirrors && self.mirrors.as_ref().is_some_and(|mirrors| !mirrors.is_cut_off())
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
    /// Returns the state of the group, without using the network.
    pub fn standing(&self, store: &Arc<Store>) -> Result<Option<Standing>> {
        let Some(document) = self.machine.group()? else { return Ok(None) };
        let trust = self.judgement(store, Some(document.terms().policy.clone()))?;
        let contact = lock(&self.request.contact).clone().filter(|it| it.mirrors.is_some());
        Ok(Some(Standing { document, trust, faults: contact.map(|it| lock(&it.faults).clone()) }))
    }

    /// Fails if the group can accept nothing. Its set may then be outdated, with known faults.
    pub(crate) fn check_quorum(&self, store: &Arc<Store>) -> Result<()> {
        let Some(Standing { document, trust, .. }) = self.standing(store)? else { return Ok(()) };
        document.check_expiry(attest::now())?;
        match trust.policy().has_quorum(trust.voters()) {
            true => Ok(()),
            false => Err(MemberError::NoQuorum(document.terms().name.clone()).into()),
        }
    }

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

    /// Gets the news from all mirrors and nodes, unless this machine has just done so.
    pub fn ask_mirrors(&self, store: &Arc<Store>) -> Result<()> {
        if lock(&self.request.contact).as_ref().is_some_and(|it| it.at.elapsed() < CONTACT_INTERVAL)
        {
            return Ok(());
        }
        self.get_news(store, false)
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

    /// Asks again with the patience of a fetch, if a mirror's fault may have passed. Returns `true`
    /// if it has asked. Only an operation that lacks votes waits so long.
    pub(crate) fn insist(&self, store: &Arc<Store>) -> Result<bool> {
        let has_insisted = lock(&self.request.contact).as_ref().is_some_and(|it| it.is_patient);
        let Some(mirror) = self.mirrors().and_then(|it| it.unreached()).filter(|_| !has_insisted)
        else {
            return Ok(false);
        };
        self.machine.tell(Notice::WaitingForMirror(&mirror));
        self.get_news(store, true).map(|()| true)
    }

    pub(crate) fn get_news(&self, store: &Arc<Store>, is_patient: bool) -> Result<()> {
        let mut temporary = None;
        let contact = loop {
            let group = self.machine.group_file().read()?;
            let typed = match (&self.request.author, &group) {
                (Some(author), _) => Some(author.address.clone()),
                (None, Some(group)) => group.address.as_ref().and_then(|it| it.parse().ok()),
                (None, None) => return Ok(()),
            };
            let chain = group.as_ref().map(|group| &group.chain);
            let mut contact = self.contact(typed, chain, is_patient)?;
            let Some(mirrors) = contact.mirrors.clone() else { break contact };
            rival_versions::check(&self.machine)?;
            // The node connects while the mirrors answer.
            let (node, local) =
                self.connect(store, if chain.is_some() { Reach::Peers } else { Reach::Offline })?;
            temporary = temporary.or(local);
            let longer = self.read_mirrors(store, mirrors, chain.cloned())?;
            let Some(group) = group else { break contact };
            self.machine.mark_privacy(&group, Some(&lock(&contact.faults)))?;
            let mut chain = longer.unwrap_or_else(|| group.chain.clone());
            if let Some(node) = &node {
                contact.nodes = self.ask_nodes(node, contact.has_working_mirror())?;
                self.advance_by_nodes(&mut chain, group.chain.current().terms().number, None)?;
            }
            // A new version may have other members, mirrors and nodes.
            if chain == group.chain {
                self.confirm_feed(&contact, self.running_status()?.as_ref())?;
                break contact;
            }
            self.machine.adopt(&chain)?;
        };
        let light = Some(self.load_light_feeds(store, contact.mirrors.clone())?);
        *lock(&self.request.contact) = Some(Contact { at: Instant::now(), light, ..contact });
        self.standing(store)?.inspect(|it| self.machine.notify(Event::Standing(it)));
        Ok(())
    }

    /// Stores the mirrors' votes. Returns the chain with their later versions, if there are any.
    fn read_mirrors(
        &self,
        store: &Arc<Store>,
        mirrors: Arc<Mirrors>,
        chain: Option<Chain>,
    ) -> Result<Option<Chain>> {
        let supplier = self.mirrored(store, mirrors.clone())?;
        let versions = on_thread(move || chain.map_or(Ok(None), |chain| advance(&mirrors, chain)));
        let (versions, votes) =
            self.block_on(futures::future::join(versions, supplier.statements()))?;
        if let Some(both) = supplier.mirrors.split() {
            rival_versions::remember(&self.machine, both)?;
        }
        votes?;
        versions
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

    /// Returns a call that downloads even long feeds completely, to audit or to relay them.
    #[must_use]
    pub fn with_whole_feeds(&self) -> Self {
        self.with(|request| {
            request.feeds = Feeds::Whole;
            request.contact = Arc::default();
        })
    }

    /// Replaces all excerpts with whole feeds, for an operation that searches the store's statements.
    pub fn require_whole_feeds(&self, store: &Arc<Store>) -> Result<()> {
        let partial = || -> Result<_> {
            Ok(self.light_feeds(store)?.and_then(|it| Some(it.feeds().first()?.0.attester())))
        };
        if partial()?.is_none() {
            return Ok(());
        }
        let whole = self.with_whole_feeds();
        whole.ask_mirrors(store)?;
        lock(&self.request.contact).clone_from(&lock(&whole.request.contact));
        partial()?.map_or(Ok(()), |key| Err(MemberError::PartialFeed(key).into()))
    }

    /// Returns the excerpts that go beyond the feeds in the store.
    pub(crate) fn light_feeds(&self, store: &Store) -> Result<Option<Arc<LightFeeds>>> {
        match lock(&self.request.contact).clone() {
            Some(contact) => Ok(contact.light),
            None => self.machine.group()?.map(|_| self.load_light_feeds(store, None)).transpose(),
        }
    }

    fn load_light_feeds(
        &self,
        store: &Store,
        mirrors: Option<Arc<Mirrors>>,
    ) -> Result<Arc<LightFeeds>> {
        let roster = self.attesters()?;
        let voters = roster.iter().map(|(_, it)| it.key).collect();
        let frontend = self.machine.frontend.clone();
        let names = roster.clone();
        let report = move |key: &_| {
            frontend.notify(Event::VotesUnavailable { key, name: names.name_of(key) })
        };
        let mut feeds =
            LightFeeds::load(store, self.machine.cache(), voters, mirrors, Box::new(report))?;
        let console = self.machine.console.clone();
        feeds.on_false_index = Box::new(move |key| {
            console.notice(Notice::FalseIndex { key, name: roster.name_of(key) })
        });
        Ok(feeds.into())
    }

    /// Makes the next operation ask the mirrors again.
    pub(crate) fn forget_mirrors(&self) {
        *lock(&self.request.contact) = None;
    }

    /// Returns the mirrors of a group that the store need not have joined.
    pub(crate) fn mirrors_of(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
    ) -> Result<Option<Arc<Mirrors>>> {
        Ok(self.contact(typed, chain, false)?.mirrors)
    }

    fn contact(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
        is_patient: bool,
    ) -> Result<Contact> {
        let config = self.machine.config()?.fetch;
        let faults = Faults::default();
        let seen = faults.clone();
        let frontend = self.machine.frontend.clone();
        let report = Arc::new(move |fault: Fault| {
            let mut seen = lock(&seen);
            if seen.iter().all(|it| it.mirror != fault.mirror) {
                frontend.notify(Event::Mirror(&fault));
                seen.push(fault.into());
            }
        });
        let listed = chain.map_or(&[][..], |it| &it.current().terms().mirrors);
        let has_mirrors = typed.is_some() || !listed.is_empty();
        let is_online = !self.request.offline && !config.offline;
        let logins = is_online.then(|| logins::read(&self.machine)).transpose()?;
        let mirrors = logins.map(|it| {
            Mirrors::new(&config, typed, listed, report)
                .with(&it, self.request.mirror_copy.as_deref(), is_patient)
                .into()
        });
        Ok(Contact {
            at: Instant::now(),
            mirrors,
            is_patient,
            faults,
            light: None,
            nodes: NodesAsked::default(),
            has_mirrors,
        })
    }

    fn mirrored(&self, store: &Arc<Store>, mirrors: Arc<Mirrors>) -> Result<Mirrored> {
        let group = self.machine.group()?.map(Arc::new);
        let members = group.iter().flat_map(|it| it.members().iter()).map(|(_, it)| it.key);
        let keys =
            self.request.author.as_ref().map_or_else(|| members.collect(), |it| vec![it.key]);
        let own = self.machine.keys().attesters()?;
        let is_light = self.request.feeds == Feeds::Excerpts
            && group.iter().all(|it| it.member(&own).is_none());
        Ok(Mirrored {
            mirrors,
            store: store.clone(),
            cache: self.machine.cache().clone(),
            wanted: Wanted { keys, group, is_light },
        })
    }
}

impl Machine {
    /// Returns the last known version of the group that the store has joined.
    pub fn group(&self) -> Result<Option<Document>> {
        Ok(self.group_file().read()?.map(|it| it.chain.current().clone()))
    }

    /// Returns this machine's name in the group, if it is a member.
    pub(crate) fn member_name(&self) -> Result<Option<protocol::name::Name>> {
        let own = self.keys().attesters()?;
        Ok(self.group()?.and_then(|group| group.member(&own).cloned()))
    }

    /// Records whether the group is private (SPEC §24.4). `faults` are those of its mirrors, if they
    /// were asked. Only mirrors that answer without a login show that the group is public.
    pub(crate) fn mark_privacy(
        &self,
        group: &Membership,
        faults: Option<&[Arc<Fault>]>,
    ) -> Result<()> {
        let document = group.chain.current();
        let mirrors = &document.terms().mirrors;
        let refusals = faults
            .unwrap_or_default()
            .iter()
            .filter(|fault| matches!(fault.problem, Problem::Login));
        let mut is_private =
            trust::internal::secret(document).is_some() || refusals.count() >= mirrors.len().max(1);
        for mirror in mirrors.iter().chain(&group.address) {
            is_private |= logins::covers(self, mirror)?;
        }
        let ties = Ties::read(self.home())?;
        if is_private && faults.is_none() && ties.private.is_none() && ties.mirror.is_some() {
            Ties::change(self.home(), |ties| ties.mirror = None)?;
            self.tell(Notice::PushesStopped);
        }
        if is_private || faults.is_some_and(<[_]>::is_empty) {
            Ties::change(self.home(), |ties| ties.private = is_private.then(|| document.first()))?;
        }
        Ok(())
    }

    /// Stores new versions. Another command may have been faster, or have left the group.
    fn adopt(&self, chain: &Chain) -> Result<()> {
        self.group_file().change(|stored| {
            let mut stored: Membership = stored.ok_or(MemberError::NoGroup)?;
            let old = stored.chain.current().clone();
            chain
                .versions()
                .iter()
                .try_for_each(|it| stored.chain.adopt(it.clone(), attest::now()))?;
            stored.forget_removed_address();
            self.mark_privacy(&stored, None)?;
            self.notify(Event::GroupChanged { old: &old, new: stored.chain.current() });
            Ok::<_, Error>(stored)
        })
    }
}

/// Returns the chain with all later versions that the mirrors have, if there are any.
pub(crate) fn advance(mirrors: &Mirrors, mut chain: Chain) -> Result<Option<Chain>> {
    let known = chain.versions().len();
    while mirrors.advance(&mut chain)? {}
    Ok((chain.versions().len() > known).then_some(chain))
}

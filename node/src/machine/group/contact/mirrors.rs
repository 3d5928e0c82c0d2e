//! Sets up the clients for a group's mirrors, and reads the versions and the votes on them.

use std::{
    sync::{Arc, Mutex},
    time::Instant,
};

use attest::{agreement::Agreement, briefing::Tail};
use fetch::logins::Logins;
use mirror::{Address, Fault, Mirrors, Wanted};
use protocol::secret::Secret;
use store::Store;
use trust::group::Chain;

use super::{CONTACT_INTERVAL, Contact, Faults, Timeouts, lock};
use crate::{
    machine::{
        Call, Event, Result,
        group::{logins, membership::link_address, nodes::NodesAsked, rival_versions},
        purpose::Feeds,
    },
    rebuild::mirrored::CurrentMirrors,
    supplier::{Mirrored, on_thread},
};

/// The answers of the mirrors, apart from the statements that have entered the store.
pub(super) struct MirrorNews {
    /// The chain with the mirrors' later versions, if there are any.
    pub(super) longer: Option<Chain>,
    /// The ends of the feeds that were skipped.
    pub(super) tails: Vec<Tail>,
}

impl Call {
    /// Stores the mirrors' votes. With a `chain`, also asks for its later versions.
    pub(super) fn read_mirrors(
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

    /// Returns a call that can download single versions, although a split makes each round fail.
    pub(crate) fn despite_split(&self, typed: Option<Address>, chain: &Chain) -> Result<Self> {
        Ok(self.with_contact(&self.new_contact(typed, Some(chain), Timeouts::Short)?))
    }

    /// Returns the mirrors of a group that the store need not have joined.
    pub(crate) fn mirrors_of(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
    ) -> Result<Option<Arc<Mirrors>>> {
        Ok(self.new_contact(typed, chain, Timeouts::Short)?.mirrors)
    }

    /// Returns a function that gives a long-running task the current mirrors. It renews them at
    /// intervals, because a new version may list others, and a failed mirror may recover.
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
        self.new_contact(link_address(&group), Some(&group.chain), Timeouts::Short).map(Some)
    }

    /// Returns the mirror of a link. If it is a node's web server in a private group, it demands
    /// the group's `secret`.
    pub(crate) fn mirror_of_link(
        &self,
        address: Address,
        secret: Option<Secret>,
    ) -> Result<Option<Arc<Mirrors>>> {
        Ok(self.contact_with_secret(Some(address), None, secret, Timeouts::Short)?.mirrors)
    }

    /// Prepares a round of requests. `typed` is the address in a link, beside the mirrors in
    /// `chain`.
    pub(super) fn new_contact(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
        timeouts: Timeouts,
    ) -> Result<Contact> {
        let secret = chain.and_then(|chain| chain.current().secret());
        self.contact_with_secret(typed, chain, secret, timeouts)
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
        let listed = chain.map_or(&[][..], |chain| &chain.current().terms().mirrors);
        let has_mirrors = typed.is_some() || !listed.is_empty();

        let mut mirrors = None;
        if !self.request.offline && !config.offline {
            let logins = self.mirror_logins(typed.as_ref(), listed, secret)?;
            let copy = self.request.mirror_copy.as_deref();
            let clients = Mirrors::new(&config, typed, listed, self.fault_reporter(faults.clone()));
            mirrors = Some(Arc::new(clients.with(&logins, copy, timeouts == Timeouts::Long)));
        }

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

    /// Returns a callback that reports the first fault of each mirror, and adds it to `seen`.
    fn fault_reporter(&self, seen: Faults) -> Arc<dyn Fn(Fault) + Send + Sync> {
        let frontend = self.machine.frontend.clone();
        Arc::new(move |fault: Fault| {
            let mut seen = lock(&seen);
            if seen.iter().all(|earlier| earlier.mirror != fault.mirror) {
                frontend.notify(Event::Mirror(&fault));
                seen.push(fault.into());
            }
        })
    }

    /// Returns the user's logins, together with the login of a private group for each of its
    /// mirrors.
    fn mirror_logins(
        &self,
        typed: Option<&Address>,
        listed: &[String],
        secret: Option<Secret>,
    ) -> Result<Logins> {
        let mut logins = logins::read(&self.machine)?;
        let Some(secret) = secret else { return Ok(logins) };

        // If the call names an author, `typed` is the author's mirror. It does not belong to the
        // group, and must not learn the group's login.
        if let Some(address) = typed
            && self.request.author.is_none()
        {
            logins.add_for_group(&address.to_string(), &secret.login());
        }
        for address in listed {
            logins.add_for_group(address, &secret.login());
        }
        Ok(logins)
    }

    /// Returns the mirrors as a supplier, with the feeds that this call wants.
    pub(super) fn mirrored(&self, store: &Arc<Store>, mirrors: Arc<Mirrors>) -> Result<Mirrored> {
        let group = self.machine.group()?.map(Arc::new);
        let keys = match (&self.request.author, &group) {
            (Some(author), _) => vec![author.key],
            (None, Some(group)) => group.members().iter().map(|(_, member)| member.key).collect(),
            (None, None) => Vec::new(),
        };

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

/// Returns the chain with all later versions that the mirrors have, if there are any.
pub(crate) fn advance(mirrors: &Mirrors, mut chain: Chain) -> Result<Option<Chain>> {
    let known = chain.versions().len();
    while mirrors.advance(&mut chain)? {}

    if chain.versions().len() > known { Ok(Some(chain)) } else { Ok(None) }
}

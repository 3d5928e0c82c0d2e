//! Sets up the clients for a group's mirrors, and reads the versions and the votes on them.

use std::{
    io,
    sync::{Arc, Mutex},
    time::Instant,
};

use attest::{agreement::Agreement, feed_checkpoint::Tail, group::Membership};
use fetch::logins::Logins;
use mirror::{Address, Fault, Mirrors, Wanted};
use protocol::secret::Secret;
use store::Store;
use trust::group::Chain;

use super::{Depth, LISTING_TIMEOUT, LastRefresh, Patience, RECENT_AGE_MAX};
use crate::{
    Event, GroupClient, Result,
    files::link_address,
    state::{NodesAsked, lock},
    supplier::{Mirrored, on_thread},
};

/// Returns the mirrors that the group has now, if any.
pub type CurrentMirrors = Arc<dyn Fn() -> io::Result<Option<Arc<Mirrors>>> + Send + Sync>;

/// The answers of the mirrors, apart from the statements that have entered the store.
pub(super) struct MirrorNews {
    /// The chain with the mirrors' later versions, if there are any.
    pub(super) longer: Option<Chain>,
    /// The ends of the feeds that were skipped.
    pub(super) tails: Vec<Tail>,
}

impl GroupClient {
    /// Stores the mirrors' votes. With a `chain`, also asks for its later versions.
    pub(super) fn read_mirrors(
        &self,
        store: &Arc<Store>,
        mirrors: Arc<Mirrors>,
        depth: Depth,
        chain: Option<Chain>,
    ) -> Result<MirrorNews> {
        let is_brief = depth == Depth::Reports;
        let supplier = self.mirrored(store, mirrors.clone(), depth)?;
        let former = self.former_feeds(&supplier)?;

        let versions = on_thread(move || chain.map_or(Ok(None), |chain| advance(&mirrors, chain)));
        let (versions, votes) =
            self.block_on(futures::future::join(versions, supplier.update(is_brief)))?;

        if let Some(both) = supplier.mirrors.split() {
            self.files.remember_split(both)?;
        }

        let mut tails = votes?;
        if let Some(former) = former {
            tails.extend(self.block_on(former.update(is_brief))??);
        }
        Ok(MirrorNews { longer: versions?, tails })
    }

    /// Returns the supplier of former members' feeds, if any is needed. They are read whole,
    /// because a claim that an excerpt withholds would count as a dissent.
    fn former_feeds(&self, current: &Mirrored) -> Result<Option<Mirrored>> {
        let Some(Membership { chain, .. }) = self.files.membership()? else { return Ok(None) };
        let agreement = Agreement::read(&self.files.directory, &chain)?;
        let keys = if current.wanted.is_light {
            agreement.awaited_members(&chain)
        } else {
            agreement.relayed_members(&chain)
        };
        if keys.is_empty() {
            return Ok(None);
        }

        let wanted =
            Wanted { keys: Vec::from_iter(keys), is_light: false, ..current.wanted.clone() };
        Ok(Some(Mirrored { wanted, ..current.clone() }))
    }

    /// Returns a client that can download single versions, although a split makes each refresh
    /// fail.
    pub(crate) fn despite_split(&self, typed: Option<Address>, chain: &Chain) -> Result<Self> {
        let secret = chain.current().secret();
        Ok(self.with_sources(&self.prepare(typed, Some(chain), secret, Patience::Normal)?))
    }

    /// Returns the mirrors of a group that need not have been joined.
    pub(crate) fn mirrors_of(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
    ) -> Result<Option<Arc<Mirrors>>> {
        let secret = chain.and_then(|chain| chain.current().secret());
        Ok(self.prepare(typed, chain, secret, Patience::Normal)?.mirrors)
    }

    /// Returns the mirror of a link. If it is a node's web server in a private group, it demands
    /// the group's `secret`.
    pub(crate) fn mirror_of_link(
        &self,
        address: Address,
        secret: Option<Secret>,
    ) -> Result<Option<Arc<Mirrors>>> {
        Ok(self.prepare(Some(address), None, secret, Patience::Normal)?.mirrors)
    }

    /// Returns the mirrors of the last refresh. Without one, returns those of the adopted version.
    pub(crate) fn mirrors(&self) -> Result<Option<Arc<Mirrors>>> {
        if let Some(last) = self.state.last() {
            return Ok(last.mirrors);
        }

        let Some(group) = self.files.membership()? else { return Ok(None) };
        Ok(self.prepare_refresh(Some(&group), Patience::Normal)?.mirrors)
    }

    /// Returns a function that gives a long-running task the current mirrors. It renews them at
    /// intervals, because a new version may list others, and a failed mirror may recover.
    pub fn current_mirrors(&self) -> CurrentMirrors {
        let client = self.muted();
        let prepared = Mutex::new(None::<LastRefresh>);

        Arc::new(move || {
            let mut prepared = lock(&prepared);
            if prepared.as_ref().is_none_or(|sources| sources.at.elapsed() >= RECENT_AGE_MAX) {
                let group = client.files.membership().map_err(io::Error::other)?;
                let prepare = |group| client.prepare_refresh(Some(&group), Patience::Normal);
                *prepared = group.map(prepare).transpose().map_err(io::Error::other)?;
            }

            let with_mirrors = prepared.as_ref().filter(|sources| sources.has_mirrors);
            Ok(with_mirrors.and_then(LastRefresh::mirrors))
        })
    }

    /// Returns the sources of the group and of the author, none of which has been asked yet.
    pub(super) fn prepare_refresh(
        &self,
        group: Option<&Membership>,
        patience: Patience,
    ) -> Result<LastRefresh> {
        let typed = match &self.terms.author {
            Some(author) => Some(author.address.clone()),
            None => group.and_then(link_address),
        };
        let chain = group.map(|group| &group.chain);
        self.prepare(typed, chain, chain.and_then(|chain| chain.current().secret()), patience)
    }

    /// `typed` is the address in a link, beside the mirrors in `chain`.
    fn prepare(
        &self,
        typed: Option<Address>,
        chain: Option<&Chain>,
        secret: Option<Secret>,
        patience: Patience,
    ) -> Result<LastRefresh> {
        let config = &self.settings.fetch;
        let faults = Arc::<Mutex<_>>::default();
        let listed = chain.map_or(&[][..], |chain| &chain.current().terms().mirrors);
        let has_mirrors = typed.is_some() || !listed.is_empty();

        let mut mirrors = None;
        if !self.settings.offline && !config.offline {
            let logins = self.mirror_logins(typed.as_ref(), listed, secret)?;
            let copy = self.settings.mirror_copy.as_deref();
            let report = self.fault_reporter(faults.clone());
            let clients = match patience {
                Patience::Listing => {
                    Mirrors::within(LISTING_TIMEOUT, config, typed, listed, report)
                }
                Patience::Normal | Patience::Long => Mirrors::new(config, typed, listed, report),
            };
            mirrors = Some(Arc::new(clients.with(&logins, copy, patience == Patience::Long)));
        }

        Ok(LastRefresh {
            at: Instant::now(),
            depth: Depth::Reports,
            patience,
            mirrors,
            has_mirrors,
            faults,
            light: None,
            nodes: NodesAsked::default(),
        })
    }

    /// Returns a callback that reports the first fault of each mirror, and adds it to `seen`.
    fn fault_reporter(
        &self,
        seen: Arc<Mutex<Vec<Arc<Fault>>>>,
    ) -> Arc<dyn Fn(Fault) + Send + Sync> {
        let observer = self.observer.clone();
        Arc::new(move |fault: Fault| {
            let mut seen = lock(&seen);
            if seen.iter().all(|earlier| earlier.mirror != fault.mirror) {
                observer.notify(Event::Mirror(&fault));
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
        let mut logins = self.files.logins()?;
        let Some(secret) = secret else { return Ok(logins) };

        // If the terms name an author, `typed` is the author's mirror. It does not belong to the
        // group, and must not learn the group's login.
        if let Some(address) = typed
            && self.terms.author.is_none()
        {
            logins.add_for_group(&address.to_string(), &secret.login());
        }
        for address in listed {
            logins.add_for_group(address, &secret.login());
        }
        Ok(logins)
    }

    /// Returns the mirrors as a supplier, with the feeds that this client wants.
    pub(crate) fn mirrored(
        &self,
        store: &Arc<Store>,
        mirrors: Arc<Mirrors>,
        depth: Depth,
    ) -> Result<Mirrored> {
        let group = self.files.document()?.map(Arc::new);
        let keys = match (&self.terms.author, &group) {
            (Some(author), _) => vec![author.key],
            (None, Some(group)) => group.members().iter().map(|(_, member)| member.key).collect(),
            (None, None) => Vec::new(),
        };

        let own = self.files.keys().attesters()?;
        let is_light =
            depth < Depth::WholeFeeds && group.iter().all(|group| group.member(&own).is_none());

        Ok(Mirrored {
            mirrors,
            store: store.clone(),
            cache: self.cache.clone(),
            wanted: Wanted { keys, group, is_light },
            bases: self.state.own.bases.clone(),
        })
    }
}

/// Returns the chain with all later versions that the mirrors have, if there are any.
pub(crate) fn advance(mirrors: &Mirrors, mut chain: Chain) -> Result<Option<Chain>> {
    let known = chain.versions().len();
    while mirrors.advance(&mut chain)? {}

    if chain.versions().len() > known { Ok(Some(chain)) } else { Ok(None) }
}

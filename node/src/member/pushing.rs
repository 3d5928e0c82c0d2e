//! Writes this machine's mirror: archives, the group's documents, feeds, heads and envelopes.

mod batch;
mod envelopes;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use attest::{
    agreement::Agreement, group_settings::LocalGroupSettings, judgement::TrustState, key::KeyFile,
    read_access::ReadAccess,
};
use mirror::{Destination, caching::Audience, diskless, hosting, push};
use protocol::{evidence::Evidence, id::NarHash, key::AttesterKey, name::Name, release::Release};
use store::Store;
use sync::Depth;
use trust::{
    group::{Chain, Document, PackageSet, statements::is_reserved},
    roster::SELF,
};

use self::{
    batch::{Batch, FirstPages},
    envelopes::EnvelopePush,
};
use super::{builder_keys, reports::Reporter, set_review, statements};
use crate::machine::{Call, Machine, MemberError, Reach, Result, error::extra::ExtraError};

/// Maximum size of another member's feed at a builder's home. A forge refuses a whole commit for
/// one large file.
const COPIED_BYTES_MAX: usize = 64 << 20;

/// The archives that [`Call::push`] writes. It never writes private ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Archives {
    None,
    /// Package sets, releases, shared packages, the outputs that their evaluations read, and the
    /// files with `nar:` locations.
    Outputs,
    /// Also the results of all steps.
    All,
}

/// The readers of the sources that a push writes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Sources {
    /// Only the holders of a login.
    Private,
    Public,
}

/// The content of a push.
#[derive(Default)]
#[non_exhaustive]
pub struct PushOptions {
    pub archives: Option<Archives>,
    /// Also writes the actions and the sources of shared builds, so that members can repeat them.
    pub sources: Option<Sources>,
    /// The key that signs instead of this machine's.
    pub builder: Option<KeyFile>,
    /// `true` to write a large archive as several files.
    pub splits: bool,
}

/// The result of [`Call::push`].
pub struct Pushed {
    /// The compressed size of each new archive.
    pub archives: Vec<u64>,
    /// The number of statements that were signed with a key file.
    pub signed: usize,
    pub group: Option<Document>,
    /// The released packages of this machine, each with the key that has signed it.
    pub releases: Vec<(AttesterKey, Name)>,
}

/// The outcome of completing this machine's own feed before a push.
#[derive(Default)]
struct OwnFeeds {
    /// This machine's keys that have a feed.
    keys: Vec<AttesterKey>,
    /// The current key, if it may sign. Keeping it saves a second prompt for the passphrase.
    unlocked: Option<KeyFile>,
}

/// The update of one mirror.
struct Push {
    call: Call,
    store: Arc<Store>,
    to: Arc<Destination>,
    /// The group's version before the push's refresh, which may make the group private.
    public_version: Option<Document>,
}

/// Like [`Call::push`], with all options.
pub fn push(call: &Call, place: &Path, options: PushOptions) -> Result<Pushed> {
    let call = call.with_whole_feeds();
    let store = call.machine.store()?;
    if options.sources == Some(Sources::Private) {
        call.refresh_unless_recent(&store, Depth::WholeFeeds)?;
        call.client()?.check_mirrors_are_guarded()?;
    }

    let public_version = public_version(&call.machine)?;
    let archives = archives_or_default(&call.machine, options.archives)?;
    let to = Arc::new(destination(&call.machine, &store, place, options.sources)?);
    call.refresh_unless_recent(&store, Depth::WholeFeeds)?;

    let push = Push { call, store, to, public_version };
    let pushed = push.write(archives, options)?;
    push.call.machine.written().note(place);
    Ok(pushed)
}

/// Adds the feeds of all voters to the site in `directory`.
pub fn push_feeds(call: &Call, store: &Arc<Store>, directory: &Path) -> Result<()> {
    let to = destination(&call.machine, store, directory, None)?;
    call.with_whole_feeds().load_votes(store)?;

    let trust = call.judgement(store, None)?;
    let keys = trust.voters().keys().map(|(key, _)| *key);
    Ok(push::feeds(&to, store, keys, Vec::new(), usize::MAX)?)
}

/// Returns the destination of the last `--push`, unless the group has no mirror any more.
pub fn remembered(machine: &Machine) -> Result<Option<PathBuf>> {
    let Some(place) = LocalGroupSettings::read(machine.home())?.mirror else { return Ok(None) };
    if machine.group()?.is_some_and(|group| group.terms().mirrors.is_empty()) {
        return Ok(None);
    }
    Ok(Some(place))
}

/// Returns a value that changes whenever a push would write something new.
pub fn revision(machine: &Machine, store: &Store) -> Result<String> {
    let mut feeds = Vec::new();
    for key in store.attesters()? {
        // Each push signs a head, so a new head alone is no change.
        let evidence = store
            .key_evidence(&key)?
            .iter()
            .filter(|item| !matches!(item, Evidence::Head(_)))
            .count();
        feeds.push((store.head(&key)?.last(), evidence));
    }

    let version = machine.group()?.map(|group| group.id());
    let offered = machine.offered()?.len();
    let owed = statements::owed(machine, store)?.len();

    // Including the hour causes a push every hour, whose new head keeps the member's votes fresh.
    let hour = attest::now() / 3600;
    Ok(format!("{version:?} {owed} {feeds:?} {offered} {hour}"))
}

pub fn write_page(call: &Call, place: &Path, page: String) -> Result<()> {
    let store = call.machine.store()?;
    let to = destination(&call.machine, &store, place, None)?;
    Ok(call.block_on_thread(move || hosting::write_page(&to, &page))??)
}

impl Push {
    fn write(&self, archives: Archives, options: PushOptions) -> Result<Pushed> {
        let Self { call, store, to, public_version } = self;
        let PushOptions { sources, builder, splits, .. } = options;
        let group = call.machine.group()?;
        let own = call.machine.keys().attesters()?;
        let builder = builder.map(|key| call.machine.unlock(key)).transpose()?;
        let membership = call.machine.group_file().read()?;
        let chain = membership.as_ref().map(|group| &group.chain);

        let mut keys = match chain {
            Some(chain) => self.relayed_keys(chain)?,
            None => BTreeSet::new(),
        };
        let signer = if let Some(builder) = &builder {
            self.prepare_builder(builder.attester(), chain)?;
            keys.remove(&builder.attester());
            Some(builder.clone())
        } else {
            let feeds = self.sign_own()?;
            keys.extend(feeds.keys);
            feeds.unlocked
        };
        let trust = call.judgement(store, Some("local-only".into()))?;
        add_rotated_keys(&mut keys, &trust);

        let releases = if builder.is_none() { self.own_releases(&trust)? } else { Vec::new() };
        let nars = self.archives(archives, group.as_ref())?;
        let pages = match &group {
            Some(group) if archives != Archives::None => self.first_pages(group)?,
            _ => FirstPages::default(),
        };

        if let Some(chain) = chain
            && !is_public(&call.machine)
        {
            check_private_push(&call.machine, chain.current(), public_version.as_ref())?;
        }

        let member = match &builder {
            Some(key) => trust.voters().name_of(&key.attester()).cloned(),
            None => group.as_ref().and_then(|group| group.member(&own)).cloned(),
        };
        let builder_statements = match chain {
            Some(chain) => statements::for_builder(&call.machine, chain)?,
            None => Vec::new(),
        };

        let batch = Batch {
            to: to.clone(),
            store: store.clone(),
            cache: call.machine.cache().clone(),
            nars,
            splits,
            has_sources: sources.is_some(),
            pages,
            chain: membership.map(|membership| membership.chain),
            builder: builder.clone(),
            builder_statements,
            keys,
            has_results: group.as_ref().is_some_and(Document::has_results),
        };
        let written = call.block_on_thread(move || batch.write())??;
        let mut pushed =
            Pushed { archives: written.sizes, signed: written.signed, group, releases };

        if let Some(key) = builder {
            self.sign_releases_at_home(&key, &mut pushed)?;
            if let Some(reporter) = Reporter::open(call, store)? {
                reporter.sign_at_home(to, key)?;
            }
        }
        if let (Some(group), Some(member), Some(key)) = (&pushed.group, &member, &signer) {
            EnvelopePush { call, store, to, group, member, key }.run()?;
        }
        Ok(pushed)
    }

    /// Lets a key from a file sign this store's builds, and checks the sets and the others' results
    /// for it.
    fn prepare_builder(&self, key: AttesterKey, chain: Option<&Chain>) -> Result<()> {
        builder_keys::sign_as(&self.call.machine, &self.store, chain.map(Chain::current), key)?;
        if let Some(chain) = chain
            && let Some(member) = chain.current().member(&[key])
        {
            set_review::warn_if_new(&self.call, &self.store, chain, member)?;
        }

        match Reporter::open(&self.call, &self.store)? {
            Some(reporter) => reporter.warn_of_false_entries(&[key]),
            None => Ok(()),
        }
    }

    /// Returns the catalogues and the reports of a group. Downloads those that are current.
    fn first_pages(&self, group: &Document) -> Result<FirstPages> {
        let mut pages = FirstPages::default();
        if !group.has_results() {
            return Ok(pages);
        }

        let reports = self.call.read_only_view(group).client()?.reports(&self.store)?;
        for catalogue in group.terms().packages.iter().filter_map(PackageSet::catalogue) {
            reports.pages.catalogue(catalogue.page())?;
        }

        let sets = self
            .call
            .offline_client()
            .known_sets()?
            .into_iter()
            .chain(group.terms().packages.clone());
        pages.catalogues.extend(sets.filter_map(|set| Some(set.catalogue()?.page())));
        pages.reports.extend(reports.signatures.iter().filter_map(|signature| signature.page));
        Ok(pages)
    }

    /// Returns the keys of the members, and of the former ones whose feeds users may need.
    fn relayed_keys(&self, chain: &Chain) -> Result<BTreeSet<AttesterKey>> {
        let members = chain.current().members().iter();
        let mut keys = BTreeSet::from_iter(members.map(|(_, member)| member.key));
        for key in Agreement::read(self.call.machine.home(), chain)?.relayed_members(chain) {
            if !self.store.head(&key)?.is_empty() {
                keys.insert(key);
            }
        }
        Ok(keys)
    }

    /// Returns the released packages of this machine, each with the key that has signed it.
    fn own_releases(&self, trust: &TrustState) -> Result<Vec<(AttesterKey, Name)>> {
        let own = Name::new(SELF).expect("the name is valid");
        let releases = self.call.machine.releases(trust, &own, None)?;
        let packages = releases.newest().filter(|published| published.release.package.is_some());
        Ok(packages
            .map(|published| {
                (published.signed.statement().attester, published.release.name.clone())
            })
            .collect())
    }

    /// Signs a job's releases again, with its key file. `publish` has signed them with the key of
    /// the job's temporary store, which no user knows.
    fn sign_releases_at_home(&self, key: &KeyFile, pushed: &mut Pushed) -> Result<()> {
        for release in self.published_here()? {
            let to = self.to.clone();
            let store = self.store.clone();
            let signer = key.clone();
            let signed = release.clone();
            let count = self
                .call
                .block_on_thread(move || diskless::sign_release(&to, &store, &signer, signed))??;

            let Release { name, version, package, .. } = release;
            pushed.signed +=
                count.ok_or(ExtraError::ReleaseTaken { name: name.clone(), version })?;
            if package.is_some() {
                pushed.releases.push((key.attester(), name));
            }
        }

        pushed.releases.dedup();
        Ok(())
    }

    /// Returns the valid signed releases from [`Call::publish`]. Unlike the other kinds in a feed,
    /// each has a GC root named `release/NAME@VERSION`.
    fn published_here(&self) -> Result<Vec<Release>> {
        let trust = self.call.judgement(&self.store, Some("local-only".into()))?;
        let own = self.call.machine.releases(
            &trust,
            &Name::new(SELF).expect("the name is valid"),
            None,
        )?;

        // A GC root whose name does not parse was not made by `publish`.
        let pinned = self.store.pins()?.into_keys().filter_map(|pin| {
            let (name, version) = pin.strip_prefix("release/")?.split_once('@')?;
            own.get(&name.parse().ok()?, Some(&version.parse().ok()?))
        });
        let releases = pinned.map(|published| published.release.clone());
        Ok(releases.filter(|release| !is_reserved(&release.name)).collect())
    }

    fn archives(&self, kind: Archives, group: Option<&Document>) -> Result<BTreeSet<NarHash>> {
        let mut nars = BTreeSet::new();
        if kind == Archives::None {
            return Ok(nars);
        }

        for set in group.iter().flat_map(|group| &group.terms().packages) {
            self.call
                .published_archive(&self.store, set.archive())
                .map_err(|error| MemberError::Set(error.into()))?;
            nars.insert(set.nar);
        }

        // Projects may have locked the earlier sets, so a new mirror needs those too.
        nars.extend(self.call.offline_client().known_sets()?.iter().map(|set| set.nar));
        nars.extend(self.call.machine.offered()?);

        // Users can compare the results of a disputed step only if each side supplies its own.
        for action in self.store.disputed_actions()? {
            let outputs =
                self.store.realisation(&action)?.into_iter().flat_map(|built| built.outputs);
            nars.extend(outputs.map(|(_, output)| output.nar));
        }

        let releases =
            self.store.pins()?.into_iter().filter(|(name, _)| name.starts_with("release/"));
        nars.extend(releases.flat_map(|(_, nars)| nars));

        if kind == Archives::All {
            for built in self.store.realisations()? {
                nars.extend(built?.outputs.values().map(|output| output.nar));
            }
        }
        Ok(nars)
    }

    /// Completes this machine's feed with the statements that it owes, and with a new head.
    fn sign_own(&self) -> Result<OwnFeeds> {
        let own = self.call.machine.keys().attesters()?;
        let Some(key) = self.call.machine.keys().attester()? else {
            return Ok(OwnFeeds { keys: own, unlocked: None });
        };

        let is_member =
            self.call.machine.group()?.is_some_and(|group| group.member(&own).is_some());
        let owes_nothing =
            !is_member && statements::owed(&self.call.machine, &self.store)?.is_empty();
        if owes_nothing && own.len() == 1 && self.store.head(&key)?.is_empty() {
            return Ok(OwnFeeds::default());
        }

        // The owner of a void key must still be able to publish its revocation.
        if attest::invalidation_of_next(&self.store, &key)?.is_some() {
            return Ok(OwnFeeds { keys: own, unlocked: None });
        }

        if self.call.machine.group()?.is_some_and(|group| group.has_results()) {
            push::check_own_segments(&self.to, &self.store, key)?;
        } else {
            push::check_own(&self.to, &self.store, key)?;
        }

        let unlocked = self.call.machine.unlocked_key()?;
        let attester = self.call.attester(unlocked.clone(), Reach::Peers);
        if let Some(group) = statements::unacknowledged(&self.call.machine, &self.store)?
            && let Some(name) = group.member(&own)
        {
            set_review::warn(&self.call, &self.store, name)?;
        }
        for body in statements::owed(&self.call.machine, &self.store)? {
            attester.append(&self.store, body)?;
        }

        let signing = self.store.lock_signing().map_err(store::LookupError::from)?;
        if let Some(checkpoint) =
            mirror::index::stored_checkpoint(&self.store, self.call.machine.cache(), &key)?
        {
            attester.append(&self.store, checkpoint)?;
        }
        drop(signing);

        if is_member && let Some(reporter) = Reporter::open(&self.call, &self.store)? {
            reporter.check_and_sign(|| Ok(attester.key.clone()))?;
        }
        attester.sign_head(&self.store)?;
        Ok(OwnFeeds { keys: own, unlocked: Some(unlocked) })
    }
}

/// Adds all other keys of the voters in `keys`, because a vote may date from before a rotation.
fn add_rotated_keys(keys: &mut BTreeSet<AttesterKey>, trust: &TrustState) {
    let voters = BTreeSet::from_iter(keys.iter().filter_map(|key| trust.voters().name_of(key)));
    for (key, name) in trust.voters().keys() {
        if voters.contains(name) {
            keys.insert(*key);
        }
    }
}

fn is_public(machine: &Machine) -> bool {
    ReadAccess::read(machine.home()) == ReadAccess::Everyone
}

/// Returns the last known version of the store's group, unless the group is private.
fn public_version(machine: &Machine) -> Result<Option<Document>> {
    let Some(group) = machine.group()? else { return Ok(None) };
    if is_public(machine) { Ok(Some(group)) } else { Ok(None) }
}

/// Returns the archives to push. A store that serves only its named peers has no default,
/// because anyone may read a mirror.
fn archives_or_default(machine: &Machine, chosen: Option<Archives>) -> Result<Archives> {
    if machine.config()?.network.peers_only && chosen.is_none() {
        return Err(MemberError::PeersOnly.into());
    }
    Ok(chosen.unwrap_or(Archives::Outputs))
}

/// Fails if the destination may be a mirror from the time when the group was public.
fn check_private_push(
    machine: &Machine,
    current: &Document,
    last_public: Option<&Document>,
) -> Result<()> {
    if !has_guarded_mirror(machine, current)? || last_public.is_some_and(|old| old != current) {
        return Err(ExtraError::PushMayLeak.into());
    }
    Ok(())
}

/// Returns `false` if a private group has no mirror, or only the web servers of its nodes.
fn has_guarded_mirror(machine: &Machine, group: &Document) -> Result<bool> {
    for mirror in &group.terms().mirrors {
        if group.secret().is_none() || machine.group_files().has_login(mirror)? {
            return Ok(true);
        }
    }
    Ok(false)
}

fn destination(
    machine: &Machine,
    store: &Store,
    place: &Path,
    sources: Option<Sources>,
) -> Result<Destination> {
    let mut is_private = sources == Some(Sources::Private) || !is_public(machine);
    // A job's logins are not in its store.
    for mirror in machine.group()?.iter().flat_map(|group| &group.terms().mirrors) {
        is_private |= machine.group_files().has_login(mirror)?;
    }

    let audience = if is_private { Audience::Private } else { Audience::Public };
    Ok(Destination::open_for(audience, place, store, &machine.config()?.fetch)?)
}

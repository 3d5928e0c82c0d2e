//! Writes this machine's mirror: archives, the group's documents, feeds and heads.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Write as _,
    path::Path,
    sync::Arc,
};

use attest::internal::{audience::Audience, ties::Ties};
use attest::{key::KeyFile, summary::Summary};
use eval::Evaluation;
use mirror::{Destination, PushError, diskless, hosting, push};
use platform::paths::Real as _;
use protocol::{
    derivation::Kind,
    evidence::Evidence,
    id::{NarHash, bare},
    key::AttesterKey,
    location::Location,
    name::Name,
    output::Outputs,
};
use store::Store;
use trust::{group::Document, roster::SELF};

use crate::machine::{
    Call, Machine, MemberError, Reach, Result, error::extra::ExtraError, purpose::Feeds,
};

/// The directory in the store with an empty file for each archive that users need.
const OFFERED: &str = "offered";

/// Maximum size of another member's feed at a builder's home. A forge refuses a whole commit for one
/// large file.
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

pub struct Pushed {
    /// The compressed size of each new archive.
    pub archives: Vec<u64>,
    /// The number of statements that were signed with a key file.
    pub signed: usize,
    pub group: Option<Document>,
    /// The released packages of this machine, each with the key that has signed it.
    pub releases: Vec<(AttesterKey, Name)>,
}

/// Like [`Call::push`]. With `splits`, a large archive becomes several files.
pub fn push(
    call: &Call,
    place: &Path,
    archives: Option<Archives>,
    builder: Option<KeyFile>,
    splits: bool,
) -> Result<Pushed> {
    match call.request.feeds {
        Feeds::Whole => call.write_mirror(place, archives, builder, splits),
        Feeds::Excerpts => call.with_whole_feeds().write_mirror(place, archives, builder, splits),
    }
}

/// Returns the destination of the last `--push`, unless the group has no mirror any more.
pub fn remembered(machine: &Machine) -> Result<Option<std::path::PathBuf>> {
    let Some(place) = Ties::read(machine.home())?.mirror else { return Ok(None) };
    Ok(machine.group()?.is_none_or(|group| !group.terms().mirrors.is_empty()).then_some(place))
}

/// Returns a value that changes whenever a push would write something new.
pub fn revision(machine: &Machine, store: &Store) -> Result<String> {
    let mut feeds = Vec::new();
    for key in store.attesters()? {
        // Each push signs a head, so a new head alone is no news.
        let proofs = store
            .key_evidence(&key)?
            .iter()
            .filter(|item| !matches!(item, Evidence::Head(_)))
            .count();
        feeds.push((store.head(&key)?.last(), proofs));
    }
    let version = machine.group()?.map(|group| group.id());
    // The hour keeps the members' votes fresh.
    Ok(format!("{version:?} {feeds:?} {} {}", machine.offered().count(), attest::now() / 3600))
}

pub fn write_page(call: &Call, place: &Path, page: String) -> Result<()> {
    let store = call.machine.store()?;
    let to = call.machine.destination(&store, place)?;
    Ok(call.block_on_thread(move || hosting::write_page(&to, &page))??)
}

impl Call {
    /// Updates a mirror. `builder` is a key from [`Machine::create_builder`]. It signs the shared
    /// builds instead of this machine's key.
    pub fn push(
        &self,
        place: &Path,
        archives: Option<Archives>,
        builder: Option<KeyFile>,
    ) -> Result<Pushed> {
        push(self, place, archives, builder, false)
    }

    fn write_mirror(
        &self,
        place: &Path,
        archives: Option<Archives>,
        builder: Option<KeyFile>,
        splits: bool,
    ) -> Result<Pushed> {
        let is_public = || Audience::read(self.machine.home()) == Audience::Everyone;
        let public_version = self.machine.group()?.filter(|_| is_public());
        let default = (!self.machine.config()?.network.peers_only).then_some(Archives::Outputs);
        let archives = archives.or(default).ok_or(MemberError::PeersOnly)?;
        let store = self.machine.store()?;
        let to = self.machine.destination(&store, place)?;
        let group = self.latest_group()?;
        let own = self.machine.keys().attesters()?;
        let builder = builder.map(|key| self.machine.unlock(key)).transpose()?;
        let mut keys = BTreeSet::from_iter(
            group.iter().flat_map(|it| it.members().iter()).map(|(_, it)| it.key),
        );
        match builder.as_ref().map(KeyFile::attester) {
            Some(key)
                if group
                    .iter()
                    .flat_map(|it| &it.terms().admins)
                    .chain(&own)
                    .any(|it| *it == key) =>
            {
                return Err(MemberError::KeyInUse(key).into());
            }
            Some(key) => _ = keys.remove(&key),
            None => keys.extend(self.sign_own(&store, &to)?),
        }
        let trust = self.judgement(&store, Some("local-only".into()))?;
        let voters = BTreeSet::from_iter(keys.iter().filter_map(|key| trust.voters().name_of(key)));
        keys.extend(
            trust.voters().keys().filter(|(_, name)| voters.contains(name)).map(|(key, _)| key),
        );
        let releases =
            self.machine.releases(&trust, &Name::new(SELF).expect("the name is valid"), None)?;
        let releases =
            releases.newest().filter(|it| builder.is_none() && it.release.package.is_some());
        let releases =
            releases.map(|it| (it.signed.statement().attester, it.release.name.clone())).collect();
        let nars = self.archives(&store, archives, group.as_ref())?;
        let bytes_max = if builder.is_some() { COPIED_BYTES_MAX } else { usize::MAX };
        let membership = self.machine.group_file().read()?;
        // The destination may be a mirror from the time when the group was public.
        if let Some(current) = membership.as_ref().map(|group| group.chain.current())
            && !is_public()
            && (current.terms().mirrors.is_empty()
                || public_version.is_some_and(|old| old != *current))
        {
            return Err(ExtraError::PushMayLeak.into());
        }
        let write = move || -> Result<Pushed, PushError> {
            let archives = push::archives_or_parts(&to, &store, &Vec::from_iter(nars), splits)?;
            hosting::protect_from_git(&to)?;
            membership.iter().try_for_each(|it| push::documents(&to, &it.chain))?;
            let signed = builder.map(|key| diskless::sign(&to, &store, &key, group.as_ref()));
            let (signed, ends) = signed.transpose()?.unwrap_or_default();
            push::feeds(&to, &store, keys, ends, bytes_max).map(|()| Pushed {
                archives,
                signed,
                group,
                releases,
            })
        };
        Ok(self.block_on_thread(write)??)
    }

    /// Adds the feeds of all voters to the site in `directory`.
    pub fn push_feeds(&self, store: &Arc<Store>, directory: &Path) -> Result<()> {
        let to = self.machine.destination(store, directory)?;
        self.with_whole_feeds().ask_mirrors(store)?;
        let trust = self.judgement(store, None)?;
        Ok(push::feeds(
            &to,
            store,
            trust.voters().keys().map(|(key, _)| *key),
            Vec::new(),
            usize::MAX,
        )?)
    }

    fn archives(
        &self,
        store: &Arc<Store>,
        kind: Archives,
        group: Option<&Document>,
    ) -> Result<BTreeSet<NarHash>> {
        let mut nars = BTreeSet::new();
        if kind == Archives::None {
            return Ok(nars);
        }
        for set in group.iter().flat_map(|it| &it.terms().packages) {
            self.published_archive(store, set.archive())
                .map_err(|it| MemberError::Set(it.into()))?;
            nars.insert(set.nar);
        }
        nars.extend(self.machine.offered());
        let releases = store.pins()?.into_iter().filter(|(name, _)| name.starts_with("release/"));
        nars.extend(releases.flat_map(|(_, nars)| nars));
        if kind == Archives::All {
            for built in store.realisations()? {
                nars.extend(built?.outputs.values().map(|it| it.nar));
            }
        }
        Ok(nars)
    }

    /// Completes this machine's feed with a new head. Returns its keys that have a feed.
    fn sign_own(&self, store: &Arc<Store>, to: &Destination) -> Result<Vec<AttesterKey>> {
        let own = self.machine.keys().attesters()?;
        let Some(key) = self.machine.keys().attester()? else { return Ok(own) };
        let is_member = self.machine.group()?.is_some_and(|it| it.member(&own).is_some());
        if !is_member && own.len() == 1 && store.head(&key)?.is_empty() {
            return Ok(Vec::new());
        }
        // The owner of a void key must still be able to publish its revocation.
        if attest::invalidation_of_next(store, &key)?.is_none() {
            push::check_own(to, store, key)?;
            let attester = self.attester(self.machine.unlocked_key()?, Reach::Peers);
            if let Some(group) = self.machine.unacknowledged(store)? {
                attester.append(store, group.acknowledge())?;
            }
            let signing = store.lock_signing().map_err(store::LookupError::from)?;
            let feed = store.statements(&key, 0).collect::<Result<Vec<_>, _>>()?;
            if let Some(checkpoint) = mirror::index::checkpoint(&feed) {
                attester.append(store, checkpoint)?;
            }
            drop(signing);
            attester.sign_head(store)?;
        }
        Ok(own)
    }
}

impl Machine {
    /// Creates the key of a builder without a disk, and makes `place` its home.
    pub fn create_builder(&self, place: &Path, key_file: &Path) -> Result<AttesterKey> {
        let store = self.store()?;
        let to = self.destination(&store, place)?;
        let failed = |error| MemberError::KeyFile(key_file.into(), error);
        let directory =
            std::path::absolute(key_file)?.with_file_name(".").real().map_err(failed)?;
        if place.real().is_ok_and(|place| directory.starts_with(place)) {
            return Err(MemberError::KeyInMirror(key_file.into()).into());
        }
        let key = KeyFile::generate()?;
        let mut file = platform::files::temporary_in(&directory, platform::files::Readers::Owner)
            .and_then(|it| Ok(it.persist_noclobber(key_file)?))
            .map_err(failed)?;
        file.write_all(key.to_text().as_bytes()).and_then(|()| file.sync_all()).map_err(failed)?;
        diskless::create(&to, key.attester()).inspect_err(|_| _ = fs::remove_file(key_file))?;
        Ok(key.attester())
    }

    /// Returns the group's version if this machine is a member, and has not acknowledged it yet.
    /// After a clock was ahead, another acknowledgement makes the feed fresh again.
    pub fn unacknowledged(&self, store: &Store) -> Result<Option<Document>> {
        let Some((group, key)) = self.group()?.zip(self.keys().attester()?) else {
            return Ok(None);
        };
        let last = Summary::read(store, self.cache(), &key, Some(&group))?.acknowledged;
        let is_member = group.member(&self.keys().attesters()?).is_some();
        let is_ahead =
            attest::news::is_ahead(&attest::key_status(store, &key)?, &store.head(&key)?);
        let is_due = is_ahead || last.is_none_or(|it| it.number < group.terms().number);
        Ok((is_member && is_due).then_some(group))
    }

    /// Records that users of a package need these outputs, and that its builders need its `nar:`
    /// files. Private and missing archives are left out.
    pub(crate) fn offer<'o>(
        &self,
        store: &Store,
        evaluation: &Evaluation,
        outputs: impl IntoIterator<Item = &'o Outputs>,
    ) -> Result<()> {
        let mut nars =
            Vec::from_iter(outputs.into_iter().flat_map(Outputs::values).map(|it| it.nar));
        for derivation in evaluation.derivations.values() {
            let Kind::Fetch(fetch) = derivation.kind() else { continue };
            nars.extend(fetch.locations.iter().filter_map(|it| match it.parse() {
                Ok(Location::Archive(archive)) => Some(archive.nar),
                _ => None,
            }));
        }
        self.offer_archives(store, nars)
    }

    pub(crate) fn offer_archives(
        &self,
        store: &Store,
        nars: impl IntoIterator<Item = NarHash>,
    ) -> Result<()> {
        let directory = self.home().join(OFFERED);
        fs::create_dir_all(&directory)?;
        for nar in nars.into_iter().filter(|nar| store.is_shared_nar(nar)) {
            File::options().append(true).create(true).open(directory.join(bare(&nar)))?;
        }
        Ok(())
    }

    pub(crate) fn offered(&self) -> impl Iterator<Item = NarHash> {
        let marks = fs::read_dir(self.home().join(OFFERED)).into_iter().flatten().flatten();
        marks.flat_map(|it| format!("nar:{}", it.file_name().display()).parse())
    }

    fn destination(&self, store: &Store, place: &Path) -> Result<Destination> {
        Ok(Destination::open(place, store, &self.config()?.fetch)?)
    }
}

//! Makes the files of a mirror from a store, so that a node can serve them (SPEC §25.7).

mod content;
mod readers;

use std::{
    collections::BTreeMap,
    error::Error,
    fs::File,
    io::{self, Write},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

use attest::{group::GroupFile, outline::Outline, sharing};
use local::cache::Cache;
use protocol::{
    evidence::{Evidence, MAGIC},
    id::{ActionId, NarHash},
    key::AttesterKey,
    message::Response,
};
use store::{Store, compressed::Form};
use tracing::debug;

pub use self::{content::Content, readers::Readers};
use self::{content::Draft, readers::KnownReaders};
use crate::{HEADS, feed_file::encode, index, segments};

/// Maximum age of a file that is served again. A new statement ends it at once, but the store's
/// revision does not cover signed heads.
const REUSE_TIME_MAX: Duration = Duration::from_secs(1);

type Failure = Box<dyn Error + Send + Sync>;

/// Outsiders choose the requests, so each kind of work is done for one request at a time.
pub struct Served {
    store: Arc<Store>,
    pub cache: Cache,
    readers: KnownReaders,
    made: Mutex<BTreeMap<MirrorFile, Made>>,
    /// Every command waits for `heads`, so that file does not wait for the feeds.
    making_heads: Mutex<()>,
    making_others: Mutex<()>,
}

/// A file that has been made from the feeds.
struct Made {
    content: Arc<Content>,
    revision: Option<[u8; 32]>,
    at: Instant,
}

/// A file of a mirror.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum MirrorFile {
    Heads,
    Version(u64),
    Feed(AttesterKey),
    Segment(AttesterKey, u64),
    Tail(AttesterKey),
    Index(AttesterKey),
    Action(ActionId),
    Archive(NarHash),
    CompressedArchive(NarHash),
    Patch { nar: NarHash, base: NarHash },
}

impl MirrorFile {
    pub fn from_path(path: &str) -> Option<Self> {
        if path == HEADS {
            return Some(Self::Heads);
        }
        let (directory, file) = path.split_once('/')?;
        let (name, suffix) =
            file.split_once('.').map_or((file, None), |(name, suffix)| (name, Some(suffix)));
        let key = || format!("key:{name}").parse().ok();
        let nar = || format!("nar:{name}").parse().ok();

        Some(match (directory, suffix) {
            ("group", None) => Self::Version(name.parse().ok()?),
            ("feeds", None) => Self::Feed(key()?),
            ("feeds", Some(number)) => Self::Segment(key()?, number.parse().ok()?),
            ("tails", None) => Self::Tail(key()?),
            ("indexes", None) => Self::Index(key()?),
            ("actions", None) => Self::Action(format!("act:{name}").parse().ok()?),
            ("archives", None) => Self::Archive(nar()?),
            ("archives", Some("zst")) => Self::CompressedArchive(nar()?),
            ("archives", Some(suffix)) => {
                let base = suffix.strip_circumfix("from.", ".zst")?;
                Self::Patch { nar: nar()?, base: format!("nar:{base}").parse().ok()? }
            }
            _ => return None,
        })
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Served {
    pub fn new(store: Arc<Store>) -> Self {
        Self {
            cache: Cache::new(store.home()),
            readers: KnownReaders::new(store.home()),
            store,
            made: Mutex::default(),
            making_heads: Mutex::default(),
            making_others: Mutex::default(),
        }
    }

    /// Returns who may read the files now.
    pub fn readers(&self) -> Readers {
        self.readers.get()
    }

    /// Returns `None` if the store lacks a file, or does not share it.
    pub fn open(&self, file: MirrorFile) -> Result<Option<Arc<Content>>, Failure> {
        let on_disk = match file {
            MirrorFile::Archive(nar) => self.archive(&nar),
            MirrorFile::CompressedArchive(nar) => self.compressed_archive(&nar),
            MirrorFile::Patch { nar, base } => {
                self.store.compressed_copy(&nar, Form::Patch { base })
            }
            MirrorFile::Heads => return self.reuse_or_make(file, &self.making_heads),
            _ => return self.reuse_or_make(file, &self.making_others),
        };
        Ok(on_disk.map(Content::from_file).transpose()?.map(Arc::new))
    }

    fn archive(&self, nar: &NarHash) -> Option<File> {
        if !self.store.is_shared_nar(nar) {
            return None;
        }
        File::open(self.store.nar_path(nar)).ok()
    }

    /// Also returns `None` if the node lacks the time or the room for a new copy. Clients then take
    /// the plain archive.
    fn compressed_archive(&self, nar: &NarHash) -> Option<File> {
        self.store.compressed_on_demand(nar).unwrap_or_else(|error| {
            debug!(%nar, %error, "cannot compress an archive");
            None
        })
    }

    fn reuse_or_make(
        &self,
        file: MirrorFile,
        turns: &Mutex<()>,
    ) -> Result<Option<Arc<Content>>, Failure> {
        let revision = self.store.revision()?;
        let is_current =
            |made: &Made| made.revision == revision && made.at.elapsed() < REUSE_TIME_MAX;
        let reused = || {
            let all = lock(&self.made);
            all.get(&file).filter(|made| is_current(made)).map(|made| made.content.clone())
        };
        if let Some(content) = reused() {
            return Ok(Some(content));
        }

        let _turn = lock(turns);
        if let Some(content) = reused() {
            return Ok(Some(content));
        }
        let mut draft = Draft::new(&self.store);
        if !self.write(file, &mut draft)? {
            return Ok(None);
        }
        let mut content = Arc::new(draft.finish()?);

        // Slow clients of an unchanged file share one copy.
        let mut all = lock(&self.made);
        if let Some(old) = all.get(&file).filter(|old| old.content.tag == content.tag) {
            content = old.content.clone();
        }
        all.retain(|_, made| is_current(made) || Arc::strong_count(&made.content) > 1);
        all.insert(file, Made { content: content.clone(), revision, at: Instant::now() });
        Ok(Some(content))
    }

    /// Writes a file that is no archive. Returns `false` if the store lacks it.
    fn write(&self, file: MirrorFile, to: &mut impl Write) -> Result<bool, Failure> {
        let Self { store, cache, .. } = self;
        let bytes = match &file {
            MirrorFile::Feed(key) => return self.write_feed(key, to),
            MirrorFile::Archive(_)
            | MirrorFile::CompressedArchive(_)
            | MirrorFile::Patch { .. } => None,
            MirrorFile::Action(id) => sharing::shared_action(store, id)?
                .map(|known| Response::Action(known.into()).to_bytes()),
            MirrorFile::Heads => {
                let mut items = Vec::new();
                for key in store.attesters()? {
                    items.extend(segments::ends(store, &key)?);
                }
                Some(encode(items.into_iter()))
            }
            MirrorFile::Version(number) => {
                let group = GroupFile::new(store.home()).read()?;
                let mut versions = group.iter().flat_map(|group| group.chain.versions());
                versions
                    .find(|version| version.terms().number == *number)
                    .map(|version| version.to_string().into())
            }
            MirrorFile::Segment(key, number) => {
                let entries = segments::from_store(store, key, *number)?;
                (!entries.is_empty()).then(|| segments::to_file(&entries))
            }
            MirrorFile::Tail(key) => segments::tail(store, &Outline::read(store, cache, key)?)?
                .as_deref()
                .map(segments::to_file),
            MirrorFile::Index(key) => match Outline::read(store, cache, key)?.last_checkpoint {
                Some(checkpoint) => index::stored(store, cache, &checkpoint)?,
                None => None,
            },
        };

        let Some(bytes) = bytes else { return Ok(false) };
        to.write_all(&bytes)?;
        Ok(true)
    }

    fn write_feed(&self, key: &AttesterKey, to: &mut impl Write) -> Result<bool, Failure> {
        // The proofs are read first, so that a signed head is never ahead of the entries.
        let mut proofs = self.store.key_evidence(key)?;
        proofs.retain(|item| !matches!(item, Evidence::Statement(_)));
        if proofs.is_empty() && self.store.head(key)?.is_empty() {
            return Ok(false);
        }

        let mut to = io::BufWriter::new(to);
        to.write_all(MAGIC)?;
        for signed in self.store.statements(key, 0) {
            to.write_all(&Evidence::Statement(signed?).to_bytes())?;
        }
        for proof in proofs {
            to.write_all(&proof.to_bytes())?;
        }
        to.flush()?;
        Ok(true)
    }
}

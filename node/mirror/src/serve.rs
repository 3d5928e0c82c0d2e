//! Makes the files of a mirror from a store, so that a node can serve them (SPEC §25.7).

use std::{
    error::Error,
    fs::File,
    io::{self, Cursor, Read},
    sync::Arc,
};

use attest::{
    group::GroupFile,
    key::Keys,
    outline::Outline,
    read_access::{AdmissionFile, ReadAccess},
    sharing,
};
use local::cache::Cache;
use protocol::{
    evidence::{Evidence, MAGIC},
    id::{ActionId, NarHash},
    key::AttesterKey,
    message::Response,
};
use store::Store;

use crate::{HEADS, feed_file::encode, index, segments};

/// An archive is compressed for each request, so speed matters more than in a push.
const ZSTD_LEVEL: i32 = 3;

/// The content of a file, which is produced while it is read.
pub type Content = Box<dyn Read + Send>;

type Failure = Box<dyn Error + Send + Sync>;

pub struct Served {
    pub store: Arc<Store>,
    pub cache: Cache,
}

/// A file of a mirror.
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
            _ => return None,
        })
    }
}

impl Served {
    /// Returns `true` if the sender of a request with this token may read the files.
    pub fn admits(&self, token: Option<&str>) -> bool {
        let home = self.store.home();
        let secret = match ReadAccess::read(home) {
            ReadAccess::Everyone => return true,
            ReadAccess::Nobody => return false,
            ReadAccess::Group(secret) => secret,
        };

        // A version that this node lacks may have voided the secret.
        let (Ok(Some(group)), Ok(own)) = (GroupFile::new(home).read(), Keys::new(home).node())
        else {
            return false;
        };
        let is_current = AdmissionFile::new(home)
            .read()
            .honours_passes(group.chain.current(), own.verifying_key().as_bytes());

        // Hashes are compared in constant time.
        is_current
            && token.is_some_and(|token| {
                blake3::hash(token.as_bytes()) == blake3::hash(secret.login().as_bytes())
            })
    }

    /// Returns `None` if the store lacks a file, or does not share it.
    pub fn open(&self, file: &MirrorFile) -> Result<Option<Content>, Failure> {
        let Self { store, cache } = self;
        let bytes = match file {
            MirrorFile::Feed(key) => return self.feed(*key),
            MirrorFile::Archive(nar) => {
                return Ok(self.archive(nar).map(|file| Box::new(file) as _));
            }
            MirrorFile::CompressedArchive(nar) => {
                let Some(file) = self.archive(nar) else { return Ok(None) };
                return Ok(Some(Box::new(zstd::stream::read::Encoder::new(file, ZSTD_LEVEL)?)));
            }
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
        Ok(bytes.map(|bytes| Box::new(Cursor::new(bytes)) as _))
    }

    fn archive(&self, nar: &NarHash) -> Option<File> {
        if !self.store.is_shared_nar(nar) {
            return None;
        }
        File::open(self.store.nar_path(nar)).ok()
    }

    fn feed(&self, key: AttesterKey) -> Result<Option<Content>, Failure> {
        // The proofs are read first, so that a signed head is never ahead of the entries.
        let mut proofs = self.store.key_evidence(&key)?;
        proofs.retain(|item| !matches!(item, Evidence::Statement(_)));
        if proofs.is_empty() && self.store.head(&key)?.is_empty() {
            return Ok(None);
        }

        let proofs = Vec::from_iter(proofs.iter().flat_map(Evidence::to_bytes));
        let entries =
            Entries { store: self.store.clone(), key, next: 0, ready: Cursor::new(MAGIC.to_vec()) };
        Ok(Some(Box::new(entries.chain(Cursor::new(proofs)))))
    }
}

/// Reads the statements of a feed from the store, a segment at a time.
struct Entries {
    store: Arc<Store>,
    key: AttesterKey,
    next: u64,
    ready: Cursor<Vec<u8>>,
}

impl Read for Entries {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        if self.ready.position() == self.ready.get_ref().len() as u64 {
            let mut bytes = Vec::new();
            for signed in self.store.statements(&self.key, self.next).take(index::BLOCK_ENTRIES) {
                bytes.extend(Evidence::Statement(signed.map_err(io::Error::other)?).to_bytes());
                self.next += 1;
            }
            self.ready = Cursor::new(bytes);
        }
        self.ready.read(to)
    }
}

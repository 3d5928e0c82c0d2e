//! The group that a store has joined, in `group.json`.

use std::{
    io,
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use local::document;
use platform::files::{ChangeStamp, change_stamp};
use protocol::format::Format;
use serde::{Deserialize, Serialize};
use trust::{
    group::{Chain, Document},
    roster::Roster,
};

use crate::{
    judgement::{RosterFile, TrustStateError},
    key::Keys,
};

const FORMAT: Format = Format { name: "membership", version: 1 };

/// Maximum size of `group.json`, in bytes.
const FILE_BYTES_MAX: u64 = 64 << 20;

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Membership {
    pub chain: Chain,
    /// The mirror in the link that the user has typed, or its successor on the same host.
    pub address: Option<String>,
}

impl Membership {
    /// Forgets the link's mirror if the admins have removed it. Another mirror on the same host takes
    /// its place, because the user has allowed that host, even in a private network.
    pub fn forget_removed_address(&mut self) {
        let Some(address) = &self.address else { return };
        let mirrors = &self.chain.current().terms().mirrors;
        let was_listed =
            self.chain.versions().iter().any(|version| version.terms().mirrors.contains(address));

        if was_listed && !mirrors.contains(address) {
            self.address = mirrors.iter().find(|url| origin(url).eq(origin(address))).cloned();
        }
    }
}

/// Returns the parts of a mirror's address before its path.
fn origin(url: &str) -> impl Iterator<Item = &str> {
    url.split('/').take(3)
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Stored {
    version: u64,
    address: Option<String>,
    documents: Vec<String>,
}

/// The content of a file, which is valid while the file has this stamp.
struct Parsed {
    path: PathBuf,
    stamp: ChangeStamp,
    membership: Membership,
}

#[derive(Debug, Clone)]
pub struct GroupFile {
    path: PathBuf,
}

impl GroupFile {
    pub fn new(home: &Path) -> Self {
        Self { path: home.join("group.json") }
    }

    /// Returns the user's roster with the members of this file's `chain`.
    #[doc(hidden)]
    pub fn extend(
        &self,
        chain: &Chain,
        user: &Roster,
        keys: &Keys,
    ) -> Result<Roster, TrustStateError> {
        let own = keys.attesters().map_err(|error| self.failed("use", io::Error::other(error)))?;
        chain
            .current()
            .extend(user, &own)
            .map_err(|error| self.failed("use", io::Error::other(error)))
    }

    pub fn path(&self) -> &Path {
        &self.path
    }

    pub fn read(&self) -> Result<Option<Membership>, TrustStateError> {
        // A node reads the file all the time, and parsing verifies every signature.
        static LAST: Mutex<Option<Parsed>> = Mutex::new(None);
        let mut last = LAST.lock().unwrap_or_else(PoisonError::into_inner);
        // Without a stamp, the file is read below, which reports any error.
        let stamp = change_stamp(&self.path).ok();
        if let Some(known) =
            last.as_ref().filter(|known| known.path == self.path && Some(known.stamp) == stamp)
        {
            return Ok(Some(known.membership.clone()));
        }

        let Some(text) = document::read(&self.path, FILE_BYTES_MAX)
            .map_err(|error| self.failed("read", error))?
        else {
            return Ok(None);
        };
        let membership = parse(&text).map_err(|error| self.failed("read", error))?;
        *last = stamp.map(|stamp| Parsed {
            path: self.path.clone(),
            stamp,
            membership: membership.clone(),
        });
        Ok(Some(membership))
    }

    /// Updates the file atomically. Only one process at a time can do so.
    pub fn change<E: From<TrustStateError>>(
        &self,
        change: impl FnOnce(Option<Membership>) -> Result<Membership, E>,
    ) -> Result<(), E> {
        document::change(
            &self.path,
            "group.lock",
            |what, error| self.failed(what, error).into(),
            || {
                let Membership { chain, address } = change(self.read()?)?;
                let documents = chain.versions().iter().map(ToString::to_string).collect();
                let text =
                    serde_json::json!(Stored { version: FORMAT.version, address, documents })
                        .to_string();
                if text.len() as u64 > FILE_BYTES_MAX {
                    return Err(self.failed("write", io::ErrorKind::FileTooLarge.into()).into());
                }
                Ok(((), text))
            },
        )
    }

    fn failed(&self, what: &'static str, source: io::Error) -> TrustStateError {
        TrustStateError::Io { what, path: self.path.clone(), source }
    }
}

fn parse(text: &str) -> io::Result<Membership> {
    FORMAT.check_json(text)?;
    let Stored { address, documents, .. } = serde_json::from_str(text)?;
    let (first, later) =
        documents.split_first().ok_or_else(|| io::Error::other("`documents` is empty"))?;

    // The time was checked at the adoption. A clock that goes back must not damage the file.
    let first = Document::parse(first.as_bytes()).map_err(io::Error::other)?;
    let mut chain = Chain::new(first, u64::MAX).map_err(io::Error::other)?;
    for text in later {
        let next = Document::parse(text.as_bytes()).map_err(io::Error::other)?;
        chain.adopt(next, u64::MAX).map_err(io::Error::other)?;
    }
    Ok(Membership { chain, address })
}

/// Returns the user's roster with the members of the group, for the store in `home`.
pub fn roster(home: &Path) -> Result<Roster, TrustStateError> {
    let user = RosterFile::new(home).read()?;
    let file = GroupFile::new(home);
    let Some(Membership { chain, .. }) = file.read()? else { return Ok(user) };
    file.extend(&chain, &user, &Keys::new(home))
}

//! Decides who may read a node's files over HTTP (SPEC §25.7).

use std::{
    path::{Path, PathBuf},
    sync::Mutex,
    time::{Instant, SystemTime},
};

use attest::{
    group::GroupFile,
    key::Keys,
    read_access::{AdmissionFile, ReadAccess},
};

use super::{REUSE_TIME_MAX, lock};

#[derive(Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Readers {
    Everyone,
    /// The holders of the token with this hash.
    Holders(blake3::Hash),
    Nobody,
}

impl Readers {
    fn read(home: &Path) -> Self {
        let secret = match ReadAccess::read(home) {
            ReadAccess::Everyone => return Self::Everyone,
            ReadAccess::Nobody => return Self::Nobody,
            ReadAccess::Group(secret) => secret,
        };

        // A version that this node lacks may have voided the secret.
        let (Ok(Some(group)), Ok(own)) = (GroupFile::new(home).read(), Keys::new(home).node())
        else {
            return Self::Nobody;
        };
        let admission = AdmissionFile::new(home).read();
        if !admission.honours_passes(group.chain.current(), own.verifying_key().as_bytes()) {
            return Self::Nobody;
        }
        Self::Holders(blake3::hash(secret.login().as_bytes()))
    }

    /// Returns `true` if the sender of this token may read.
    pub fn admit(&self, token: Option<&str>) -> bool {
        match self {
            Self::Everyone => true,
            // Hashes are compared in constant time.
            Self::Holders(hash) => {
                token.is_some_and(|token| blake3::hash(token.as_bytes()) == *hash)
            }
            Self::Nobody => false,
        }
    }
}

/// Saves reading the group's versions for each request.
pub(super) struct KnownReaders {
    home: PathBuf,
    last: Mutex<Option<Reading>>,
}

struct Reading {
    readers: Readers,
    modified: [Option<SystemTime>; 4],
    /// Two changes of a file can have the same time, so a reading also ends with its age.
    at: Instant,
}

impl KnownReaders {
    pub(super) fn new(home: &Path) -> Self {
        Self { home: home.into(), last: Mutex::default() }
    }

    pub(super) fn get(&self) -> Readers {
        let modified =
            ReadAccess::files(&self.home).map(|file| file.metadata().ok()?.modified().ok());

        let mut last = lock(&self.last);
        last.take_if(|last| last.modified != modified || last.at.elapsed() >= REUSE_TIME_MAX);
        let read = || Reading { at: Instant::now(), readers: Readers::read(&self.home), modified };
        last.get_or_insert_with(read).readers
    }
}

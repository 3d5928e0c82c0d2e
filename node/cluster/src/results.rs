//! The results of one cluster. They are not in the journal, so no code that signs or counts votes
//! can find them.

use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, Ordering},
};

use local::document;
use protocol::{
    id::{ActionId, NarHash},
    name::Name,
    output::{Output, Outputs},
};
use serde::{Deserialize, Serialize};

use crate::{blobs::Blob, random, settings::Settings};

/// Maximum size of a record, in bytes.
const BYTES_MAX: u64 = 1 << 20;

#[derive(Serialize, Deserialize)]
struct Record {
    salt: String,
    outputs: Vec<(Name, NarHash, u64)>,
}

pub struct Results {
    directory: PathBuf,
    /// An input of every action. A new one voids all results, also in the server's cache.
    pub(crate) salt: String,
    is_discarded: AtomicBool,
}

impl Results {
    pub fn open(home: &Path, settings: &Settings) -> io::Result<Self> {
        let name =
            Blob::bytes(format!("{} {}", settings.url, settings.instance).into()).digest.hash;
        let directory = home.join("clusters/1").join(name);
        Ok(Self {
            is_discarded: false.into(),
            salt: document::read(&directory.join("salt"), BYTES_MAX)?.unwrap_or_default(),
            directory,
        })
    }

    fn path(&self, action: &ActionId) -> PathBuf {
        self.directory.join(action.to_string().trim_start_matches("act:"))
    }

    /// A damaged record counts as missing, because the action can be executed again.
    pub fn get(&self, action: &ActionId) -> Option<Outputs> {
        let record: Record =
            serde_json::from_str(&document::read(&self.path(action), BYTES_MAX).ok()??).ok()?;
        let outputs =
            record.outputs.into_iter().map(|(name, nar, size)| (name, Output { nar, size }));
        (record.salt == self.salt && !self.is_discarded.load(Ordering::Relaxed))
            .then(|| outputs.collect())
    }

    pub fn add(&self, action: &ActionId, outputs: &Outputs) -> io::Result<()> {
        let outputs =
            outputs.iter().map(|(name, output)| (name.clone(), output.nar, output.size)).collect();
        fs::create_dir_all(&self.directory)?;
        fs::write(
            self.path(action),
            serde_json::to_vec(&Record { salt: self.salt.clone(), outputs })?,
        )
    }

    /// Voids all results, including those that running builds still add.
    pub fn discard(&self) -> io::Result<()> {
        self.is_discarded.store(true, Ordering::Relaxed);
        fs::create_dir_all(&self.directory)?;
        document::write(&self.directory.join("salt"), random()?.as_bytes())
    }
}

//! A client of the Remote Execution API, version 2. The cluster queues and places the work.
//!
//! ```text
//! build.rs ─▶ task.rs ─┬▶ blobs.rs       one blob for each archive, and for the executable
//!                      └▶ operations.rs ─▶ a worker runs `exec::remote`
//! ```
#![forbid(unsafe_code)]

mod blobs;
mod build;
mod operations;
mod results;
mod server;
mod settings;
mod task;

use std::{
    collections::HashMap,
    io,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use protocol::id::NarHash;
use store::Store;

use blobs::{Blob, Blobs};
use operations::Operations;
use server::Server;

pub use results::Results;
pub use settings::Settings;

/// Values that one task determines, while all others wait for it.
type Shared<K, V> = Mutex<HashMap<K, Arc<tokio::sync::Mutex<Option<V>>>>>;

/// The result of compiling a module on the cluster.
#[derive(Clone)]
enum Compiled {
    Code(Blob),
    Refused(exec::Refused),
}

/// An [`exec::Executor`]. All its builds must run in one runtime.
pub struct Cluster {
    pub results: Results,
    store: Arc<Store>,
    server: Arc<Server>,
    runner: PathBuf,
    blobs: Blobs,
    operations: Operations,
    files: Shared<PathBuf, Blob>,
    /// The machine code of each module, by its archive and its path there.
    codes: Shared<(NarHash, String), Compiled>,
}

impl Cluster {
    /// Checks the settings and reads their files, but does not connect. `executable` is this program.
    pub fn new(store: Arc<Store>, settings: Settings, executable: &Path) -> Result<Self, String> {
        let runner = settings.runner.clone().unwrap_or_else(|| executable.into());
        if !runner.is_file() {
            return Err(format!("`{}` is not a file", runner.display()));
        }
        let server = Arc::new(Server::new(settings)?);
        Ok(Self {
            results: Results::open(store.home(), &server.settings)
                .map_err(|error| format!("cannot read its results: {error}"))?,
            blobs: Blobs::new(server.clone()),
            operations: Operations::new(server.clone()),
            files: Mutex::default(),
            codes: Mutex::default(),
            store,
            server,
            runner,
        })
    }

    pub fn settings(&self) -> &Settings {
        &self.server.settings
    }

    /// Decides at random whether a result is checked by a local execution.
    pub fn draws_sample(&self) -> bool {
        f64::from(getrandom::u32().unwrap_or(0)) < self.settings().sample * 2_f64.powi(32)
    }

    /// Cancels the actions of all dropped builds.
    pub async fn cancel(&self) {
        self.operations.cancel().await;
    }

    /// Returns the blob of a file, which is hashed only once.
    async fn file(&self, path: PathBuf) -> io::Result<Blob> {
        let known = lock(&self.files).entry(path.clone()).or_default().clone();
        match &mut *known.lock().await {
            Some(blob) => Ok(blob.clone()),
            unknown => {
                Ok(unknown.insert(tokio::task::spawn_blocking(|| Blob::file(path)).await??).clone())
            }
        }
    }
}

fn lock<T>(value: &Mutex<T>) -> MutexGuard<'_, T> {
    value.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Returns 32 hexadecimal digits.
fn random() -> io::Result<String> {
    Ok(format!("{:016x}{:016x}", getrandom::u64()?, getrandom::u64()?))
}

/// Returns the innermost cause, because the layers of gRPC only repeat that the transport has failed.
fn describe(error: &dyn std::error::Error) -> String {
    error.source().map_or_else(|| error.to_string(), describe)
}

//! Tests of a store that one process has open and serves to other processes.
//!
//! * [`answers`]: all processes get the same results as if each of them had the store to itself.
//! * [`serving`]: the service's startup, shutdown, limits and speed.
//! * [`kills`]: acknowledged data survives when any of the processes is killed.
//! * [`hostile`]: invalid data, clients that send nothing, and other users.

mod answers;
mod hostile;
mod kills;
mod serving;
#[path = "../../../tests/src/skip.rs"]
pub mod skip;
#[path = "../support/mod.rs"]
mod support;

use std::{
    error::Error,
    path::Path,
    sync::Arc,
    time::{Duration, Instant},
};

use protocol::statement::Body;
use store::{Service, Store};
use support::{action, attestation, built};

/// Opens a store and serves it.
fn serve(home: &Path) -> (Arc<Store>, Service) {
    let store =
        Arc::new(Store::open(home, |_| panic!("another process has the store open")).unwrap());
    let service = store.serve().unwrap();
    (store, service)
}

fn join(home: &Path) -> Store {
    Store::join(home, |_| ()).unwrap()
}

fn client(home: &Path) -> Store {
    Store::open(home, |_| true).unwrap()
}

/// Returns a claim that action number `n` has produced an archive with the hash `[output_byte;
/// 32]`.
fn claim(n: u32, output_byte: u8) -> Body {
    attestation(built(&action(n), output_byte, 1))
}

/// Returns the messages of an error and its causes.
fn chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut next = error.source();
    while let Some(cause) = next {
        text += &format!(": {cause}");
        next = cause.source();
    }
    text
}

/// Waits up to one minute for a condition to hold.
#[track_caller]
fn wait_until(mut condition: impl FnMut() -> bool) {
    let end = Instant::now() + Duration::from_secs(60);
    while !condition() {
        assert!(Instant::now() < end, "the condition was not met within a minute");
        std::thread::sleep(Duration::from_millis(5));
    }
}

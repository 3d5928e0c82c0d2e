//! Mirrors (SPEC §25): static files with votes, archives and the documents of a group.
//!
//! ```text
//! store ─ push.rs, diskless.rs ─▶ directory or bucket ─ any web server ─ client.rs ─▶ store
//! ```
//!
//! A mirror needs no trust: each file is checked against a signature or a hash. All functions block.
#![forbid(unsafe_code)]

#[doc(hidden)]
pub mod actions;
#[doc(hidden)]
pub mod caching;
#[doc(hidden)]
pub mod client;
mod destination;
pub mod diskless;
#[doc(hidden)]
pub mod envelopes;
#[doc(hidden)]
pub mod excerpt;
mod feed_file;
#[doc(hidden)]
pub mod hosting;
pub mod index;
#[doc(hidden)]
pub mod invitation;
mod link;
#[doc(hidden)]
pub mod pages;
pub mod push;
mod segments;
#[doc(hidden)]
pub mod serve;

use std::{
    io::{self, Read},
    sync::Mutex,
    thread,
};

use protocol::{
    id::{ActionId, NarHash, bare},
    key::AttesterKey,
};

pub use self::{
    client::{Fault, LightFeeds, Mirrors, Problem, Wanted},
    destination::{Destination, PushError},
    link::{Address, Link, LinkError},
};

const HEADS: &str = "heads";

/// Maximum size of the file `heads`, in bytes.
const HEADS_BYTES_MAX: u64 = 16 << 20;

/// The size of a full part of an archive. Some static hosts refuse files over 25 MiB.
const PART_BYTES: u64 = 24 << 20;

/// The suffix of the first part of an archive.
const FIRST_PART: &str = ".zst.0";

/// Returns the path of the file that distinguishes the home from mirrors with a copy of the feed.
fn home_path(key: &AttesterKey) -> String {
    feed_path(key) + ".home"
}

fn feed_path(key: &AttesterKey) -> String {
    format!("feeds/{}", bare(key))
}

fn segment_path(key: &AttesterKey, number: u64) -> String {
    format!("{}.{number}", feed_path(key))
}

fn tail_path(key: &AttesterKey) -> String {
    format!("tails/{}", bare(key))
}

fn index_path(key: &AttesterKey) -> String {
    format!("indexes/{}", bare(key))
}

fn archive_path(nar: &NarHash) -> String {
    format!("archives/{}", bare(nar))
}

fn patch_path(nar: &NarHash, base: &NarHash) -> String {
    format!("{}.from.{}.zst", archive_path(nar), bare(base))
}

fn action_path(action: &ActionId) -> String {
    format!("actions/{}", bare(action))
}

fn envelope_path(vote: &protocol::statement::Signed) -> String {
    format!("provenance/{}.sigstore.json", bare(&vote.id()))
}

fn document_path(number: u64) -> String {
    format!("group/{number}")
}

fn read_limited(from: impl Read, limit: u64) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if from.take(limit + 1).read_to_end(&mut bytes)? as u64 > limit {
        return Err(io::Error::other(format!("the file is longer than {limit} bytes")));
    }
    Ok(bytes)
}

/// Applies `work` to all items on at most `threads` threads. Faster items come first in the result.
fn in_parallel<I: Sync, T: Send>(
    items: &[I],
    threads: usize,
    work: impl Fn(&I) -> T + Sync,
) -> Vec<T> {
    let left = Mutex::new(items.iter());
    let (done, results) = std::sync::mpsc::channel();
    thread::scope(|scope| {
        for _ in 0..threads.min(items.len()) {
            let next = || left.lock().ok()?.next();
            let work = |item| done.send(work(item)).is_ok();
            scope.spawn(move || std::iter::from_fn(next).all(work));
        }
    });
    results.try_iter().collect()
}

//! Sample data for the store's tests.
//!
//! * [`children`]: child processes that use a store and can be killed.
//! * [`things`]: all the data for one build, used to check that nothing is lost when a process is
//!   killed.
#![allow(dead_code)] // Each test uses only some of these functions.

pub(crate) mod children;
pub(crate) mod things;

use std::{collections::BTreeMap, fs, path::Path, time::Duration};

use protocol::{
    action::{Action, FetchAction},
    id::{NarHash, StatementId},
    key::{AttesterKey, SigningKey},
    name::Name,
    nar,
    output::Output,
    statement::{Attestation, Body, Platform, Signed, Statement},
};
use store::{Realisation, Store};

/// Opens a store, and checks that it is valid and that no repairs were necessary.
pub(crate) fn open(home: &tempfile::TempDir) -> Store {
    let store = Store::open(home.path(), |_| false).unwrap();
    assert_eq!(store.notices(), []);
    store.check();
    store
}

/// Returns action number `n`.
pub(crate) fn action(n: u32) -> Action {
    let mut hash = [0; 32];
    hash[..4].copy_from_slice(&n.to_le_bytes());
    let sri = format!("sha256-{}", data_encoding::BASE64.encode(&hash)).parse().unwrap();
    Action::Fetch(FetchAction { sri, executable: false })
}

/// Returns a realisation of an action, with one output whose hash is `[nar; 32]`.
pub(crate) fn built(action: &Action, nar: u8, finished: u64) -> Realisation {
    realisation(action, NarHash::from_bytes([nar; 32]), finished)
}

/// Returns a realisation of an action, with one output.
pub(crate) fn realisation(action: &Action, nar: NarHash, finished: u64) -> Realisation {
    Realisation {
        action: action.id(),
        derivation: None,
        name: Name::new("hello").unwrap(),
        outputs: BTreeMap::from([(Name::out(), Output { nar, size: 112 })]),
        finished,
        duration: Duration::from_millis(5),
        transcript: None,
    }
}

/// Returns signing key number `n`.
pub(crate) fn key(n: u8) -> SigningKey {
    SigningKey::from_bytes(&[n; 32])
}

/// Returns the attester with signing key number `n`.
pub(crate) fn attester(n: u8) -> AttesterKey {
    AttesterKey::from_signing_key(&key(n))
}

/// Returns an attestation for a realisation.
pub(crate) fn attestation(realisation: Realisation) -> Body {
    Body::Built(Attestation {
        action: realisation.action,
        outputs: realisation.outputs,
        execution_proof: None,
        platform: Platform::current(Name::new("none").unwrap()),
    })
}

/// Returns a signed statement, which may or may not continue its feed.
pub(crate) fn statement(n: u8, seq: u64, prev: StatementId, body: Body) -> Signed {
    Statement { attester: attester(n), seq, prev, time: 0, body }.sign(&key(n)).unwrap()
}

/// Returns an archive containing a single file.
pub(crate) fn archive(content: &[u8]) -> Vec<u8> {
    nar::dump_file(Vec::new(), false, content.len() as u64, content).unwrap()
}

/// Copies a directory with all of its contents.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir_all(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let entry = entry.unwrap();
        let to = to.join(entry.file_name());
        if entry.file_type().unwrap().is_dir() {
            copy_dir(&entry.path(), &to);
        } else {
            fs::copy(entry.path(), to).unwrap();
        }
    }
}

/// Returns the names of the entries in a directory, in sorted order.
pub(crate) fn names(dir: &Path) -> Vec<String> {
    let entries = fs::read_dir(dir).unwrap().map(|e| e.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = entries.collect();
    names.sort();
    names
}

/// A pseudorandom number generator that yields the same sequence on every run.
pub(crate) struct Random(u64);

impl Random {
    pub(crate) fn new() -> Self {
        Self(88172645463325252)
    }

    pub(crate) fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    pub(crate) fn below(&mut self, end: usize) -> usize {
        (self.next() % end as u64) as usize
    }
}

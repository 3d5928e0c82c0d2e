//! All the data for one build, used to check that nothing is lost when a process is killed.

use std::{collections::BTreeSet, error::Error, io::Write as _};

use protocol::{action::Action, feed::Head, id::NarHash, statement::Body};
use store::{Fact, Realisation, Store};

use super::{action, archive, attestation, attester, key, realisation};

/// Index of the key that signs the attestations for all builds.
pub(crate) const ATTESTER: u8 = 7;

/// An action, its archive and its attestation. Every eighth build also has a pin.
pub(crate) struct TestBuild {
    n: u32,
    action: Action,
    nar: Vec<u8>,
}

impl TestBuild {
    /// Creates build number `n`. The length of its archive is between 100 and about `size` bytes.
    pub(crate) fn new(n: u32, size: u32) -> Self {
        let len = n.wrapping_mul(2654435761) % size;
        Self { n, action: action(n), nar: archive(&n.to_le_bytes().repeat(len as usize / 4)) }
    }

    fn hash(&self) -> NarHash {
        NarHash::from_archive(&self.nar)
    }

    fn realisation(&self) -> Realisation {
        realisation(&self.action, self.hash(), 1)
    }

    fn attestation(&self) -> Body {
        attestation(self.realisation())
    }

    /// Returns the name of the build's pin, if any.
    pub(crate) fn pin_name(&self) -> Option<String> {
        self.n.is_multiple_of(8).then(|| format!("pin {}", self.n))
    }

    /// Adds the build to `store`. The archive is added from memory if the build's number is even,
    /// and from a file otherwise.
    pub(crate) fn add_to(&self, store: &Store) -> Result<(), Box<dyn Error + Send + Sync>> {
        if self.n.is_multiple_of(2) {
            store.add_archive(&self.nar[..], Some(self.hash()), u64::MAX)?;
        } else {
            let mut file = store.temp()?;
            file.write_all(&self.nar)?;
            store.add_archive_file(file, None)?;
        }
        store.record_all(&[Fact::Action(self.action.clone()), Fact::Built(self.realisation())])?;
        store.append_signed(&key(ATTESTER), 0, [self.attestation()])?;
        if let Some(pin) = self.pin_name() {
            store.pin(&pin, &BTreeSet::from([self.hash()]))?;
        }
        Ok(())
    }

    #[track_caller]
    pub(crate) fn assert_is_in(&self, store: &Store) {
        let id = self.action.id();
        assert_eq!(store.open_nar(&self.hash()).unwrap().bytes(), self.nar);
        assert_eq!(store.action(&id).unwrap().as_ref(), Some(&self.action));
        assert_eq!(store.realisation(&id).unwrap(), Some(self.realisation()));
        let claims = store.claims(&id).unwrap();
        assert_eq!(
            claims.iter().map(|c| &c.statement().body).collect::<Vec<_>>(),
            [&self.attestation()]
        );
    }
}

/// Checks that a feed has neither gaps nor forks, and returns its length.
#[track_caller]
pub(crate) fn check_feed(store: &Store, n: u8) -> u64 {
    let mut head = Head::empty(attester(n));
    for signed in store.statements(&attester(n), 0) {
        head = head.follow(&signed.unwrap()).unwrap();
    }
    assert_eq!(head, store.head(&attester(n)).unwrap());
    assert_eq!(store.key_evidence(&attester(n)).unwrap(), []);
    head.len()
}

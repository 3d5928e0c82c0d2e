//! Signs with this machine's key, after getting the latest entries of its feed.

mod feed_sync;

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use attest::{Attested, Attester, key::KeyFile};
use exec::Limits;
use net::control::NodeClient;
use protocol::{id::ActionId, rebuild_request::RebuildRequest, statement::Signed};
use store::Store;

use self::feed_sync::AskPeers;
use crate::{
    machine::{Call, Error, Event, Machine, Reach, Result},
    rebuild::Rebuilder,
};

/// The result of [`Call::sign_builds`].
#[derive(Debug, Default)]
pub struct SignedBuilds {
    pub statements: Vec<Box<Signed>>,
    /// The actions for which an earlier entry of the feed has another result, with that entry.
    pub contradictions: Vec<(ActionId, u64)>,
    /// The number of builds that stay unsigned because they are private.
    pub private: usize,
}

impl Call {
    /// Signs the shared builds that have no statement yet, and then the head of the feed. `force`
    /// declares that the store has everything that its key has signed. `retracted` includes results
    /// that were retracted.
    pub fn sign_builds(&self, force: bool, retracted: bool) -> Result<SignedBuilds> {
        let reach = if force { Reach::Offline } else { Reach::Peers };
        let key = self.attester(self.machine.unlocked_key()?, reach);
        if force {
            self.machine.keys().change_doubt(|_| None)?;
        }

        let store = self.machine.store()?;
        self.load_votes(&store)?;
        key.check(&store)?;

        let mut unsigned = attest::unsigned_builds(&store, &key.public())?;
        // Sign the oldest build first.
        unsigned.reverse();

        let mut result = SignedBuilds::default();
        let own_keys = attest::key_statuses(&store, self.machine.keys().attesters()?)?;
        for built in unsigned {
            if !retracted && attest::was_retracted(&store, &own_keys, &built)? {
                self.machine.notify(Event::Retracted(&built.action));
                continue;
            }
            match attest::attest(&store, &key, &built)? {
                Attested::New(signed) => result.statements.push(signed),
                Attested::Known => {}
                Attested::Private => result.private += 1,
                Attested::Contradicts { seq } => result.contradictions.push((built.action, seq)),
            }
        }

        key.refresh_head(&store)?;
        Ok(result)
    }

    /// Returns an attester that asks the nodes within `reach` for its feed before it signs.
    pub fn attester(&self, key: KeyFile, reach: Reach) -> Attester {
        let sync = AskPeers::new(self.clone(), reach);
        Attester { key, sync: Some(Arc::new(sync)) }
    }

    /// Creates a rebuilder that signs with this machine's key. Fails if this system cannot confine
    /// worker processes, because a rebuilder executes untrusted code.
    pub fn rebuilder(
        &self,
        store: &Arc<Store>,
        node: Option<NodeClient>,
        limits: Limits,
    ) -> Result<Rebuilder> {
        self.machine.check_confined()?;

        let reach = if node.is_some() { Reach::Peers } else { Reach::Offline };
        let attester = self.attester(self.machine.unlocked_key()?, reach);
        Ok(Rebuilder::new(self.machine.builder(store), node, attester, limits)
            .with_mirrors(self.client()?.current_mirrors()))
    }
}

impl Machine {
    /// Returns this machine's key, which may be encrypted. Creates it on first use.
    pub fn key(&self) -> Result<KeyFile> {
        Ok(self.keys().load_or_create()?.0)
    }

    /// Returns this machine's key, ready to sign.
    pub fn unlocked_key(&self) -> Result<KeyFile> {
        self.unlock(self.key()?)
    }

    /// Decrypts a key, unless ssh-agent has it.
    pub fn unlock(&self, key: KeyFile) -> Result<KeyFile> {
        if key.is_available() {
            return Ok(key);
        }
        if !matches!(key, KeyFile::Encrypted { .. }) {
            return Err(Error::NotInAgent(key.attester()));
        }

        let text = self.frontend.passphrase().map_err(Error::Passphrase)?;
        Ok(decrypt_key(key, &text)?)
    }

    /// Decrypts a key if that is possible without prompting the user.
    pub fn unlock_silently(&self, key: KeyFile) -> Result<KeyFile> {
        match key {
            KeyFile::Encrypted { .. } if self.frontend.knows_passphrase() => self.unlock(key),
            _ => Ok(key),
        }
    }

    /// Signs a rebuild request for these actions. The current time serves as the request number, so
    /// that later requests have higher numbers.
    pub fn rebuild_request(
        &self,
        actions: impl IntoIterator<Item = ActionId>,
    ) -> Result<RebuildRequest> {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let number = u64::try_from(now.as_millis()).unwrap_or(u64::MAX);
        Ok(RebuildRequest::try_sign(&self.unlocked_key()?, number, actions)?)
    }

    /// Returns `true` if the user allows builds for others without a process sandbox.
    pub fn builds_unconfined(&self) -> Result<bool> {
        Ok(self.whole_config()?.build_unconfined)
    }

    /// Fails unless this machine may execute other people's builds.
    pub(crate) fn check_confined(&self) -> Result<()> {
        if self.builds_unconfined()? {
            Ok(())
        } else {
            platform::confine::check().map_err(Error::Unconfined)
        }
    }
}

/// Returns the passphrase in the content of a file.
pub fn passphrase_line(file: &[u8]) -> Vec<u8> {
    // A passphrase need not be text, so a file that cannot be decoded is used as it is.
    let decoded = protocol::text::decode(file);
    first_line(decoded.as_ref().map_or(file, |text| text.as_bytes())).into()
}

fn first_line(text: &[u8]) -> &[u8] {
    text.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default()
}

/// Decrypts a key with the passphrase in the content of a file.
pub fn decrypt_key(key: KeyFile, file: &[u8]) -> Result<KeyFile, attest::key::KeyFileError> {
    let line = passphrase_line(file);
    match key.clone().decrypt(&line) {
        // Version 0.2.0 of Assize took a byte order mark for a part of the passphrase, and may have
        // encrypted the key that way.
        Err(_) if line != first_line(file) => key.decrypt(first_line(file)),
        result => result,
    }
}

//! Signs with this machine's key, after getting the latest entries of its feed.

use std::{
    fmt, io,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant, SystemTime, UNIX_EPOCH},
};

use attest::{Attested, Attester, FeedSync, key::KeyFile};
use exec::Limits;
use net::control::NodeClient;
use protocol::{
    id::ActionId, key::AttesterKey, rebuild_request::RebuildRequest, statement::Signed,
};
use store::Store;

use crate::{
    machine::{Call, Error, Event, Machine, Reach, Result},
    rebuild::Rebuilder,
};

/// Maximum time to wait for peers before signing.
const SYNC_TIMEOUT: Duration = Duration::from_secs(35);

/// Minimum interval between queries to peers.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);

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
        self.ask_mirrors(&store)?;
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
        let sync = AskPeers { call: self.clone(), reach, last: Mutex::default() };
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
            .with_mirrors(self.current_mirrors()))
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
        match key {
            _ if key.is_available() => Ok(key),
            KeyFile::Encrypted { .. } => {
                let text = self.frontend.passphrase().map_err(Error::Passphrase)?;
                Ok(decrypt_key(key, &text)?)
            }
            _ => Err(Error::NotInAgent(key.attester())),
        }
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

struct AskPeers {
    call: Call,
    reach: Reach,
    /// The time and the result of the last attempt.
    last: Mutex<Option<(Instant, Result<(), String>)>>,
}

impl AskPeers {
    fn ask(&self, store: &Arc<Store>, own: &AttesterKey) -> Result<()> {
        let (Some(node), _local) = self.call.connect(store, self.reach)? else { return Ok(()) };
        let synced = async {
            loop {
                let status = node.status().await?;
                if status.synced_key == Some(own.to_string()) {
                    // The mirrors may have answered before the node had waited for its peers.
                    let contact = self.call.last_contact();
                    return contact
                        .map_or(Ok(()), |contact| self.call.confirm_feed(&contact, Some(&status)));
                }
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        };
        // `Call::block_on` cannot be used here: the front end would intercept Ctrl-C, and a node
        // has its own handler for that signal.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(async { tokio::time::timeout(SYNC_TIMEOUT, synced).await });
        result.unwrap_or_else(|_| Err(io::Error::other("a peer has not sent them in time").into()))
    }
}

impl FeedSync for AskPeers {
    fn sync(&self, store: &Arc<Store>, own: &AttesterKey) -> Result<(), String> {
        tokio::task::block_in_place(|| {
            let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
            last.take_if(|(time, _)| time.elapsed() >= SYNC_INTERVAL);
            let ask = || {
                let result = self.ask(store, own).map_err(|error| with_causes(&error));
                (Instant::now(), result)
            };
            let (_, result) = last.get_or_insert_with(ask);
            result.clone()
        })
    }
}

impl fmt::Debug for AskPeers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AskPeers").field("reach", &self.reach).finish_non_exhaustive()
    }
}

fn with_causes(error: &dyn std::error::Error) -> String {
    let chain = std::iter::successors(Some(error), |error| error.source());
    let mut texts = Vec::from_iter(chain.map(ToString::to_string));
    texts.dedup_by(|cause, above| above.contains(cause.as_str()));
    texts.join(": ")
}

/// Returns the passphrase in the content of a file.
pub fn passphrase_line(file: &[u8]) -> Vec<u8> {
    first_line(protocol::text::decode(file).as_ref().map_or(file, |text| text.as_bytes())).into()
}

fn first_line(text: &[u8]) -> &[u8] {
    text.split(|byte| b"\r\n".contains(byte)).next().unwrap_or_default()
}

/// Decrypts a key with the passphrase in the content of a file.
pub fn decrypt_key(key: KeyFile, file: &[u8]) -> Result<KeyFile, attest::key::KeyFileError> {
    let line = passphrase_line(file);
    match key.clone().decrypt(&line) {
        // To release 0.2.0, a byte order mark was a part of the passphrase.
        Err(_) if line != first_line(file) => key.decrypt(first_line(file)),
        result => result,
    }
}

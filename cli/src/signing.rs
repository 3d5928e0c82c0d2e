//! Prepares this machine's key for signing: gets its passphrase, and the latest entries of its feed.

use std::{
    fmt,
    fs::File,
    io::{self, Read as _, Write as _},
    path::Path,
    sync::{Arc, Mutex, PoisonError},
    time::{Duration, Instant},
};

use node::{
    attest::{AttestError, Attester, FeedSync},
    key::{Doubt, KeyFile},
};
use protocol::{format::Newer, key::AttesterKey, statement::SignError};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};
use store::{AppendSignedError, Store};

use crate::{
    context::Context,
    exit::{CliError, Code, UPGRADE_HINT},
    file,
    network::Reach,
};

/// The environment variable that names a file containing the passphrase.
pub(crate) const PASSPHRASE_FILE: &str = "ASSIZE_PASSPHRASE_FILE";

/// Maximum length of a passphrase in bytes. This is the longest line a terminal accepts.
const PASSPHRASE_BYTES_MAX: usize = 4096;

/// Maximum time to wait for peers before signing.
const SYNC_TIMEOUT: Duration = Duration::from_secs(35);

/// Minimum interval between queries to peers.
const SYNC_INTERVAL: Duration = Duration::from_secs(60);

/// The hint for a key that cannot sign without its passphrase or ssh-agent.
pub(crate) const UNLOCK_HINT: &str = "add the key to ssh-agent with `ssh-add FILE`; for an encrypted key, you can also set `ASSIZE_PASSPHRASE_FILE`";

/// Caches the passphrase so that a command reads it only once. The passphrase file may be a pipe.
static PASSPHRASE: Mutex<Option<Vec<u8>>> = Mutex::new(None);

impl Context {
    /// Returns this machine's key, ready to sign.
    pub(crate) fn unlocked_key(&self) -> Result<KeyFile, CliError> {
        unlock(self.key()?)
    }

    /// Returns an attester that asks the nodes within `reach` for its feed before it signs.
    pub(crate) fn attester(&self, key: KeyFile, reach: Reach) -> Attester {
        let sync = AskPeers { context: self.clone(), reach, last: Mutex::default() };
        Attester { key, sync: Some(Arc::new(sync)) }
    }
}

/// Decrypts a key, unless ssh-agent has it.
pub(crate) fn unlock(key: KeyFile) -> Result<KeyFile, CliError> {
    match key {
        _ if key.is_available() => Ok(key),
        KeyFile::Encrypted { .. } => Ok(key.decrypt(&passphrase(false)?)?),
        _ => Err(CliError::new(Code::Key, format!("ssh-agent does not have {}", key.attester()))
            .hint("add the key with `ssh-add FILE`")),
    }
}

/// Decrypts a key if that is possible without prompting the user.
pub(crate) fn unlock_silently(key: KeyFile) -> Result<KeyFile, CliError> {
    match key {
        KeyFile::Encrypted { .. } if has_passphrase_file() => unlock(key),
        _ => Ok(key),
    }
}

pub(crate) fn has_passphrase_file() -> bool {
    std::env::var_os(PASSPHRASE_FILE).is_some()
}

/// Reads the passphrase from its file or from the terminal. A new passphrase must be typed twice.
pub(crate) fn passphrase(is_new: bool) -> Result<Vec<u8>, CliError> {
    let mut known = PASSPHRASE.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = &*known {
        return Ok(known.clone());
    }
    let ask = |prompt| {
        ask(prompt).map_err(|e| {
            CliError::new(Code::Key, format!("cannot read a passphrase from the terminal: {e}"))
                .hint(format!("set `{PASSPHRASE_FILE}` to the path of a file with the passphrase"))
        })
    };
    let mut line = match std::env::var_os(PASSPHRASE_FILE) {
        Some(path) => file::read(Path::new(&path), PASSPHRASE_BYTES_MAX as u64)?,
        None if is_new => {
            let first = ask("new passphrase: ")?;
            if first != ask("repeat the passphrase: ")? {
                return Err(CliError::new(Code::Key, "the passphrases differ"));
            }
            first
        }
        None => ask("passphrase of the key: ")?,
    };
    line.truncate(line.iter().position(|byte| b"\r\n".contains(byte)).unwrap_or(line.len()));
    Ok(known.insert(line).clone())
}

/// Reads a line from the terminal without echoing it.
fn ask(prompt: &str) -> io::Result<Vec<u8>> {
    let mut terminal = File::options().read(true).write(true).open("/dev/tty")?;
    let before = tcgetattr(&terminal)?;
    let mut hidden = before.clone();
    // Make Ctrl-C end the input instead of killing the process, so that echo is always restored.
    hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.local_modes.insert(LocalModes::ICANON);
    hidden.special_codes[SpecialCodeIndex::VEOL] = before.special_codes[SpecialCodeIndex::VINTR];
    tcsetattr(&terminal, OptionalActions::Now, &hidden)?;
    let mut line = vec![0; PASSPHRASE_BYTES_MAX];
    let len = terminal.write_all(prompt.as_bytes()).and_then(|()| terminal.read(&mut line));
    tcsetattr(&terminal, OptionalActions::Now, &before)?;
    terminal.write_all(b"\n")?;
    line.truncate(len?);
    if line.ends_with(b"\n") { Ok(line) } else { Err(io::ErrorKind::Interrupted.into()) }
}

/// Returns a hint for resolving a signing error.
pub(crate) fn hint(error: &AttestError) -> &'static str {
    match error {
        _ if CliError::from_error(Code::Failed, error).summary().0.contains(Newer::WORDS) => {
            UPGRADE_HINT
        }
        AttestError::LaterHead => {
            "check the clock; if it was wrong, the next signed build resolves this"
        }
        AttestError::Void { .. } => {
            "run `assize key rotate`, then share the new key with the people who trust you"
        }
        AttestError::Doubt(Doubt::UsedElsewhere { .. }) => {
            "if the key was stolen, see `assize key revoke --help`; otherwise, stop the other machine and run `assize attest publish --force`"
        }
        AttestError::Doubt(_) | AttestError::Sync(_) => {
            "run `assize attest publish` when a peer is reachable, or with `--force` if the key has signed nothing that this store lacks"
        }
        AttestError::Append(AppendSignedError::Sign(SignError::Signer(_))) => UNLOCK_HINT,
        AttestError::Append(_) | AttestError::Key(_) | AttestError::Lookup(_) => {
            "run `assize doctor` to check the key and the free disk space"
        }
    }
}

struct AskPeers {
    context: Context,
    reach: Reach,
    /// The time and the result of the last attempt.
    last: Mutex<Option<(Instant, Result<(), String>)>>,
}

impl AskPeers {
    fn ask(&self, store: &Arc<Store>, own: &AttesterKey) -> Result<(), CliError> {
        let (Some(node), _local) = self.context.connect(store, self.reach)? else { return Ok(()) };
        let synced = async {
            while node.status().await?.synced_key != Some(own.to_string()) {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            Ok(())
        };
        // `Context::block_on` cannot be used here: it intercepts Ctrl-C, and a node has its own
        // handler for that signal.
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let result = runtime.block_on(async { tokio::time::timeout(SYNC_TIMEOUT, synced).await });
        result.unwrap_or_else(|_| {
            Err(CliError::new(Code::Failed, "a peer has not sent them in time"))
        })
    }
}

impl FeedSync for AskPeers {
    fn sync(&self, store: &Arc<Store>, own: &AttesterKey) -> Result<(), String> {
        tokio::task::block_in_place(|| {
            let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
            last.take_if(|(time, _)| time.elapsed() >= SYNC_INTERVAL);
            let ask = || {
                let result = self.ask(store, own).map_err(|error| error.summary().0);
                (Instant::now(), result)
            };
            last.get_or_insert_with(ask).1.clone()
        })
    }
}

impl fmt::Debug for AskPeers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AskPeers").field("reach", &self.reach).finish_non_exhaustive()
    }
}

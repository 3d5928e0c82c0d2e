//! Reads the passphrase of this machine's key.

use std::{
    path::Path,
    sync::{Mutex, PoisonError},
};

use report::{
    exit::{CliError, Code},
    file,
};

/// The environment variable that names a file containing the passphrase.
pub(crate) const PASSPHRASE_FILE: &str = "ASSIZE_PASSPHRASE_FILE";

/// Maximum length of a passphrase in bytes. This is the longest line a terminal accepts.
const PASSPHRASE_BYTES_MAX: usize = 4096;

/// Caches the passphrase so that a command reads it only once. The passphrase file may be a pipe.
static PASSPHRASE: Mutex<Option<Vec<u8>>> = Mutex::new(None);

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
        platform::terminal::ask_secret(prompt, PASSPHRASE_BYTES_MAX).map_err(|error| {
            CliError::new(Code::Key, format!("cannot read a passphrase from the terminal: {error}"))
                .hint(format!("set `{PASSPHRASE_FILE}` to the path of a file with the passphrase"))
        })
    };
    let line = match std::env::var_os(PASSPHRASE_FILE) {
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
    Ok(known.insert(line).clone())
}

//! Reads the passphrases of this machine's keys.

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
    let line = match std::env::var_os(PASSPHRASE_FILE) {
        Some(path) => file::read(Path::new(&path), PASSPHRASE_BYTES_MAX as u64)?,
        None => {
            let prompt = if is_new { "new passphrase: " } else { "passphrase of the key: " };
            let hint = format!("set `{PASSPHRASE_FILE}` to the path of a file with the passphrase");
            ask(prompt, is_new, &hint)?
        }
    };
    Ok(known.insert(line).clone())
}

/// Reads the passphrase of an admin's key. It never comes from [`PASSPHRASE_FILE`], which a node
/// can read too.
pub(crate) fn admin_passphrase(is_new: bool) -> Result<Vec<u8>, CliError> {
    static KNOWN: Mutex<Option<Vec<u8>>> = Mutex::new(None);
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);
    if let Some(known) = &*known {
        return Ok(known.clone());
    }

    let prompt = if is_new { "new passphrase: " } else { "passphrase of the admin's key: " };
    let hint = "run the command at a terminal, or add the store's `keys/admin` to ssh-agent";
    Ok(known.insert(ask(prompt, is_new, hint)?).clone())
}

fn ask(prompt: &str, is_new: bool, hint: &str) -> Result<Vec<u8>, CliError> {
    let read = |prompt| {
        platform::terminal::ask_secret(prompt, PASSPHRASE_BYTES_MAX).map_err(|error| {
            CliError::new(Code::Key, format!("cannot read a passphrase from the terminal: {error}"))
                .hint(hint)
        })
    };
    let passphrase = read(prompt)?;
    if is_new && passphrase != read("repeat the passphrase: ")? {
        return Err(CliError::new(Code::Key, "the passphrases differ"));
    }
    Ok(passphrase)
}

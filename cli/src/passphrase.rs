//! Reads the passphrase of this machine's key.

use std::{
    fs::File,
    io::{self, Read as _, Write as _},
    path::Path,
    sync::{Mutex, PoisonError},
};

use report::{
    exit::{CliError, Code},
    file,
};
use rustix::termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr};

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
        ask(prompt).map_err(|e| {
            CliError::new(Code::Key, format!("cannot read a passphrase from the terminal: {e}"))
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

//! Marks the programs about which a command has found a fault. A launcher and the shell's hook do
//! not open the store, and read only these files.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use local::{cache::remove, document};
use protocol::format::Format;
use run::profile::Installed;
use serde::{Deserialize, Serialize};
use tracing::debug;

use crate::install_records::{Fault, FaultKind};

const FORMAT: Format = Format { name: "mark", version: 1 };

/// Maximum size of a mark, in bytes.
const BYTES_MAX: u64 = 1 << 20;

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
struct Mark {
    version: u64,
    fault: Fault,
    /// `true` once a start of the program has shown the fault to a person.
    is_told: bool,
}

fn directory(home: &Path) -> PathBuf {
    home.join("faults")
}

fn path(home: &Path, program: &Installed) -> PathBuf {
    directory(home).join(program.fingerprint())
}

/// Returns `false` if no program has a mark, which is much cheaper than asking for each.
pub fn exist(home: &Path) -> bool {
    fs::read_dir(directory(home)).is_ok_and(|mut files| files.next().is_some())
}

/// A damaged mark must not keep a program from starting. The next command replaces it.
fn read_mark(home: &Path, program: &Installed) -> Option<Mark> {
    let read = || -> io::Result<Option<Mark>> {
        let Some(text) = document::read(&path(home, program), BYTES_MAX)? else { return Ok(None) };
        FORMAT.check_json(&text)?;
        Ok(Some(serde_json::from_str(&text)?))
    };
    read().inspect_err(|error| debug!(%error, "cannot read the mark of a program")).ok()?
}

fn write_mark(home: &Path, program: &Installed, mark: &Mark) -> io::Result<()> {
    fs::create_dir_all(directory(home))?;
    document::write(&path(home, program), &serde_json::to_vec(mark)?)
}

/// Returns the last fault that a command has found in a program, for the command `name`.
pub fn read(home: &Path, name: &str, program: &Installed) -> Option<Fault> {
    Some(Fault { command: name.into(), ..read_mark(home, program)?.fault })
}

/// Like [`read`], but returns each finding only once.
pub fn take_untold(home: &Path, name: &str, program: &Installed) -> Option<Fault> {
    let mut mark = read_mark(home, program).filter(|mark| !mark.is_told)?;
    mark.is_told = true;
    if let Err(error) = write_mark(home, program, &mark) {
        debug!(%error, "cannot record that a fault was shown");
    }
    Some(Fault { command: name.into(), ..mark.fault })
}

/// Replaces the mark of a program. Missing votes alone get none, because they are no sign of a lie.
pub(crate) fn set(home: &Path, program: &Installed, fault: Option<&Fault>) -> io::Result<()> {
    let is_sign =
        |fault: &&Fault| fault.kind != FaultKind::Unaccepted || !fault.dissenters.is_empty();
    let Some(fault) = fault.filter(is_sign) else { return remove(&path(home, program)) };

    let old = read_mark(home, program);
    if old.as_ref().is_some_and(|old| old.fault == *fault) {
        return Ok(());
    }

    // A finding is not new just because a later command can name its builders.
    let is_told = old.is_some_and(|old| {
        old.is_told && (old.fault.kind, old.fault.action) == (fault.kind, fault.action)
    });
    write_mark(home, program, &Mark { version: FORMAT.version, fault: fault.clone(), is_told })
}

//! An installation saves its bill of materials, because its package may later change or vanish.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use bom::bill::Bill;
use eval::Evaluation;
use local::document;
use protocol::format::Format;
use run::profile::Installed;
use serde_json::{Map, Value, json};
use tracing::warn;

use crate::machine::{Found, Machine};

const FORMAT: Format = Format { name: "bill of materials", version: 1 };

/// Maximum size of a saved bill, in bytes.
const BYTES_MAX: u64 = 64 << 20;

/// Returns the bill of a package. `evaluation` must have exactly one root.
pub(crate) fn from_evaluation(evaluation: &Evaluation, release: Option<&Found>) -> Bill {
    let mut root = evaluation.roots[0].clone();
    if let Some(release) = release.map(Found::release) {
        root.name = release.name.clone();
        root.version = Some(release.version.to_string());
    }
    Bill::new(&evaluation.derivations, &root)
}

fn path(machine: &Machine, program: &Installed) -> PathBuf {
    let key = program.fingerprint();
    store::roots::directory(machine.owner_home()).join("bills").join(format!("{key}.json"))
}

pub(super) fn save(machine: &Machine, program: &Installed, bill: &Bill) -> io::Result<()> {
    let path = path(machine, program);
    // A bill that this version of Assize cannot read is replaced.
    if saved(machine, program).is_ok_and(|old| old.as_ref() == Some(bill)) {
        return Ok(());
    }

    if let Some(directory) = path.parent() {
        fs::create_dir_all(directory)?;
    }
    document::write(
        &path,
        json!({ "version": FORMAT.version, "bill": bill }).to_string().as_bytes(),
    )
}

/// Returns the saved bill of a program. A damaged file is logged and counts as missing, but a file
/// in a newer format is an error.
pub(crate) fn saved(machine: &Machine, program: &Installed) -> io::Result<Option<Bill>> {
    let file = read_object(&path(machine, program)).unwrap_or_else(|error| {
        warn!(%error, "cannot read a saved bill of materials");
        None
    });
    let Some(mut file) = file else { return Ok(None) };

    FORMAT
        .check(file.get("version").and_then(Value::as_u64).unwrap_or(1))
        .map_err(io::Error::other)?;

    match serde_json::from_value(file.remove("bill").unwrap_or(Value::Null)) {
        Ok(bill) => Ok(Some(bill)),
        Err(error) => {
            warn!(kind = ?error.classify(), "cannot parse a saved bill of materials");
            Ok(None)
        }
    }
}

fn read_object(path: &Path) -> io::Result<Option<Map<String, Value>>> {
    let Some(text) = document::read(path, BYTES_MAX)? else { return Ok(None) };
    Ok(Some(serde_json::from_str(&text)?))
}

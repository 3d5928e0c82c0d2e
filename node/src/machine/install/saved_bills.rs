//! An installation saves its bill of materials, because its package may later change or vanish.

use std::{fs, io, path::PathBuf};

use bom::bill::Bill;
use eval::Evaluation;
use local::document;
use protocol::format::Format;
use run::profile::Installed;
use serde_json::{Value, json};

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
    store::roots::directory(machine.home()).join("bills").join(format!("{key}.json"))
}

pub(super) fn save(machine: &Machine, program: &Installed, bill: &Bill) -> io::Result<()> {
    let path = path(machine, program);
    if saved(machine, program).is_ok_and(|old| old.as_ref() == Some(bill)) {
        return Ok(());
    }
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    document::write(
        &path,
        json!({ "version": FORMAT.version, "bill": bill }).to_string().as_bytes(),
    )
}

/// A damaged file counts as missing.
pub(crate) fn saved(machine: &Machine, program: &Installed) -> io::Result<Option<Bill>> {
    let text =
        document::read(&path(machine, program), BYTES_MAX).ok().flatten().unwrap_or_default();
    let Ok(Value::Object(mut file)) = serde_json::from_str(&text) else { return Ok(None) };
    FORMAT
        .check(file.get("version").and_then(Value::as_u64).unwrap_or(1))
        .map_err(io::Error::other)?;
    Ok(file.remove("bill").and_then(|bill| serde_json::from_value(bill).ok()))
}

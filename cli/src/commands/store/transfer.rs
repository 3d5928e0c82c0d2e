//! `assize store export` and `assize store import`: move archives between stores in a file.

use std::{collections::BTreeSet, fs::File, io, path::Path};

use protocol::id::{ActionId, NarHash};
use report::{
    exit::{CliError, Code},
    file,
    output::{self, bytes, count},
};
use store::{AddArchiveError, ImportError, Store};

use crate::context::Context;

/// Maximum size of an import, in bytes.
const IMPORT_BYTES_MAX: u64 = 1 << 40;

pub(super) fn export(
    context: &Context,
    store: &Store,
    nars: &BTreeSet<NarHash>,
    actions: &BTreeSet<ActionId>,
    to: &Path,
) -> Result<(), CliError> {
    let failed = |error: store::ExportError| {
        CliError::from_error(Code::Failed, &error).hint("run `assize store ls` to list the outputs")
    };
    let exported =
        context.write_file(to, |file| store.export(nars, actions, file).map_err(failed))?;
    // If the archives were exported to stdout, do not print anything else there.
    if context.json && !file::is_standard(to) {
        let data = serde_json::json!({ "nars": exported.nars, "actions": exported.actions, "bytes": exported.nar_bytes });
        return Ok(output::json("export", &data)?);
    }
    context.tell(&format!(
        "exported {}, {}",
        count(exported.nars, "archive"),
        bytes(exported.nar_bytes)
    ));
    Ok(())
}

pub(super) fn import(context: &Context, store: &Store, file: &Path) -> Result<(), CliError> {
    let imported = if file == Path::new("-") {
        store.import(io::stdin().lock(), IMPORT_BYTES_MAX).map_err(import_error)?
    } else {
        let open = File::open(file).map_err(|error| CliError::unreadable(file, &error))?;
        store.import(open, IMPORT_BYTES_MAX).map_err(import_error)?
    };
    if context.json {
        return Ok(output::json(
            "import",
            &serde_json::json!({
                "nars": imported.nars.iter().map(|nar| nar.hash.to_string()).collect::<Vec<_>>(),
                "actions": imported.actions.iter().map(ToString::to_string).collect::<Vec<_>>(),
            }),
        )?);
    }
    for nar in &imported.nars {
        output::say(&format!("{}  {}", nar.hash, bytes(nar.size)))?;
    }
    Ok(())
}

fn import_error(error: ImportError) -> CliError {
    let (code, hint) = match &error {
        ImportError::ActionHash { .. }
        | ImportError::Nar { source: AddArchiveError::Hash { .. }, .. } => (
            Code::HashMismatch,
            "get a new copy of the file; its valid archives are already in the store",
        ),
        ImportError::Admit(source) | ImportError::Nar { source, .. } if !source.blames_sender() => {
            (Code::Failed, "run `assize doctor` to check the free disk space")
        }
        ImportError::Record(_) => {
            (Code::Failed, "run `assize doctor` to check the free disk space")
        }
        ImportError::Admit(_) => {
            (Code::Failed, "choose a file that `assize store export` or `assize nar dump` wrote")
        }
        ImportError::Action { .. } => (
            Code::Failed,
            "a newer version of Assize may read this action; all other entries are in the store",
        ),
        ImportError::Foreign { .. } | ImportError::Nar { .. } => (
            Code::Failed,
            "export the file again with `assize store export`; the archives before the error are already in the store",
        ),
    };
    CliError::from_error(code, &error).hint(hint)
}

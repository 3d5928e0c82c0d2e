//! The files listed in an in-toto statement (SPEC §12.1).

use protocol::{intoto::OutputFile, nar::Node, output::Outputs};
use sha2::{Digest as _, Sha256};
use store::{GetError, Store};

/// Hashes the regular files in the given outputs. The outputs must be in the store.
pub fn output_files(store: &Store, outputs: &Outputs) -> Result<Vec<OutputFile>, GetError> {
    let mut files = Vec::new();
    for (name, output) in outputs {
        store.check_nar(&output.nar)?;
        let archive = store.open_nar(&output.nar)?;
        for (path, id) in archive.index().walk(archive.bytes()) {
            if let Node::File { .. } = archive.index().node_of(id)
                && let Some(content) = archive.index().content(id, archive.bytes())
                && let Ok(path) = String::from_utf8(path)
            {
                let sha256 = Sha256::digest(content).into();
                files.push(OutputFile { name: format!("{name}/{path}"), sha256 });
            }
        }
    }
    Ok(files)
}

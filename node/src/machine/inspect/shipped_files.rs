//! Hashes the programs in the output that a bill of materials describes.

use std::sync::Arc;

use bom::document::ShippedFile;
use data_encoding::HEXLOWER;
use eval::{Evaluation, Root};
use protocol::output::Output;
use run::program;
use sha2::{Digest as _, Sha256};
use store::{Archive, Store};

use super::bills::{Shipment, Subject};
use crate::{
    archives,
    machine::{Call, Error, Result},
};

/// Returns the programs in the output, or all its files if it has no program. Downloads an accepted
/// output, but builds nothing. Returns `None` if the output is unknown or unavailable.
pub fn find(call: &Call, subject: &Subject) -> Result<Option<Vec<ShippedFile>>> {
    let archive = match open(call, &subject.shipment) {
        Ok(Some(archive)) => archive,
        Err(Error::Interrupted) => return Err(Error::Interrupted),
        // The rest of the bill needs neither votes nor a download.
        Ok(None) | Err(_) => return Ok(None),
    };
    let main = match &subject.shipment {
        Shipment::Program { path, .. } => Some(path.clone()),
        Shipment::Release { root, .. } | Shipment::Package { root, .. } => {
            root.main.clone().or_else(|| program::guess(&archive, &subject.bill.package.name))
        }
    };
    let executables = program::executables(&archive);
    let is_program = |(path, content): &(String, &[u8])| {
        content.starts_with(b"\0asm") || executables.contains(path) || main.as_ref() == Some(path)
    };
    let mut files = Vec::from_iter(archives::files(&archive));
    if files.iter().any(is_program) {
        files.retain(is_program);
    }
    let is_alone = files.len() == 1;
    let hash = |(path, content): (String, &[u8])| ShippedFile {
        is_main: is_alone || main.as_ref() == Some(&path),
        sha256: HEXLOWER.encode(&Sha256::digest(content)),
        path,
    };
    Ok(Some(files.into_iter().map(hash).collect()))
}

fn open(call: &Call, shipment: &Shipment) -> Result<Option<Archive>> {
    let store = &call.machine.store()?;
    let output = match shipment {
        Shipment::Program { nar, .. } => {
            store.check_nar(nar)?;
            return Ok(Some(store.open_nar(nar)?));
        }
        Shipment::Release { found, .. } => {
            found.file.iter().try_for_each(|file| file.add_output(store))?;
            Some(found.package()?.output)
        }
        Shipment::Package { root, evaluation } => known_output(call, store, root, evaluation)?,
    };
    output.map(|output| call.published_archive(store, output)).transpose()
}

fn known_output(
    call: &Call,
    store: &Arc<Store>,
    root: &Root,
    evaluation: &Evaluation,
) -> Result<Option<Output>> {
    call.load_votes(store)?;
    let trust = call.judgement(store, None)?;
    let resolution = trust.resolve(&evaluation.derivations, &[root.derivation].into())?;
    let outputs =
        resolution.nodes.iter().find(|node| node.root).and_then(|node| node.state.outputs());
    Ok(outputs.and_then(|outputs| program::choose_output(outputs, root.output.as_ref())).copied())
}

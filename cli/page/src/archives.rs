//! The archives in memory.

use std::{collections::BTreeMap, sync::Arc};

use protocol::{
    action::FetchAction,
    id::NarHash,
    nar::{Node, NodeId, WriteError, Writer},
    output::Output,
    sri::Algorithm,
};
use sandbox::vfs::{Archive, OwnedArchive};
use sha2::{Digest as _, Sha256, Sha512};

use crate::Result;

/// Total size above which archives are dropped unless they are needed. The module has 4 GiB.
const KEPT_BYTES_MAX: usize = 512 << 20;

#[derive(Default)]
pub struct Archives(BTreeMap<NarHash, Arc<OwnedArchive>>);

impl Archives {
    /// Adds an archive, after comparing its hash with `expected`.
    pub fn add(&mut self, bytes: Vec<u8>, expected: Option<NarHash>) -> Result<Output> {
        let output = Output { nar: NarHash::from_archive(&bytes), size: bytes.len() as u64 };
        if expected.is_some_and(|expected| expected != output.nar) {
            return Err(format!("its hash is {}", output.nar).into());
        }
        self.0.insert(output.nar, Arc::new(OwnedArchive::new(bytes)?));
        Ok(output)
    }

    pub fn get(&self, nar: &NarHash) -> Result<Arc<dyn Archive>> {
        Ok(self.0.get(nar).ok_or_else(|| format!("{nar} is not loaded"))?.clone())
    }

    /// Makes room for some archives, and returns those that are missing.
    pub fn prepare(&mut self, mut needed: Vec<NarHash>) -> Vec<NarHash> {
        if self.0.values().map(|archive| archive.bytes().len()).sum::<usize>() > KEPT_BYTES_MAX {
            self.0.retain(|nar, _| needed.contains(nar));
        }
        needed.retain(|nar| !self.0.contains_key(nar));
        needed
    }
}

/// Returns the path and the content of each regular file.
pub fn files(archive: &dyn Archive) -> impl Iterator<Item = (String, &[u8])> {
    let index = archive.index();
    let bytes = archive.bytes();
    let nodes = index.walk(bytes).into_iter();
    nodes
        .filter(|(_, id)| matches!(index.node_of(*id), Node::File { .. }))
        .filter_map(|(path, id)| Some((String::from_utf8(path).ok()?, index.content(id, bytes)?)))
}

/// Returns a copy of an archive in which one file has another content.
pub fn replace(archive: &dyn Archive, path: &str, content: &[u8]) -> Result<Vec<u8>> {
    // The depth of an archive is limited.
    fn copy(
        from: &dyn Archive,
        id: NodeId,
        replaced: NodeId,
        new_content: &[u8],
        to: &mut Writer<Vec<u8>>,
    ) -> Result<(), WriteError> {
        let index = from.index();
        let bytes = from.bytes();
        let content =
            if id == replaced { new_content } else { index.content(id, bytes).unwrap_or_default() };
        match index.node_of(id) {
            Node::File { executable, .. } => to.file(executable, content.len() as u64, content),
            Node::Symlink { .. } => to.symlink(content),
            Node::Directory(children) => {
                to.directory()?;
                for child in index.children(children) {
                    to.entry(index.name(*child, bytes))?;
                    copy(from, *child, replaced, new_content, to)?;
                }
                to.end()
            }
        }
    }
    let id = archive
        .index()
        .lookup(path.as_bytes(), archive.bytes())
        .ok_or("the file does not exist")?;
    let mut writer = Writer::new(Vec::new());
    copy(archive, NodeId::ROOT, id, content, &mut writer)?;
    Ok(writer.finish()?)
}

/// Checks that an archive is the output of a fetch (SPEC §16).
pub fn check_fetch(archive: &dyn Archive, fetch: &FetchAction) -> Result<()> {
    let content = archive.index().content(NodeId::ROOT, archive.bytes()).unwrap_or_default();
    let digest = match fetch.sri.algorithm() {
        Algorithm::Sha256 => Sha256::digest(content).to_vec(),
        Algorithm::Sha512 => Sha512::digest(content).to_vec(),
        Algorithm::Blake3 => blake3::hash(content).as_bytes().to_vec(),
        Algorithm::GoModule => return Err("a browser cannot check the hash of a Go module".into()),
    };
    match archive.index().node_of(NodeId::ROOT) {
        Node::File { executable, .. }
            if executable == fetch.executable && digest == fetch.sri.digest() =>
        {
            Ok(())
        }
        _ => Err(format!("it is not a file with the hash {}", fetch.sri).into()),
    }
}

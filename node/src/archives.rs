//! Reads the files in an archive.

use protocol::nar::Node;
use store::Archive;

/// Returns the path and the content of each regular file in an archive.
pub(crate) fn files(archive: &Archive) -> impl Iterator<Item = (String, &[u8])> {
    let index = archive.index();
    index.walk(archive.bytes()).into_iter().filter_map(|(path, id)| {
        let Node::File { .. } = index.node_of(id) else { return None };
        Some((String::from_utf8_lossy(&path).into(), index.content(id, archive.bytes())?))
    })
}

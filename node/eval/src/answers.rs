//! Answers an evaluation's questions about archives, and saves the answers.
//!
//! All stores of a user share the answers. One that rests on votes begins with the hash of its
//! archive, and the result of the evaluation lists that hash. The caller must check that its own
//! store and policy give the same one.

use std::{
    fs,
    io::{self, Read as _, Write as _},
    path::{Path, PathBuf},
};

use cargo_plan::Outline;
use protocol::{
    id::{DerivationId, NarHash},
    name::Name,
    nar::{Index, Node, NodeId},
};
use serde::{Deserialize, Serialize};

use super::{About, Question, Root};

/// Maximum length of a file that is read, and total length of the paths in a tree, in bytes.
const BYTES_MAX: usize = 32 << 20;

/// Length of the text of a NAR hash, in bytes.
pub(super) const HASH_BYTES: usize = 56;

/// An output that an evaluation has read.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct OutputUse {
    pub derivation: DerivationId,
    pub output: Name,
    pub(super) question: Question,
    /// The archive, if the answer rests on votes.
    pub voted: Option<NarHash>,
}

/// A question about an output that has no saved answer.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct OpenQuestion {
    pub(super) derivation: DerivationId,
    pub(super) output: Name,
    pub(super) question: Question,
}

impl OpenQuestion {
    /// Returns the root with which an incomplete evaluation asks for the answer.
    pub(super) fn into_root(self) -> Root {
        Root {
            attribute: String::new(),
            derivation: self.derivation,
            name: Name::unknown(),
            output: Some(self.output),
            main: None,
            access: [].into(),
            description: None,
            version: None,
            about: About::default(),
            question: Some(self.question),
        }
    }
}

impl OutputUse {
    /// Removes the answer, so that the next evaluation asks again.
    pub fn forget(&self, directory: &Path) -> io::Result<()> {
        local::cache::remove(&self.question.path(directory, &self.derivation, &self.output))
    }

    /// Returns `true` unless the answer rests on votes, and has been removed or replaced.
    pub(super) fn is_current(&self, directory: &Path) -> bool {
        let path = self.question.path(directory, &self.derivation, &self.output);
        let mut start = [0; HASH_BYTES];
        self.voted.is_none()
            || fs::File::open(path).and_then(|mut file| file.read_exact(&mut start)).is_ok()
                && voted_archive(&start) == self.voted
    }
}

/// Returns the hash with which a saved answer begins if it rests on votes.
pub(super) fn voted_archive(answer: &[u8]) -> Option<NarHash> {
    str::from_utf8(answer.get(..HASH_BYTES)?).ok()?.parse().ok()
}

impl Question {
    /// Returns the answer as JSON.
    pub(super) fn answer(&self, index: &Index, archive: &[u8]) -> Vec<u8> {
        fn json(answer: Result<impl Serialize, String>) -> Vec<u8> {
            serde_json::to_vec(&answer).expect("an answer has only strings as keys")
        }
        match self {
            Self::Outline => {
                json(Outline::of_archive(index, archive).map_err(|error| error.to_string()))
            }
            Self::Files => json(files(index, archive)),
            Self::Text(path) => json(text(index, archive, path)),
        }
    }

    /// Returns the file for the answer about an output.
    pub(super) fn path(
        &self,
        directory: &Path,
        derivation: &DerivationId,
        output: &Name,
    ) -> PathBuf {
        // The outlines of earlier releases lack some files.
        let version = if *self == Self::Outline { " 4" } else { "" };
        let key = format!("{derivation} {output} {self:?}{version}");
        directory.join(blake3::hash(key.as_bytes()).to_hex().as_str())
    }
}

fn files(index: &Index, archive: &[u8]) -> Result<Vec<String>, String> {
    let mut files = Vec::new();
    let mut room = BYTES_MAX;
    let mut pending = vec![(String::new(), NodeId::ROOT)];
    while let Some((path, id)) = pending.pop() {
        let Node::Directory(children) = index.node_of(id) else {
            files.extend(path.get(1..).map(String::from));
            continue;
        };
        for child in index.children(children) {
            let path = format!("{path}/{}", String::from_utf8_lossy(index.name(*child, archive)));
            let left = room.checked_sub(path.len());
            room = left.ok_or_else(|| format!("the paths exceed {BYTES_MAX} bytes"))?;
            pending.push((path, *child));
        }
    }
    files.sort_unstable();
    Ok(files)
}

fn text<'a>(
    index: &Index,
    archive: &'a [u8],
    path: &str,
) -> Result<std::borrow::Cow<'a, str>, String> {
    let is_file = |id: &NodeId| matches!(index.node_of(*id), Node::File { .. });
    let file = index.lookup(path.as_bytes(), archive).filter(is_file);
    match file.and_then(|id| index.content(id, archive)) {
        None => Err(format!("there is no file `{path}`")),
        Some(bytes) if bytes.len() > BYTES_MAX => {
            Err(format!("`{path}` exceeds {BYTES_MAX} bytes"))
        }
        Some(bytes) => {
            protocol::text::decode_data(bytes).map_err(|_| format!("`{path}` is not UTF-8"))
        }
    }
}

/// Saves the answer for a root of an incomplete evaluation in [`super::Request::outlines`].
pub fn save_answer(directory: &Path, root: &Root, archive: &store::Archive) -> io::Result<()> {
    save_voted_answer(directory, root, archive, None)
}

/// Like [`save_answer`]. `voted` is the hash of the archive, unless local builds alone led to it.
pub fn save_voted_answer(
    directory: &Path,
    root: &Root,
    archive: &store::Archive,
    voted: Option<NarHash>,
) -> io::Result<()> {
    let (Some(question), Some(output)) = (&root.question, &root.output) else { return Ok(()) };
    fs::create_dir_all(directory)?;
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    if let Some(nar) = voted {
        write!(file, "{nar}")?;
    }
    file.write_all(&question.answer(archive.index(), archive.bytes()))?;
    platform::files::replace(file, question.path(directory, &root.derivation, output))?;
    Ok(())
}

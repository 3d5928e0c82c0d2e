//! Lists the inputs of a build that are neither source text, toolchain nor locked dependency.
//!
//! A foreign build file can call any input a tool, so only hashes count. The toolchain is all that
//! Assize's own package sets contain or pin.

use std::{
    collections::{BTreeMap, BTreeSet},
    io::Read as _,
    path::{Path, PathBuf},
};

use data_encoding::{BASE64_NOPAD, HEXLOWER};
use eval::{FileUse, Request};
use flate2::read::GzDecoder;
use local::tree::{Packed, Tree};
use protocol::{
    derivation::{Fetch, Input},
    id::DerivationId,
    location::Location,
};
use serde::Serialize;

use super::{counterpart::MODULE_START, graph::Graph, sha256, subject::is_packed};
use crate::{
    archives::files,
    machine::{Call, Result},
};

/// The names of lock files, apart from those of pip.
const LOCK_FILES: [&str; 8] = [
    "Cargo.lock",
    "go.sum",
    "npm-shrinkwrap.json",
    "package-lock.json",
    "pnpm-lock.yaml",
    "poetry.lock",
    "uv.lock",
    "yarn.lock",
];

/// Minimum length of a hash in a text, which is that of a commit.
const HASH_CHARS_MIN: usize = 40;

/// Maximum size of an unpacked crate that is searched for its lock file, in bytes.
const CRATE_BYTES_MAX: u64 = 64 << 20;

/// The beginning of the key under which an evaluation has the files of a commit.
const COMMIT_KEY: &str = "@@git-";

/// An input that a reviewer of the source cannot read.
#[derive(Serialize, PartialEq, Eq, PartialOrd, Ord)]
pub struct OpaqueInput {
    pub kind: InputKind,
    /// A path in the source, or the location of a download.
    pub name: String,
    pub hash: String,
}

/// The kinds that can contain code come first.
#[derive(Serialize, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[serde(rename_all = "camelCase")]
pub enum InputKind {
    Download,
    Module,
    Object,
    Archive,
    /// Any other file that is not text.
    Data,
}

impl InputKind {
    /// Returns `None` for a text.
    pub(super) fn from_content(content: &[u8]) -> Option<Self> {
        let has = |name: &[u8]| content.windows(name.len()).any(|window| window == name);
        if !content.contains(&0) {
            None
        } else if content.starts_with(MODULE_START) {
            Some(if has(b"\x07linking") { Self::Object } else { Self::Module })
        } else if content.starts_with(b"BC\xc0\xde") || content.starts_with(b"\x7fELF") {
            Some(Self::Object)
        } else if content.starts_with(b"!<arch>") || is_packed(content) {
            Some(Self::Archive)
        } else {
            Some(Self::Data)
        }
    }
}

/// The hashes that some texts mention, in hexadecimal or in base64.
#[derive(Default)]
struct Hashes(BTreeSet<Vec<u8>>);

impl Hashes {
    fn add(&mut self, text: &[u8]) {
        let words = text.split(|byte| !byte.is_ascii_alphanumeric() && !b"+/".contains(byte));
        self.0.extend(words.filter(|word| word.len() >= HASH_CHARS_MIN).map(Vec::from));
    }

    fn has(&self, hash: &str) -> bool {
        self.0.contains(hash.as_bytes())
    }

    fn pins(&self, fetch: &Fetch) -> bool {
        [HEXLOWER, BASE64_NOPAD]
            .iter()
            .any(|encoding| self.has(&encoding.encode(fetch.sri.digest())))
    }
}

/// The inputs of one derivation and its dependencies.
#[derive(Default)]
pub(super) struct Inputs {
    pub(super) opaque: BTreeSet<OpaqueInput>,
    /// The fetches among the opaque inputs.
    pub(super) downloads: BTreeSet<DerivationId>,
    /// The SHA-256 of each text in the source.
    pub(super) texts: BTreeSet<String>,
    locked: Hashes,
}

impl Inputs {
    pub(super) fn find(call: &Call, request: &Request, graph: &Graph<'_>) -> Result<Self> {
        let mut inputs = Self::default();
        let commits = inputs.add_sources(request, graph)?;
        inputs.add_imports(request, graph);
        let mut fetches = BTreeMap::from_iter(graph.fetches());
        fetches.retain(|_, fetch| !inputs.is_locked(fetch));
        // The lock file in a tool's crate, such as that of wasm-bindgen, pins its dependencies.
        for (id, _) in fetches.iter().filter(|(_, fetch)| has_location(fetch, "crate")) {
            inputs.locked.add(&unpacked_crate(graph, id));
        }
        fetches.retain(|_, fetch| !inputs.is_locked(fetch));
        inputs.remove_toolchain(call, &mut fetches)?;
        for (id, fetch) in fetches {
            let name = crate::machine::prebuilt::locations(fetch);
            inputs.opaque.insert(OpaqueInput {
                kind: InputKind::Download,
                name,
                hash: fetch.sri.to_string(),
            });
            inputs.downloads.insert(id);
        }
        for hash in commits.into_iter().filter(|commit| !inputs.locked.has(commit)) {
            inputs.opaque.insert(OpaqueInput {
                kind: InputKind::Download,
                name: "a Git commit".into(),
                hash,
            });
        }
        Ok(inputs)
    }

    fn is_locked(&self, fetch: &Fetch) -> bool {
        ["crate", "go", "npm", "pypi"].iter().any(|kind| has_location(fetch, kind))
            && self.locked.pins(fetch)
    }

    fn add_file(&mut self, path: &Path, content: &[u8]) {
        let hash = sha256(content);
        if let Some(kind) = InputKind::from_content(content) {
            let name = platform::paths::with_slashes(path).display().to_string();
            self.opaque.insert(OpaqueInput { kind, name, hash });
            return;
        }
        if is_lock_file(&path.file_name().unwrap_or_default().to_string_lossy()) {
            self.locked.add(content);
        }
        self.texts.insert(hash);
    }

    /// Returns the commits whose files are inputs.
    fn add_sources(&mut self, request: &Request, graph: &Graph<'_>) -> Result<Vec<String>> {
        let used = BTreeSet::from_iter(graph.builds().flat_map(|build| build.inputs.values()));
        let mut commits = Vec::new();
        for source in &graph.evaluation.sources {
            let is_input = used.contains(&Input::Nar(source.hash));
            let top = project_path(request, &source.path);
            let set = request.sets.iter().find(|(_, directory)| source.path == **directory);
            if let Some(commit) = set.and_then(|(key, _)| key.strip_prefix(COMMIT_KEY)) {
                commits.extend(is_input.then(|| commit.to_owned()));
                continue;
            }
            let archive = graph.store.open_nar(&source.hash)?;
            for (inside, content) in files(&archive) {
                let path = if inside.is_empty() { top.clone() } else { top.join(inside) };
                if is_input || !content.contains(&0) {
                    self.add_file(&path, content);
                }
            }
        }
        Ok(commits)
    }

    fn add_imports(&mut self, request: &Request, graph: &Graph<'_>) {
        for used in &graph.evaluation.uses {
            if let FileUse::Import { path, .. } = used
                && let Ok(content) = request.read(path)
            {
                self.add_file(path, &content);
            }
        }
    }

    fn remove_toolchain(
        &mut self,
        call: &Call,
        fetches: &mut BTreeMap<DerivationId, &Fetch>,
    ) -> Result<()> {
        for set in call.machine.own_sets() {
            if fetches.is_empty() && self.opaque.is_empty() {
                break;
            }
            let Tree { path, .. } = set?;
            let packed = Packed::from_path(call.machine.cache(), &path, &[])?;
            let mut pinned = Hashes::default();
            for (_, content) in files(&packed.archive) {
                if content.contains(&0) {
                    let hash = sha256(content);
                    self.opaque.retain(|input| input.hash != hash);
                } else {
                    pinned.add(content);
                }
            }
            fetches.retain(|_, fetch| !pinned.pins(fetch));
        }
        Ok(())
    }
}

fn is_lock_file(name: &str) -> bool {
    let is_between = |start, end| name.starts_with(start) && name.ends_with(end);
    LOCK_FILES.contains(&name)
        || is_between("pylock", ".toml")
        || is_between("requirements", ".txt")
}

fn has_location(fetch: &Fetch, kind: &str) -> bool {
    let mut locations = fetch.locations.iter().flat_map(|text| text.parse::<Location>());
    locations.any(|location| location.kind() == kind)
}

/// Returns the path that a build file would write for a file on this machine.
fn project_path(request: &Request, file: &Path) -> PathBuf {
    let in_set = |(key, directory): (&String, &PathBuf)| {
        Some(Path::new(key).join(file.strip_prefix(directory).ok()?))
    };
    let in_project = || file.trim_prefix(&request.root).into();
    request.sets.iter().find_map(in_set).unwrap_or_else(in_project)
}

/// Returns the tar archive of a fetched crate, or nothing if the store lacks it.
fn unpacked_crate(graph: &Graph<'_>, id: &DerivationId) -> Vec<u8> {
    let mut tar = Vec::new();
    for archive in graph.outputs(id) {
        for (_, content) in files(&archive) {
            // Fewer hashes only make the list longer.
            let _ = GzDecoder::new(content).take(CRATE_BYTES_MAX).read_to_end(&mut tar);
        }
    }
    tar
}

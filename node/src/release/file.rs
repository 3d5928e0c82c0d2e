//! Release files (SPEC §12.2): a release with its sources, its output and the votes for it.

use std::{
    fs,
    io::{self, Read as _, Write},
    path::Path,
};

use data_encoding::HEXLOWER;
use local::{
    cache::Cache,
    source,
    tree::{self, Tree},
};
use protocol::{
    evidence::{self, Evidence, EvidenceError},
    format::Format,
    nar::Node,
    output::Output,
    statement::Body,
};
use run::program;
use sha2::{Digest as _, Sha256};
use store::{Archive, Store};
use tempfile::TempDir;
use trust::release::Published;

const FORMAT: Format = Format { name: "release", version: 1 };

const SUMS: &str = "SHA256SUMS";
const EVIDENCE: &str = "evidence";
const OUTPUT: &str = "output";
const SOURCE: &str = "source";

/// Maximum size of a release file in bytes.
const FILE_BYTES_MAX: u64 = 2 << 30;

/// Maximum size of the evidence in bytes. This is enough for 200,000 votes.
const EVIDENCE_BYTES_MAX: usize = 64 << 20;

/// The reason why a release file is refused.
#[derive(Debug, thiserror::Error)]
pub enum ReleaseFileError {
    #[error(transparent)]
    Io(#[from] io::Error),
    #[error("it is not a complete release file of at most {FILE_BYTES_MAX} bytes")]
    Format,
    #[error(transparent)]
    Evidence(#[from] EvidenceError),
    #[error("`{0}` does not match the signed release")]
    Mismatch(&'static str),
}

/// A release file whose signatures are valid. The signers are not necessarily in the roster.
pub struct ReleaseFile {
    pub published: Published,
    pub evidence: Vec<Evidence>,
    output: Output,
    archive: Archive,
    scratch: TempDir,
}

impl ReleaseFile {
    /// Writes a release file. `evidence` is an evidence file that begins with the release.
    pub fn write(
        cache: &Cache,
        evidence: &[u8],
        source: &Tree,
        output: &Archive,
        to: impl Write,
    ) -> io::Result<()> {
        let scratch = tree::scratch(cache)?;
        let path = |name| scratch.path().join(name);
        fs::write(path(SUMS), sums(output, OUTPUT))?;
        fs::write(path(EVIDENCE), evidence)?;
        tree::unpack(output, &path(OUTPUT))?;
        tree::copy(cache, &source.path, &[], &path(SOURCE))?;
        store::pack(scratch.path(), &[], to).map(drop).map_err(io::Error::other)
    }

    /// Reads a release file, and checks its signatures.
    pub fn read(cache: &Cache, from: fs::File) -> Result<Self, ReleaseFileError> {
        let scratch = tree::scratch(cache)?;
        // Work on a copy, which nobody can change between the checks.
        let copy = scratch.path().join("file");
        io::copy(&mut from.take(FILE_BYTES_MAX), &mut fs::File::create(&copy)?)?;
        let archive = Archive::open(&copy).map_err(|_| ReleaseFileError::Format)?;
        FORMAT
            .check_label(program::read(&archive, "version").unwrap_or_default())
            .map_err(io::Error::from)?;
        let items = program::read(&archive, EVIDENCE).filter(|it| it.len() <= EVIDENCE_BYTES_MAX);
        let mut verify = attest::verifier();
        let items = evidence::read(items.ok_or(ReleaseFileError::Format)?)?;
        let evidence =
            items.map(|item| item.and_then(&mut verify)).collect::<Result<Vec<_>, _>>()?;
        let (published, output) = first_release(&evidence).ok_or(ReleaseFileError::Format)?;
        Ok(Self { published, evidence, output, archive, scratch })
    }

    /// Checks the files against the release, and returns the source tree. This can be expensive,
    /// so check the publisher first.
    pub fn unpack(&self, cache: &Cache) -> Result<Tree, ReleaseFileError> {
        let top = self.scratch.path().join("top");
        tree::unpack(&self.archive, &top)?;
        if fs::read_dir(&top)?.count() != [SUMS, EVIDENCE, OUTPUT, SOURCE].len() {
            return Err(ReleaseFileError::Format);
        }
        for (name, signed) in [(OUTPUT, self.output), (SOURCE, self.published.release.source)] {
            if top.join(name).is_symlink() || tree::measure(&top.join(name))? != signed {
                return Err(ReleaseFileError::Mismatch(name));
            }
        }
        if program::read(&self.archive, SUMS) != Some(self.sums().as_bytes()) {
            return Err(ReleaseFileError::Mismatch(SUMS));
        }
        Ok(Tree::create(cache, |to| platform::files::rename(top.join(SOURCE), to))?)
    }

    /// Returns the SHA-256 of each file in the output, in the format of `sha256sum`.
    pub fn sums(&self) -> String {
        sums(&self.archive, "")
    }

    /// Adds the output to a store, after [`ReleaseFile::unpack`].
    pub fn add_output(&self, store: &Store) -> Result<(), source::SourceError> {
        source::add(store, &self.scratch.path().join("top").join(OUTPUT), &[], self.output.nar)
    }
}

fn first_release(evidence: &[Evidence]) -> Option<(Published, Output)> {
    let Evidence::Statement(signed) = evidence.first()? else { return None };
    let Body::Release(release) = &signed.statement().body else { return None };
    let output = release.package.as_ref()?.output;
    Some((Published { signed: signed.clone(), release: (**release).clone() }, output))
}

/// Lists the files of the output. `top` is the path of `archive` in the release file.
fn sums(archive: &Archive, top: &str) -> String {
    let mut lines = Vec::new();
    for (path, id) in archive.index().walk(archive.bytes()) {
        let Ok(path) = String::from_utf8(path) else { continue };
        let path = format!("{top}/{path}").trim_matches('/').to_owned();
        if let Node::File { .. } = archive.index().node_of(id)
            && Path::new(&path).starts_with(OUTPUT)
            && path.chars().all(|c| matches!(c, ' '..='~') && c != '\\')
            && let Some(content) = archive.index().content(id, archive.bytes())
        {
            lines.push((path, HEXLOWER.encode(&Sha256::digest(content))));
        }
    }
    lines.sort();
    lines.iter().map(|(path, hash)| format!("{hash}  {path}\n")).collect()
}

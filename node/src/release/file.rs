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
    tree::{self, Packed, Tree},
};
use protocol::{
    evidence::{self, Evidence, EvidenceError},
    format::Format,
    nar::{Node, NodeId},
    output::Output,
    statement::Body,
};
use run::program;
use sha2::{Digest as _, Sha256};
use store::{Archive, Assembly, Store};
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
    _scratch: TempDir,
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
        tree::check_files(output)?;
        let sums = sums(output, OUTPUT);
        let source = Packed::from_path(cache, &source.path, &[])?;
        let mut all = Assembly::default();
        all.add(SUMS, Assembly::file(sums.as_bytes()))?;
        all.add(EVIDENCE, Assembly::file(evidence))?;
        all.add(OUTPUT, output.into())?;
        all.add(SOURCE, Assembly::from(&source.archive))?;
        all.write(&[], to).map(drop)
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
        let items =
            program::read(&archive, EVIDENCE).filter(|bytes| bytes.len() <= EVIDENCE_BYTES_MAX);
        let mut verify = attest::verifier();
        let items = evidence::read(items.ok_or(ReleaseFileError::Format)?)?;
        let evidence =
            items.map(|item| item.and_then(&mut verify)).collect::<Result<Vec<_>, _>>()?;
        let (published, output) = first_release(&evidence).ok_or(ReleaseFileError::Format)?;
        Ok(Self { published, evidence, output, archive, _scratch: scratch })
    }

    /// Checks the files against the release, and returns the source tree. This can be expensive,
    /// so check the publisher first.
    pub fn unpack(&self, cache: &Cache) -> Result<Tree, ReleaseFileError> {
        tree::check_files(&self.archive)?;
        let top = self.archive.index().node_of(NodeId::ROOT);
        if !matches!(top, Node::Directory(entries) if entries.len() == [SUMS, EVIDENCE, OUTPUT, SOURCE].len())
        {
            return Err(ReleaseFileError::Format);
        }
        for (name, signed) in [(OUTPUT, self.output), (SOURCE, self.published.release.source)] {
            let part = self.part(name)?;
            if matches!(part, Assembly::Symlink(_)) || part.write(&[], io::sink())? != signed {
                return Err(ReleaseFileError::Mismatch(name));
            }
        }
        if program::read(&self.archive, SUMS) != Some(self.sums().as_bytes()) {
            return Err(ReleaseFileError::Mismatch(SUMS));
        }
        Ok(Tree::assemble(cache, &self.part(SOURCE)?)?)
    }

    fn part(&self, name: &str) -> io::Result<Assembly<'_>> {
        Assembly::part(&self.archive, name.as_bytes())
            .ok_or_else(|| io::Error::other(format!("`{name}` is missing")))
    }

    /// Returns the SHA-256 of each file in the output, in the format of `sha256sum`.
    pub fn sums(&self) -> String {
        sums(&self.archive, "")
    }

    /// Adds the output to a store, after [`ReleaseFile::unpack`].
    pub fn add_output(&self, store: &Store) -> Result<(), source::SourceError> {
        let mut file = store.temp().map_err(source::SourceError::Temp)?;
        self.part(OUTPUT)
            .and_then(|part| part.write(&[], &mut file))
            .map_err(source::SourceError::Temp)?;
        let added = store.add_archive_file(file, Some(self.output.nar));
        added
            .map(drop)
            .map_err(|source| source::SourceError::AddArchive { path: OUTPUT.into(), source })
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
            && path.chars().all(|letter| matches!(letter, ' '..='~') && letter != '\\')
            && let Some(content) = archive.index().content(id, archive.bytes())
        {
            lines.push((path, HEXLOWER.encode(&Sha256::digest(content))));
        }
    }
    lines.sort();
    lines.iter().map(|(path, hash)| format!("{hash}  {path}\n")).collect()
}

//! Checks that a foreign source gives a file.
//!
//! The source is evaluated like a release: its names cannot relax the policy, and the setting
//! `share` does not apply to it.

use std::{
    cmp::Reverse,
    path::{Path, PathBuf},
    sync::Arc,
};

use eval::{Evaluation, Mode, Request};
use fetch::internal::git;
use local::tree::{Packed, Tree};
use platform::paths::Real as _;
use protocol::{name::Name, output::Output};
use sha2::{Digest as _, Sha256};
use store::{Assembly, Store};

use crate::{
    machine::{
        BuildOptions, Call, Error, PackageError, Project, ProjectError, RequestedOutput, Result,
        label,
        notice::Notice,
        project::locating::foreign_root,
        purpose::{Authorship, Purpose},
        requested_outputs,
        votes::producers::files,
    },
    release::{self, Judged},
    sets::{self, Origin, Pins},
};

/// The publisher in the names of the source's derivations.
const PUBLISHER: &str = "foreign";

pub enum Source {
    Directory(PathBuf),
    Git { url: String, revision: String },
}

/// A file, and the source that is claimed to give it.
pub struct Check<'c> {
    pub path: &'c Path,
    pub content: &'c [u8],
    pub source: Source,
    /// The directory of the project in the source.
    pub inside: &'c Path,
    pub attribute: Option<&'c str>,
    /// Let the source name repositories that only this user can read.
    pub reads_private_git: bool,
}

/// The result of [`check`]. The caller compares the contents.
pub struct Checked {
    /// The directory, or the address with its commit.
    pub source: String,
    pub output: RequestedOutput,
    /// The path and the content of the file in that output which corresponds to the checked one.
    pub path: String,
    pub content: Vec<u8>,
    pub judged: Judged,
}

pub fn sha256(content: &[u8]) -> String {
    data_encoding::HEXLOWER.encode(&Sha256::digest(content))
}

/// Gets the outputs of a source, from votes or by building them, and finds the file in them.
pub fn check(call: &Call, check: &Check<'_>) -> Result<Checked> {
    let publisher = Name::new(PUBLISHER).expect("the name is valid");
    let call = call.with_purpose(Purpose::Build).with(|request| {
        request.authorship = match check.reads_private_git {
            true => Authorship::Confidant(publisher),
            false => Authorship::Foreign(publisher),
        };
    });
    let (root, source) = open(&call, check)?;
    // Without `root`, a symlink as the build file would choose the directory that it can read.
    let project = Project { root: Some(root.clone()), ..Project::at(&root) };
    let mut request =
        call.request(&project, Some(pins(&call, &root)?), check.attribute, Mode::Build)?;
    let store = call.machine.store()?;
    let evaluation = evaluate(&call, &store, &mut request, check.content)?;
    let options =
        BuildOptions { no_substitute: call.request.reading.no_substitute, ..Default::default() };
    let realised = call.build(&store, foreign_root(), &evaluation, &options)?;
    let Counterpart { output, path, content } =
        counterpart(&store, requested_outputs(&evaluation, &realised.roots), check)?;
    let trust = call.judgement(&store, None)?;
    let root = evaluation.roots.iter().find(|root| label(root) == output.attribute);
    let root = root.expect("each output belongs to a root");
    let archive = Output { nar: output.nar, size: output.size };
    let judged = Judged {
        resolution: call.machine.resolve(&trust, &evaluation)?,
        reproducers: release::reproducers(&trust, &evaluation, root, &archive)?,
    };
    Ok(Checked { source, output, path, content, judged })
}

/// Returns the directory of the project, and its description.
fn open(call: &Call, check: &Check<'_>) -> Result<(PathBuf, String)> {
    let real = |path: &Path| {
        path.real().map_err(|source| ProjectError::Unreadable { path: path.into(), source })
    };
    let (top, shown) = match &check.source {
        Source::Directory(path) => (real(path)?, real(path)?.display().to_string()),
        Source::Git { url, revision } => {
            let (commit, tree) = call.commit_tree(git::Request {
                url: url.clone(),
                revision: revision.clone(),
                is_foreign: false,
                has_foreign_submodules: !check.reads_private_git,
            })?;
            report_ignored_attributes(call, &tree);
            (real(&tree.path)?, format!("{}#{commit}", git::shown(url)))
        }
    };
    match real(&top.join(check.inside))? {
        root if root.starts_with(&top) => Ok((root, shown)),
        file => Err(ProjectError::OutsideRoot { file, root: top }.into()),
    }
}

/// Reports the rules in a commit's `.gitattributes` that would give a clone other files.
fn report_ignored_attributes(call: &Call, commit: &Tree) {
    let path = commit.path.join(".gitattributes");
    if path.is_symlink() {
        return;
    }
    let Ok(text) = std::fs::read_to_string(path) else { return };
    for rule in ["eol=crlf", "filter=lfs"] {
        if text.contains(rule) {
            call.machine.tell(Notice::IgnoredGitAttribute(rule));
        }
    }
}

/// Returns the project's pins. Warns of each set that is not Assize's own, since it chooses the
/// compilers.
fn pins(call: &Call, root: &Path) -> Result<Pins> {
    let mut pins = sets::read(root)?;
    for (name, pin) in &mut pins {
        let own = call.pin_newest(name, &Origin::Builtin)?;
        if pin.nar == own.nar || call.machine.builtin.released_set(&pin.nar).is_some() {
            continue;
        }
        if pin.origin == Origin::Builtin && matches!(call.pinned_set(name, pin), Err(Error::Set(_)))
        {
            // Equal bytes prove as much with these packages as with the pinned ones.
            call.machine.tell(Notice::UnknownBuiltinSet(name));
            *pin = own;
        } else {
            call.machine.tell(Notice::ForeignSet(name));
        }
    }
    Ok(pins)
}

/// Evaluates a request without any copy of a binary file, which the build could merely pass on.
fn evaluate(
    call: &Call,
    store: &Arc<Store>,
    request: &mut Request,
    file: &[u8],
) -> Result<Evaluation> {
    let evaluation = call.evaluate_with_commits(request)?;
    call.machine.add_sources(store, &evaluation)?;
    let mut has_copy = false;
    for source in &evaluation.sources {
        has_copy |= files(&store.open_nar(&source.hash)?).any(|(_, content)| content == file);
    }
    if !has_copy {
        return Ok(evaluation);
    }
    // A package may well copy its README.
    if !file.contains(&0) {
        call.machine.tell(Notice::SourceContainsText);
        return Ok(evaluation);
    }
    call.machine.tell(Notice::SourceContainsFile);
    let cache = call.machine.cache();
    let whole =
        Packed::from_path(cache, &release::collect(cache, request, &evaluation.uses)?.path, &[])?;
    let mut rest = Assembly::from(&whole.archive);
    remove_copies(&mut rest, file);
    let attribute = request.attribute.as_deref().unwrap_or_default();
    call.evaluate_request(&release::request(
        &Tree::assemble(cache, &rest)?,
        attribute,
        Mode::Build,
    )?)
}

/// Returns `true` if `tree` has had nothing but copies of `file`.
fn remove_copies(tree: &mut Assembly<'_>, file: &[u8]) -> bool {
    match tree {
        Assembly::File { content, .. } => *content == file,
        Assembly::Directory(entries) if !entries.is_empty() => {
            entries.retain(|_, entry| !remove_copies(entry, file));
            entries.is_empty()
        }
        _ => false,
    }
}

/// The file in an output that corresponds to the checked one.
struct Counterpart {
    output: RequestedOutput,
    path: String,
    content: Vec<u8>,
}

/// The resemblance of a file to the checked one. Fields are compared in their order. The path counts
/// first, so that one output cannot pass as another.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Likeness {
    /// The number of equal components at the end of both paths.
    common_components: usize,
    has_same_content: bool,
    /// `true` if the first four bytes are equal, which usually tell the type of a file.
    has_same_magic: bool,
    size_difference: Reverse<usize>,
}

impl Check<'_> {
    fn likeness(&self, path: &str, content: &[u8]) -> Likeness {
        let components = Path::new(path).iter().rev().zip(self.path.iter().rev());
        Likeness {
            common_components: components.take_while(|(a, b)| a == b).count(),
            has_same_content: content == self.content,
            has_same_magic: content.first_chunk::<4>() == self.content.first_chunk(),
            size_difference: Reverse(content.len().abs_diff(self.content.len())),
        }
    }
}

/// Chooses the file to compare with.
fn counterpart(
    store: &Store,
    outputs: Vec<RequestedOutput>,
    check: &Check<'_>,
) -> Result<Counterpart> {
    let mut candidates = Vec::new();
    for output in outputs {
        store.check_nar(&output.nar)?;
        let archive = store.open_nar(&output.nar)?;
        let best = files(&archive).max_by_key(|(path, content)| check.likeness(path, content));
        if let Some((path, content)) = best {
            candidates.push(Counterpart { output, path, content: content.to_vec() });
        }
    }
    let best = candidates.into_iter().max_by_key(|file| check.likeness(&file.path, &file.content));
    Ok(best.ok_or(PackageError::NoOutputs)?)
}

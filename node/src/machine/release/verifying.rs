//! Checks that a foreign source gives a file.
//!
//! The source is evaluated like a release: its names cannot relax the policy, and the setting
//! `share` does not apply to it.

use std::{
    path::{Path, PathBuf},
    sync::Arc,
};

use eval::{Evaluation, Mode, Request};
use fetch::git;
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
    let (output, path, content) =
        counterpart(&store, requested_outputs(&evaluation, &realised.roots), check)?;
    let trust = call.judgement(&store, None)?;
    let root = evaluation.roots.iter().find(|it| label(it) == output.attribute);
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
            let attributes = tree.path.join(".gitattributes");
            let text = (!attributes.is_symlink())
                .then(|| std::fs::read_to_string(attributes).ok())
                .flatten();
            for rule in ["eol=crlf", "filter=lfs"]
                .iter()
                .filter(|it| text.as_ref().is_some_and(|text| text.contains(**it)))
            {
                call.machine.tell(Notice::IgnoredGitAttribute(rule));
            }
            (real(&tree.path)?, format!("{}#{commit}", git::shown(url)))
        }
    };
    match real(&top.join(check.inside))? {
        root if root.starts_with(&top) => Ok((root, shown)),
        file => Err(ProjectError::OutsideRoot { file, root: top }.into()),
    }
}

/// Returns the project's pins. Warns of each set that is not Assize's own, since it chooses the
/// compilers.
fn pins(call: &Call, root: &Path) -> Result<Pins> {
    let mut pins = sets::read(root)?;
    for (name, pin) in &mut pins {
        let own = call.pin_newest(name, &Origin::Builtin)?;
        if pin.nar == own.nar
            || call.machine.builtin.released.iter().any(|it| it.0 == pin.nar.to_string())
        {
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
        has_copy |= files(&store.open_nar(&source.hash)?).any(|(_, it)| it == file);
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
            entries.retain(|_, it| !remove_copies(it, file));
            entries.is_empty()
        }
        _ => false,
    }
}

/// Chooses the file to compare with. The name counts first, so that one output cannot pass as another.
fn counterpart(
    store: &Store,
    outputs: Vec<RequestedOutput>,
    check: &Check<'_>,
) -> Result<(RequestedOutput, String, Vec<u8>)> {
    let likeness = |path: &str, content: &[u8]| {
        let names = Path::new(path).iter().rev().zip(check.path.iter().rev());
        (
            names.take_while(|(one, other)| one == other).count(),
            content == check.content,
            content.first_chunk::<4>() == check.content.first_chunk(),
            std::cmp::Reverse(content.len().abs_diff(check.content.len())),
        )
    };
    let mut candidates = Vec::new();
    for output in outputs {
        store.check_nar(&output.nar)?;
        let archive = store.open_nar(&output.nar)?;
        let best = files(&archive).max_by_key(|(path, content)| likeness(path, content));
        candidates.extend(best.map(|(path, content)| (output, path, content.to_vec())));
    }
    let best = candidates.into_iter().max_by_key(|(_, path, content)| likeness(path, content));
    Ok(best.ok_or(PackageError::NoOutputs)?)
}

//! Checks that a foreign source gives a file.
//!
//! The source is evaluated like a release: its names cannot relax the policy, and the setting
//! `share` does not apply to it.

mod basis;
mod copies;
mod counterpart;
mod graph;
mod inputs;
mod npm;
mod subject;

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use eval::{BUILD_FILE, Evaluation, Mode, Request};
use fetch::git;
use platform::paths::Real as _;
use protocol::{name::Name, output::Output};
use sha2::{Digest as _, Sha256};
use store::Store;
use trust::policy::Policy;

pub use self::{
    basis::{Basis, Uncompiled},
    counterpart::Counterpart,
    inputs::{InputKind, OpaqueInput},
    subject::{Entry, Files, Form, Subject, parse_digest},
};
use self::{copies::Copies, graph::Graph};
use crate::{
    machine::{
        BuildOptions, Call, Error, Found, PackageOrigin, Project, ProjectError, Result, label,
        notice::Notice,
        project::setup,
        purpose::{Authorship, Purpose},
        requested_outputs, single_root,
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

/// A subject, and the source that is claimed to give it.
pub struct Check<'c> {
    pub path: &'c Path,
    pub subject: &'c Subject,
    pub source: Source,
    /// The directory of the project in the source, or its build file.
    pub inside: &'c Path,
    pub attribute: Option<&'c str>,
    /// Let the source name repositories that only this user can read.
    pub reads_private_git: bool,
}

/// The result of [`check`].
pub struct Checked {
    /// The directory, or the address with its commit.
    pub source: String,
    /// The text of the build file, if the source has none of its own.
    pub derived: Option<String>,
    pub built: Built,
}

/// The part of an output that corresponds to the subject, and the evidence for it.
pub struct Built {
    pub counterpart: Counterpart,
    pub judged: Judged,
    pub basis: Basis,
    /// `true` if the request has a policy, and the votes do not satisfy it.
    pub is_refused: bool,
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
    let Opened { path, shown: source, commit } = open(&call, check)?;
    let root = path.parent().filter(|_| path.is_file()).unwrap_or(&path).to_owned();
    let derived = if path == root { derive(&call, &root, &source)? } else { None };
    let (request, derived) = match derived {
        Some((request, text)) => (request, Some(text)),
        None => {
            // Without `root`, a symlink as the build file would choose the directory that it can read.
            let project = Project { root: Some(root.clone()), ..Project::at(&path) };
            (call.request(&project, Some(pins(&call, &root)?), None, Mode::Build)?, None)
        }
    };
    let attribute = check.attribute.filter(|text| !matches!(*text, "" | ".")).map(String::from);
    let mut built = build_without_copies(&call, check, Request { attribute, ..request })?;

    if let Counterpart { expected: Form::File(file), found: Form::File(published), .. } =
        &mut built.counterpart
    {
        fetch::stamp::repeat(file, published, commit.as_deref());
    }
    Ok(Checked { source, derived, built })
}

/// Returns the basis of a release, as far as its derivations show it.
pub fn release_basis(
    call: &Call,
    found: &Found,
    evaluation: &Evaluation,
    judged: &Judged,
) -> Result<Basis> {
    let store = call.machine.store()?;
    call.machine.add_sources(&store, evaluation)?;
    let request = release::request(&found.source, "", Mode::Build)?;
    let root = single_root(evaluation, &found.label())?.derivation;
    Basis::find(call, &request, &Graph::new(&store, evaluation, &judged.resolution, root), None)
}

/// Returns the request for the build file that `init` would write, and its text, unless the
/// directory has a build file or no known kind of source.
fn derive(call: &Call, root: &Path, source: &str) -> Result<Option<(Request, String)>> {
    if root.join(BUILD_FILE).symlink_metadata().is_ok() {
        return Ok(None);
    }
    let repository = source.split('#').next().unwrap_or_default().trim_end_matches(".git");
    let name = setup::project_name(Path::new(repository));
    let Some(setup) = setup::derive(call, root, None, &name)? else { return Ok(None) };
    call.machine.tell(Notice::DerivedBuildFile(&setup));
    Ok(Some((setup::request(call, root, &setup)?, setup.text)))
}

/// Builds a source without its copies of the checked files. A package may well copy its README, so
/// texts are left out only if the whole subject is committed, and return if the build needs them.
fn build_without_copies(call: &Call, check: &Check<'_>, mut request: Request) -> Result<Built> {
    let store = call.machine.store()?;
    let evaluation = call.run_evaluation(&PackageOrigin::Detached, &mut request)?;
    call.machine.add_sources(&store, &evaluation)?;
    let copies = Copies::find(&store, &evaluation, check.subject)?;
    let build_without = |digests: &BTreeSet<String>| {
        if digests.is_empty() {
            return build(call, &store, check, &request, &evaluation);
        }
        let mut request = copies::without(call, &request, &evaluation, digests)?;
        let evaluation = call.run_evaluation(&PackageOrigin::Detached, &mut request)?;
        build(call, &store, check, &request, &evaluation)
    };
    let is_committed = copies.is_complete && !copies.texts.is_empty();
    if is_committed || !copies.binaries.is_empty() {
        call.machine.tell(Notice::SourceContainsFile);
    }
    if !is_committed {
        return build_without(&copies.binaries);
    }
    let first = match build_without(&copies.all()) {
        Ok(built) if built.counterpart.is_equal() => return Ok(built),
        Err(Error::Interrupted) => return Err(Error::Interrupted),
        first => first,
    };
    let mut second = build_without(&copies.binaries)?;
    if !second.counterpart.is_equal() {
        return first.or(Ok(second));
    }
    call.machine.tell(Notice::SourceContainsText);
    second.basis.mark_as_copy(&second.counterpart.path);
    Ok(second)
}

/// Gets the outputs of an evaluation, and finds the subject in them.
fn build(
    call: &Call,
    store: &Arc<Store>,
    check: &Check<'_>,
    request: &Request,
    evaluation: &Evaluation,
) -> Result<Built> {
    let options =
        BuildOptions { no_substitute: call.request.reading.no_substitute, ..Default::default() };
    let realised = call.build_from(store, &PackageOrigin::Detached, evaluation, &options)?;
    let outputs = requested_outputs(evaluation, &realised.roots);
    let counterpart = counterpart::find(store, &outputs, check.subject, check.path)?;
    let Counterpart { output, path, expected, .. } = &counterpart;
    let trust = call.judgement(store, None)?;
    let root = evaluation.roots.iter().find(|root| label(root) == output.attribute);
    let root = root.expect("each output belongs to a root");
    let archive = Output { nar: output.nar, size: output.size };
    let mut judged = Judged {
        resolution: call.machine.resolve(&trust, evaluation)?,
        reproducers: release::reproducers(&trust, evaluation, root, &archive)?,
    };
    let graph = Graph::new(store, evaluation, &judged.resolution, root.derivation);
    let basis = Basis::find(call, request, &graph, Some((path, expected)))?;

    // The build above has found the bytes. A rule that the user has typed must accept them too.
    let mut is_refused = false;
    if call.request.policy.is_some() {
        judged.resolution = call.machine.resolve(&trust.map_policy(Policy::binding), evaluation)?;
        is_refused = !judged.resolution.is_complete();
    }
    Ok(Built { counterpart, judged, basis, is_refused })
}

/// A source on this machine.
struct Opened {
    /// The directory of the project, or its build file.
    path: PathBuf,
    /// The directory, or the address with its commit.
    shown: String,
    commit: Option<String>,
}

fn open(call: &Call, check: &Check<'_>) -> Result<Opened> {
    let real = |path: &Path| {
        path.real().map_err(|source| ProjectError::Unreadable { path: path.into(), source })
    };
    let top = match &check.source {
        Source::Directory(path) => {
            Opened { path: real(path)?, shown: real(path)?.display().to_string(), commit: None }
        }
        Source::Git { url, revision } => {
            let origin = git::Origin::Remote(git::Request {
                url: url.clone(),
                revision: revision.clone(),
                is_foreign: false,
                has_foreign_submodules: !check.reads_private_git,
            });
            let files = call.commit_tree(origin, git::Form::CheckedOut)?;
            if let Some(pointer) = files.pointers.first() {
                call.machine.tell(Notice::LfsPointer(pointer));
            }
            Opened {
                path: real(&files.tree.path)?,
                shown: format!("{}#{}", git::shown(url), files.commit),
                commit: Some(files.commit.to_string()),
            }
        }
    };
    match real(&top.path.join(check.inside))? {
        path if path.starts_with(&top.path) => Ok(Opened { path, ..top }),
        file => Err(ProjectError::OutsideRoot { file, root: top.path }.into()),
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

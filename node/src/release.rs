//! Releases (SPEC §10.9): their names, their source trees, and who has reproduced them.
//!
//! The source tree of a package contains only the files that its evaluation uses:
//!
//! ```text
//! project/    files of the project
//! @a/         files of its package set `a`
//! @a@b/       files of the set that `a` calls `b`
//! @/          the library, in the set of a group
//! @@/         the files in `project` that a source omits, if there are any
//! ```

mod file;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt, fs, io,
    path::Path,
    str::FromStr,
};

use attest::judgement::TrustState;
use eval::{BUILD_FILE, Evaluation, FileUse, Mode, Request, Root};
use local::{
    cache::Cache,
    tree::{Packed, Tree},
};
use protocol::{
    action::Action,
    derivation::{Build, Derivation, DerivationError, Fetch, Kind},
    graph::GraphNode,
    id::{ActionId, DerivationId, NarHash},
    key::AttesterKey,
    name::Name,
    output::{Output, Outputs},
};
use store::{Assembly, LookupError};
use trust::resolve::Resolution;

use crate::schedule::{Known, Schedule, ScheduleError};

pub use file::{ReleaseFile, ReleaseFileError};

/// The directory of the project in a source tree.
pub(crate) const PROJECT: &str = "project";

/// The name of a release: `alice/tally`, or `alice/tally@1.0`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Reference {
    /// A name in the roster, `self`, or a key.
    pub publisher: String,
    pub name: Name,
    pub version: Option<Name>,
}

impl FromStr for Reference {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str = "expected PUBLISHER/NAME or PUBLISHER/NAME@VERSION";
        let name = |text: &str| Name::new(text).map_err(|_| EXPECTED);
        let (publisher, rest) = text.split_once('/').ok_or(EXPECTED)?;
        if publisher.parse::<AttesterKey>().is_err() {
            name(publisher)?;
        }
        let (rest, version) =
            rest.split_once('@').map_or((rest, None), |(name, version)| (name, Some(version)));
        Ok(Self {
            publisher: publisher.into(),
            name: name(rest)?,
            version: version.map(name).transpose()?,
        })
    }
}

impl fmt::Display for Reference {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.publisher, self.name)?;
        self.version.iter().try_for_each(|version| write!(f, "@{version}"))
    }
}

/// A file or a directory that an evaluation has used.
struct Part {
    /// The path in the source tree.
    path: Vec<u8>,
    /// `None` if only the path must exist.
    packed: Option<Packed>,
    is_source: bool,
}

/// Creates a source tree from the files that an evaluation has used.
pub fn collect(cache: &Cache, request: &Request, uses: &[FileUse]) -> io::Result<Tree> {
    let target = |path: &Path| {
        let (key, _, inside) = request.split(path);
        let whole = Path::new(if key.is_empty() { PROJECT } else { key }).join(inside);
        platform::paths::with_slashes(&whole).as_os_str().as_encoded_bytes().to_vec()
    };
    let mut parts = Vec::new();
    // In reverse order, files are added before the paths that lead to them are considered.
    for used in uses.iter().rev() {
        let (path, exclude) = match used {
            FileUse::Source(source) => (&source.path, Some(source.patterns())),
            FileUse::Import { path, .. } => (path, Some(Vec::new())),
            // The path must exist, but its content is not needed.
            FileUse::Path { resolved, .. } => (resolved, None),
            FileUse::Failure => continue,
        };
        if !request.contains(path) {
            return Err(io::Error::other(format!("`{}` has changed", path.display())));
        }
        let packed =
            exclude.map(|patterns| Packed::from_path(cache, &request.host_path(path), &patterns));
        let is_source = matches!(used, FileUse::Source(_));
        parts.push(Part { path: target(path), packed: packed.transpose()?, is_source });
    }
    let mut all = Assembly::default();
    for Part { path, packed, is_source } in &parts {
        // A source may have converted an imported file.
        if *is_source || !all.contains(path) {
            all.add(
                path,
                packed.as_ref().map(|packed| Assembly::from(&packed.archive)).unwrap_or_default(),
            )?;
        }
    }
    let omissions = eval::omissions(uses, |path| all.contains(&target(path)))?;
    omissions.iter().try_for_each(|(path, list)| all.add(path, Assembly::file(list)))?;
    Tree::assemble(cache, &all)
}

/// Returns the request that evaluates the package in a source tree.
pub fn request(source: &Tree, attribute: &str, mode: Mode) -> io::Result<Request> {
    request_at(&source.path, attribute, mode)
}

pub(crate) fn request_at(source: &Path, attribute: &str, mode: Mode) -> io::Result<Request> {
    let mut sets = BTreeMap::new();
    for entry in fs::read_dir(source)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        // A symlink would let the evaluation read any directory on this machine.
        if !entry.file_type()?.is_dir() || name != PROJECT && !name.starts_with('@') {
            return Err(io::Error::other(format!("{name:?} does not belong in a source tree")));
        }
        sets.insert(name, entry.path());
    }
    let root =
        sets.remove(PROJECT).ok_or_else(|| io::Error::other("the source tree has no project"))?;
    let attribute = (!attribute.is_empty()).then(|| attribute.into());
    let mut request =
        Request { root, sets, outlines: None, file: BUILD_FILE.into(), attribute, mode };
    crate::crates::redirect(&mut request);
    Ok(request)
}

/// Renames each derivation `NAME` to `PUBLISHER+NAME`. A policy can relax its rule for some names,
/// so a publisher must not be able to choose them freely. Names are not part of actions.
pub fn qualify(evaluation: &mut Evaluation, publisher: &Name) -> Result<(), DerivationError> {
    let rename = |(id, derivation): (&DerivationId, &Derivation)| {
        let mut name = format!("{publisher}+{}", derivation.name());
        name.truncate(protocol::limits::NAME_BYTES_MAX);
        let name = Name::new(name).unwrap_or_else(|_| publisher.clone());
        let renamed = match derivation.kind().clone() {
            Kind::Build(build) => Derivation::build(Build { name, ..build }),
            Kind::Fetch(fetch) => Derivation::fetch(Fetch { name, ..fetch }),
        };
        renamed.map(|renamed| (*id, renamed))
    };
    let renamed: Result<BTreeMap<_, _>, _> = evaluation.derivations.iter().map(rename).collect();
    let reads = std::mem::take(&mut evaluation.derivations.reads);
    let notes = std::mem::take(&mut evaluation.derivations.notes);
    evaluation.derivations = renamed?.into();
    evaluation.derivations.notes = notes;
    evaluation.derivations.reads = reads;
    Ok(())
}

/// Returns the voters that have executed every action from the sources to `output`, each with
/// these actions. A vote for the last action alone is not enough.
pub fn reproducers(
    trust: &TrustState,
    evaluation: &Evaluation,
    root: &Root,
    output: &Output,
) -> Result<BTreeMap<Name, BTreeSet<ActionId>>, ScheduleError<LookupError>> {
    let mut reproducers = BTreeMap::new();
    for voter in trust.voters().keys().map(|(_, name)| name).collect::<BTreeSet<_>>() {
        let mut schedule =
            Schedule::new(&evaluation.derivations, &[root.derivation].into(), false, false)?;
        schedule.begin(&Votes { trust, voter })?;
        if let Some((_, Some(outputs))) = schedule.state(&root.derivation)
            && run::program::choose_output(outputs, root.output.as_ref()) == Some(output)
        {
            reproducers
                .insert(voter.clone(), schedule.actions().map(|(_, action)| action.id()).collect());
        }
    }
    Ok(reproducers)
}

/// The outputs according to a single voter.
struct Votes<'t> {
    trust: &'t TrustState,
    voter: &'t Name,
}

impl Known for Votes<'_> {
    type Error = LookupError;

    fn outputs(&self, action: &Action, _: &GraphNode<'_>) -> Result<Option<Outputs>, LookupError> {
        Ok(self.trust.claims(&action.id())?.vote(self.voter).map(|vote| vote.outputs.clone()))
    }

    fn has(&self, _: &NarHash) -> bool {
        true
    }
}

/// The votes for a released package.
pub struct Judged {
    pub resolution: Resolution,
    /// The voters that have reproduced the package from its sources, with the actions involved.
    pub reproducers: BTreeMap<Name, BTreeSet<ActionId>>,
}

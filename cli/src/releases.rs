//! Finds a release in a feed or in a file, and judges it.
//!
//! A release only names a source tree. Its package is accepted like any other: by the policy, or
//! because this machine has built it.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs::File,
    path::Path,
    sync::Arc,
};

use node::{
    eval::{Evaluation, Mode},
    judgement::TrustState,
    release::{self, Reference, ReleaseFile, ReleaseFileError},
    substitute,
    tree::{self, Tree},
};
use protocol::{
    evidence::Evidence,
    id::{ActionId, NarHash},
    key::AttesterKey,
    name::Name,
    output::Output,
    release::{Package, Release},
    statement::Signed,
};
use store::Store;
use trust::{
    release::{Published, Releases},
    resolve::Resolution,
    roster::SELF,
};

use crate::{
    context::Context,
    exit::{CliError, Code},
    output, program, target,
    verdict::summary,
};

/// Maximum number of verdicts to show.
const VERDICTS_SHOWN_MAX: usize = 8;

/// Returns `true` if an argument names a release file.
pub(crate) fn is_file(text: &str) -> bool {
    text.ends_with(".assize")
}

/// A valid release by a voter, with its source tree.
pub(crate) struct Found {
    pub(crate) publisher: Name,
    pub(crate) published: Published,
    pub(crate) source: Tree,
    pub(crate) file: Option<ReleaseFile>,
}

/// The votes for a released package.
pub(crate) struct Judged {
    pub(crate) resolution: Resolution,
    /// The voters that have reproduced the package from its sources, with the actions involved.
    pub(crate) reproducers: BTreeMap<Name, BTreeSet<ActionId>>,
}

impl Context {
    /// Returns the releases of a voter. `detached` is the statement in a release file.
    pub(crate) fn releases(
        &self,
        trust: &TrustState,
        publisher: &Name,
        detached: Option<&Signed>,
    ) -> Result<Releases, CliError> {
        let keys = match publisher.as_str() {
            SELF => self.keys().attesters()?,
            _ => trust.voters().keys_of(publisher),
        };
        Ok(trust.releases(&keys, detached)?)
    }

    /// Returns the voter with this name or key.
    fn publisher(&self, trust: &TrustState, text: &str) -> Result<Name, CliError> {
        let (name, hint) = match text.parse::<AttesterKey>() {
            Ok(key) if self.keys().attesters()?.contains(&key) => {
                return self.publisher(trust, SELF);
            }
            Ok(key) => (
                trust.voters().name_of(&key).cloned(),
                format!(
                    "ask the publisher for their key; if it is this one, run `assize trust add NAME {key}`"
                ),
            ),
            Err(_) => (
                Name::new(text)
                    .ok()
                    .filter(|name| text == SELF || trust.roster().get(name).is_some()),
                "run `assize trust list` to see the roster".into(),
            ),
        };
        name.ok_or_else(|| {
            CliError::new(Code::NotFound, format!("the publisher `{text}` is not in your roster"))
                .hint(hint)
        })
    }

    /// Asks peers for new releases, and returns the one that `reference` names.
    pub(crate) fn find_release(&self, reference: &Reference) -> Result<Found, CliError> {
        let store = self.store()?;
        let _connected = self.node(&store, self.reach())?;
        let trust = self.judgement(&store, None)?;
        let publisher = self.publisher(&trust, &reference.publisher)?;
        let releases = self.releases(&trust, &publisher, None)?;
        let Some(published) = releases.get(&reference.name, reference.version.as_ref()).cloned()
        else {
            return Err(CliError::new(
                Code::NotFound,
                format!("there is no valid release `{reference}`"),
            )
            .hint(format!("run `assize search {publisher}/` to list the known releases")));
        };
        let source = self.tree_from_peers(published.release.source)?;
        Ok(Found { publisher, published, source, file: None })
    }

    /// Reads a release file, without using the network.
    pub(crate) fn open_release_file(&self, path: &Path) -> Result<Found, CliError> {
        let store = self.store()?;
        let file = File::open(path).map_err(|e| CliError::unreadable(path, &e))?;
        let unusable = |error| {
            let code = match error {
                ReleaseFileError::Mismatch(_) => Code::HashMismatch,
                ReleaseFileError::Evidence(_) => Code::Key,
                ReleaseFileError::Io(_) | ReleaseFileError::Format => Code::Failed,
            };
            let what = format!("cannot use `{}`", path.display());
            CliError::new(code, what).caused_by(Some(&error)).hint("get a new copy of the file")
        };
        let file = ReleaseFile::read(self.cache(), file).map_err(unusable)?;
        let trust = self.judgement_with(&store, None, &file.evidence)?;
        // Proofs against the keys of voters matter for all other packages, too.
        let proofs = file.evidence.iter().filter(|item| {
            !matches!(item, Evidence::Statement(_) | Evidence::Head(_))
                && trust.voters().name_of(&item.attester()).is_some()
        });
        store.ingest(proofs.cloned())?;
        let Published { signed, release } = &file.published;
        let publisher = self.publisher(&trust, &signed.statement().attester.to_string())?;
        let valid = self.releases(&trust, &publisher, Some(signed))?;
        if valid.get(&release.name, Some(&release.version)).is_none_or(|it| it.release != *release)
        {
            let what = format!(
                "{publisher}/{} {} was withdrawn, or its key is not valid",
                release.name, release.version
            );
            return Err(CliError::new(Code::Key, what)
                .hint(format!("run `assize attest list {publisher}` to see the feed")));
        }
        Ok(Found {
            publisher,
            published: file.published.clone(),
            source: file.unpack(self.cache()).map_err(unusable)?,
            file: Some(file),
        })
    }

    /// Returns a published tree from the cache, from the store or from peers.
    pub(crate) fn tree_from_peers(&self, archive: Output) -> Result<Tree, CliError> {
        if let Some(tree) = Tree::find(self.cache(), &archive.nar) {
            return Ok(tree);
        }
        if archive.size > tree::BYTES_MAX {
            let [size, max] = [archive.size, tree::BYTES_MAX].map(output::bytes);
            return Err(CliError::new(
                Code::Failed,
                format!("the size of the sources is {size}; the limit is {max}"),
            ));
        }
        let store = self.store()?;
        // Otherwise, a hostile lock file could read any archive whose hash its author knows.
        if store.contains(&archive.nar) && !store.is_shared_nar(&archive.nar) {
            return Err(CliError::new(
                Code::Failed,
                format!("{} is a private archive", archive.nar),
            ));
        }
        Ok(Tree::unpack(self.cache(), &self.published_archive(&store, archive)?)?)
    }

    /// Opens an archive that a release names, after downloading it if necessary.
    pub(crate) fn published_archive(
        &self,
        store: &Arc<Store>,
        Output { nar, size }: Output,
    ) -> Result<store::Archive, CliError> {
        if !store.contains(&nar) {
            let (node, _local) = self.node(store, self.reach())?;
            self.block_on(substitute::download(node.as_ref(), &[(nar, size)].into(), |_, _| {}))?
                .map_err(|e| {
                CliError::from_error(Code::Unreachable, &e)
                    .hint("run `assize peer add TICKET` with the ticket of the publisher's node")
            })?;
        }
        store.check_nar(&nar)?;
        Ok(store.open_nar(&nar)?)
    }
}

impl Found {
    pub(crate) fn release(&self) -> &Release {
        &self.published.release
    }

    /// Returns the name without a version, such as `alice/tally`.
    pub(crate) fn name(&self) -> String {
        format!("{}/{}", self.publisher, self.release().name)
    }

    /// Returns the name with the version, such as `alice/tally@1.0`.
    pub(crate) fn label(&self) -> String {
        format!("{}@{}", self.name(), self.release().version)
    }

    pub(crate) fn package(&self) -> Result<&Package, CliError> {
        self.release().package.as_ref().ok_or_else(|| {
            CliError::new(Code::Usage, format!("`{}` is a package set", self.name())).hint(format!(
                "run `assize add {} {}` in a project",
                self.release().name,
                self.name()
            ))
        })
    }

    /// Evaluates the released package. In [`Mode::Build`], the result has exactly one root.
    pub(crate) fn evaluate(&self, context: &Context, mode: Mode) -> Result<Evaluation, CliError> {
        let request = release::request(&self.source, &self.package()?.attribute, mode)?;
        let mut evaluation = context.evaluate_request(&request)?;
        if mode == Mode::Build {
            target::single_root(&evaluation, &self.label())?;
            evaluation.roots[0].attribute = self.label();
            release::qualify(&mut evaluation, &self.publisher)
                .map_err(|e| CliError::from_error(Code::Evaluation, &e))?;
        }
        Ok(evaluation)
    }

    /// Applies the policy to the result of [`Found::evaluate`]. Fails if the sources are known to
    /// give an output other than the released one.
    pub(crate) fn judge(
        &self,
        context: &Context,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        policy: Option<serde_json::Value>,
    ) -> Result<Judged, CliError> {
        let evidence = self.file.as_ref().map_or(&[][..], |file| &file.evidence);
        let trust = context.judgement_with(store, policy, evidence)?;
        let root = &evaluation.roots[0];
        let resolution = trust.resolve(&evaluation.derivations, &[root.derivation].into())?;
        if let Some(outputs) =
            resolution.nodes.iter().find(|it| it.root).and_then(|it| it.state.outputs())
        {
            self.check_output(program::choose_output(outputs, root.output.as_ref())?)?;
        }
        let reproducers = release::reproducers(&trust, evaluation, root, &self.package()?.output)?;
        Ok(Judged { resolution, reproducers })
    }

    /// Fails unless `built` is the released output.
    pub(crate) fn check_output(&self, built: NarHash) -> Result<(), CliError> {
        let released = self.package()?.output.nar;
        if built == released {
            return Ok(());
        }
        Err(CliError::new(
            Code::HashMismatch,
            format!("`{}` was not built from its sources", self.label()),
        )
        .detail(format!("{} released {released}", self.publisher))
        .detail(format!("the sources give {built}"))
        .hint("do not use this release, and inform its publisher"))
    }
}

impl Judged {
    pub(crate) fn reproduced_by(&self) -> String {
        let names: Vec<_> = self.reproducers.keys().map(Name::as_str).collect();
        let names =
            if names.is_empty() { "nobody in your roster".into() } else { names.join(", ") };
        format!("reproduced from source by {names}")
    }

    /// Describes the verdicts that prevent acceptance, and those with an alarm.
    pub(crate) fn objections(&self) -> impl Iterator<Item = String> {
        let lines = self.resolution.nodes.iter().filter_map(|node| {
            let verdict = node
                .state
                .verdict()
                .filter(|it| it.reasoning.alarm || node.state.outputs().is_none())?;
            let (style, sign, text) = summary(node.name.as_str(), verdict);
            Some(style.paint(sign) + &text)
        });
        lines.take(VERDICTS_SHOWN_MAX)
    }
}

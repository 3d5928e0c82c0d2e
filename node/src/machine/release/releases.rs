//! Finds a release in a feed or in a file, and judges it.
//!
//! A release only names a source tree. Its package is accepted like any other: by the policy, or
//! because this machine has built it.

use std::{collections::BTreeSet, fs::File, io, path::Path, sync::Arc};

use attest::judgement::TrustState;
use eval::{Evaluation, Mode};
use local::tree::{self, Tree};
use protocol::{
    evidence::Evidence,
    id::NarHash,
    key::AttesterKey,
    name::Name,
    output::Output,
    release::{Package, Release},
    statement::Signed,
};

use store::Store;
use trust::{
    release::{Published, Releases},
    roster::SELF,
};

use crate::{
    machine::{
        Call, Error, Machine, PackageOrigin, Reach, ReleaseError, Result, choose_output,
        error::extra::ExtraError, purpose::Authorship, single_root,
    },
    release::{self, Judged, Reference, ReleaseFile},
};

/// A valid release by a voter, with its source tree.
pub struct Found {
    pub publisher: Name,
    pub published: Published,
    pub source: Tree,
    pub file: Option<ReleaseFile>,
}

impl Call {
    /// Asks peers for new releases, and returns the one that `reference` names.
    pub fn find_release(&self, reference: &Reference) -> Result<Found> {
        let store = self.machine.store()?;
        let _connected = self.node(&store, Reach::Peers)?;
        let trust = self.judgement(&store, None)?;
        let publisher = self.machine.publisher(&trust, &reference.publisher)?;
        let releases = self.machine.releases(&trust, &publisher, None)?;
        let Some(published) = releases.get(&reference.name, reference.version.as_ref()).cloned()
        else {
            return Err(ReleaseError::Missing { reference: reference.clone(), publisher }.into());
        };
        let source = self.tree_from_peers(published.release.source)?;
        Ok(Found { publisher, published, source, file: None })
    }

    /// Reads a release file, without using the network.
    pub fn open_release_file(&self, path: &Path) -> Result<Found> {
        let store = self.machine.store()?;
        let file =
            File::open(path).map_err(|source| Error::Unreadable { path: path.into(), source })?;
        let unusable = |source| ReleaseError::File { path: path.into(), source };
        let file = ReleaseFile::read(self.machine.cache(), file).map_err(unusable)?;
        let trust = self.judgement_with(&store, None, &file.evidence)?;
        // Proofs against the keys of voters matter for all other packages, too.
        let proofs = file.evidence.iter().filter(|item| {
            !matches!(item, Evidence::Statement(_) | Evidence::Head(_))
                && trust.voters().name_of(&item.attester()).is_some()
        });
        store.ingest(proofs.cloned())?;
        let Published { signed, release } = &file.published;
        let publisher = self.machine.publisher(&trust, &signed.statement().attester.to_string())?;
        let valid = self.machine.releases(&trust, &publisher, Some(signed))?;
        if valid
            .get(&release.name, Some(&release.version))
            .is_none_or(|published| published.release != *release)
        {
            let Release { name, version, .. } = release.clone();
            return Err(ReleaseError::Withdrawn { publisher, name, version }.into());
        }
        Ok(Found {
            publisher,
            published: file.published.clone(),
            source: file.unpack(self.machine.cache()).map_err(unusable)?,
            file: Some(file),
        })
    }

    /// Collects an accepted release with its votes. Also returns a function that writes them as a
    /// release file, and neither waits nor uses the network.
    pub fn prepare_release_file(
        &self,
        store: &Arc<Store>,
        found: &Found,
    ) -> Result<(Judged, impl FnOnce(&mut dyn io::Write) -> io::Result<()> + use<>)> {
        self.load_votes(store)?;
        self.require_whole_feeds(store)?;
        let judged =
            self.judge_release(found, store, &self.evaluate_release(found, Mode::Build)?, None)?;
        // The publisher could have named a private archive of this machine as the output.
        if !judged.resolution.is_complete() {
            return Err(ReleaseError::NotAccepted(found.label()).into());
        }
        // A reader's roster may contain an earlier key of any voter.
        let trust = self.judgement(store, None)?;
        let voters = judged.reproducers.keys().chain([&found.publisher]);
        let mut keys: Vec<_> = voters.flat_map(|name| trust.voters().keys_of(name)).collect();
        keys.extend(self.machine.keys().attesters()?);
        let actions: BTreeSet<_> = judged.reproducers.values().flatten().copied().collect();
        let mut items = vec![Evidence::Statement(found.published.signed.clone())];
        items.extend(crate::evidence::collect(store, actions, keys)?);
        let evidence = crate::evidence::encode(&items);
        let output = self.published_archive(store, found.package()?.output)?;
        let (cache, source) = (self.machine.cache().clone(), found.source.clone());
        Ok((judged, move |to: &mut dyn io::Write| {
            ReleaseFile::write(&cache, &evidence, &source, &output, to)
        }))
    }

    /// Evaluates the released package. In [`Mode::Build`], the result has exactly one root.
    pub fn evaluate_release(&self, found: &Found, mode: Mode) -> Result<Evaluation> {
        let mut request = release::request(&found.source, &found.package()?.attribute, mode)?;
        let call =
            self.with(|request| request.authorship = Authorship::Foreign(found.publisher.clone()));
        let mut evaluation = call.run_evaluation(&found.origin(), &mut request)?;
        if mode == Mode::Build {
            single_root(&evaluation, &found.label())?;
            evaluation.roots[0].attribute = found.label();
        }
        Ok(evaluation)
    }

    /// Applies the policy to the result of [`Call::evaluate_release`]. Fails if the sources are
    /// known to give an output other than the released one.
    pub fn judge_release(
        &self,
        found: &Found,
        store: &Arc<Store>,
        evaluation: &Evaluation,
        policy: Option<serde_json::Value>,
    ) -> Result<Judged> {
        let evidence = found.file.as_ref().map_or(&[][..], |file| &file.evidence);
        let trust = self.judgement_with(store, policy, evidence)?;
        let root = single_root(evaluation, &found.label())?;
        let resolution = trust.resolve(&evaluation.derivations, &[root.derivation].into())?;
        if let Some(outputs) =
            resolution.nodes.iter().find(|node| node.root).and_then(|node| node.state.outputs())
        {
            found.check_output(choose_output(outputs, root.output.as_ref())?)?;
        }
        self.machine.report_dissent(&trust, &resolution)?;
        let reproducers = release::reproducers(&trust, evaluation, root, &found.package()?.output)?;
        Ok(Judged { resolution, reproducers })
    }

    /// Returns a published tree from the cache, from the store or from peers.
    pub(crate) fn tree_from_peers(&self, archive: Output) -> Result<Tree> {
        if let Some(tree) = Tree::find(self.machine.cache(), &archive.nar) {
            return Ok(tree);
        }
        if archive.size > tree::BYTES_MAX {
            return Err(ReleaseError::TooLarge(archive.size).into());
        }
        let store = self.machine.store()?;
        // Otherwise, a hostile lock file could read any archive whose hash its author knows.
        if store.contains(&archive.nar) && !store.is_shared_nar(&archive.nar) {
            return Err(ReleaseError::Private(archive.nar).into());
        }
        Ok(Tree::unpack(self.machine.cache(), &self.published_archive(&store, archive)?)?)
    }

    /// Opens an archive that a release names, after downloading it if necessary.
    pub(crate) fn published_archive(
        &self,
        store: &Arc<Store>,
        Output { nar, size }: Output,
    ) -> Result<store::Archive> {
        if !store.contains(&nar) {
            self.offline_client().suggest_earlier_set(store, Output { nar, size })?;
            let (node, _local) = self.node(store, Reach::Peers)?;
            self.block_on(
                self.suppliers(store, node.as_ref())?.download(&[(nar, size)].into(), |_, _| {}),
            )?
            .map_err(ReleaseError::Download)?;
        }
        store.check_nar(&nar)?;
        Ok(store.open_nar(&nar)?)
    }
}

impl Machine {
    /// Returns the releases of a voter. `detached` is the statement in a release file.
    pub(crate) fn releases(
        &self,
        trust: &TrustState,
        publisher: &Name,
        detached: Option<&Signed>,
    ) -> Result<Releases> {
        let keys = match publisher.as_str() {
            SELF => self.keys().attesters()?,
            _ => trust.voters().keys_of(publisher),
        };
        Ok(trust.outlined_releases(self.cache(), &keys, detached)?)
    }

    /// Returns the voter with this name or key.
    fn publisher(&self, trust: &TrustState, text: &str) -> Result<Name> {
        let name = match text.parse::<AttesterKey>() {
            Ok(key) if self.keys().attesters()?.contains(&key) => {
                return self.publisher(trust, SELF);
            }
            Ok(key) => trust.voters().name_of(&key).cloned(),
            Err(_)
                if let Ok(name) = Name::new(text)
                    && trust.roster().get(&name).is_some()
                    && trust.voters().is_renamed(&name) =>
            {
                return Err(ExtraError::RenamedMember(name).into());
            }
            Err(_) => Name::new(text)
                .ok()
                .filter(|name| text == SELF || trust.roster().get(name).is_some()),
        };
        name.ok_or_else(|| ReleaseError::UnknownPublisher(text.into()).into())
    }
}

impl Found {
    pub(crate) fn origin(&self) -> PackageOrigin {
        let Release { name, version, .. } = self.release().clone();
        PackageOrigin::Release(Reference {
            publisher: self.publisher.to_string(),
            name,
            version: Some(version),
        })
    }

    pub fn release(&self) -> &Release {
        &self.published.release
    }

    /// Returns the name without a version, such as `alice/tally`.
    pub fn name(&self) -> String {
        format!("{}/{}", self.publisher, self.release().name)
    }

    /// Returns the name with the version, such as `alice/tally@1.0`.
    pub fn label(&self) -> String {
        format!("{}@{}", self.name(), self.release().version)
    }

    pub fn package(&self) -> Result<&Package> {
        self.release().package.as_ref().ok_or_else(|| {
            ReleaseError::IsSet {
                publisher: self.publisher.clone(),
                name: self.release().name.clone(),
            }
            .into()
        })
    }

    /// Fails unless `built` is the released output.
    pub(crate) fn check_output(&self, built: NarHash) -> Result<()> {
        let released = self.package()?.output.nar;
        if built == released {
            return Ok(());
        }
        Err(ReleaseError::WrongOutput {
            label: self.label(),
            publisher: self.publisher.clone(),
            released,
            built,
        }
        .into())
    }
}

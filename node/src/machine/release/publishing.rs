//! Signs releases in two steps. Between them, the user can review the files of the draft.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
    sync::Arc,
};

use eval::{BUILD_FILE, Evaluation, Mode};
use local::{source, tree::Tree};
use protocol::{
    limits::RELEASE_TEXT_BYTES_MAX,
    name::Name,
    nar::Node,
    output::Output,
    release::{Package, Release},
    statement::{Body, Signed},
};
use store::{LookupError, Store};
use trust::{group::statements, roster::SELF};

use crate::{
    machine::{
        Allowed, BuildOptions, Call, Error, PackageOrigin, Project, PublishError, Reach, Result,
        error::extra::ExtraError, single_root,
    },
    release,
    sets::{self, Origin},
};

/// The content of a release, before anything is built or shared.
pub struct Draft {
    name: Name,
    source: Tree,
    content: Content,
}

enum Content {
    /// The project in this directory.
    Set(PathBuf),
    /// The evaluations of the project and of the draft's source tree. Both have one root.
    Package { original: Box<Evaluation>, copy: Box<Evaluation> },
}

/// The options of [`Call::publish`]. The version and the description default to those of the
/// package.
#[derive(Debug, Clone, Default)]
pub struct PublishOptions {
    pub version: Option<Name>,
    pub description: Option<String>,
    pub allowed: Allowed,
}

impl Draft {
    /// Returns the paths of the files that would become public.
    pub fn files(&self, store: &Store) -> Result<BTreeSet<String>> {
        add_tree(store, &self.source)?;
        let archive = store.open_nar(&self.source.archive.nar)?;
        let mut entries = archive.index().walk(archive.bytes());
        entries.retain(|(_, id)| !matches!(archive.index().node_of(*id), Node::Directory(_)));
        Ok(entries.iter().map(|(path, _)| String::from_utf8_lossy(path).into()).collect())
    }
}

impl Call {
    /// Drafts the whole project as a package set, except for names that begin with a dot.
    pub fn draft_set(&self, project: &Project, name: &Name, allowed: Allowed) -> Result<Draft> {
        let root = self.own_root(project)?;
        let source = self.machine.copy_project(&root, allowed)?;
        Ok(Draft { name: name.clone(), source, content: Content::Set(root) })
    }

    /// Drafts a package with the files that its evaluation uses.
    pub fn draft_package(&self, project: &Project, attribute: &str) -> Result<Draft> {
        let origin = self.resolve_attribute(project, Some(attribute), Mode::Build)?;
        let mut request = self.request_in(&origin, None, Some(attribute), Mode::Build)?;
        if request.file != Path::new(BUILD_FILE) {
            return Err(PublishError::NotBuildFile(request.file).into());
        }
        // A release rests on this machine's builds alone.
        let local = self.with(|request| request.reading.no_substitute = true);
        let original = local.run_evaluation(&origin, &mut request)?;
        let root = single_root(&original, attribute)?;
        let source = release::collect(self.machine.cache(), &request, &original.uses)?;
        let copy = local.run_evaluation(
            &PackageOrigin::Detached,
            &mut release::request(&source, &root.attribute, Mode::Build)?,
        );
        match copy {
            Ok(copy) if copy.roots == original.roots => Ok(Draft {
                name: root.name.clone(),
                source,
                content: Content::Package { original: original.into(), copy: copy.into() },
            }),
            other => Err(PublishError::NotSelfContained(other.err().map(Box::new)).into()),
        }
    }

    /// Builds and shares a draft, and signs its release. This cannot be undone.
    pub fn publish(
        &self,
        store: &Arc<Store>,
        draft: Draft,
        options: PublishOptions,
    ) -> Result<(Release, Signed)> {
        let PublishOptions { version, description, allowed } = options;
        // A build file chooses the name, and could otherwise make a member approve a group's version.
        if statements::is_reserved(&draft.name) {
            return Err(ExtraError::ReservedName(draft.name).into());
        }
        if let Some(path) =
            draft.files(store)?.into_iter().find(|path| path.contains("/.") && !allowed.hidden)
        {
            return Err(PublishError::Hidden(path).into());
        }
        let root = match &draft.content {
            Content::Package { original, copy } => {
                self.machine.add_sources(store, original)?;
                self.machine.check_sources(allowed, store, original)?;
                copy.roots.first()
            }
            Content::Set(directory) => {
                allowed.check(store, directory, &draft.source.archive.nar)?;
                None
            }
        };
        let version = version.or_else(|| Name::new(root?.version.clone()?).ok());
        let version = version.ok_or_else(|| PublishError::NoVersion(draft.name.clone()))?;
        let mut description = description.or_else(|| root?.description.clone()).unwrap_or_default();
        description.truncate(description.floor_char_boundary(RELEASE_TEXT_BYTES_MAX));
        let attester = self.attester(self.machine.unlocked_key()?, Reach::Peers);
        attester.check(store)?;
        // Another command could otherwise take the version, or replace its pin.
        let _publishing = store.lock_publishing().map_err(LookupError::from)?;
        let own = Name::new(SELF).expect("the name is valid");
        if self
            .machine
            .releases(&self.judgement(store, None)?, &own, None)?
            .is_taken(&draft.name, &version)
        {
            return Err(PublishError::Taken { name: draft.name, version }.into());
        }
        let package = self.share_draft(&draft, store, &version)?;
        let source = draft.source.archive;
        let release = Release { name: draft.name, version, description, source, package };
        let signed = attester.append(store, Body::Release(release.clone().into()))?;
        Ok((release, signed))
    }

    /// Builds the package, if there is one. Shares and pins everything that others need.
    fn share_draft(
        &self,
        draft: &Draft,
        store: &Arc<Store>,
        version: &Name,
    ) -> Result<Option<Package>> {
        let mut nars = BTreeSet::from([draft.source.archive.nar]);
        let mut package = None;
        if let Content::Package { copy: evaluation, .. } = &draft.content {
            // The first build is private, so that a failure shares nothing.
            let mut building = BuildOptions { no_substitute: true, ..BuildOptions::default() };
            self.build_package_from(store, &PackageOrigin::Detached, evaluation, &building)?;
            building.share = true;
            let nar = self
                .build_package_from(store, &PackageOrigin::Detached, evaluation, &building)?
                .nar;
            nars.extend(evaluation.sources.iter().map(|source| source.hash).chain([nar]));
            let output = Output { nar, size: store.open_nar(&nar)?.size() };
            package = Some(Package { attribute: evaluation.roots[0].attribute.clone(), output });
        } else {
            // Users of the set may have another version of Assize, with other built-in packages.
            for (name, pin) in sets::read(&draft.source.path)?
                .iter()
                .filter(|(_, pin)| pin.origin == Origin::Builtin)
            {
                add_tree(store, &self.pinned_set(name, pin)?)?;
                nars.insert(pin.nar);
            }
        }
        store.pin(&format!("release/{}@{version}", draft.name), &nars)?;
        store.share(None, &nars).map_err(store::LookupError::from)?;
        Ok(package)
    }
}

pub(crate) fn add_tree(store: &Store, tree: &Tree) -> Result<()> {
    source::add(store, &tree.path, &[], tree.archive.nar).map_err(Error::Source)
}

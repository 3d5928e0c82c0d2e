//! Evaluates the packages and the releases that may be installed.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use access::Permission;
use eval::{Evaluation, Mode, Root};
use platform::paths::Real as _;
use protocol::name::Name;
use run::profile::Selection;

use crate::machine::{
    AuthorLink, Call, Error, Found, InstallError, Project, Result, package_name::PackageName,
    project::locating::foreign_root, release::by_name::OpenedRelease, single_root,
};

/// Maximum length of an installed program's description, in characters.
const DESCRIPTION_CHARS_MAX: usize = 200;

/// A package that has been evaluated, but not built yet.
pub(super) struct Candidate {
    pub(super) from: Selection,
    /// The root directory of the project.
    pub(super) directory: PathBuf,
    /// An evaluation with exactly one root.
    pub(super) evaluation: Evaluation,
    pub(super) release: Option<Found>,
    /// The call that accepts the author's build, if the user has named an address.
    pub(super) trusting: Option<Call>,
    /// The permissions that need no approval.
    pub(super) implied: Vec<Permission>,
    /// `true` if the root comes from the members' entries, so that the evaluation has no derivations.
    pub(super) is_from_entries: bool,
}

/// Packages, keyed by command name.
pub(super) type Candidates = BTreeMap<Name, Candidate>;

impl Candidate {
    pub(super) fn root(&self) -> &Root {
        &self.evaluation.roots[0]
    }

    /// Returns the link, if the user has named the package by one.
    pub(super) fn author(&self) -> Option<&AuthorLink> {
        self.trusting.as_ref()?.request.author.as_ref()
    }

    /// Returns the default command name, which is the name of the chosen program or, failing that,
    /// the name of the release or the derivation.
    pub(super) fn name(&self) -> Name {
        let stem =
            self.from.program.as_ref().and_then(|path| Path::new(path).file_stem()?.to_str());
        let chosen = stem.and_then(|stem| Name::new(stem).ok());
        let released = self.release.as_ref().map(|found| found.release().name.clone());
        chosen.or(released).unwrap_or_else(|| self.root().name.clone())
    }

    /// Adds this package to `all` as the command `name`.
    pub(super) fn add_to(self, all: &mut Candidates, name: Name) -> Result<()> {
        if name.as_str() == "assize" || all.get(&name).is_some_and(|other| other.from != self.from)
        {
            return Err(InstallError::NameTaken { name, attribute: self.from.attribute }.into());
        }
        all.insert(name, self);
        Ok(())
    }
}

impl Call {
    /// Evaluates the package that `from` selects, and that `package` names.
    pub(super) fn candidate(
        &self,
        mut from: Selection,
        package: &PackageName,
    ) -> Result<Candidate> {
        let Some(OpenedRelease { call, found }) = self.open_release(package)? else {
            return self.project_candidate(from);
        };
        match package {
            PackageName::ReleaseFile(path) => {
                from.file = Some(canonical(path)?);
                from.attribute = found.name();
            }
            PackageName::Link(author) => from.attribute = author.to_string(),
            PackageName::Attribute(_) | PackageName::Release(_) => {}
        }
        Ok(Candidate {
            from,
            directory: foreign_root().into(),
            evaluation: call.evaluate_release(&found, Mode::Build)?,
            release: Some(found),
            trusting: matches!(package, PackageName::Link(_)).then_some(call),
            implied: Vec::new(),
            is_from_entries: false,
        })
    }

    pub(super) fn project_candidate(&self, from: Selection) -> Result<Candidate> {
        match self.candidate_from_entries(&from)? {
            Some(candidate) => Ok(candidate),
            None => self.evaluated_candidate(from),
        }
    }

    pub(super) fn evaluated_candidate(&self, from: Selection) -> Result<Candidate> {
        let builtin = from.file.is_none();
        let project = Project::from(&from);
        let (directory, evaluation) =
            self.evaluate(&project, Some(&from.attribute), Mode::Build)?;
        single_root(&evaluation, &from.attribute).map_err(|error| {
            let packages = evaluation.roots.iter().map(|root| root.attribute.clone()).collect();
            InstallError::Several { packages, source: error.into() }
        })?;
        let implied = if builtin { self.implied(&evaluation.roots[0])? } else { Vec::new() };
        Ok(Candidate {
            from,
            directory,
            evaluation,
            release: None,
            trusting: None,
            implied,
            is_from_entries: false,
        })
    }

    /// Returns the settings files that the built-in package with this name reads. Those packages come
    /// with Assize, but a group's set could name any file.
    pub(super) fn implied(&self, root: &Root) -> Result<Vec<Permission>> {
        let mut settings = Vec::from_iter(
            root.access.iter().filter(|permission| permission.settings().is_some()).cloned(),
        );
        if !settings.is_empty() && self.machine.group()?.is_some() {
            let project = Project::at(self.machine.builtin.files.in_cache(self.machine.cache())?);
            let listed = self.evaluate(
                &project,
                Some(&format!("{}.access.config", root.attribute)),
                Mode::Json,
            );
            let json = listed.ok().and_then(|(_, evaluation)| evaluation.json).unwrap_or_default();
            let known: Vec<&str> = serde_json::from_str(&json).unwrap_or_default();
            settings.retain(|permission| {
                permission.settings().is_some_and(|name| known.contains(&name))
            });
        }
        Ok(settings)
    }
}

pub(super) fn canonical(path: &Path) -> Result<PathBuf> {
    path.real().map_err(|source| Error::Unreadable { path: path.into(), source })
}

pub(super) fn shorten(description: &str) -> String {
    description.chars().take(DESCRIPTION_CHARS_MAX).collect()
}

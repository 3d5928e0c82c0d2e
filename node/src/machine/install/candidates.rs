//! Evaluates the packages and the signed releases that may be installed.

use std::{
    collections::BTreeMap,
    path::{Path, PathBuf},
};

use access::Permission;
use eval::{Evaluation, Mode, Root};
use platform::paths::Real as _;
use protocol::name::Name;
use run::profile::Selection;
use tracing::debug;

use crate::machine::{
    AuthorLink, Call, Error, Found, InstallError, PackageOrigin, Project, Result,
    group::choosing::Group, package_name::PackageName, release::by_name::OpenedRelease,
    single_root,
};

/// Maximum length of an installed program's description, in characters.
const DESCRIPTION_CHARS_MAX: usize = 200;

/// A package that has been evaluated, but not built yet.
pub(super) struct Candidate {
    pub(super) from: Selection,
    pub(super) origin: PackageOrigin,
    /// An evaluation with exactly one root.
    pub(super) evaluation: Evaluation,
    pub(super) release: Option<Found>,
    /// The call that accepts the author's build, if the user has named an address.
    pub(super) trusting: Option<Call>,
    /// The call for the package's group, unless that is the first one.
    pub(super) further: Option<Call>,
    /// The permissions that need no approval.
    pub(super) implied: Vec<Permission>,
    /// `true` if the root comes from the members' signed results. The evaluation then has no
    /// derivations.
    pub(super) is_from_results: bool,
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

    /// Returns `true` if the program gets a permission without the user's approval.
    pub(super) fn implies(&self, permission: &Permission) -> bool {
        permission.is_current_directory()
            || *permission == Permission::Env("HOME".into())
            || self.implied.contains(permission)
    }

    /// Returns the default command name, which is the name of the chosen program or, failing that,
    /// the name of the signed release or the derivation.
    pub(super) fn name(&self) -> Name {
        let stem =
            self.from.program.as_ref().and_then(|path| Path::new(path).file_stem()?.to_str());
        // A file name that is no valid name of a command leaves the choice to the package.
        let chosen = stem.and_then(|stem| Name::new(stem).ok());
        let released = self.release.as_ref().map(|found| found.release().name.clone());
        chosen.or(released).unwrap_or_else(|| self.root().name.clone())
    }

    /// Returns the package's attribute as a further command, if the command has another name.
    pub(super) fn typed_name(&self) -> Option<Name> {
        let is_package = self.release.is_none() && self.from.program.is_none();
        command_for(&self.from.attribute).filter(|typed| is_package && *typed != self.name())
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
    /// Records that a package from this call belongs to its group.
    pub(super) fn claim(&self, mut candidate: Candidate) -> Result<Candidate> {
        if self.machine.is_further()
            && let Group::Further(group) = self.machine.own_group()?
        {
            candidate.from.set_group(group.id);
            candidate.further = Some(self.clone());
        }
        Ok(candidate)
    }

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
            origin: found.origin(),
            evaluation: call.evaluate_release(&found, Mode::Build)?,
            release: Some(found),
            trusting: if let PackageName::Link(_) = package { Some(call) } else { None },
            further: None,
            implied: Vec::new(),
            is_from_results: false,
        })
    }

    fn project_candidate(&self, from: Selection) -> Result<Candidate> {
        let origin = self.resolve(&Project::from(&from), Some(&from.attribute), Mode::Build)?;
        self.candidate_in(origin, from)
    }

    pub(super) fn candidate_in(&self, origin: PackageOrigin, from: Selection) -> Result<Candidate> {
        match self.candidate_from_results(&origin, &from)? {
            Some(candidate) => Ok(candidate),
            None => self.evaluated_candidate(origin, from),
        }
    }

    /// Fails unless an attribute is one package. Builds nothing.
    pub(super) fn check_name(&self, origin: &PackageOrigin, attribute: &str) -> Result<()> {
        if self.accepted_by_results(origin, attribute)?.is_some() {
            return Ok(());
        }

        match self.without_builds().evaluate_in(origin, Some(attribute), Mode::Build) {
            Ok(evaluation) => check_single(&evaluation, attribute),
            Err(error) if error.is_missing() || matches!(error, Error::Interrupted) => Err(error),
            // The full evaluation may succeed with builds, and otherwise repeats this error.
            Err(_) => Ok(()),
        }
    }

    pub(super) fn evaluated_candidate(
        &self,
        origin: PackageOrigin,
        from: Selection,
    ) -> Result<Candidate> {
        let evaluation = self.evaluate_in(&origin, Some(&from.attribute), Mode::Build)?;
        check_single(&evaluation, &from.attribute)?;

        let implied =
            if from.file.is_none() { self.implied(&evaluation.roots[0])? } else { Vec::new() };
        Ok(Candidate {
            from,
            origin,
            evaluation,
            release: None,
            trusting: None,
            further: None,
            implied,
            is_from_results: false,
        })
    }

    /// Returns the permissions for settings files that need no approval. The built-in packages come
    /// with Assize, so their settings files are trusted. A group's set could name any file, so its
    /// package gets only the files that the built-in package of the same name reads.
    pub(super) fn implied(&self, root: &Root) -> Result<Vec<Permission>> {
        let mut settings = Vec::from_iter(
            root.access.iter().filter(|permission| permission.settings().is_some()).cloned(),
        );
        if !settings.is_empty() && self.machine.group()?.is_some() {
            let known = self.builtin_settings(&root.attribute)?;
            settings.retain(|permission| {
                permission.settings().is_some_and(|name| known.iter().any(|known| known == name))
            });
        }
        Ok(settings)
    }

    /// Returns the names of the settings files that a built-in package reads. If the package cannot
    /// be evaluated, returns no names, so that the user is asked about every file.
    fn builtin_settings(&self, attribute: &str) -> Result<Vec<String>> {
        let builtin = self.machine.builtin_origin()?;
        let field = format!("{attribute}.access.config");
        let json = match self.evaluate_in(&builtin, Some(&field), Mode::Json) {
            Ok(evaluation) => evaluation.json,
            Err(Error::Interrupted) => return Err(Error::Interrupted),
            Err(error) if error.is_missing() => None,
            Err(error) => {
                debug!(field, %error, "cannot evaluate built-in settings");
                None
            }
        };
        let Some(json) = json else { return Ok(Vec::new()) };

        Ok(serde_json::from_str(&json).unwrap_or_else(|error| {
            debug!(field, %error, "the built-in settings are not a list of names");
            Vec::new()
        }))
    }
}

fn check_single(evaluation: &Evaluation, attribute: &str) -> Result<()> {
    single_root(evaluation, attribute).map(drop).map_err(|error| {
        let packages = evaluation.roots.iter().map(|root| root.attribute.clone()).collect();
        InstallError::Several { packages, source: error.into() }.into()
    })
}

/// Returns the command that a user expects of an attribute. A path such as `tools.jq` suggests none.
pub(super) fn command_for(attribute: &str) -> Option<Name> {
    Name::new(attribute).ok().filter(|_| !attribute.contains('.'))
}

pub(super) fn canonical(path: &Path) -> Result<PathBuf> {
    path.real().map_err(|source| Error::Unreadable { path: path.into(), source })
}

pub(super) fn shorten(description: &str) -> String {
    description.chars().take(DESCRIPTION_CHARS_MAX).collect()
}

//! Finds the recipe of a listed package or program, and judges its steps.

use attest::judgement::TrustState;
use eval::Mode;
use protocol::name::Name;
use run::profile::Installed;
use tracing::debug;

use super::{Listing, Place, remember_actions, sets::group_sets};
use crate::{
    compat::origins::Selected,
    install_records::InstallRecord,
    machine::{
        Call, Error, PackageOrigin, Project, ProjectError, Result,
        package_name::PackageName,
        purpose::SetChoice,
        votes::packages::{JudgedPackage, Status},
    },
};

/// Evaluates and judges a package, and builds nothing. Returns `None` for a program that no known
/// recipe gives.
pub fn judge(call: &Call, trust: &TrustState, listing: &Listing) -> Result<Option<JudgedPackage>> {
    let call = &call.without_builds().with_set_choice(SetChoice::Current);
    match &listing.place {
        Place::Pinned(program) | Place::Installed(program) => {
            RecipeSearch { call, trust, command: &listing.name, program }.find()
        }
        Place::Set(set) => {
            let origin = PackageOrigin::Group(set.clone());
            let mut package = judge_attribute(call, trust, &origin, &listing.name, &listing.name)?;
            package.listed_version =
                call.offer(set, &listing.name)?.and_then(|offer| offer.version);

            remember_actions(
                call,
                listing,
                package.steps.iter().map(|step| step.action),
                package.is_complete(),
            );
            Ok(Some(package))
        }
    }
}

/// Judges an attribute under the name `name`. A recipe may read the outputs of other builds, such
/// as a generated list of files. If accepted outputs are missing, downloads them and judges again.
fn judge_attribute(
    call: &Call,
    trust: &TrustState,
    origin: &PackageOrigin,
    attribute: &str,
    name: &str,
) -> Result<JudgedPackage> {
    let package = evaluate_and_judge(call, trust, origin, attribute, name)?;
    if package.status() != Status::Unknown || call.request.offline {
        return Ok(package);
    }

    match call.fetch_reads(origin, attribute) {
        Ok(_) => {}
        Err(Error::Interrupted) => return Err(Error::Interrupted),
        // If a download fails, the package merely stays without a verdict.
        Err(error) => debug!(%error, "cannot download what a recipe reads"),
    }
    evaluate_and_judge(call, trust, origin, attribute, name)
}

fn evaluate_and_judge(
    call: &Call,
    trust: &TrustState,
    origin: &PackageOrigin,
    attribute: &str,
    name: &str,
) -> Result<JudgedPackage> {
    let evaluation = match call.evaluate_in(origin, Some(attribute), Mode::Build) {
        Err(Error::Project(ProjectError::NotFetched(needed))) => *needed,
        evaluated => evaluated?,
    };
    JudgedPackage::new(&call.machine, trust, name.into(), origin.clone(), evaluation)
}

/// The search for the recipe that has produced an installed program or a pinned tool.
struct RecipeSearch<'s> {
    call: &'s Call,
    trust: &'s TrustState,
    command: &'s str,
    program: &'s Installed,
}

impl RecipeSearch<'_> {
    fn find(&self) -> Result<Option<JudgedPackage>> {
        let machine = &self.call.machine;
        let from = &self.program.from;
        let name = PackageName::from_installed(self.program)?;

        if let PackageName::Link(author) = &name {
            let call = &self.call.trusting(author)?;
            let trust = &call.judgement(&machine.store()?, None)?;
            let with_author = RecipeSearch { call, trust, ..*self };
            return with_author.in_project(&from.into(), &author.reference().to_string());
        }
        let record = InstallRecord::read(machine.home(), self.program);
        if let Some(record) = &record
            && let Some(package) = self.in_recorded_set(record)?
        {
            return Ok(Some(package));
        }
        if record.as_ref().is_some_and(|record| record.basis.is_some()) {
            return Ok(None);
        }

        let found = self.in_project(&from.into(), &from.attribute)?;
        let is_from_project = matches!(machine.selected(from), Selected::Own(_));
        if is_from_project || !matches!(name, PackageName::Attribute(_)) {
            return Ok(found);
        }
        self.in_other_sets(found, record.as_ref())
    }

    /// Tries the group's sets and then the built-in set, because the set from which the program was
    /// installed may have been replaced since. Two versions can give the same bytes, so the recipe
    /// whose last step is recorded comes before one that was `found` by its output alone.
    fn in_other_sets(
        &self,
        mut found: Option<JudgedPackage>,
        record: Option<&InstallRecord>,
    ) -> Result<Option<JudgedPackage>> {
        let attribute = &self.program.from.attribute;
        let steps = record.map_or(&[][..], |record| &record.steps);
        let is_exact = |package: &JudgedPackage| {
            let last = package.last_step().map(|last| last.action);
            steps.is_empty() || steps.iter().any(|step| Some(step.action) == last)
        };
        if found.as_ref().is_some_and(is_exact) {
            return Ok(found);
        }

        for set in group_sets(self.call)? {
            let other = self.in_origin(Ok(PackageOrigin::Group(set)), attribute)?;
            if other.as_ref().is_some_and(is_exact) {
                return Ok(other);
            }
            found = found.or(other);
        }

        if found.is_some() {
            return Ok(found);
        }
        self.in_origin(self.call.machine.builtin_origin(), attribute)
    }

    fn in_project(&self, project: &Project, attribute: &str) -> Result<Option<JudgedPackage>> {
        self.in_origin(
            self.call.unattended().resolve(project, Some(attribute), Mode::Build),
            attribute,
        )
    }

    fn in_origin(
        &self,
        origin: Result<PackageOrigin>,
        attribute: &str,
    ) -> Result<Option<JudgedPackage>> {
        Ok(self.try_judge(origin, attribute)?.filter(|package| self.is_recipe(package)))
    }

    /// Judges the recipe in the set from which the program was installed. That is its true recipe
    /// even if it leads to other bytes, because liars may have invented the recorded steps.
    fn in_recorded_set(&self, record: &InstallRecord) -> Result<Option<JudgedPackage>> {
        let Some(set) = record.set() else { return Ok(None) };
        // The store may have left the group, and still have its set.
        let Some(origin) = self.call.set_with_hash(&set)? else { return Ok(None) };
        let attribute = &self.program.from.attribute;
        let Some(mut package) = self.try_judge(Ok(origin), attribute)? else { return Ok(None) };

        package.listed_version = self.program.version.as_ref().map(Name::to_string);
        Ok(Some(package))
    }

    /// Returns `None` if the attribute cannot be judged. A program can outlive its recipe, for
    /// example when the user deletes the project, so the error is only logged.
    fn try_judge(
        &self,
        origin: Result<PackageOrigin>,
        attribute: &str,
    ) -> Result<Option<JudgedPackage>> {
        let Self { call, trust, command, program } = *self;
        match origin.and_then(|origin| judge_attribute(call, trust, &origin, attribute, command)) {
            Ok(mut package) => {
                package.installed = Some(program.nar);
                Ok(Some(package))
            }
            Err(Error::Interrupted) => Err(Error::Interrupted),
            Err(error) => {
                debug!(command, %error, "cannot judge a possible recipe");
                Ok(None)
            }
        }
    }

    fn is_recipe(&self, package: &JudgedPackage) -> bool {
        package.last_step().is_some_and(|last| last.may_give(&self.program.nar))
    }
}

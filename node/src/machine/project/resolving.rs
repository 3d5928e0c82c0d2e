//! Resolves a name to the place from which its package comes. This adopts no version of the
//! group, except for a released program, which cannot refresh by itself.

use eval::Mode;

use crate::crates::CrateName;
use crate::machine::{
    Call, PackageOrigin, Project, Result, origin::selected, package_name::PackageName,
};

#[doc(hidden)]
impl Call {
    /// Returns the origin of a name in a project. A package of the group may come from an earlier
    /// set, if the call allows that.
    pub fn resolve(
        &self,
        project: &Project,
        name: Option<&str>,
        mode: Mode,
    ) -> Result<PackageOrigin> {
        if let Some(text) = name
            && let Ok(package) = PackageName::parse(text, project.file.as_deref())
            && let Some(reference) = package.as_release()
            && !self.defines(project, name)?
        {
            return Ok(PackageOrigin::Release(reference));
        }
        self.resolve_attribute(project, name, mode)
    }

    /// Like [`Call::resolve`], for a name that is no release.
    pub(crate) fn resolve_attribute(
        &self,
        project: &Project,
        name: Option<&str>,
        mode: Mode,
    ) -> Result<PackageOrigin> {
        if let Some(text) = name
            && let Some(name) = self.crate_name(project, text)?
        {
            return self.resolve_crate(name, mode);
        }
        self.resolve_in_project(project, name, mode)
    }

    fn resolve_crate(&self, name: CrateName, mode: Mode) -> Result<PackageOrigin> {
        let project = Project::builtin();
        self.refresh_for_released_project(&project)?;
        self.machine.create_home()?;

        let text = name.to_string();
        match self.current_set()? {
            Some(set) if self.may_be_built(&set, &text)? => {
                self.resolve_in_project(&project, Some(&text), mode)
            }
            _ => self.unlisted_crate(name),
        }
    }

    fn resolve_in_project(
        &self,
        project: &Project,
        name: Option<&str>,
        mode: Mode,
    ) -> Result<PackageOrigin> {
        self.refresh_for_released_project(project)?;

        let attribute = selected(name);
        let origin = self.locate(project, attribute.is_none() && mode == Mode::Build)?;
        let (PackageOrigin::Group(set), Some(attribute), Mode::Build) = (&origin, attribute, mode)
        else {
            return Ok(origin);
        };

        // A pin names its set.
        if project.file.is_some() {
            self.check_offered(set, attribute)?;
            return Ok(origin);
        }
        if let Some(due) = self.instead_of_earlier_set(set, attribute)? {
            return Ok(PackageOrigin::Group(due));
        }

        self.check_offered(set, attribute)?;
        Ok(PackageOrigin::Group(self.set_with_accepted(set, attribute)?))
    }
}

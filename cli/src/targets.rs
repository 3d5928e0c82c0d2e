//! The packages that `build` and `fetch` are asked for, which may include crates.

use node::{
    crates::CrateName,
    machine::{Call, Error, Project, build::unpacking::Layout},
    sync::Depth,
};

pub(crate) struct Targets {
    /// The group's set if all names are crates, even in the directory of a project.
    pub(crate) project: Project,
    pub(crate) crates: Vec<CrateName>,
    pub(crate) layout: Layout,
}

impl Targets {
    pub(crate) fn new(call: &Call, project: Project, names: &[String]) -> Result<Self, Error> {
        let crates = call.crate_names(&project, names)?;
        if crates.is_empty() || crates.len() < names.len() {
            return Ok(Self { project, crates, layout: Layout::Subdirectories });
        }
        Ok(Self { project: Project::builtin(), crates, layout: Layout::Programs })
    }

    /// Asks the group for news if any of the packages comes from its set.
    pub(crate) fn refresh(&self, call: &Call, depth: Depth) -> Result<(), Error> {
        if self.crates.is_empty() {
            call.refresh_for(&self.project, depth)
        } else {
            call.refresh(depth)
        }
    }
}

//! The generations with the pinned tools of projects, and what the user has approved for each project.

use std::{
    collections::BTreeSet,
    path::{Path, PathBuf},
};

use local::records::Records;
use platform::files;

use super::{Generation, Profile, ProfileError, Programs, TEMPORARY, failed, sync};

const PREFIX: &str = "project-";

/// Maximum number of generations of one project, which serve its branches.
const GENERATIONS_MAX: usize = 4;

/// Returns the prefix of the names of all entries that belong to a project.
fn id(project: &Path) -> String {
    format!("{PREFIX}{:.24}", blake3::hash(project.as_os_str().as_encoded_bytes()).to_hex())
}

/// Returns the name of the generation for a project whose pinned tools are described by `pins`.
pub fn generation_name(project: &Path, pins: &str) -> String {
    format!("{}-{:.32}", id(project), blake3::hash(pins.as_bytes()).to_hex())
}

/// Returns the part of a generation's name that stands for its project, if it has one.
pub fn owner(generation: &str) -> Option<&str> {
    let (project, _pins) = generation.rsplit_once('-')?;
    project.starts_with(PREFIX).then_some(project)
}

/// Returns `true` for a directory with the commands of a project, in any store.
pub fn is_bin(path: &Path) -> bool {
    let parts = Vec::from_iter(path.iter().rev().take(3).map_while(|name| name.to_str()));
    matches!(parts[..], ["bin", generation, "profile"] if owner(generation).is_some())
}

/// Returns `true` if a directory of commands is from a generation of this project.
pub fn is_bin_of(path: &Path, project: &Path) -> bool {
    let generation = path.parent().and_then(|generation| generation.file_name()?.to_str());
    generation.and_then(owner) == Some(&id(project))
}

#[doc(hidden)]
impl Profile {
    /// Makes [`Profile::allow`] and [`Profile::allowed`] apply to the project of this generation.
    #[must_use]
    pub fn within(self, generation: &str) -> Self {
        Self { project: owner(generation).map(|_| generation.into()), ..self }
    }

    fn approvals(&self) -> Records {
        Records(self.directory.join("approved.json"))
    }

    /// Returns the requests of a project that the user has approved.
    pub fn approved(&self, project: &Path) -> Result<BTreeSet<String>, ProfileError> {
        let mut all = self.approvals().read().map_err(failed(&self.directory))?;
        Ok(all.remove(&*project.to_string_lossy()).unwrap_or_default())
    }

    /// Adds to the approved requests of a project.
    pub fn approve(&self, project: &Path, requests: BTreeSet<String>) -> Result<(), ProfileError> {
        let key = project.to_string_lossy().into();
        let changed = self
            .approvals()
            .change::<BTreeSet<_>, _>(|all| all.entry(key).or_default().extend(requests));
        changed.map_err(failed(&self.directory))
    }

    /// Returns the readable generations of a project with their names, oldest first.
    fn project_generations(
        &self,
        project: &Path,
    ) -> Result<Vec<(Generation, String)>, ProfileError> {
        let mut all = Vec::new();
        for name in self.entry_names()? {
            if owner(&name) == Some(&id(project))
                && let Ok(generation) = self.read(&name)
            {
                all.push((generation, name));
            }
        }
        all.sort_by_key(|(generation, _)| generation.created);
        Ok(all)
    }

    /// Returns the programs that a project has got from the package set in this directory.
    pub fn earlier_programs(&self, project: &Path, set: &Path) -> Result<Programs, ProfileError> {
        let all = self
            .project_generations(project)?
            .into_iter()
            .flat_map(|(generation, _)| generation.programs);
        Ok(all
            .filter(|(_, program)| {
                program.from.file.as_deref() == Some(set) && self.archive(program).is_ok()
            })
            .collect())
    }

    /// Returns the last programs of each approved project.
    #[doc(hidden)]
    pub fn pinned_programs(&self) -> Result<Vec<Programs>, ProfileError> {
        let all = self.approvals().read::<BTreeSet<String>>().map_err(failed(&self.directory))?;
        all.keys().map(|project| self.last_programs(project.as_ref())).collect()
    }

    /// Returns the programs of the generation that a project has got last.
    pub fn last_programs(&self, project: &Path) -> Result<Programs, ProfileError> {
        let last = self.project_generations(project)?.pop();
        Ok(last.map(|(generation, _)| generation.programs).unwrap_or_default())
    }

    /// Creates a generation of a project. The caller must have the store open.
    pub fn keep(&self, project: &Path, name: &str, programs: Programs) -> Result<(), ProfileError> {
        let _lock = self.lock()?;
        self.link_executable()?;
        if self.read(name).is_ok_and(|kept| kept.programs == programs) {
            return Ok(());
        }
        let staged = self.directory.join(format!("{TEMPORARY}project"));
        let generation = Generation { parent: None, created: platform::now(), programs };
        self.write(&staged, name, &generation).map_err(failed(&staged))?;
        let old = self.project_generations(project)?;
        let old = Vec::from_iter(
            old.iter().rev().skip(GENERATIONS_MAX - 1).map(|(_, name)| name.as_str()),
        );
        self.mark_for_removal(|entry| entry == name || old.contains(&entry))?;
        files::rename(&staged, self.directory.join(name))
            .and_then(|()| sync(&self.directory))
            .map_err(failed(&staged))?;
        self.remove_temporary()
    }

    /// Removes the generations, the approvals and the added access of some projects.
    pub fn forget_projects(&self, is_selected: impl Fn(&Path) -> bool) -> Result<(), ProfileError> {
        let _lock = self.lock()?;
        let all = self.approvals().read::<BTreeSet<String>>().map_err(failed(&self.directory))?;
        for project in all.keys().filter(|project| is_selected(&PathBuf::from(project))) {
            self.mark_for_removal(|entry| entry.starts_with(&id(project.as_ref())))?;
            self.approvals()
                .change::<BTreeSet<String>, _>(|all| all.remove(project))
                .map_err(failed(&self.directory))?;
        }
        self.remove_temporary()
    }
}

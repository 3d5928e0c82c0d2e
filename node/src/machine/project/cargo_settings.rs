//! Reports the settings that Cargo would apply to a project, but that are not in its source. The
//! planner reports those that are.

use std::path::{Path, PathBuf};

use eval::Evaluation;

use crate::machine::{
    Machine,
    notice::{Notice, Omission},
};

const FILES: [&str; 4] =
    [".cargo/config", ".cargo/config.toml", "rust-toolchain", "rust-toolchain.toml"];

/// Reports each such variable, and each such file in the project's repository.
pub(super) fn report_ignored(machine: &Machine, root: &Path, evaluation: &Evaluation) {
    for (name, _) in std::env::vars_os() {
        let name = name.to_string_lossy();
        if name.ends_with("RUSTFLAGS")
            || name.starts_with("CARGO_PROFILE_")
            || name == "CARGO_BUILD_TARGET"
        {
            machine.tell(Notice::IgnoredCargoVariable(&name));
        }
    }
    let omitted = Vec::from_iter(
        evaluation
            .sources
            .iter()
            .flat_map(|source| source.omitted().iter().map(|path| source.path.join(path))),
    );
    let height = root.ancestors().position(|above| above.join(".git").exists()).unwrap_or(0);
    let directories = root.ancestors().take(height + 1);
    for file in directories.flat_map(|directory| FILES.map(|name| directory.join(name))) {
        if let Some(reason) = omission(&file, root, &omitted).filter(|_| file.exists()) {
            machine.tell(Notice::IgnoredCargoFile { file: &file, reason });
        }
    }
}

fn omission(file: &Path, root: &Path, omitted: &[PathBuf]) -> Option<Omission> {
    if !file.starts_with(root) {
        Some(Omission::OutsideProject)
    } else if file.ancestors().any(Path::is_symlink) {
        Some(Omission::Symlink)
    } else {
        omitted.iter().any(|path| file.starts_with(path)).then_some(Omission::IgnoredByGit)
    }
}

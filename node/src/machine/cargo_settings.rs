//! Finds the settings that Cargo would apply to a project, but that are not in its source. The
//! planner reports those that are.

use std::path::{Path, PathBuf};

use eval::Evaluation;

const FILES: [&str; 4] =
    [".cargo/config", ".cargo/config.toml", "rust-toolchain", "rust-toolchain.toml"];

/// Returns a warning for each such variable, and for each such file in the project's repository.
pub(super) fn unseen(root: &Path, evaluation: &Evaluation) -> Vec<String> {
    let names = std::env::vars_os().map(|(name, _)| name.to_string_lossy().into_owned());
    let variables = names.filter(|it| {
        it.ends_with("RUSTFLAGS") || it.starts_with("CARGO_PROFILE_") || it == "CARGO_BUILD_TARGET"
    });
    let sources = evaluation.sources.iter();
    let omitted = Vec::from_iter(
        sources.flat_map(|source| source.omitted().iter().map(|it| source.path.join(it))),
    );
    let describe = |file: PathBuf| {
        let why = match () {
            () if !file.starts_with(root) => "it is outside the project",
            () if file.ancestors().any(Path::is_symlink) => "it is a symlink",
            () if omitted.iter().any(|it| file.starts_with(it)) => "Git ignores it",
            () => return None,
        };
        Some(format!("`{}` is ignored, because {why}", file.display()))
    };
    let height = root.ancestors().position(|it| it.join(".git").exists()).unwrap_or(0);
    let files = root.ancestors().take(height + 1).flat_map(|at| FILES.map(|it| at.join(it)));
    (variables.map(|it| format!("the variable `{it}` is ignored; use `.cargo/config.toml`")))
        .chain(files.filter(|it| it.exists()).filter_map(describe))
        .collect()
}

//! Finds the project that a command evaluates: the one that `-f` names, the one in the current
//! directory, or the built-in packages.

use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use node::{
    builtin::Files,
    eval::{BUILD_FILE, Mode},
};

use crate::{
    context::Context,
    exit::{CliError, Code},
};

/// The repository's `packages/` directory.
pub(crate) const BUILTIN: Files = Files(include!(concat!(env!("OUT_DIR"), "/packages.rs")));

/// The project that a command evaluates.
#[derive(clap::Args, Debug, Clone, Default)]
pub(crate) struct Project {
    /// File to evaluate, or directory with a `build.jsonnet` [default: the current directory if it
    /// has one, otherwise the built-in packages]
    #[arg(short, long, value_name = "PATH")]
    pub(crate) file: Option<PathBuf>,

    /// Directory that must contain all imports and sources [default: the directory of the file]
    #[arg(long, value_name = "DIR")]
    pub(crate) root: Option<PathBuf>,

    /// Use the built-in packages, even if the current directory has a `build.jsonnet`
    #[arg(long, conflicts_with_all = ["file", "root"])]
    pub(crate) builtin: bool,
}

impl Project {
    pub(crate) fn builtin() -> Self {
        Self { builtin: true, ..Self::default() }
    }

    /// Returns the file or directory to evaluate. `is_everything` is `true` for a request to build
    /// all packages. Such a request never falls back to the built-in packages.
    pub(crate) fn path(&self, context: &Context, is_everything: bool) -> Result<PathBuf, CliError> {
        if let Some(file) = &self.file {
            return Ok(file.clone());
        }
        if !self.builtin && (has_build_file()? || is_everything || self.root.is_some()) {
            return Ok(".".into());
        }
        context.create_home()?;
        BUILTIN.in_store(&context.home).map_err(|e| {
            CliError::new(Code::Failed, format!("cannot unpack the built-in packages: {e}"))
                .hint("run `assize doctor` to check the free disk space")
        })
    }

    /// Returns the project for running `attribute`. Built-in programs remain available inside a
    /// project directory, and the project cannot shadow them without a warning.
    pub(crate) fn for_program(&self, context: &Context, attribute: &str) -> Result<Self, CliError> {
        if self.file.is_some() || self.root.is_some() || self.builtin || !has_build_file()? {
            return Ok(self.clone());
        }
        let first = attribute.split('.').next().unwrap_or_default();
        let (_, builtin) = context.evaluate(&Self::builtin(), None, Mode::List)?;
        if builtin.attributes.iter().all(|attribute| attribute.path != first) {
            return Ok(self.clone());
        }
        let hint = format!("for the built-in `{first}`, add `--builtin`");
        match context.evaluate(self, Some(first), Mode::List) {
            Ok(_) => context.tell(&format!("using `{first}` from `./{BUILD_FILE}`; {hint}")),
            Err(error) if error.code == Code::NotFound => return Ok(Self::builtin()),
            Err(error) => return Err(error.hint(format!("fix `./{BUILD_FILE}`; {hint}"))),
        }
        Ok(self.clone())
    }
}

/// Returns `true` if the current directory has a build file. Fails if another user created the
/// file, which anyone can do in `/tmp`.
fn has_build_file() -> Result<bool, CliError> {
    let Ok(metadata) = Path::new(BUILD_FILE).symlink_metadata() else { return Ok(false) };
    if [0, rustix::process::geteuid().as_raw()].contains(&metadata.uid()) {
        return Ok(true);
    }
    Err(CliError::new(Code::Failed, format!("`./{BUILD_FILE}` belongs to another user"))
        .hint("add `-f .` if you trust the file, or `--builtin` for the built-in packages"))
}

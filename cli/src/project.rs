//! Finds the project that a command evaluates: the one that `-f` names, the one in the current
//! directory, or the built-in packages.

use std::{
    os::unix::fs::MetadataExt as _,
    path::{Path, PathBuf},
};

use node::{
    builtin::Files,
    eval::{BUILD_FILE, Mode, Request},
    sets,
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
        BUILTIN.in_cache(context.cache()).map_err(|e| {
            CliError::new(Code::Failed, format!("cannot unpack the built-in packages: {e}"))
                .hint("run `assize doctor` to check the free disk space")
        })
    }

    /// Returns the canonical root directory, and the file to evaluate relative to it.
    pub(crate) fn locate(
        &self,
        context: &Context,
        is_everything: bool,
    ) -> Result<(PathBuf, PathBuf), CliError> {
        let canonical = |path: &Path| {
            path.canonicalize().map_err(|e| {
                CliError::unreadable(path, &e).hint(
                    "choose a Jsonnet file, or a directory with a `build.jsonnet`, with `-f PATH`",
                )
            })
        };
        let mut file = canonical(&self.path(context, is_everything)?)?;
        if file.is_dir() {
            file = canonical(&file.join(BUILD_FILE))?;
        }
        let root = match &self.root {
            Some(root) => canonical(root)?,
            None => file.parent().unwrap_or(Path::new("/")).to_owned(),
        };
        let Ok(relative) = file.strip_prefix(&root) else {
            let what = format!("`{}` is outside of `{}`", file.display(), root.display());
            return Err(
                CliError::new(Code::Usage, what).hint("choose a `--root` that contains the file")
            );
        };
        Ok((root, relative.into()))
    }

    /// Returns the root directory, for a command that changes or publishes the whole project.
    pub(crate) fn own_root(&self, context: &Context) -> Result<PathBuf, CliError> {
        if self.builtin {
            return Err(CliError::new(
                Code::Usage,
                "this command needs a project, not `--builtin`",
            )
            .hint("run `assize init` to create a project"));
        }
        Ok(self.locate(context, true)?.0)
    }

    /// Returns the request that evaluates an attribute. Downloads missing package sets.
    pub(crate) fn request(
        &self,
        context: &Context,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<Request, CliError> {
        self.request_with(context, None, attribute, mode)
    }

    /// Like [`Project::request`], but `pins` replaces the lock file.
    pub(crate) fn request_with(
        &self,
        context: &Context,
        pins: Option<sets::Pins>,
        attribute: Option<&str>,
        mode: Mode,
    ) -> Result<Request, CliError> {
        // An empty attribute and `.` both mean the top-level value of the file.
        let attribute = attribute.filter(|a| !matches!(*a, "" | ".")).map(str::to_owned);
        let (root, file) = self.locate(context, attribute.is_none() && mode == Mode::Build)?;
        let pins = pins.map_or_else(|| sets::read(&root), Ok)?;
        let sets = sets::directories(&root, pins, |name, pin| context.pinned_set(name, pin))?;
        Ok(Request { root, sets, outlines: None, file, attribute, mode })
    }

    /// Returns `true` if the build file in the current directory has an attribute that is named
    /// like a release. The project cannot shadow a release without a warning.
    pub(crate) fn defines(&self, context: &Context, attribute: Option<&str>) -> bool {
        let list = || context.evaluate_request(&self.request(context, attribute, Mode::List)?);
        let is_defined = !self.builtin && has_build_file().unwrap_or(false) && list().is_ok();
        if let Some(name) = attribute.filter(|_| is_defined) {
            context.tell(&format!(
                "using `{name}` from `./{BUILD_FILE}`; for the release, add `--builtin`"
            ));
        }
        is_defined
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
            // The list omits hidden packages, such as those that need the Rust compiler.
            let found = |project| context.evaluate(project, Some(first), Mode::List).map(drop);
            let builtin = Self::builtin();
            let is_missing = found(self).is_err_and(|error| error.code == Code::NotFound);
            let is_hidden = is_missing && found(&builtin).is_ok();
            return Ok(if is_hidden { builtin } else { self.clone() });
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

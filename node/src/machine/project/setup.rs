//! Derives the build file of a project that has none.

mod candidates;
mod families;
mod modules;
mod scripts;
mod snapshot;

use std::{
    io,
    path::{Path, PathBuf},
};

use cargo_plan::modules::{is_workspace_of, paths_outside};
use eval::{Mode, Request};
use local::document;
use platform::paths::Real as _;
use protocol::name::Name;
use serde::Serialize;
use serde_json::json;

use self::snapshot::Snapshot;
pub use crate::setup::{Product, Reason, Remark, Setup};
use crate::{
    machine::{Call, Error, PackageOrigin, Result, purpose::Purpose},
    template::{self, Kind},
};

/// Maximum size of a manifest or a lock file, in bytes.
const FILE_BYTES_MAX: u64 = 32 << 20;

/// Returns the directory in which a Cargo package must be set up instead of its own: that of its
/// workspace, or else one that contains its path dependencies and its documents.
pub fn enclosing(directory: &Path) -> Option<Enclosing> {
    let directory = directory.real().ok().filter(|real| template::is_cargo(real))?;
    let manifest = |at: &Path| document::read(&at.join("Cargo.toml"), FILE_BYTES_MAX).ok()?;
    let is_workspace = |at: &&Path| {
        manifest(at)
            .zip(directory.strip_prefix(at).ok())
            .is_some_and(|(text, inside)| is_workspace_of(&text, inside))
    };
    if let Some(outer) = directory.ancestors().find(is_workspace).filter(|at| *at != directory) {
        return Some(Enclosing::Workspace(outer.into()));
    }
    let links =
        std::fs::read_dir(&directory).ok()?.flatten().filter(|entry| entry.path().is_symlink());
    let links = links.map(|entry| entry.file_name().to_string_lossy().into_owned());
    let documents =
        links.filter(|name| ["LICENSE", "README"].iter().any(|start| name.starts_with(start)));
    let paths = paths_outside(&manifest(&directory)?).into_iter().chain(documents);
    let above = |path: String| {
        let target = directory.join(&path).real().ok()?;
        let top = directory.ancestors().find(|at| target.starts_with(at))?;
        (top != directory).then(|| (top.to_owned(), path))
    };
    // The shortest path is the highest directory.
    let (top, path) = paths.filter_map(above).min()?;
    Some(Enclosing::Files { top, path })
}

pub enum Enclosing {
    Workspace(PathBuf),
    /// A dependency or a symlink at `path` leads out of the package, but not out of `top`.
    Files {
        top: PathBuf,
        path: String,
    },
}

/// Returns the name of the program in a directory.
pub fn project_name(directory: &Path) -> Name {
    let name = directory.file_name().unwrap_or_default().to_string_lossy();
    // An attribute name that contains a dot would have to be quoted.
    let name =
        name.replace(|character: char| !character.is_ascii_alphanumeric() && character != '_', "-");
    Name::new(name.trim_matches('-')).or(Name::new("main")).expect("`main` is a name")
}

/// Returns the build file for the sources in a directory, or `None` if it has none. Unless the call
/// is for a foreign source, Cargo may write a missing lock file. `inside` is the directory of the Cargo
/// package that the user has chosen.
pub fn derive(
    call: &Call,
    directory: &Path,
    inside: Option<&str>,
    name: &Name,
) -> Result<Option<Setup>> {
    let Ok(directory) = &directory.real() else { return Ok(None) };
    let template = template::for_sources(directory, name);
    let kind = template.as_ref().map(|template| template.kind);
    let mut remarks = Vec::new();
    // The crates of a repository for npm are usually in subdirectories.
    if inside.is_some()
        || matches!(kind, Some(Kind::Cargo | Kind::Npm))
        || kind.is_none() && is_repository(directory)
    {
        let snapshot = Snapshot::new(call, directory)?;
        if let Some(modules) = modules::choose(call, snapshot, kind, inside, &mut remarks)? {
            let text = template::with_imports(&modules.text);
            let attribute = modules.attribute;
            return Ok(Some(Setup { text, product: modules.product, attribute, remarks }));
        }
    }
    if matches!(kind, None | Some(Kind::Npm)) {
        check_npm_files(directory)?;
    }

    let Some(template) = template else { return Ok(None) };
    let (product, function) = match template.kind {
        Kind::Cargo => (Product::CargoPrograms, "rust.workspace"),
        Kind::Npm => (Product::Bundle, "js.bundle"),
        Kind::BuildSystem => (Product::Program, "sh.program"),
        Kind::C | Kind::CWithoutMain => (Product::Program, "cc.program"),
    };
    remarks.insert(0, Remark::Project { function, file: template.file });
    remarks.extend((template.kind == Kind::CWithoutMain).then_some(Remark::NoMain));
    let mut setup =
        Setup { text: template::with_imports(&template.text), product, attribute: None, remarks };
    if product == Product::Bundle {
        setup.remarks.extend(check_refusal(call, directory, &setup)?);
    }
    Ok(Some(setup))
}

/// Any other directory without sources could be a home directory, which is too large to search.
fn is_repository(directory: &Path) -> bool {
    [".git", ".gitignore"].iter().any(|name| directory.join(name).exists())
}

/// Fails if the build function refuses the project before it needs a download. If it only asks for a
/// field, the user needs the build file to put that in, and gets a remark instead.
fn check_refusal(call: &Call, directory: &Path, setup: &Setup) -> Result<Option<Remark>> {
    let trial = call
        .with_purpose(Purpose::Describe)
        .run_evaluation(&PackageOrigin::Detached, &mut request(call, directory, setup)?);
    let Err(Error::Eval(refusal)) = trial else { return Ok(None) };

    let cause = refusal.fault.to_string();
    if cause.contains("set `") && call.request.authorship.publisher().is_none() {
        return Ok(Some(Remark::Unfinished { cause }));
    }
    Err(Error::Eval(refusal))
}

/// Fails for a file of npm that is no JSON. The error of an evaluation would not say which it is.
fn check_npm_files(directory: &Path) -> Result<()> {
    for name in ["package.json", "npm-shrinkwrap.json", "package-lock.json"] {
        let path = directory.join(name);
        if path.symlink_metadata().is_ok_and(|metadata| metadata.is_file())
            && let Some(text) = document::read(&path, FILE_BYTES_MAX)?
            && let Err(error) = serde_json::from_str::<serde::de::IgnoredAny>(&text)
        {
            let message = format!(
                "line {} of `{name}` is not valid JSON; repair that file, or use a commit in which it is intact",
                error.line()
            );
            return Err(Error::Eval(eval::Fault::Runtime { message, hint: None }.into()));
        }
    }
    Ok(())
}

/// Returns the request that evaluates a copy of a directory with this build file.
pub(crate) fn request(call: &Call, directory: &Path, setup: &Setup) -> Result<Request> {
    Snapshot::new(call, directory)?.request(call, &setup.text, Mode::Build)
}

/// Writes the build file and the lock file.
pub fn write(directory: &Path, setup: &Setup, packages: crate::sets::Pin) -> io::Result<()> {
    template::write(directory, &setup.text, packages)
}

/// Returns a file of Assize that a directory already has.
pub fn existing(directory: &Path) -> Option<PathBuf> {
    template::existing(directory)
}

/// Returns a string as a literal of Jsonnet.
fn quoted(text: impl Serialize) -> String {
    let json = json!(text).to_string();
    if json.contains(['\'', '\\']) { json } else { json.replace('"', "'") }
}

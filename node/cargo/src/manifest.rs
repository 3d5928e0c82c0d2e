//! `Cargo.toml`, with inherited values filled in and targets discovered.

mod dependencies;
mod targets;

use std::collections::BTreeMap;

use serde_json::Value;

pub(crate) use self::{
    dependencies::{Dependency, Phase},
    targets::Target,
};
use crate::{
    Error, Kind, Outline, Result,
    paths::{MANIFEST_FILE, ancestors, is_within, join, package_directory},
    schema::{
        lenient::Field,
        manifest::{DEFAULT_VERSION, FileChoice, Lints, PackageTable, WorkspaceTable},
    },
};

/// Files next to a manifest that change often, but that no compilation reads.
const UNUSED_FILES: [&str; 3] = ["Cargo.lock", "assize.lock", "build.jsonnet"];

pub(crate) struct Manifest {
    pub(crate) directory: String,
    /// `false` for a patch, an excluded package, and a package from elsewhere.
    pub(crate) is_member: bool,
    pub(crate) package: PackageTable,
    /// The paths in `readme` and `license-file`, relative to the workspace.
    pub(crate) documents: BTreeMap<&'static str, String>,
    pub(crate) dependencies: Vec<Dependency>,
    /// The requests that each feature implies, including the features of optional dependencies.
    pub(crate) features: BTreeMap<String, Vec<String>>,
    pub(crate) targets: Vec<Target>,
    /// The flags for the `[lints.rust]` table.
    pub(crate) lints: Vec<String>,
    /// The patterns that select the files of the package.
    pub(crate) files: Vec<String>,
}

/// The workspace from which a package inherits.
#[derive(Default)]
struct Enclosing {
    directory: String,
    table: WorkspaceTable,
}

impl Enclosing {
    /// Finds the nearest workspace. The source can have several, such as one in a submodule.
    fn find(outline: &Outline, directory: &str, own: Field<WorkspaceTable>) -> Self {
        if let Field::Valid(table) = own {
            return Self { directory: directory.into(), table };
        }
        let nearest = ancestors(directory).skip(1).find_map(|ancestor| {
            let table = outline.manifest(ancestor).ok()?.workspace.into_valid()?;
            Some(Self { directory: ancestor.into(), table })
        });
        nearest.unwrap_or_default()
    }
}

impl Manifest {
    pub(crate) fn read(outline: &Outline, directory: &str) -> Result<Self> {
        let invalid = |why| Error::Invalid { file: join(directory, MANIFEST_FILE), why };
        let mut file = outline.manifest(directory)?;
        let declared = file.package.get().filter(|package| package.name.get().is_some());
        let declared = declared.ok_or_else(|| invalid("`package.name` is missing".into()))?;
        let workspace = Enclosing::find(outline, directory, std::mem::take(&mut file.workspace));
        let package = declared.with_inherited(&workspace.table.package);
        let dependencies = dependencies::read(&file, directory, &workspace)
            .map_err(|error| invalid(error.to_string()))?;
        let targets = targets::discover(outline, directory, &file, declared);
        let lints =
            if file.lints.workspace.is_true() { &workspace.table.lints } else { &file.lints };
        Ok(Self {
            directory: directory.into(),
            is_member: false,
            documents: documents(declared, &package, directory, &workspace),
            package,
            features: dependencies::features(&file, &dependencies),
            dependencies,
            lints: lint_flags(lints),
            files: file_patterns(outline, directory, &targets),
            targets,
        })
    }

    pub(crate) fn name(&self) -> &str {
        self.package.name.as_str().unwrap_or_default()
    }

    pub(crate) fn version(&self) -> &str {
        self.package.version.as_str().unwrap_or(DEFAULT_VERSION)
    }

    /// Returns the name of the native library that the package provides.
    pub(crate) fn links(&self) -> Option<&str> {
        self.package.links.as_str()
    }

    /// Returns `true` if the README is the file with one of the usual names.
    pub(crate) fn has_usual_readme(&self) -> bool {
        matches!(self.package.readme, Field::Absent | Field::Valid(FileChoice::Usual(true)))
    }

    /// Returns the table `[package]` as build files get it. It always has a version.
    pub(crate) fn package_json(&self) -> Value {
        let mut table = self.package.json().clone();
        table.insert("version".into(), self.version().into());
        table.into()
    }

    /// Returns the directories of the path dependencies for all platforms.
    pub(crate) fn dependency_paths(&self) -> impl Iterator<Item = &String> {
        self.dependencies.iter().filter_map(|dependency| dependency.path.as_ref())
    }

    /// Returns the position of the first target of one of these kinds.
    pub(crate) fn find(&self, kinds: &[Kind]) -> Option<usize> {
        self.targets.iter().position(|target| kinds.contains(&target.kind))
    }

    pub(crate) fn has_program(&self) -> bool {
        self.find(&[Kind::Program]).is_some()
    }

    pub(crate) fn has_cdylib(&self) -> bool {
        self.targets.iter().any(|target| target.table.is_cdylib())
    }

    /// Returns the variables that Cargo sets for every compilation of the package.
    pub(crate) fn variables(&self) -> BTreeMap<String, String> {
        let package = &self.package;
        let version = self.version().split('+').next().unwrap_or_default();
        let (numbers, pre) = version.split_once('-').unwrap_or((version, ""));
        let authors = package.authors.join(":");
        let directory = format!("/{}", join("in/src", &self.directory));
        let mut variables = BTreeMap::new();
        let mut set = |name: &str, value: &str| variables.insert(name.into(), value.into());
        for (name, value) in [
            ("CARGO_PKG_NAME", package.name.as_str()),
            ("CARGO_PKG_DESCRIPTION", package.description.as_str()),
            ("CARGO_PKG_HOMEPAGE", package.homepage.as_str()),
            ("CARGO_PKG_REPOSITORY", package.repository.as_str()),
            ("CARGO_PKG_LICENSE", package.license.as_str()),
            ("CARGO_PKG_LICENSE_FILE", package.license_file.as_str()),
            ("CARGO_PKG_RUST_VERSION", package.rust_version.as_str()),
            ("CARGO_PKG_README", package.readme.path()),
        ] {
            set(name, value.unwrap_or_default());
        }
        for (part, number) in ["MAJOR", "MINOR", "PATCH"].into_iter().zip(numbers.split('.')) {
            set(&format!("CARGO_PKG_VERSION_{part}"), number);
        }
        set("CARGO_PKG_VERSION", self.version());
        set("CARGO_PKG_VERSION_PRE", pre);
        set("CARGO_PKG_AUTHORS", &authors);
        set("CARGO_MANIFEST_PATH", &format!("{directory}/{MANIFEST_FILE}"));
        set("CARGO_MANIFEST_DIR", &directory);
        set("CARGO", "cargo");
        variables
    }
}

/// Returns the paths of the README and of the licence. An inherited path begins in the workspace.
fn documents(
    declared: &PackageTable,
    complete: &PackageTable,
    directory: &str,
    workspace: &Enclosing,
) -> BTreeMap<&'static str, String> {
    let mut documents = BTreeMap::new();
    for (table, base) in [(declared, directory), (complete, workspace.directory.as_str())] {
        let paths =
            [("readme", table.readme.path()), ("license-file", table.license_file.as_str())];
        for (key, path) in paths {
            if let Some(path) = path {
                documents.entry(key).or_insert_with(|| join(base, path));
            }
        }
    }
    documents
}

/// Selects the directories of the manifest and of all targets, without other packages in them.
fn file_patterns(outline: &Outline, directory: &str, targets: &[Target]) -> Vec<String> {
    let mut patterns = vec![join(directory, "**")];
    let outside = targets.iter().filter(|target| !is_within(&target.path, directory));
    patterns.extend(outside.map(|target| join(&target.path, "../**")));
    for inner in outline.below(directory).filter_map(package_directory) {
        let inner = join(directory, inner);
        if inner != directory && !targets.iter().any(|target| is_within(&target.path, &inner)) {
            patterns.push(format!("!{inner}/**"));
        }
    }
    patterns.extend(UNUSED_FILES.map(|name| format!("!{name}")));
    patterns
}

/// Returns a flag for each lint. Later flags override earlier ones, so higher priorities come last.
fn lint_flags(lints: &Lints) -> Vec<String> {
    let mut sorted = Vec::from_iter(lints.rust.iter());
    sorted.sort_by_key(|(_, lint)| lint.priority.get().copied().unwrap_or(0));
    sorted
        .into_iter()
        .filter_map(|(name, lint)| Some(format!("--{}={name}", lint.level.as_str()?)))
        .collect()
}

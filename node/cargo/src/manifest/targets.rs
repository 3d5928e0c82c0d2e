//! The targets of a package: those that it declares, and those in the usual places.

use std::collections::BTreeMap;

use crate::{
    Kind, Outline,
    paths::join,
    schema::manifest::{FileChoice, ManifestFile, PackageFields, TargetTable},
};

const LIBRARY_FILE: &str = "src/lib.rs";
const PROGRAM_FILE: &str = "src/main.rs";
const SCRIPT_FILE: &str = "build.rs";

pub(crate) struct Target {
    pub(crate) kind: Kind,
    pub(crate) name: String,
    /// The root of the crate, relative to the workspace.
    pub(crate) path: String,
    /// The table that declares the target. It is empty for a discovered target.
    pub(crate) table: TargetTable,
}

/// Returns the library, the build script, the programs and the tests, in this order.
pub(super) fn discover(
    outline: &Outline,
    directory: &str,
    file: &ManifestFile,
    package: &PackageFields,
) -> Vec<Target> {
    let package_name = package.name.as_str().unwrap_or_default();
    let has = |path| outline.has(&join(directory, path));
    let mut targets = Targets { directory, all: Vec::new() };

    let library = file.lib.get();
    if library.is_some() || !package.autolib.is_false() && has(LIBRARY_FILE) {
        let is_macro = library.is_some_and(TargetTable::is_macro);
        let kind = if is_macro { Kind::Macro } else { Kind::Library };
        targets.add(kind, &package_name.replace('-', "_"), LIBRARY_FILE, library);
    }

    let script = match package.build.get() {
        Some(FileChoice::Path(path)) => Some(path.as_str()),
        Some(FileChoice::Usual(false)) => None,
        Some(FileChoice::Usual(true)) | None => has(SCRIPT_FILE).then_some(SCRIPT_FILE),
    };
    if let Some(path) = script {
        targets.add(Kind::Script, "build-script-build", path, None);
    }

    for (kind, place, tables, automatic) in [
        (Kind::Program, "src/bin", &file.programs, &package.autobins),
        (Kind::Test, "tests", &file.tests, &package.autotests),
    ] {
        let mut found = crates_in(outline, directory, place);
        if kind == Kind::Program && has(PROGRAM_FILE) {
            found.entry(package_name).or_insert(PROGRAM_FILE.into());
        }
        for table in tables.iter().map(Option::as_ref) {
            let usual_path = table.and_then(|table| found.get(table.name.as_str()?));
            targets.add(kind, package_name, usual_path.map_or(PROGRAM_FILE, String::as_str), table);
        }
        if !automatic.is_false() {
            for (name, path) in &found {
                targets.add(kind, name, path, None);
            }
        }
    }
    targets.all
}

/// Returns the files `PLACE/NAME.rs` and `PLACE/NAME/main.rs` of a package, by name.
fn crates_in<'o>(outline: &'o Outline, directory: &str, place: &str) -> BTreeMap<&'o str, String> {
    let mut found = BTreeMap::new();
    for path in outline.below(&join(directory, place)) {
        if let Some(name) = path.strip_suffix("/main.rs").or(path.strip_suffix(".rs"))
            && !name.contains('/')
        {
            found.insert(name, join(place, path));
        }
    }
    found
}

struct Targets<'d> {
    directory: &'d str,
    all: Vec<Target>,
}

impl Targets<'_> {
    /// Adds a target, unless it repeats an earlier one. `table` can override the name and the path.
    fn add(&mut self, kind: Kind, name: &str, path: &str, table: Option<&TargetTable>) {
        let is_discovered = table.is_none();
        let table = table.cloned().unwrap_or_default();
        let name = table.name.as_str().unwrap_or(name).to_owned();
        let path = join(self.directory, table.path.as_str().unwrap_or(path));
        let is_same = |earlier: &Target| {
            earlier.kind == kind && (earlier.name == name || is_discovered && earlier.path == path)
        };
        if !self.all.iter().any(is_same) {
            self.all.push(Target { kind, name, path, table });
        }
    }
}

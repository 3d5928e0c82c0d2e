//! Turns recorded calls into the text of a package. This module does no I/O.

use std::{
    collections::{BTreeMap, BTreeSet},
    path::{Path, PathBuf},
};

use super::{
    call::Options,
    record::{Archive, Library, Object, Program, Unit},
};

/// Maximum length of a line with a list.
const COLUMNS_MAX: usize = 100;

/// The parts of a package that do not come from the records.
#[derive(Debug, Default)]
pub(super) struct About {
    pub(super) name: String,
    pub(super) version: Option<String>,
    pub(super) homepage: Option<String>,
    /// The expression for `src`.
    pub(super) src: String,
    /// The object that extends `packages.cc`.
    pub(super) features: String,
    /// The attributes of other libraries.
    pub(super) dependencies: Vec<String>,
    /// The names under which the linker finds these libraries.
    pub(super) provided: Vec<String>,
}

/// The files that belong in the package.
#[derive(Debug, Default)]
pub(super) struct Products {
    pub(super) programs: BTreeMap<String, Program>,
    pub(super) libraries: Vec<Archive>,
    /// The path of each header below `include/`, and its path in the source tree.
    pub(super) headers: BTreeMap<String, String>,
}

/// The reason why records do not describe a build.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum PlanError {
    /// No recorded call made this object.
    Unrecorded(String),
    /// A compilation read this file outside the source tree.
    Outside(PathBuf),
}

/// Source files that are compiled with the same options.
#[derive(Debug)]
struct Group {
    /// An index into [`Plan::options`].
    options: usize,
    files: Vec<String>,
}

#[derive(Debug)]
struct PlannedLibrary<'a> {
    /// The field in `libraries`. Two directories can have libraries of the same name.
    field: String,
    archive: &'a Archive,
    objects: Vec<Group>,
}

#[derive(Debug)]
struct PlannedProgram {
    name: String,
    objects: Vec<Group>,
    /// Jsonnet expressions.
    libraries: Vec<String>,
    ldflags: Vec<String>,
}

/// The compilations and links that lead to the products.
#[derive(Debug)]
pub(super) struct Plan<'a> {
    about: &'a About,
    products: &'a Products,
    units: &'a [Unit],
    root: &'a Path,
    options: Vec<Options>,
    libraries: Vec<PlannedLibrary<'a>>,
    programs: Vec<PlannedProgram>,
    /// The files of the source tree that the build needs.
    pub(super) reads: BTreeSet<String>,
}

impl<'a> Plan<'a> {
    /// Creates the plan for a source tree in `root`.
    pub(super) fn new(
        about: &'a About,
        products: &'a Products,
        units: &'a [Unit],
        root: &'a Path,
    ) -> Result<Self, PlanError> {
        let reads = products.headers.values().cloned().collect();
        let mut plan = Self {
            about,
            products,
            units,
            root,
            options: Vec::new(),
            libraries: Vec::new(),
            programs: Vec::new(),
            reads,
        };
        for archive in &products.libraries {
            plan.add_library(archive)?;
        }
        for (name, program) in &products.programs {
            let mut libraries = Vec::new();
            for library in &program.libraries {
                let expression = match library {
                    Library::Built(archive) => member("libraries", &plan.add_library(archive)?),
                    Library::Named(name) if about.provided.contains(name) => continue,
                    Library::Named(name) => quote(name),
                };
                if !libraries.contains(&expression) {
                    libraries.push(expression);
                }
            }
            let objects = plan.groups(&program.objects)?;
            let ldflags = program.ldflags.clone();
            plan.programs.push(PlannedProgram { name: name.clone(), objects, libraries, ldflags });
        }
        Ok(plan)
    }

    /// Adds a library unless it is known, and returns its field.
    fn add_library(&mut self, archive: &'a Archive) -> Result<String, PlanError> {
        if let Some(known) = self.libraries.iter().find(|library| library.archive == archive) {
            return Ok(known.field.clone());
        }
        let namesakes =
            self.libraries.iter().filter(|library| library.archive.name == archive.name);
        let field = match namesakes.count() {
            0 => archive.name.clone(),
            n => format!("{}-{}", archive.name, n + 1),
        };
        let objects = self.groups(&archive.members)?;
        self.libraries.push(PlannedLibrary { field: field.clone(), archive, objects });
        Ok(field)
    }

    /// Finds the compilation of each object, and groups the sources by their options.
    fn groups(&mut self, objects: &[Object]) -> Result<Vec<Group>, PlanError> {
        let mut groups = Vec::<Group>::new();
        for object in objects {
            // Different files can give equal objects, and libtool renames some objects.
            let equal = || self.units.iter().rev().filter(|unit| unit.object.hash == object.hash);
            let unit = equal().find(|unit| unit.object.name == object.name).or(equal().next());
            let unit = unit.ok_or_else(|| PlanError::Unrecorded(object.name.clone()))?;
            for path in &unit.reads {
                self.reads.insert(self.relative_path(path)?);
            }
            let options = self.portable(&unit.options);
            let index =
                self.options.iter().position(|known| *known == options).unwrap_or_else(|| {
                    self.options.push(options);
                    self.options.len() - 1
                });
            let source = self.relative_path(&unit.source)?;
            match groups.iter_mut().find(|group| group.options == index) {
                Some(group) => group.files.push(source),
                None => groups.push(Group { options: index, files: vec![source] }),
            }
        }
        Ok(groups)
    }

    fn relative_path(&self, path: &Path) -> Result<String, PlanError> {
        match path.strip_prefix(self.root).map(Path::to_string_lossy) {
            Ok(inside) if inside.is_empty() => Ok(".".into()),
            Ok(inside) => Ok(inside.into_owned()),
            Err(_) => Err(PlanError::Outside(path.into())),
        }
    }

    /// Returns the options as a build needs them, without those that only add warnings.
    fn portable(&self, options: &Options) -> Options {
        let is_warning = |flag: &str| {
            flag.starts_with("-W") && !flag.starts_with("-Wno-") && !flag.starts_with("-Wp,")
        };
        let root = self.root.to_string_lossy();
        let flags = options.flags.iter().filter(|flag| !is_warning(flag));
        Options {
            flags: flags.map(|flag| flag.replace(&*root, "/in/src")).collect(),
            // The compiler could not see other directories.
            include: options
                .include
                .iter()
                .flat_map(|directory| self.relative_path(Path::new(directory)))
                .collect(),
        }
    }

    /// Returns the text of the package. `has_generated` is `true` if `generated/` is next to it.
    pub(super) fn text(&self, has_generated: bool) -> String {
        let About { name, version, homepage, src, features, dependencies, .. } = self.about;
        let mut lines = vec![
            "// Written by `assize port`, to be edited by hand.".to_owned(),
            "function(assize, packages) assize.package {".into(),
            "  local this = self,".into(),
            format!("  local cc = packages.cc {features},"),
            format!("  name:: {},", quote(name)),
        ];
        lines.extend(version.iter().map(|version| format!("  version:: {},", quote(version))));
        lines.extend(homepage.iter().map(|homepage| format!("  homepage:: {},", quote(homepage))));
        lines.push(format!("  src:: {src},"));
        if !dependencies.is_empty() {
            let all = dependencies.iter().map(|attribute| format!("packages{}", index(attribute)));
            lines.push(list("  dependencies:: ", all, ","));
        }
        lines.push("\n  local src = packages.tools.tree({".into());
        lines.push(format!("    name: {},", quote(&format!("{name}-patched"))));
        lines.push("    src: this.src,\n    patches: this.patches,".into());
        if has_generated {
            lines.push("    add: { '.': assize.source('generated') },".into());
        }
        lines.push("  }),".into());
        for (n, Options { flags, include }) in self.options.iter().enumerate() {
            lines.push(format!("  local {}(files) = cc.units({{", units_function(n)));
            lines.push("    name: this.name,\n    src: src,\n    files: files,".into());
            lines.push(list("    flags: ", quoted(flags), " + this.flags,"));
            if !include.is_empty() {
                lines.push(list("    include: ", quoted(include), ","));
            }
            if !dependencies.is_empty() {
                lines.push("    dependencies: this.dependencies,".into());
            }
            lines.push("  }),".into());
        }
        lines.extend(self.library_lines());
        lines.extend(self.program_lines());
        lines.extend(self.bundle_lines());
        lines.join("\n") + "\n}\n"
    }

    fn library_lines(&self) -> Vec<String> {
        let entries = self.libraries.iter().map(
            |PlannedLibrary { field: name, archive, objects: groups }| {
                let own = quote(&archive.name);
                format!(
                    "    {}: cc.library({{\n      name: {own},\n{}\n    }}),",
                    field(name),
                    objects(groups)
                )
            },
        );
        object("  libraries:: ", entries.collect())
    }

    fn program_lines(&self) -> Vec<String> {
        let others = if self.about.dependencies.is_empty() { "," } else { " + this.dependencies," };
        let entries = self.programs.iter().map(|program| {
            let PlannedProgram { name, libraries, ldflags, .. } = program;
            let mut lines = vec![
                format!("    {}: cc.program({{\n      name: {},", field(name), quote(name)),
                objects(&program.objects),
                list("      libraries: ", libraries.iter().cloned(), others),
            ];
            if !ldflags.is_empty() {
                lines.push(list("      ldflags: ", quoted(ldflags), ","));
            }
            lines.join("\n") + "\n    }),"
        });
        object("  programs:: ", entries.collect())
    }

    fn bundle_lines(&self) -> Vec<String> {
        let package = self.about.name.as_str();
        let mut lines = vec!["  build:: cc.bundle({\n    name: this.name,".to_owned()];
        let programs = self.products.programs.keys().collect();
        let libraries = self
            .libraries
            .iter()
            .filter(|library| self.products.libraries.contains(library.archive))
            .map(|library| &library.field)
            .collect();
        let kinds: [(_, Vec<&String>); 2] = [("programs", programs), ("libraries", libraries)];
        for (kind, mut names) in kinds.into_iter().filter(|(_, names)| !names.is_empty()) {
            // The package stands for the first one.
            names.sort_by_key(|name| {
                *name != package && Some(name.as_str()) != package.strip_prefix("lib")
            });
            lines.push(list(
                &format!("    {kind}: "),
                names.iter().map(|name| member(kind, name)),
                ",",
            ));
        }
        lines.push("    src: src,".into());
        let headers = self.products.headers.iter();
        let headers = headers.map(|(to, from)| format!("      {}: {},", quote(to), quote(from)));
        lines.extend(object("    headers: ", headers.collect()));
        lines.push("  }),".into());
        lines
    }
}

/// Returns the name of the local function that compiles files with the options at this index.
fn units_function(options: usize) -> String {
    if options == 0 { "units".into() } else { format!("units{}", options + 1) }
}

/// Formats the field `objects` of a library or a program.
fn objects(groups: &[Group]) -> String {
    let mut text = String::new();
    for Group { options, files } in groups {
        let start = if text.is_empty() { "      objects: " } else { " +\n        " };
        text += &list(&format!("{start}{}(", units_function(*options)), quoted(files), ")");
    }
    if text.is_empty() { "      objects: [],".into() } else { text + "," }
}

/// Formats a field whose value is an object. Returns nothing if there are no entries.
fn object(start: &str, entries: Vec<String>) -> Vec<String> {
    if entries.is_empty() {
        return entries;
    }
    [vec![format!("{start}{{")], entries, vec![format!("{}}},", indentation(start))]].concat()
}

fn indentation(start: &str) -> &str {
    let line = start.lines().last().unwrap_or_default();
    &line[..line.len() - line.trim_start().len()]
}

/// Formats an array between `start` and `end`, on one line if it fits.
fn list(start: &str, items: impl Iterator<Item = String>, end: &str) -> String {
    let items: Vec<_> = items.collect();
    let line = format!("{start}[{}]{end}", items.join(", "));
    if line.len() <= COLUMNS_MAX {
        return line;
    }
    let indentation = indentation(start);
    let mut rows = Vec::<String>::new();
    for item in items {
        match rows.last_mut().filter(|row| row.len() + item.len() + 2 <= COLUMNS_MAX) {
            Some(row) => *row += &format!(" {item},"),
            None => rows.push(format!("{indentation}  {item},")),
        }
    }
    format!("{start}[\n{}\n{indentation}]{end}", rows.join("\n"))
}

fn quoted(texts: &[String]) -> impl Iterator<Item = String> {
    texts.iter().map(|text| quote(text))
}

/// Returns `text` as a Jsonnet string.
pub(super) fn quote(text: &str) -> String {
    if text.contains(|character: char| {
        character == '\'' || character == '\\' || character.is_control()
    }) {
        serde_json::Value::from(text).to_string()
    } else {
        format!("'{text}'")
    }
}

/// Returns `name` as the name of a field.
pub(super) fn field(name: &str) -> String {
    let keywords = "assert else error false for function if import importbin importstr in local \
                    null self super tailstrict then true";
    let is_identifier = name.starts_with(|character: char| character.is_ascii_alphabetic())
        && name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
        && keywords.split(' ').all(|keyword| keyword != name);
    if is_identifier { name.into() } else { quote(name) }
}

/// Returns the Jsonnet that selects a field: `.name` or `['name']`.
fn index(name: &str) -> String {
    if field(name) == name { format!(".{name}") } else { format!("[{}]", quote(name)) }
}

/// Returns the expression for a field in one of the package's objects.
fn member(object: &str, name: &str) -> String {
    format!("this.{object}{}", index(name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn named(name: &str, hash: &str) -> Object {
        Object { name: name.into(), hash: hash.into() }
    }

    fn unit(source: &str, hash: &str, flags: &str) -> Unit {
        let source = Path::new("/w").join(source);
        Unit {
            object: named(&super::super::record::file_name(&source.with_extension("o")), hash),
            reads: vec![source.clone(), "/w/config.h".into()],
            source,
            options: Options {
                flags: flags.split_whitespace().map(String::from).collect(),
                include: vec!["/w".into(), "/usr/include".into()],
            },
        }
    }

    fn library(members: Vec<Object>) -> Products {
        Products { libraries: vec![Archive { name: "a".into(), members }], ..Products::default() }
    }

    fn text(about: &About, products: &Products, units: &[Unit]) -> Result<String, PlanError> {
        Ok(Plan::new(about, products, units, Path::new("/w"))?.text(true))
    }

    #[test]
    fn files_with_equal_options_share_a_call() {
        let units = [
            unit("conftest.c", "0", "-DTEST"),
            unit("a.c", "1", "-Wall -DD=\"/w/x\""),
            unit("b.c", "2", "-Wno-error"),
            unit("x/c.c", "3", "-DD=\"/w/x\""),
        ];
        let products = library(vec![named("a.o", "1"), named("b.o", "2"), named("lt1-c.o", "3")]);
        let about = About::default();
        let plan = Plan::new(&about, &products, &units, Path::new("/w")).unwrap();
        assert_eq!(Vec::from_iter(&plan.reads), ["a.c", "b.c", "config.h", "x/c.c"]);
        let text = plan.text(false);
        for part in [
            "flags: ['-DD=\"/in/src/x\"'] + this.flags,\n    include: ['.'],",
            "flags: ['-Wno-error']",
            "objects: units(['a.c', 'x/c.c']) +\n        units2(['b.c']),",
        ] {
            assert!(text.contains(part), "{text}");
        }
        assert!(!text.contains("TEST") && !text.contains("generated"), "{text}");
    }

    #[test]
    fn equal_objects_are_told_apart_by_name() {
        let units = [unit("a.c", "0", ""), unit("b.c", "0", "")];
        let text = text(&About::default(), &library(vec![named("a.o", "0")]), &units).unwrap();
        assert!(text.contains("units(['a.c'])"), "{text}");
    }

    #[test]
    fn programs_get_internal_libraries_and_dependencies() {
        let units = [unit("a.c", "1", ""), unit("b.c", "2", ""), unit("main.c", "3", "")];
        let mut products = library(vec![named("a.o", "1")]);
        let internal = Archive { name: "a".into(), members: vec![named("b.o", "2")] };
        let mut libraries = vec![Library::Built(internal)];
        libraries.extend(["z", "m", "m"].map(|name| Library::Named(name.into())));
        let objects = vec![named("main.o", "3")];
        let program = Program { hash: "4".into(), objects, libraries, ldflags: vec![] };
        products.programs = ["if", "tool"].map(|name| (name.into(), program.clone())).into();
        let about = About {
            name: "tool".into(),
            dependencies: vec!["zlib".into()],
            provided: vec!["z".into()],
            ..About::default()
        };
        let text = text(&about, &products, &units).unwrap();
        for part in [
            "dependencies:: [packages.zlib],",
            "libraries: [this.libraries['a-2'], 'm'] + this.dependencies,",
            "programs: [this.programs.tool, this.programs['if']],\n    libraries: [this.libraries.a],",
        ] {
            assert!(text.contains(part), "{text}");
        }
    }

    #[test]
    fn incomplete_records_are_errors() {
        let products = library(vec![named("a.o", "1")]);
        let error = |units: &[Unit]| text(&About::default(), &products, units).unwrap_err();
        assert_eq!(error(&[unit("a.c", "2", "")]), PlanError::Unrecorded("a.o".into()));
        assert_eq!(error(&[unit("/tmp/a.c", "1", "")]), PlanError::Outside("/tmp/a.c".into()));
    }

    #[test]
    fn strings_cannot_escape() {
        assert_eq!(quote("a' + \\\n"), r#""a' + \\\n""#);
    }
}

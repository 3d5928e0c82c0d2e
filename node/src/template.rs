//! Creates the files for a new project.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use eval::BUILD_FILE;
use protocol::name::Name;

use crate::sets::{self, LOCK_FILE, Pin};

/// Maximum size of a source file that is searched for what it needs, in bytes.
const SOURCE_BYTES_MAX: u64 = 1 << 20;

/// `jsonnetfmt` sorts imports by their paths, and must find nothing to change in a new project.
const IMPORTS: &str = "\
local packages = import '@packages';
local assize = import 'assize.libsonnet';
";

const BUILD: &str = "\
local cc = packages.cc;
{
  'NAME': cc.program({
    name: 'NAME',
    version: '0.1.0',
    description: 'a new program',
    objects: cc.units({ name: 'NAME', SOURCES }),
  }),

  // The programs for `assize shell`.
  shell:: { program: $['NAME'], lua: packages.lua },
}
";

const CARGO_BUILD: &str = "\
packages.rust.workspace({ src: assize.source('.') })
";

const NPM_BUILD: &str = "\
packages.js.bundle({ src: assize.source('.') })
";

const MAKE_BUILD: &str = "\
{
  // Configures, builds, tests and installs the project with its own build system.
  'NAME': packages.sh.program {
    name:: 'NAME',
    version:: '0.1.0',
    description:: 'a new program',
    src:: assize.source('.', exclude=['build.jsonnet', 'assize.lock', '**/*.o', '**/*.d']),
    configureFlags:: [],
    dependencies:: [],FIELDS
  },

  // The programs for `assize shell`.
  shell:: { program: $['NAME'], lua: packages.lua },
}
";

const MAIN: &str = r#"#include <stdio.h>

int main(void) {
  puts("Hello, world!");
  return 0;
}
"#;

/// The reason why a project could not be created.
#[derive(Debug, thiserror::Error)]
pub enum TemplateError {
    #[error("`{0}` already exists")]
    Exists(PathBuf),
    #[error("cannot write the project")]
    Io(#[from] io::Error),
}

/// Returns `true` if `directory` has a Cargo workspace, which needs no example program.
pub fn is_cargo(directory: &Path) -> bool {
    directory.join("Cargo.toml").exists()
}

/// The names of Makefiles, and of the script that writes one.
const MAKE_FILES: [&str; 4] = ["configure", "GNUmakefile", "Makefile", "makefile"];

/// The files of the other build systems. `sh.program` decides which it uses.
const SYSTEM_FILES: [&str; 4] = ["CMakeLists.txt", "configure.ac", "configure.in", "meson.build"];

/// The directories in which sources are sought.
const USUAL_DIRECTORIES: [&str; 4] = [".", "lib", "source", "src"];

/// Returns `true` if `directory` has a Makefile, or a script that writes one.
pub fn is_make(directory: &Path) -> bool {
    first_file(directory, &MAKE_FILES).is_some()
}

fn first_file(directory: &Path, names: &[&'static str]) -> Option<&'static str> {
    names.iter().copied().find(|name| directory.join(name).is_file())
}

fn has_sources(project: &Path, extensions: &[&str]) -> bool {
    USUAL_DIRECTORIES.iter().any(|inside| !sources(&project.join(inside), extensions).is_empty())
}

fn sources(directory: &Path, extensions: &[&str]) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory).into_iter().flatten().flatten().map(|entry| entry.path());
    paths
        .filter(|path| extensions.iter().any(|end| path.extension() == Some(end.as_ref())))
        .collect()
}

/// Returns `true` if a source in one of these directories of a project has one of the texts.
fn mentions(project: &Path, directories: &[&str], extensions: &[&str], texts: &[&str]) -> bool {
    let files =
        directories.iter().flat_map(|directory| sources(&project.join(directory), extensions));
    let mut contents =
        files.filter_map(|file| local::document::read(&file, SOURCE_BYTES_MAX).ok()?);
    contents.any(|content| texts.iter().any(|text| content.contains(text)))
}

/// Returns the fields of `sh.program` that the sources call for.
fn fields(project: &Path) -> String {
    let is_cxx = has_sources(project, &["cc", "cpp", "cxx"]);
    let calls =
        ["system(", "system (", "popen(", "popen (", "/bin/sh", "posix_spawnp", "execvp", "execlp"];
    let runs_commands = mentions(project, &USUAL_DIRECTORIES, &["c", "cc", "cpp", "cxx"], &calls);
    let mut fields = String::new();
    if is_cxx {
        fields += "\n    exceptions:: true,";
    }
    if runs_commands {
        fields += "\n    commands:: [packages.busybox],";
    }
    fields
}

/// Returns a file of a project that `directory` already has.
pub(crate) fn existing(directory: &Path) -> Option<PathBuf> {
    [BUILD_FILE, LOCK_FILE]
        .iter()
        .map(|name| directory.join(name))
        .find(|path| path.symlink_metadata().is_ok())
}

/// The build file for the sources in a directory.
pub(crate) struct Template {
    pub(crate) kind: Kind,
    /// The file that has decided the kind.
    pub(crate) file: String,
    /// The text after the imports.
    pub(crate) text: String,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Kind {
    Cargo,
    Npm,
    BuildSystem,
    C,
    CWithoutMain,
}

/// Returns `None` if a directory has neither a build system nor C files.
pub(crate) fn for_sources(directory: &Path, name: &Name) -> Option<Template> {
    let template = |kind, file: &str, text| Some(Template { kind, file: file.into(), text });
    if is_cargo(directory) {
        let calls = ["process::Command", "process::{Command", "Stdio"];
        let text = match mentions(directory, &["src", "src/bin"], &["rs"], &calls) {
            true => CARGO_BUILD.replace("rust.", "rust.withCommands."),
            false => CARGO_BUILD.into(),
        };
        return template(Kind::Cargo, "Cargo.toml", text);
    }
    let system = first_file(directory, &SYSTEM_FILES);
    // A project in JavaScript may have a Makefile for its chores.
    if system.is_none()
        && has_scripts(directory)
        && !has_sources(directory, &["c", "cc", "cpp", "cxx"])
    {
        return template(Kind::Npm, "package.json", NPM_BUILD.into());
    }
    if let Some(file) = system.or(first_file(directory, &MAKE_FILES)) {
        let text =
            named(&versioned(MAKE_BUILD, directory).replace("FIELDS", &fields(directory)), name);
        return template(Kind::BuildSystem, file, text);
    }
    for_c_files(directory, name)
}

fn versioned(text: &str, directory: &Path) -> String {
    local::ignored::git::tagged_version(directory)
        .map_or(text.into(), |version| text.replace("0.1.0", &version))
}

fn has_scripts(directory: &Path) -> bool {
    let text = local::document::read(&directory.join("package.json"), SOURCE_BYTES_MAX);
    text.ok().flatten().is_some_and(|text| text.contains("\"scripts\""))
}

fn for_c_files(directory: &Path, name: &Name) -> Option<Template> {
    let has_c = |inside: &&str| !sources(&directory.join(inside), &["c"]).is_empty();
    let place = ["src", "."].into_iter().find(has_c)?;
    let sources = match (place, directory.join("include").is_dir()) {
        ("src", false) => "src: assize.source('src'), files: ['**/*.c']",
        ("src", true) => "src: assize.source('.'), files: ['src/**/*.c'], include: ['include']",
        (_, false) => "src: assize.source('.'), files: ['*.c']",
        (_, true) => "src: assize.source('.'), files: ['*.c'], include: ['include']",
    };
    let has_main = mentions(directory, &[place], &["c"], &["main(", "main ("]);
    Some(Template {
        kind: if has_main { Kind::C } else { Kind::CWithoutMain },
        file: format!("{place}/*.c"),
        text: named(&versioned(BUILD, directory).replace("SOURCES", sources), name),
    })
}

/// Returns a name as the field of an object, with quotes only where `jsonnetfmt` leaves them.
pub(crate) fn field(name: &str) -> String {
    const KEYWORDS: &str = "assert else error false for function if import importbin importstr in local null self super tailstrict then true";
    let is_plain =
        name.chars().all(|character| character.is_ascii_alphanumeric() || character == '_')
            && name.starts_with(|first: char| !first.is_ascii_digit())
            && KEYWORDS.split(' ').all(|keyword| keyword != name);
    if is_plain {
        name.into()
    } else {
        format!("'{}'", name.replace('\\', "\\\\").replace('\'', "\\'"))
    }
}

fn named(template: &str, name: &Name) -> String {
    let mut text = template.to_owned();
    if field(name.as_str()) == name.as_str() {
        text = text.replace("'NAME':", "NAME:").replace("$['NAME']", "$.NAME");
    }
    text.replace("NAME", name.as_str())
}

/// Creates a project that imports `packages`. Never overwrites an existing file.
pub fn create(directory: &Path, name: &Name, packages: Pin) -> Result<(), TemplateError> {
    if let Some(path) = existing(directory) {
        return Err(TemplateError::Exists(path));
    }
    if for_sources(directory, name).is_none() {
        fs::create_dir_all(directory.join("src"))?;
        File::create_new(directory.join("src/main.c"))?.write_all(MAIN.as_bytes())?;
    }
    let template = for_sources(directory, name).ok_or(io::Error::from(io::ErrorKind::NotFound))?;
    Ok(write(directory, &with_imports(&template.text), packages)?)
}

/// Returns the build file that has `text` after the usual imports.
pub(crate) fn with_imports(text: &str) -> String {
    format!("{IMPORTS}{text}")
}

/// Writes the lock file and the build file.
pub(crate) fn write(directory: &Path, text: &str, packages: Pin) -> io::Result<()> {
    let pins = [(Name::new("packages").expect("the name is valid"), packages)];
    sets::write(directory, pins.into()).map_err(io::Error::other)?;
    File::create_new(directory.join(BUILD_FILE))?.write_all(text.as_bytes())
}

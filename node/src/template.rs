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

const IMPORTS: &str = "\
local assize = import 'assize.libsonnet';
local packages = import '@packages';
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

/// Returns `true` if `directory` has a Makefile, or a script that writes one.
pub fn is_make(directory: &Path) -> bool {
    ["configure", "GNUmakefile", "Makefile", "makefile"]
        .iter()
        .any(|name| directory.join(name).is_file())
}

/// `sh.program` decides which of these it uses.
fn has_build_system(directory: &Path) -> bool {
    let others = ["CMakeLists.txt", "configure.ac", "configure.in", "meson.build"];
    is_make(directory) || others.iter().any(|name| directory.join(name).is_file())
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
    let usual = [".", "lib", "source", "src"];
    let is_cxx = usual
        .iter()
        .any(|directory| !sources(&project.join(directory), &["cc", "cpp", "cxx"]).is_empty());
    let calls =
        ["system(", "system (", "popen(", "popen (", "/bin/sh", "posix_spawnp", "execvp", "execlp"];
    let runs_commands = mentions(project, &usual, &["c", "cc", "cpp", "cxx"], &calls);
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

/// Creates a project that imports `packages`. Never overwrites an existing file.
pub fn create(directory: &Path, name: &Name, packages: Pin) -> Result<(), TemplateError> {
    if let Some(path) = existing(directory) {
        return Err(TemplateError::Exists(path));
    }
    let text = if is_cargo(directory) {
        match mentions(
            directory,
            &["src", "src/bin"],
            &["rs"],
            &["process::Command", "process::{Command", "Stdio"],
        ) {
            true => CARGO_BUILD.replace("rust.", "rust.withCommands."),
            false => CARGO_BUILD.into(),
        }
    } else if has_build_system(directory) {
        MAKE_BUILD.replace("FIELDS", &fields(directory)).replace("NAME", name.as_str())
    } else {
        let has_c = |subdirectory: &str| !sources(&directory.join(subdirectory), &["c"]).is_empty();
        if !has_c("src") && !has_c(".") {
            fs::create_dir_all(directory.join("src"))?;
            File::create_new(directory.join("src/main.c"))?.write_all(MAIN.as_bytes())?;
        }
        let sources = match (has_c("src"), directory.join("include").is_dir()) {
            (true, false) => "src: assize.source('src'), files: ['**/*.c']",
            (true, true) => "src: assize.source('.'), files: ['src/**/*.c'], include: ['include']",
            (false, false) => "src: assize.source('.'), files: ['*.c']",
            (false, true) => "src: assize.source('.'), files: ['*.c'], include: ['include']",
        };
        BUILD.replace("SOURCES", sources).replace("NAME", name.as_str())
    };
    Ok(write(directory, &text, packages)?)
}

/// Writes the lock file, and a build file that has `text` after its imports.
pub(crate) fn write(directory: &Path, text: &str, packages: Pin) -> io::Result<()> {
    let pins = [(Name::new("packages").expect("the name is valid"), packages)];
    sets::write(directory, pins.into()).map_err(io::Error::other)?;
    write!(File::create_new(directory.join(BUILD_FILE))?, "{IMPORTS}{text}")
}

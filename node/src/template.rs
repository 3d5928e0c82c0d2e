//! Creates the files for a new project.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use eval::BUILD_FILE;
use protocol::name::Name;

use crate::sets::{self, LOCK_FILE, Pin};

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
  // Runs `configure` if there is one, and then `make`, `make check` and `make install`.
  'NAME': packages.sh.program {
    name:: 'NAME',
    version:: '0.1.0',
    description:: 'a new program',
    src:: assize.source('.', exclude=['build.jsonnet', 'assize.lock', '**/*.o', '**/*.d']),
    configureFlags:: [],
    dependencies:: [],EXCEPTIONS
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
        .any(|it| directory.join(it).is_file())
}

fn has_sources(directory: &Path, extensions: &[&str]) -> bool {
    let mut entries = fs::read_dir(directory).into_iter().flatten().flatten();
    entries.any(|it| extensions.iter().any(|end| it.path().extension() == Some(end.as_ref())))
}

/// Returns a file of a project that `directory` already has.
pub(crate) fn existing(directory: &Path) -> Option<PathBuf> {
    [BUILD_FILE, LOCK_FILE]
        .iter()
        .map(|it| directory.join(it))
        .find(|it| it.symlink_metadata().is_ok())
}

/// Creates a project that imports `packages`. Never overwrites an existing file.
pub fn create(directory: &Path, name: &Name, packages: Pin) -> Result<(), TemplateError> {
    if let Some(path) = existing(directory) {
        return Err(TemplateError::Exists(path));
    }
    let text = if is_cargo(directory) {
        CARGO_BUILD.into()
    } else if is_make(directory) {
        let is_cxx = |it: &&str| has_sources(&directory.join(it), &["cc", "cpp", "cxx"]);
        let exceptions =
            if [".", "lib", "src"].iter().any(is_cxx) { "\n    exceptions:: true," } else { "" };
        MAKE_BUILD.replace("EXCEPTIONS", exceptions).replace("NAME", name.as_str())
    } else {
        let has_c = |it: &str| has_sources(&directory.join(it), &["c"]);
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

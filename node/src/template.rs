//! Creates the files for a new project.

use std::{
    fs::{self, File},
    io::{self, Write as _},
    path::{Path, PathBuf},
};

use eval::BUILD_FILE;
use protocol::name::Name;

use crate::sets::{self, LOCK_FILE, Pin};

const BUILD: &str = "\
local assize = import 'assize.libsonnet';
local packages = import '@packages';
local cc = packages.cc;
{
  'NAME': cc.program({
    name: 'NAME',
    version: '0.1.0',
    description: 'a new program',
    objects: [cc.object({ name: 'main', src: assize.source('src'), file: 'main.c' })],
  }),

  // The programs for `assize shell`.
  shell:: { program: $['NAME'], lua: packages.lua },
}
";

const CARGO_BUILD: &str = "\
local assize = import 'assize.libsonnet';
local packages = import '@packages';
packages.rust.workspace({ src: assize.source('.') })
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

/// Creates a project that imports `packages`. Never overwrites an existing file.
pub fn create(directory: &Path, name: &Name, packages: Pin) -> Result<(), TemplateError> {
    let build = directory.join(BUILD_FILE);
    let lock = directory.join(LOCK_FILE);
    if let Some(path) = [&build, &lock].into_iter().find(|path| path.symlink_metadata().is_ok()) {
        return Err(TemplateError::Exists(path.clone()));
    }
    let text = if is_cargo(directory) {
        CARGO_BUILD.into()
    } else {
        fs::create_dir_all(directory.join("src"))?;
        match File::create_new(directory.join("src/main.c")) {
            Err(e) if e.kind() == io::ErrorKind::AlreadyExists => {}
            file => file?.write_all(MAIN.as_bytes())?,
        }
        BUILD.replace("NAME", name.as_str())
    };
    let pins = [(Name::new("packages").expect("the name is valid"), packages)];
    sets::write(directory, pins.into()).map_err(io::Error::other)?;
    Ok(File::create_new(build)?.write_all(text.as_bytes())?)
}

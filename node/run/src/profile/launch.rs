//! Prepares to launch an installed program without evaluating Jsonnet or opening the store.

use std::{env, fs, io, path::PathBuf, sync::Arc};

use access::{Permission, expand};
use exec::{Limits, ModuleError, Modules, Tier};
use local::cache::Cache;
use platform::process;
use protocol::id::NarHash;
use store::{Archive, roots};

use super::{Installed, Profile};
use crate::{Ambiguous, Grants, Rule, View, program};

/// The reason why an installed program cannot start.
#[derive(Debug, thiserror::Error)]
pub enum LaunchError {
    #[error("its archive {0} is missing or corrupted")]
    Archive(NarHash),
    #[error("cannot find the current directory")]
    Directory(#[source] io::Error),
    #[error("cannot unpack its files")]
    Unpack(#[source] io::Error),
    #[error(transparent)]
    Module(#[from] ModuleError),
    #[error(transparent)]
    Ambiguous(#[from] Ambiguous),
}

impl Profile {
    /// Returns the path to a program's machine code. Recompiles the program if the code is missing
    /// or was built by a different engine version. `compiling` receives the progress as a
    /// percentage.
    pub async fn code(
        &self,
        cache: &Cache,
        program: &Installed,
        compiling: impl FnMut(u8),
    ) -> Result<PathBuf, LaunchError> {
        let modules = Modules::new(cache, &self.executable);
        if let Some(code) = modules.cached(&program.module) {
            return Ok(code);
        }
        // Baseline code exists only if the configuration, which is not read here, has allowed it.
        let has_baseline =
            modules.path(&program.module, Tier::Baseline).is_ok_and(|it| it.exists());
        let modules = modules.with_baseline(has_baseline);
        let archive = self.archive(program).ok();
        let wasm =
            archive.as_ref().and_then(|it| Some(program::resolve(it, &program.path).ok()?.0));
        let wasm = wasm.filter(|wasm| Modules::hash(wasm) == program.module);
        let wasm = wasm.ok_or(LaunchError::Archive(program.nar))?;
        let limits = Limits { memory: program.memory, ..Limits::default() };
        Ok(modules.compiled(wasm, limits.process_memory(), limits.code(), compiling).await?)
    }

    fn archive(&self, program: &Installed) -> io::Result<Archive> {
        Archive::open(&roots::archive_path(&self.home, &program.nar)).map_err(io::Error::other)
    }

    /// Returns the grants for a single run with the given arguments. The program cannot use the
    /// directories in `hidden`, even if it is started in one of them.
    pub fn grants(
        &self,
        cache: &Cache,
        program: &Installed,
        args: Vec<String>,
        hidden: &[PathBuf],
    ) -> Result<Grants, LaunchError> {
        // Every directory that contains a granted file needs an open descriptor.
        process::raise_descriptors();
        let current = env::current_dir().map_err(LaunchError::Directory)?;
        let user_home = env::home_dir().filter(|home| home.is_absolute());
        let mut view = View::new(&current, user_home.as_deref(), hidden);
        let mut grants = Grants { args, memory: program.memory, ..Grants::default() };
        for permission in &program.access {
            match permission {
                Permission::Read(path) | Permission::Write(path) => {
                    let Some(path) = expand(path, user_home.as_deref()) else { continue };
                    let writable = matches!(permission, Permission::Write(_));
                    if let Some(parent) = path.parent().filter(|_| writable) {
                        // If this fails, the program gets an error when it uses the path.
                        let _ = fs::create_dir_all(parent);
                    }
                    view.add_path(&path, writable);
                }
                // The caller's own `PWD` may be missing, or out of date.
                Permission::Env(name) if permission.is_current_directory() => {
                    let not_utf8 = || io::Error::other("its path is not UTF-8");
                    let path = current.to_str().ok_or_else(not_utf8);
                    grants.env.push((name.clone(), path.map_err(LaunchError::Directory)?.into()));
                    view.expect_absolute_paths();
                }
                Permission::Env(name) => {
                    grants.env.extend(env::var(name).map(|value| (name.clone(), value)))
                }
                Permission::Listen(address) => grants.network.push(Rule::Tcp(*address)),
                Permission::Connect(to) => grants.network.push(Rule::Connect(to.clone())),
            }
        }
        view.add_arguments(&grants.args)?;
        if let Some(wrapper) = &program.wrapper {
            let mounts = crate::mounts(cache, wrapper, &program.nar, || self.archive(program));
            grants.mounts = mounts.map_err(LaunchError::Unpack)?;
            grants.mounts.iter().for_each(|mount| view.add_mount(&mount.host));
            grants.apply(wrapper);
        }
        Ok(Grants { view: Some(Arc::new(view)), ..grants })
    }
}

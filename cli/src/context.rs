//! The context of a command, created from the user's directories and the embedded packages.

use std::{
    io::Write,
    ops::Deref,
    path::{Path, PathBuf},
    sync::Arc,
};

use node::{
    Machine,
    builtin::Files,
    control::NodeClient,
    machine::{Builtin, Call, Paths, group::choosing::Group},
};
use report::{
    exit::{CliError, Code},
    file,
    hints::Hints,
    network::NOT_SENT,
};

use crate::{kept_options::KeptOptions, terminal::Terminal};

/// The repository's `packages/` directory, and its released versions.
const BUILTIN: Builtin = Builtin {
    files: Files(include!(concat!(env!("OUT_DIR"), "/packages.rs"))),
    released: include!(concat!(env!("OUT_DIR"), "/sets.rs")),
};

/// The machine and the global options, with the terms on which the command uses that machine. The
/// terms are no field of [`report::Context`], because programs construct that type.
#[derive(Clone)]
pub(crate) struct Context {
    pub(crate) kept: KeptOptions,
    shown: report::Context,
    call: Call,
}

impl Deref for Context {
    type Target = report::Context;

    fn deref(&self) -> &report::Context {
        &self.shown
    }
}

impl Context {
    /// Returns the machine's operations, on the terms of the command.
    pub(crate) fn call(&self) -> Call {
        self.call.clone()
    }

    pub(crate) fn with_call(&self, call: Call) -> Self {
        let shown = report::Context { machine: call.machine.clone(), ..self.shown.clone() };
        Self { kept: self.kept.clone(), shown, call }
    }

    pub(crate) fn in_group(&self, group: &Group) -> Self {
        self.with_call(self.call.in_group(group))
    }

    pub(crate) fn with_hints(mut self, hints: Hints, kept: KeptOptions) -> Self {
        self.kept = kept;
        self.shown.hints = hints;
        self
    }

    /// Returns a context whose own messages ignore `--quiet`.
    pub(crate) fn loud(&self) -> Self {
        let mut loud = self.clone();
        loud.shown.quiet = false;
        loud
    }

    /// Hides this store and its cache from the installed programs of all other stores.
    pub(crate) fn register_store(&self) {
        let Ok(usual) = platform::host::directories() else { return };
        let owner = self.machine.owner_home().to_owned();

        for directory in self.machine.paths().cache.iter().chain([&owner]) {
            // Every program hides the usual directories anyway.
            if ![&usual.store, &usual.cache].contains(&directory)
                && let Err(error) = node::known_stores::add(&usual.config, directory)
            {
                tracing::warn!(%error, "cannot hide this store from the programs of other stores");
            }
        }
    }

    /// Says so if new statements stay on this machine, because no node is running.
    pub(crate) fn tell_if_not_sent(&self) {
        if NodeClient::connect(self.machine.home()).is_err() {
            self.tell(NOT_SENT);
        }
    }

    /// Like [`file::write`], and keeps the file out of a project's sources.
    pub(crate) fn write_file<T>(
        &self,
        path: &Path,
        content: impl FnOnce(&mut dyn Write) -> Result<T, CliError>,
    ) -> Result<T, CliError> {
        let result = file::write(path, content)?;
        self.machine.written().note(path);
        Ok(result)
    }
}

pub(crate) fn create(home: Option<PathBuf>, json: bool, quiet: bool) -> Result<Context, CliError> {
    with_cache(home, None, json, quiet)
}

/// `preferred` replaces the cache in the user's home directory.
pub(crate) fn with_cache(
    home: Option<PathBuf>,
    preferred: Option<PathBuf>,
    json: bool,
    quiet: bool,
) -> Result<Context, CliError> {
    // The user may have no home directory, in which case the store path must be given
    // explicitly.
    let directories = platform::host::directories();
    // Read `ASSIZE_HOME` manually. If clap handled this variable, the usage line would list
    // `--home` as required.
    let named =
        || std::env::var_os("ASSIZE_HOME").filter(|home| !home.is_empty()).map(PathBuf::from);
    let home = match (home.or_else(named), &directories) {
        (Some(home), _) => std::path::absolute(home)?,
        (None, Ok(directories)) => directories.store.clone(),
        (None, Err(error)) => {
            return Err(CliError::from_error(Code::Failed, error)
                .hint("choose a directory for the store with `--home DIR`"));
        }
    };

    let directories = directories.ok();
    // With a relative path, any checkout could supply machine code.
    let cache =
        std::env::var_os("ASSIZE_CACHE").map(PathBuf::from).filter(|path| path.is_absolute());
    let paths = Paths {
        home,
        cache: cache.or(preferred).or_else(|| Some(directories.as_ref()?.cache.clone())),
        user_config: directories.map(|directories| directories.config.join("config.jsonnet")),
        executable: std::env::current_exe()?,
    };

    let machine = Machine::new(paths, BUILTIN, Arc::new(Terminal { json, quiet }));
    let call = Call::new(machine.clone());
    Ok(Context {
        shown: report::Context { machine, json, quiet, hints: Hints::default() },
        call,
        kept: KeptOptions::default(),
    })
}

//! Creates the machine from the user's directories and the embedded packages.

use std::{path::PathBuf, sync::Arc};

use node::{
    Machine,
    builtin::Files,
    internal::with_console,
    machine::{Builtin, Paths},
};
use report::{
    Context,
    exit::{CliError, Code},
    hints::Hints,
};

use crate::terminal::Terminal;

/// The repository's `packages/` directory, and its released versions.
const BUILTIN: Builtin = Builtin {
    files: Files(include!(concat!(env!("OUT_DIR"), "/packages.rs"))),
    released: include!(concat!(env!("OUT_DIR"), "/sets.rs")),
};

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
    let terminal = Arc::new(Terminal { json, quiet });
    let machine = with_console(Machine::new(paths, BUILTIN, terminal.clone()), terminal);
    Ok(Context { machine, json, quiet, hints: Hints::default() })
}

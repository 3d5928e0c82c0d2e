//! Node.js scripts used by tests. Their packages are pinned by a `package-lock.json`. npm installs
//! the packages into a directory that persists between test runs.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use protocol::id::NarHash;

use crate::{cache, repository, run_required};

/// Rejects versions of Node.js that are too old for the packages. Without this check, the scripts
/// would fail with confusing errors.
const VERSION_CHECK: &str =
    "if (parseInt(process.versions.node) < 26) throw new Error(process.version)";

/// A copy of a script from `tests/`, placed next to a symlink to its packages so that Node.js can
/// find them.
pub struct Script {
    directory: tempfile::TempDir,
    name: String,
}

impl Script {
    /// Copies the script `name` from `tests/folder`, and installs its packages if necessary.
    pub fn new(folder: &str, name: &str) -> Self {
        let mut node = Command::new("node");
        node.args(["--eval", VERSION_CHECK]);
        run_required(node, "node (Node.js 26 or later)");
        let from = repository().join("tests").join(folder);
        let directory = tempfile::tempdir().expect("a temporary directory");
        fs::copy(from.join(name), directory.path().join(name)).expect("a temporary file");
        symlink(install_packages(&from), directory.path().join("node_modules")).expect("a link");
        Self { directory, name: name.to_owned() }
    }

    /// Creates a command that runs the script.
    pub fn command(&self) -> Command {
        let mut command = Command::new("node");
        command.arg(self.directory.path().join(&self.name));
        command
    }
}

/// Returns the `node_modules` directory for the `package-lock.json` in `from`. Installs the
/// packages if necessary.
fn install_packages(from: &Path) -> PathBuf {
    let lock = fs::read(from.join("package-lock.json")).expect("the lock file");
    // The lock file is not an archive. `NarHash` is used only to compute its BLAKE3 hash, which
    // matches the output of `b3sum`.
    let home = cache().join(format!("js-{}", NarHash::from_archive(&lock).to_hex()));
    let packages = home.join("node_modules");
    if packages.is_dir() {
        return packages;
    }
    // Another test run may be installing the same packages concurrently. Until the installation is
    // complete, the directory has a temporary name.
    let part = tempfile::tempdir_in(cache()).expect("a directory of the cache");
    for file in ["package.json", "package-lock.json"] {
        fs::copy(from.join(file), part.path().join(file)).expect("a file of the cache");
    }
    let mut npm = Command::new("npm");
    npm.args(["ci", "--ignore-scripts", "--no-audit", "--no-fund"]).current_dir(part.path());
    run_required(npm, "npm, with access to its registry");
    if let Err(error) = fs::rename(part.path(), &home) {
        assert!(packages.is_dir(), "{}: {error}", home.display());
    }
    packages
}

//! Python with the packages in `tests/spec/requirements.txt`, which are independent implementations of
//! file formats. pip installs them into a directory that persists between test runs.
//! `requirements.txt` pins them by hash.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    sync::OnceLock,
};

use crate::{cache, repository, run_required};

/// Returns a Python interpreter that has the packages in `requirements.txt`.
pub fn python() -> &'static Path {
    static PYTHON: OnceLock<PathBuf> = OnceLock::new();
    PYTHON.get_or_init(|| {
        let home = cache().join("python");
        let python = home.join("bin/python");
        let requirements = repository().join("tests/spec/requirements.txt");
        // This file is copied last, so its existence shows that the installation is complete. Also
        // check that the interpreter still works, because a system update may have replaced it.
        let installed_requirements = home.join("requirements.txt");
        let works = Command::new(&python)
            .arg("--version")
            .output()
            .is_ok_and(|output| output.status.success());
        if works && fs::read(&installed_requirements).ok() == fs::read(&requirements).ok() {
            return python;
        }
        let _ = fs::remove_dir_all(&home);
        let mut venv = Command::new("python3");
        venv.args(["-m", "venv"]).arg(&home);
        run_required(venv, "python3 (3.10 or later) with venv and pip (Debian: python3-venv)");
        let mut pip = Command::new(&python);
        pip.args(["-m", "pip", "install", "--quiet", "--require-hashes", "--requirement"])
            .arg(&requirements);
        run_required(pip, "pip, with access to PyPI");
        fs::copy(&requirements, installed_requirements).expect("a file of the cache");
        python
    })
}

//! pip's variables and configuration files.

use std::{
    collections::BTreeMap,
    env, io,
    path::{Path, PathBuf},
};

use super::{FetchError, disk_error, in_home, path_variable, variables};

pub(crate) const PUBLIC_INDEX: &str = "https://pypi.org/simple/";

/// Returns the settings under the keys that `pip config list` would print.
pub(crate) fn read() -> Result<BTreeMap<String, String>, FetchError> {
    let mut settings = BTreeMap::new();
    for path in files() {
        settings.extend(parse(&super::read(&path)?).map_err(disk_error(&path))?);
    }
    settings.extend(variables("PIP_").map(|(name, value)| (key(":env:", &name), value)));
    Ok(settings)
}

/// Returns the configuration files. Later ones take precedence.
fn files() -> Vec<PathBuf> {
    let named = path_variable("PIP_CONFIG_FILE");
    if named.as_deref() == Some(Path::new("/dev/null")) {
        return Vec::new();
    }
    let shared = path_variable("XDG_CONFIG_DIRS").unwrap_or_else(|| "/etc/xdg".into());
    let mut directories: Vec<_> = env::split_paths(&shared).map(|dir| dir.join("pip")).collect();
    directories.push("/etc".into());
    if !named.as_deref().is_some_and(Path::exists) {
        directories.extend(in_home(".pip"));
        directories.extend(path_variable("APPDATA").map(|dir| dir.join("pip")));
        directories.extend(
            path_variable("XDG_CONFIG_HOME")
                .or_else(|| in_home(".config"))
                .map(|dir| dir.join("pip")),
        );
    }
    directories.extend(path_variable("VIRTUAL_ENV"));
    directories.iter().map(|dir| dir.join(platform::host::PIP_SETTINGS)).chain(named).collect()
}

fn key(section: &str, name: &str) -> String {
    format!("{section}.{}", name.trim().trim_start_matches("--").to_lowercase().replace('_', "-"))
}

/// Parses the format of Python's `configparser`, in which a deeper indentation continues a value.
fn parse(text: &str) -> io::Result<Vec<(String, String)>> {
    let mut settings: Vec<(String, String)> = Vec::new();
    let mut section = None;
    let mut value_depth = usize::MAX;
    for (number, whole) in (1..).zip(text.lines()) {
        let line = whole.trim();
        let depth = whole.len() - whole.trim_start().len();
        if line.is_empty() || line.starts_with(['#', ';']) {
            continue;
        }
        if let Some((_, value)) = settings.last_mut().filter(|_| depth > value_depth) {
            value.extend(["\n", line]);
        } else if let Some((name, _)) = line.strip_prefix('[').and_then(|rest| rest.split_once(']'))
        {
            section = Some(name);
            value_depth = usize::MAX;
        } else if let Some((section, (name, value))) = section.zip(line.split_once(['=', ':'])) {
            settings.push((key(section, name), value.trim().into()));
            value_depth = depth;
        } else {
            return Err(io::Error::other(format!(
                "line {number}: expected `NAME = VALUE` below a section such as `[global]`"
            )));
        }
    }
    Ok(settings)
}

//! Reads the settings of package managers that are not installed. A machine's registries, proxies
//! and credentials apply all the same.

pub(super) mod apt;
pub(super) mod npm;
pub(super) mod pip;

use std::{
    env,
    fs::File,
    io::{self, Read as _},
    path::{Path, PathBuf},
};

use super::{error::FetchError, partial::disk_error};

/// Maximum size of a configuration file in bytes.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// Returns the text of a file, which is empty if the file does not exist. Any other failure is an
/// error, because the file may forbid the public registry.
fn read(path: &Path) -> Result<String, FetchError> {
    let mut bytes = Vec::new();
    match File::open(path).and_then(|file| file.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)) {
        Err(error)
            if matches!(error.kind(), io::ErrorKind::NotFound | io::ErrorKind::NotADirectory) => {}
        Ok(len) if len as u64 > FILE_BYTES_MAX => {
            return Err(disk_error(path)(io::ErrorKind::FileTooLarge.into()));
        }
        read => _ = read.map_err(disk_error(path))?,
    }
    Ok(protocol::text::decode_lossy(&bytes).replace("\r\n", "\n").replace('\r', "\n"))
}

/// Returns the non-empty variables that begin with `prefix` in either case, without the prefix.
fn variables(prefix: &str) -> impl Iterator<Item = (String, String)> {
    env::vars_os().filter_map(move |(name, value)| {
        let (start, rest) = name.to_str()?.split_at_checked(prefix.len())?;
        let value = value.into_string().ok().filter(|value| !value.is_empty())?;
        start.eq_ignore_ascii_case(prefix).then(|| (rest.into(), value))
    })
}

fn path_variable(name: &str) -> Option<PathBuf> {
    env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from)
}

fn in_home(path: &str) -> Option<PathBuf> {
    Some(env::home_dir()?.join(path))
}

//! Lists the stores and caches that this user has opened, so that installed programs can reach
//! none of them. Each has a file beside the user's settings, which contains its path.

use std::{
    fs, io,
    path::{Path, PathBuf},
};

use platform::paths::{Real as _, from_bytes};

const DIRECTORY: &str = "stores";

/// Adds a directory that exists, and forgets those that no longer do.
pub fn add(settings: &Path, directory: &Path) -> io::Result<()> {
    let Ok(directory) = directory.real() else { return Ok(()) };
    let bytes = directory.as_os_str().as_encoded_bytes();
    let entry = settings.join(DIRECTORY).join(&blake3::hash(bytes).to_hex()[..32]);
    if entry.exists() {
        return Ok(());
    }

    fs::create_dir_all(settings.join(DIRECTORY))?;
    for other in entries(settings)? {
        // A store on a disk that is not mounted must stay hidden, so its parent has to exist.
        let is_gone = |path: PathBuf| {
            !path.exists()
                && (path.parent().is_some_and(Path::exists)
                    || path.starts_with(std::env::temp_dir()))
        };
        if read(&other).is_some_and(is_gone) {
            local::cache::remove(&other)?;
        }
    }
    local::document::write(&entry, bytes)
}

pub fn list(settings: &Path) -> io::Result<Vec<PathBuf>> {
    Ok(entries(settings)?.iter().filter_map(|entry| read(entry)).collect())
}

fn entries(settings: &Path) -> io::Result<Vec<PathBuf>> {
    match fs::read_dir(settings.join(DIRECTORY)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(Vec::new()),
        entries => entries?.map(|entry| Ok(entry?.path())).collect(),
    }
}

/// Returns `None` for a file that another command has just removed, or that is no entry.
fn read(entry: &Path) -> Option<PathBuf> {
    let path = PathBuf::from(from_bytes(&fs::read(entry).ok()?)?);
    path.is_absolute().then_some(path)
}

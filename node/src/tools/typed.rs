//! The names by which a project has asked for its tools, if their commands have other ones.
//!
//! After `assize use sqlite3`, the file `assize-tools/sqlite3.command` contains `sqlite`. With a file
//! for each name, branches do not conflict. Earlier versions of Assize read only the JSON files there.

use std::{fs, io, path::Path};

use local::document;
use protocol::name::Name;
use run::profile::Owners;

use super::{
    DIRECTORY, ENTRIES_MAX,
    reading::{damaged, read_file},
};

const SUFFIX: &str = ".command";

pub(super) fn read(project: &Path) -> io::Result<Owners> {
    let directory = project.join(DIRECTORY);
    let mut owners = Owners::new();
    if !directory.symlink_metadata().is_ok_and(|metadata| metadata.is_dir()) {
        return Ok(owners);
    }

    for entry in fs::read_dir(&directory).map_err(damaged(&directory))?.take(ENTRIES_MAX) {
        let path = entry.map_err(damaged(&directory))?.path();
        let stem = path.file_name().and_then(|name| name.to_str()?.strip_suffix(SUFFIX));
        if let Some(Ok(command)) = stem.map(Name::new)
            && let Some(text) = read_file(&path)?
        {
            let owner = Name::new(text.trim()).map_err(io::Error::other).map_err(damaged(&path))?;
            owners.insert(command, owner);
        }
    }
    Ok(owners)
}

/// Makes the files agree with `owners`. The directory must exist.
pub(super) fn write(project: &Path, owners: &Owners) -> io::Result<()> {
    let path = |command: &Name| project.join(DIRECTORY).join(format!("{command}{SUFFIX}"));
    let old = read(project)?;

    for (command, owner) in
        owners.iter().filter(|(command, owner)| old.get(*command) != Some(owner))
    {
        document::write_source(&path(command), &format!("{owner}\n"))?;
    }
    for command in old.keys().filter(|command| !owners.contains_key(*command)) {
        fs::remove_file(path(command))?;
    }
    Ok(())
}

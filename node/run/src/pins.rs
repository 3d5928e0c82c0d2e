//! Keeps programs from changing the files that say which programs a project uses.

use std::{
    fs,
    path::{Path, PathBuf},
};

use access::pins::{PIN_FILES, TOOLS_DIRECTORY, TOOLS_FILE, is_pin_name};
use platform::{
    paths::folded,
    posix::fs::{Stat, stat},
};

use crate::resolve::trace;

/// Returns `true` if Assize would read a resolved path as a project's pins or lock file.
pub(crate) fn is_pin(path: &Path) -> bool {
    let has_name = |path: &Path| {
        path.file_name().is_some_and(|name| is_pin_name(&folded(name.as_ref()).to_string_lossy()))
    };
    // A user's own directory may have the name of the one for tools.
    let has_pins = |directory: &Path| {
        has_name(directory)
            && (!directory.ends_with(TOOLS_DIRECTORY)
                || directory.with_file_name(TOOLS_FILE).exists())
    };
    has_name(path) || path.ancestors().skip(1).any(has_pins)
}

/// Returns some pins below a directory. Moving that directory would take them from their project.
pub(crate) fn below(top: &Path) -> Option<PathBuf> {
    let is_directory = top.symlink_metadata().is_ok_and(|metadata| metadata.is_dir());
    let mut pending = Vec::from_iter(is_directory.then(|| top.to_owned()));
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            if is_pin_name(&entry.file_name().to_string_lossy()) {
                return Some(entry.path());
            }
            if entry.file_type().is_ok_and(|kind| kind.is_dir()) {
                pending.push(entry.path());
            }
        }
    }
    None
}

/// The paths through which the pins of a directory and its parents lead, if they are links.
#[derive(Debug, Default)]
pub(crate) struct Linked {
    targets: Vec<PathBuf>,
    passages: Vec<PathBuf>,
    /// The attributes of the pins that have further hard links.
    shared: Vec<Stat>,
}

impl Linked {
    pub(crate) fn above(directory: &Path) -> Self {
        let mut linked = Self::default();
        for project in directory.ancestors() {
            let tools = fs::read_dir(project.join(TOOLS_DIRECTORY)).into_iter().flatten().flatten();
            let pins = PIN_FILES.map(|name| project.join(name)).into_iter();
            let pins = Vec::from_iter(pins.chain(tools.map(|entry| entry.path())));
            let files = pins.iter().filter(|pin| pin.is_file()).flat_map(stat);
            linked.shared.extend(files.filter(|pin| pin.st_nlink > 1));
            let links = pins.iter().filter(|pin| pin.is_symlink());
            for (target, visited) in links.filter_map(|link| trace(link)) {
                linked.targets.push(target);
                linked.passages.extend(visited);
            }
        }
        linked
    }

    /// Returns `true` if a change of the path, or else only a move, would change some pins.
    pub(crate) fn covers(&self, path: &Path, moves: bool) -> bool {
        let is_same = |pin: &Stat| {
            stat(path).is_ok_and(|file| (file.st_dev, file.st_ino) == (pin.st_dev, pin.st_ino))
        };
        (!moves && self.shared.iter().any(is_same))
            || self.targets.iter().any(|target| path.starts_with(target))
            || (moves && self.passages.iter().any(|passage| passage == path))
    }
}

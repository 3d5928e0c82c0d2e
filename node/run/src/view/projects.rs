//! Protects the files of a project that later commands obey.

use std::{ffi::OsStr, path::Path};

use platform::{
    paths::folded,
    posix::io::{Errno, Result},
};

use super::{Use, View, notices::Notice};
use crate::{pins, resolve::trace};

/// Assize evaluates a build file, and takes a project's borders and approvals from Git's files. People
/// edit these, so a program can change one that its user has named.
const OBEYED: [&str; 2] = ["build.jsonnet", ".git"];

fn is_obeyed(path: &Path) -> bool {
    let name = folded(path.file_name().unwrap_or_default().as_ref());
    OBEYED.iter().any(|obeyed| name.as_os_str().eq_ignore_ascii_case(obeyed))
}

impl View {
    /// Lets the program change the obeyed files that its arguments name. The value of an option is often
    /// a filter, and so is `.git` itself.
    pub(super) fn name_obeyed_files(&mut self, args: &[impl AsRef<OsStr>]) {
        let paths = args.iter().skip(1).map(|arg| Path::new(arg.as_ref()));
        let obeyed =
            paths.filter(|path| path.ancestors().any(is_obeyed) && !path.ends_with(".git"));
        let resolved = obeyed.filter_map(|path| trace(&self.current.join(path)));
        self.named.extend(Vec::from_iter(resolved.map(|(end, _)| end)));
    }

    /// Fails for a change to pins, and to an obeyed file that the user has not named.
    pub(super) fn check_project_file(&self, path: &Path, purpose: Use) -> Result<()> {
        let moves = purpose == Use::Move;
        let linked = self.linked_pins.get_or_init(|| pins::Linked::above(&self.current));
        let is_pin = pins::is_pin(path) || linked.covers(path, moves);
        if let Some(pin) =
            is_pin.then(|| path.into()).or_else(|| moves.then(|| pins::below(path))?)
        {
            self.lose(Notice::Pins(pin));
            return Err(Errno::PERM);
        }
        // The search ends at a path that the user has chosen.
        for at in path.ancestors().filter(|_| !self.has_everything) {
            if self.named.contains(at) || at == self.current {
                break;
            } else if is_obeyed(at) && !self.obtain_file(at, super::Level::Write) {
                self.lose(Notice::Obeyed(at.into()));
                return Err(Errno::PERM);
            }
        }
        Ok(())
    }
}

//! Protects the files of a project that later commands obey.

use std::path::Path;

use platform::{
    paths::folded,
    posix::io::{Errno, Result},
};

use super::{Use, View, notices::Notice};
use crate::pins;

/// Assize evaluates a build file, and takes a project's borders and approvals from Git's files. People
/// edit these, so a program can change one that its user has named.
const OBEYED: [&str; 2] = ["build.jsonnet", ".git"];

fn is_obeyed(path: &Path) -> bool {
    let name = folded(path.file_name().unwrap_or_default().as_ref());
    OBEYED.iter().any(|obeyed| name.as_os_str().eq_ignore_ascii_case(obeyed))
}

impl View {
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
            } else if is_obeyed(at) {
                return Err(self.refuse_change(at));
            }
        }
        Ok(())
    }
}

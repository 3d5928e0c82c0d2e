//! The view of a program that another one has started.

use std::{ffi::OsString, path::Path};

use platform::posix::io::{Errno, Result};

use super::{Target, Use, View, spellings::Spellings};
use crate::resolve::resolve;

impl View {
    /// Returns a view with the same files. The parent has chosen the directory and the arguments, so
    /// they grant nothing. `is_passed` tells whether the child gets a variable.
    pub(crate) fn for_child(
        &self,
        directory: &Path,
        args: &[OsString],
        is_passed: impl Fn(&str) -> bool,
    ) -> Result<Self> {
        let (Target::File { path: working, .. } | Target::Passage(working)) =
            self.look_up(None, directory, true, Use::Inspect)?
        else {
            return Err(Errno::NOTDIR);
        };
        let mut spellings = Spellings::clone(&self.spellings);
        spellings.ambiguous = None;
        for argument in super::paths_in(args) {
            spellings.add_argument(argument, &working);
        }
        let mut script = self.script.for_child(&working, args, is_passed);
        script.path.take_if(|path| !self.shows(path));
        Ok(Self {
            current: self.current.clone(),
            working: Some(working),
            is_absolute: false.into(),
            spellings,
            user_home: self.user_home.clone(),
            granted: self.granted.clone(),
            passages: self.passages.clone(),
            beside: self.beside.clone(),
            stems: self.stems.clone(),
            above: self.above.clone(),
            settings: self.settings.clone(),
            command_line: self.command_line.clone(),
            // Another language would have other modules.
            modules: self.modules.clone().filter(|_| script.has_language_of(&self.script)),
            script,
            is_below_script: self.serves_script(),
            about_machine: self.about_machine.clone(),
            names_ancestor: true,
            hidden: self.hidden.clone(),
            fixed: self.fixed.clone(),
            lasting: self.lasting.clone(),
            streams: self.streams.clone(),
            mounts: Vec::new(),
            identities: Default::default(),
            output_records: self.output_records.clone(),
            link_records: self.link_records.clone(),
            temporary: self.temporary.clone(),
            unsettled: Default::default(),
            named: self.named.clone(),
            has_everything: self.has_everything,
            linked_pins: Default::default(),
            unit: self.unit.clone(),
            audience: self.audience.clone(),
            refusals: self.refusals.clone(),
        })
    }

    /// Returns `true` if an absolute path leads to a file that the program may read.
    pub(crate) fn shows(&self, path: &Path) -> bool {
        resolve(path, true, |_| true).is_ok_and(|real| {
            real.exists() && !self.is_hidden(&real) && self.access(&real).is_some()
        })
    }

    /// Notes whether a module reports its lookups. A make or a shell of an earlier release does not.
    pub(crate) fn begin_module(&self, args: &[OsString], reports_lookups: bool) {
        if self.script.begin(reports_lookups) {
            self.refuse_variables(self.script.at_start(args));
        }
    }
}

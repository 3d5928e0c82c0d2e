//! A machine, together with the way in which its results are shown.

use node::{Machine, machine::Call};

use crate::{hints::Hints, output};

/// The machine and the global options that are passed to every command.
#[derive(Clone)]
pub struct Context {
    pub machine: Machine,
    pub json: bool,
    pub quiet: bool,
    pub hints: Hints,
}

impl Context {
    /// Returns the machine's operations, on the terms in its public fields.
    pub fn call(&self) -> Call {
        self.machine.default_call()
    }

    /// Prints a message on stderr, unless `--quiet` is given.
    pub fn tell(&self, text: &str) {
        output::tell(self.quiet, self.json, text);
    }

    /// Recommends a backup of the key. The key matters only when there are other machines.
    pub fn recommend_backup(&self) {
        if self.machine.keys().path().exists() {
            self.tell(
                "others know this machine by its key; run `assize key backup DIR` to back it up",
            );
        }
    }
}

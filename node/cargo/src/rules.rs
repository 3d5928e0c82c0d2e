//! The versions of the planner's behaviour.
//!
//! A project must keep its derivations in all later releases. A change that alters any plan
//! therefore needs a new number, which the pinned package set chooses.

use crate::{Error, Result};

const NEWEST: u32 = 4;

#[derive(Clone, Copy)]
pub(crate) struct Rules(pub(crate) u32);

impl Rules {
    pub(crate) fn check_known(self) -> Result<()> {
        if self.0 <= NEWEST {
            return Ok(());
        }
        let why = format!("the packages need the rules {}; upgrade Assize", self.0);
        Err(Error::Invalid { file: "assize.lock".into(), why })
    }

    /// Returns `true` if a plan follows Cargo's configuration and `lto`, and a package gets the
    /// files outside its directory that it names.
    pub(crate) fn follow_config(self) -> bool {
        self.0 >= 2
    }

    /// Returns `true` if a plan compares the origins of packages, knows all their names in a
    /// profile, follows symlinks to Cargo's files, and fails where `cargo build --locked` does.
    pub(crate) fn follow_origins(self) -> bool {
        self.0 >= 3
    }

    /// Returns `true` if conditions and build scripts see all that they would see with Cargo.
    pub(crate) fn follow_all_conditions(self) -> bool {
        self.0 >= 4
    }

    /// Returns `true` if the address in a profile must be spelt as in the lock file, and if the lock
    /// file may have no remains of a patch.
    pub(crate) fn follow_addresses(self) -> bool {
        self.0 >= 4
    }

    /// Returns `true` if a workspace can choose Cargo's resolver 1.
    pub(crate) fn follow_resolver(self) -> bool {
        self.0 >= 4
    }
}

//! Remembers the archives that users of shared packages need, so that a push writes them.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::ErrorKind,
};

use eval::Evaluation;
use protocol::{
    derivation::Kind,
    id::{NarHash, bare},
    location::Location,
    output::Outputs,
};
use store::Store;

use crate::machine::{Machine, Result};

/// The directory in the store with an empty file for each archive that users need.
const OFFERED: &str = "offered";

impl Machine {
    /// Records that users of a package need these outputs, and that its builders need its `nar:`
    /// files. Private and missing archives are left out.
    pub(crate) fn offer<'o>(
        &self,
        store: &Store,
        evaluation: &Evaluation,
        outputs: impl IntoIterator<Item = &'o Outputs>,
    ) -> Result<()> {
        let mut nars =
            Vec::from_iter(outputs.into_iter().flat_map(Outputs::values).map(|output| output.nar));

        for derivation in evaluation.derivations.values() {
            let Kind::Fetch(fetch) = derivation.kind() else { continue };
            for location in &fetch.locations {
                // An invalid location is reported when it is fetched.
                if let Ok(Location::Archive(archive)) = location.parse() {
                    nars.push(archive.nar);
                }
            }
        }

        self.offer_archives(store, nars)
    }

    pub(crate) fn offer_archives(
        &self,
        store: &Store,
        nars: impl IntoIterator<Item = NarHash>,
    ) -> Result<()> {
        let directory = self.home().join(OFFERED);
        fs::create_dir_all(&directory)?;

        for nar in nars.into_iter().filter(|nar| store.is_shared_nar(nar)) {
            File::options().append(true).create(true).open(directory.join(bare(&nar)))?;
        }
        Ok(())
    }

    pub(crate) fn offered(&self) -> Result<BTreeSet<NarHash>> {
        let marks = match fs::read_dir(self.home().join(OFFERED)) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(BTreeSet::new()),
            marks => marks?,
        };

        let mut nars = BTreeSet::new();
        for mark in marks {
            // Other programs may leave files here, such as `.DS_Store`.
            if let Ok(nar) = format!("nar:{}", mark?.file_name().display()).parse() {
                nars.insert(nar);
            }
        }
        Ok(nars)
    }
}

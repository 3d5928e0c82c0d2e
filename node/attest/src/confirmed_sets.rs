//! The package sets of its group that a store may take, in `confirmed.json` (SPEC §24.8).

use std::{
    io,
    path::{Path, PathBuf},
};

use local::records::Records;
use trust::group::{Chain, sets::ConfirmedSets};

pub fn path(home: &Path) -> PathBuf {
    home.join("confirmed.json")
}

/// A store from an earlier version of Assize has no file, and keeps the sets that it is using.
pub fn read(home: &Path, chain: &Chain) -> io::Result<ConfirmedSets> {
    let stored = Records(path(home)).read()?.remove(&record(chain));
    Ok(stored.unwrap_or_else(|| ConfirmedSets::new(chain.current())))
}

/// Begins with the first version of a chain, which is the link's.
pub(crate) fn begin(home: &Path, chain: &Chain) -> io::Result<()> {
    let first = ConfirmedSets::new(&chain.versions()[0]);
    Records(path(home)).change(|all| *all = [(record(chain), first)].into())
}

pub fn change(
    home: &Path,
    chain: &Chain,
    change: impl FnOnce(&mut ConfirmedSets),
) -> io::Result<()> {
    Records(path(home)).change(|all| {
        change(all.entry(record(chain)).or_insert_with(|| ConfirmedSets::new(chain.current())))
    })
}

fn record(chain: &Chain) -> String {
    chain.current().first().to_string()
}

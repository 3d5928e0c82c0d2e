//! Prepares the compressed copies and the patches of the group's packages (SPEC §18.6). That takes
//! seconds for a large package, so the seeder only lists the work, and another task does it.

use std::{
    collections::{BTreeMap, BTreeSet},
    io,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use protocol::{
    compressed::{WHOLE_ARCHIVE_BYTES_MAX, WHOLE_BYTES_MAX},
    id::NarHash,
    output::Output,
};
use store::{Store, compressed::Form};
use tracing::debug;

use super::Stop;
use crate::member::upkeep::{Age, Package, Set};

/// The archives that users download, each with those that they may have instead.
type Bases = BTreeMap<Output, BTreeSet<NarHash>>;

#[derive(Clone, Default)]
pub struct Backlog(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    /// The archives that were in the store at the seeder's last step.
    listed: Bases,
    waiting: Bases,
}

impl Backlog {
    /// Lists the archives of the live sets. Returns `true` if there is new work.
    pub(super) fn update(&self, store: &Store, sets: &[Set]) -> bool {
        let mut listed = bases(sets);
        listed.retain(|archive, _| store.contains(&archive.nar));
        for bases in listed.values_mut() {
            bases.retain(|base| store.contains(base));
        }

        let mut state = self.state();
        let mut new = listed.clone();
        new.retain(|archive, bases| state.listed.get(archive) != Some(bases));
        state.listed = listed;

        let has_work = !new.is_empty();
        state.waiting.extend(new);
        has_work
    }

    /// Prepares the waiting archives. One that fails is still served, only less well compressed.
    pub fn step(&self, store: &Store, stop: &Stop) {
        while !stop.is_requested() {
            let Some((archive, bases)) = self.state().waiting.pop_first() else { return };
            if let Err(error) = prepare(store, archive, &bases, stop) {
                debug!(nar = %archive.nar, %error, "cannot compress an archive");
            }
        }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn prepare(
    store: &Store,
    archive: Output,
    bases: &BTreeSet<NarHash>,
    stop: &Stop,
) -> io::Result<()> {
    let nar = &archive.nar;
    for base in bases {
        store.prepare_patch(nar, base)?;
    }

    // Peers get a large archive in pieces. Its quick copy shows that web clients want it too.
    let is_small = archive.size <= WHOLE_ARCHIVE_BYTES_MAX;
    if is_small || store.compressed_copy(nar, Form::Quick).is_some() {
        store.prepare_whole(nar)?;
    }

    let whole = store.compressed_copy(nar, Form::Best).map(|copy| copy.metadata()).transpose()?;
    if is_small && whole.is_some_and(|whole| whole.len() <= WHOLE_BYTES_MAX) {
        return Ok(());
    }
    net::blob::prepare_pieces(store, archive, || stop.is_requested())
}

/// Pairs each package of the live sets with its versions in the earlier sets that users may have.
fn bases(sets: &[Set]) -> Bases {
    let mut bases = Bases::new();
    for set in sets.iter().filter(|set| set.age.is_live()) {
        bases.entry(set.archive).or_default();
        let mut earlier = BTreeMap::<&str, Vec<&Package>>::new();
        for other in sets.iter().filter(|other| other.age != set.age && other.age != Age::Waiting) {
            if other.age != Age::Old {
                bases.entry(set.archive).or_default().insert(other.archive.nar);
            }
            for package in &other.packages {
                earlier.entry(&package.attribute).or_default().push(package);
            }
        }

        for package in &set.packages {
            let versions = earlier.get(&*package.attribute).map_or(&[][..], Vec::as_slice);
            for (place, archive) in downloads(package).enumerate() {
                let same_place = versions.iter().filter_map(|old| downloads(old).nth(place));
                let others = same_place.map(|old| old.nar).filter(|old| *old != archive.nar);
                bases.entry(archive).or_default().extend(others);
            }

            if let Some(details) = package.details {
                let pages = versions.iter().filter_map(|old| Some(old.details?.nar));
                bases.entry(details).or_default().extend(pages.filter(|old| *old != details.nar));
            }
        }
    }
    bases
}

/// Returns the package's own outputs first, and then those that its evaluation reads.
fn downloads(package: &Package) -> impl Iterator<Item = Output> {
    package.outputs.iter().rev().copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(name: u8) -> Output {
        Output { nar: NarHash::from_bytes([name; 32]), size: 1 }
    }

    fn set(name: u8, age: Age, packages: &[(&str, u8)]) -> Set {
        let package = |(attribute, output): &(&str, u8)| Package {
            attribute: (*attribute).into(),
            outputs: vec![archive(*output)],
            ..Package::default()
        };
        Set {
            archive: archive(name),
            age,
            packages: packages.iter().map(package).collect(),
            pages: Vec::new(),
        }
    }

    #[test]
    fn patches_lead_from_earlier_versions_of_the_same_name_to_live_ones() {
        let sets = [
            set(103, Age::Current, &[("jq", 3), ("lua", 10)]),
            set(104, Age::Waiting, &[("jq", 4), ("lua", 10)]),
            set(102, Age::Recent, &[("jq", 2), ("xz", 20)]),
            set(101, Age::Old, &[("jq", 1)]),
        ];

        let expected =
            [(3, &[1, 2][..]), (4, &[1, 2, 3]), (10, &[]), (103, &[102]), (104, &[102, 103])].map(
                |(new, old)| (archive(new), old.iter().map(|old| archive(*old).nar).collect()),
            );
        assert_eq!(bases(&sets), Bases::from(expected));
    }
}

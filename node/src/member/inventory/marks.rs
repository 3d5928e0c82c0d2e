//! Reads and prunes the marks in the [`RetentionMarks`]. They record which archives belong to the
//! group, and which of those garbage collection must spare.

use std::{cmp::Reverse, collections::BTreeSet, sync::Arc};

use protocol::{
    id::{NarHash, bare},
    output::Output,
};
use store::{
    LookupError, Store,
    retention::{RetentionMarks, Role},
};
use sync::RECENT_SETS;
use tracing::debug;
use trust::group::Document;

use super::{Scanner, live_sets};
use crate::machine::{Call, Result};
use crate::member::upkeep::{Age, Keeper, Set, Stored};

/// The list of the sets and the sources that a seed node keeps for projects that have locked an old
/// set.
const ALL_SOURCES: &str = "sources";

/// Returns the store's archives, newest first.
pub(crate) fn stored(store: &Store, group: &Document) -> Result<Vec<Stored>, LookupError> {
    let marks = RetentionMarks::new(store.home());
    let roles = marks.roles()?;
    let repeated = marks.repeated()?;

    // The archives of the live sets stay even while a dissent or a failed evaluation hides them
    // from the inventory.
    let mut fixed = store.roots()?;
    for set in live_sets(group) {
        fixed.extend(marks.list(&bare(&set.nar))?);
    }

    let mut archives = store.archives()?;
    archives.sort_by_key(|archive| Reverse(archive.added_at));

    let mut stored = Vec::new();
    for archive in archives {
        let nar = archive.hash;
        // A lying quorum could name the hash of a private archive, to have it evicted.
        let keeper = match (roles.get(&nar), repeated.get(&nar)) {
            _ if fixed.contains(&nar) || !store.is_shared_nar(&nar) => Keeper::Owner,
            (Some(role), _) => Keeper::Group(*role),
            (None, Some(used)) if !is_from_own_project(store, &nar)? => Keeper::Rebuilder(*used),
            (None, _) => Keeper::Owner,
        };
        stored.push(Stored { archive: Output { nar, size: archive.size }, keeper });
    }
    Ok(stored)
}

fn is_from_own_project(store: &Store, nar: &NarHash) -> Result<bool, LookupError> {
    for action in store.producers(nar)? {
        if store.realisation(&action)?.is_some_and(|built| built.derivation.is_some()) {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Marks the archives of one old set that this store has never scanned, as after an upgrade from a
/// version of Assize that wrote no marks. Returns `false` if there is no such set.
pub(crate) fn mark_old_set(call: &Call, store: &Arc<Store>, group: &Document) -> Result<bool> {
    let marks = RetentionMarks::new(store.home());
    let roles = marks.roles().map_err(LookupError::from)?;
    let mut old = call.offline_client().known_sets()?.into_iter().skip(1 + RECENT_SETS);
    let Some(set) = old.find(|set| !roles.contains_key(&set.nar) && store.contains(&set.nar))
    else {
        return Ok(false);
    };

    let scanner = Scanner::new(call, store, group)?;
    match call.within_store().with_list(&set) {
        Ok(listed) => {
            for attribute in &listed.attributes {
                scanner.scan(&set, attribute)?;
            }
        }
        // The store may lack the catalogue. The set is marked anyway, or the next call would choose
        // it again.
        Err(error) => debug!(%error, "cannot list the packages of an old set"),
    }

    marks.add(Role::Source, [set.nar])?;
    Ok(true)
}

/// Returns `true` if the store has served as a seed node, even if the node is now stopped or
/// unreachable.
pub(crate) fn has_seeded(store: &Store) -> Result<bool, LookupError> {
    Ok(!RetentionMarks::new(store.home()).list(ALL_SOURCES)?.is_empty())
}

/// Lets garbage collection take the outputs of old sets. A seed node still spares their sources.
pub(crate) fn release_old_sets(store: &Store, sets: &[Set], is_seed: bool) -> Result<()> {
    let marks = RetentionMarks::new(store.home());
    let used = sets.iter().filter(|set| set.age != Age::Old || !set.packages.is_empty());
    let mut lists = BTreeSet::from_iter(used.map(|set| bare(&set.archive.nar)));

    if is_seed {
        let mut sources = marks.roles().map_err(LookupError::from)?;
        sources.retain(|_, role| *role == Role::Source);
        marks.spare(
            ALL_SOURCES,
            sources.into_keys().chain(sets.iter().map(|set| set.archive.nar)),
        )?;
        lists.insert(ALL_SOURCES.into());
    }

    Ok(marks.retain_lists(&lists).map_err(LookupError::from)?)
}

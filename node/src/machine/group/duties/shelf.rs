//! Decides which archives a seed downloads, and which it evicts to make room.

use std::collections::BTreeSet;

use protocol::{id::NarHash, output::Output};

/// An archive in the store.
pub(super) struct Stored {
    pub(super) archive: Output,
    pub(super) is_evictable: bool,
}

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Plan {
    pub(super) download: Vec<Output>,
    pub(super) evict: Vec<NarHash>,
    /// The number of wanted archives for which there is no room.
    pub(super) left_out: usize,
}

/// `wanted` begins with the most important archive, and `stored` with the newest. Archives that are
/// no longer wanted stay while there is room, because projects may have pinned them.
pub(super) fn plan(wanted: &[Output], stored: &[Stored], bytes_max: u64) -> Plan {
    let present = BTreeSet::from_iter(stored.iter().map(|stored| stored.archive.nar));
    let fixed = stored.iter().filter(|stored| !stored.is_evictable).map(|stored| stored.archive);
    let mut room = bytes_max.saturating_sub(fixed.clone().map(|archive| archive.size).sum());
    let mut decided = BTreeSet::from_iter(fixed.map(|archive| archive.nar));
    let mut plan = Plan::default();
    let all = wanted.iter().chain(stored.iter().map(|stored| &stored.archive)).enumerate();
    for (rank, archive) in all.filter(|(_, archive)| decided.insert(archive.nar)) {
        let is_present = present.contains(&archive.nar);
        if let Some(rest) = room.checked_sub(archive.size) {
            room = rest;
            plan.download.extend((!is_present).then_some(*archive));
        } else {
            plan.evict.extend(is_present.then_some(archive.nar));
            plan.left_out += usize::from(rank < wanted.len());
        }
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    fn archive(size: u8) -> Output {
        Output { nar: NarHash::from_bytes([size; 32]), size: size.into() }
    }

    #[test]
    fn wanted_archives_displace_only_evictable_ones() {
        let stored = [(10, true), (11, true), (20, false), (30, true)]
            .map(|(size, is_evictable)| Stored { archive: archive(size), is_evictable });
        let wanted = [40, 20, 30, 40, 5].map(archive);
        for (bytes_max, download, evict, left_out) in [
            (116, vec![40, 5], vec![], 0),
            (115, vec![40, 5], vec![11], 0),
            (65, vec![40, 5], vec![30, 10, 11], 1),
            (1, vec![], vec![30, 10, 11], 3),
        ] {
            let download = download.into_iter().map(archive).collect();
            let evict = evict.into_iter().map(|size| archive(size).nar).collect();
            assert_eq!(plan(&wanted, &stored, bytes_max), Plan { download, evict, left_out });
        }
    }
}

//! Decides how much of the disk a node's archives may take.

use crate::{daemon::FREE_BYTES_MIN, member::upkeep::Limits};

/// An eviction frees more than [`FREE_BYTES_MIN`]: an eighth of the archives' size more, within
/// these bounds. Otherwise, each build on a disk that is full of old sets would fall below that
/// minimum.
const HEADROOM_DIVISOR: u64 = 8;
const HEADROOM_BYTES_MIN: u64 = 1 << 20;
const HEADROOM_BYTES_MAX: u64 = 4 << 30;

/// The state of the disk and the owner's settings, with all sizes in bytes.
#[derive(Debug, Clone, Copy)]
pub(super) struct Room {
    /// The size of the store's archives.
    pub(super) used: u64,
    /// `None` if the system does not report the free space.
    pub(super) free: Option<u64>,
    pub(super) seeds: bool,
    pub(super) seed_bytes: u64,
    /// `false` if `seed_bytes` is the default.
    pub(super) is_size_stated: bool,
}

pub(super) fn limits(room: Room) -> Limits {
    let Room { used, free, seeds, seed_bytes, is_size_stated } = room;
    let disk = used.saturating_add(free.unwrap_or(u64::MAX)).saturating_sub(FREE_BYTES_MIN);

    // The default size does not limit a member's inner steps. They would exceed it, and the next
    // set needs most of them again.
    let served_bytes = if seeds { seed_bytes } else { u64::MAX };
    let bytes = if is_size_stated { disk.min(served_bytes) } else { disk };

    let wanted_free = (used / HEADROOM_DIVISOR).clamp(HEADROOM_BYTES_MIN, HEADROOM_BYTES_MAX);
    let headroom = wanted_free.saturating_sub(disk - bytes);
    Limits { seeds, bytes, served_bytes, headroom }
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn disk_and_stated_size_limit_the_archives() {
        let default = Room {
            used: 8 * GIB,
            free: Some(13 * GIB),
            seeds: true,
            seed_bytes: 10 * GIB,
            is_size_stated: false,
        };
        let stated = Room { is_size_stated: true, ..default };

        for (room, bytes, served_bytes, headroom) in [
            (default, 20 * GIB, 10 * GIB, GIB),
            (stated, 10 * GIB, 10 * GIB, 0),
            (Room { free: None, ..stated }, 10 * GIB, 10 * GIB, 0),
            (Room { free: Some(0), ..stated }, 7 * GIB, 10 * GIB, GIB),
            (Room { seeds: false, seed_bytes: 0, ..stated }, 20 * GIB, u64::MAX, GIB),
        ] {
            let limits = limits(room);
            let found = (limits.bytes, limits.served_bytes, limits.headroom);
            assert_eq!(found, (bytes, served_bytes, headroom), "{room:?}");
        }
    }
}

//! Downloads the segments of long feeds, and the tails from their last reports on (SPEC §25.6, §26.4).

use std::ops::Range;

use protocol::{key::AttesterKey, statement::Signed};

use super::{Mirrors, Pace, Problem};
use crate::{
    Address, in_parallel, segment_path,
    segments::{self, ENTRIES},
    tail_path,
};

/// Maximum size of a segment or a tail, in bytes. Usual statements take a hundredth of it.
const FILE_BYTES_MAX: u64 = 64 << 20;

/// Maximum number of segments that are downloaded at once.
const THREADS_MAX: u64 = 8;

impl Mirrors {
    pub(super) fn segment_file(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        number: u64,
    ) -> Result<Vec<u8>, Problem> {
        self.read(mirror, &segment_path(key, number), FILE_BYTES_MAX, pace)
    }

    /// Returns the unverified entries in the segments that have some of `wanted`, or in the first few of
    /// them. The list ends with the mirror's copy. Fails if even the first segment is missing.
    pub(super) fn segments(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        wanted: Range<u64>,
    ) -> Result<Vec<Signed>, Problem> {
        let first = wanted.start / ENTRIES;
        let download = |number: &u64| (*number, self.segment_file(mirror, pace, key, *number));

        // Most mirrors without segments are thus asked only once.
        let mut files = vec![(first, Ok(download(&first).1?))];
        let later =
            Vec::from_iter((first + 1..wanted.end.div_ceil(ENTRIES)).take(THREADS_MAX as usize));
        files.extend(in_parallel(&later, later.len(), download));
        files.sort_by_key(|(number, _)| *number);

        let mut entries = Vec::new();
        for (number, file) in files {
            let segment = match file {
                Err(Problem::Missing(_)) => break,
                file => segments::parse(key, &file?),
            };
            let mut numbers = segment.iter().zip(number * ENTRIES..);
            if segment.len() as u64 > ENTRIES
                || numbers.any(|(entry, seq)| entry.statement().seq != seq)
            {
                return Err(Problem::invalid(&segment_path(key, number))("it has other entries"));
            }

            let is_last = (segment.len() as u64) < ENTRIES;
            entries.extend(segment);
            if is_last {
                break;
            }
        }
        Ok(entries)
    }

    /// Like [`Mirrors::segments`], but returns exactly those of the `wanted` entries that the mirror has.
    pub(super) fn entries(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
        wanted: Range<u64>,
    ) -> Result<Vec<Signed>, Problem> {
        let mut entries = Vec::new();
        let mut next = wanted.start;
        while next < wanted.end {
            let found = match self.segments(mirror, pace, key, next..wanted.end) {
                Err(Problem::Missing(_)) if !entries.is_empty() => break,
                found => found?,
            };
            let is_last = !(found.len() as u64).is_multiple_of(ENTRIES) || found.is_empty();
            entries.extend(
                found
                    .into_iter()
                    .filter(|entry| (next..wanted.end).contains(&entry.statement().seq)),
            );
            next = wanted.start + entries.len() as u64;
            if is_last {
                break;
            }
        }
        Ok(entries)
    }

    /// Returns the unverified entries from a feed's last report on.
    pub(super) fn tail(
        &self,
        mirror: &Address,
        pace: Pace,
        key: &AttesterKey,
    ) -> Result<Vec<Signed>, Problem> {
        Ok(segments::parse(key, &self.read(mirror, &tail_path(key), FILE_BYTES_MAX, pace)?))
    }
}

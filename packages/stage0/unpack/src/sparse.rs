//! Files with holes, of which a tar archive stores only the parts that have data.

use std::io::{self, Read};

use crate::problem::Problem;

/// Maximum count of the numbers in a map. Each part has two.
pub(crate) const NUMBERS_MAX: usize = 1 << 20;

pub(crate) const MALFORMED: Problem = Problem::Malformed("map of a sparse file");

/// Reads the stored parts, with zeros between them.
pub(crate) struct Expanded<R> {
    stored: R,
    /// The lengths of the remaining holes and parts in turn, with the last hole first.
    runs: Vec<u64>,
}

impl<R: Read> Expanded<io::Take<R>> {
    /// `map` has the offset and the length of each part, and `size` is that of the whole file.
    pub(crate) fn new(stored: io::Take<R>, map: &[u64], size: u64) -> Result<Self, Problem> {
        let (parts, []) = map.as_chunks() else { return Err(MALFORMED) };
        let mut runs = Vec::new();
        let mut end = 0;
        for &[offset, length] in parts {
            runs.extend([offset.checked_sub(end).ok_or(MALFORMED)?, length]);
            end = offset.checked_add(length).ok_or(MALFORMED)?;
        }
        runs.push(size.checked_sub(end).ok_or(MALFORMED)?);
        runs.reverse();
        if parts.iter().map(|[_, length]| length).sum::<u64>() != stored.limit() {
            return Err(MALFORMED);
        }
        Ok(Self { stored, runs })
    }
}

impl<R: Read> Read for Expanded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.runs.pop_if(|run| *run == 0).is_some() {}
        let is_hole = self.runs.len() % 2 == 1;
        let Some(run) = self.runs.last_mut() else { return Ok(0) };
        let source: &mut dyn Read = if is_hole { &mut io::repeat(0) } else { &mut self.stored };
        let count = source.take(*run).read(buffer)?;
        *run -= count as u64;
        Ok(count)
    }
}

//! Compresses archives, alone or as patches, and decodes both (SPEC §18.6).
//!
//! A patch is a Zstandard frame that may copy bytes from an earlier archive, its *base*.

use std::io::{self, BufReader, Read, Write as _};

use protocol::compressed::{BASE_BYTES_MAX, PATCH_BYTES_MAX};
use zstd::zstd_safe::CParameter;

/// The level for a client that is waiting, and for finding out whether more effort will pay.
pub const QUICK_LEVEL: i32 = 3;

/// Maximum size of data that gets the best level, which takes about 0.4 s for each MB.
const BEST_LEVEL_BYTES_MAX: usize = 32 << 20;

/// Minimum number of bytes that a patch must save. Asking for it may cost a round trip.
const PATCH_SAVING_MIN: usize = 1024;

/// A patch that is this many times shorter than the archive is worth no further effort.
const QUICK_PATCH_DIVISOR: usize = 50;

/// The binary logarithm of the smallest window that Zstandard has.
const WINDOW_LOG_MIN: u32 = 10;

fn level(len: usize) -> i32 {
    if len <= BEST_LEVEL_BYTES_MAX { 19 } else { 9 }
}

/// Returns `true` if compression saves at least an eighth.
pub fn is_worthwhile(compressed: usize, plain: usize) -> bool {
    compressed < plain - plain / 8
}

/// Compresses data that is downloaded often.
pub fn compress_well(bytes: &[u8]) -> io::Result<Vec<u8>> {
    let quick = zstd::bulk::compress(bytes, QUICK_LEVEL)?;
    if !is_worthwhile(quick.len(), bytes.len()) {
        return Ok(quick);
    }
    zstd::bulk::compress(bytes, level(bytes.len()))
}

/// Returns the binary logarithm of a window that covers the base and the archive.
fn window_log(base: &[u8], size: u64) -> u32 {
    let both = base.len() as u64 + size;
    both.next_power_of_two().ilog2().max(WINDOW_LOG_MIN)
}

/// Returns `true` if archives of these sizes can have a patch.
pub fn may_be_patched(size: u64, base_size: u64) -> bool {
    size.max(base_size) <= BASE_BYTES_MAX
}

/// Returns `None` unless the patch saves at least a third of a quickly compressed archive.
pub fn make_patch(archive: &[u8], base: &[u8]) -> io::Result<Option<Vec<u8>>> {
    if !may_be_patched(archive.len() as u64, base.len() as u64) {
        return Ok(None);
    }

    let whole = zstd::bulk::compress(archive, QUICK_LEVEL)?.len();
    let mut patch = encode_patch(archive, base, QUICK_LEVEL)?;
    if is_worthwhile(whole, archive.len()) && patch.len() > whole / QUICK_PATCH_DIVISOR {
        patch = encode_patch(archive, base, level(archive.len()))?;
    }

    let saving_min = PATCH_SAVING_MIN.max(whole / 3);
    let is_useful = patch.len() + saving_min <= whole && patch.len() as u64 <= PATCH_BYTES_MAX;
    Ok(is_useful.then_some(patch))
}

fn encode_patch(archive: &[u8], base: &[u8], level: i32) -> io::Result<Vec<u8>> {
    let mut encoder = zstd::Encoder::with_ref_prefix(Vec::new(), level, base)?;
    encoder.set_parameter(CParameter::WindowLog(window_log(base, archive.len() as u64)))?;
    encoder.long_distance_matching(true)?;
    encoder.set_pledged_src_size(Some(archive.len() as u64))?;
    encoder.write_all(archive)?;
    encoder.finish()
}

/// Returns the maximum length of any form of an archive. The archive's size alone is no limit,
/// because a compressed stream can have any number of frames without content.
pub fn encoded_bytes_max(size: u64) -> u64 {
    size.saturating_add(size / 128 + 1024)
}

/// Decodes an archive of `size` bytes, which is a patch if it has a `base`. The result is not
/// verified. It ends one byte after `size`, so that the caller notices an excess.
pub fn decode<'d>(
    encoded: impl Read + 'd,
    size: u64,
    base: Option<&'d [u8]>,
) -> io::Result<impl Read + 'd> {
    let decoder = match base {
        None => zstd::Decoder::new(encoded.take(encoded_bytes_max(size)))?,
        Some(base) => {
            if !may_be_patched(size, base.len() as u64) {
                return Err(io::Error::other("the archive is too large for a patch"));
            }

            let patch = BufReader::new(encoded.take(size.min(PATCH_BYTES_MAX)));
            let mut decoder = zstd::Decoder::with_ref_prefix(patch, base)?;
            decoder.window_log_max(window_log(base, size))?;
            decoder
        }
    };
    Ok(decoder.take(size.saturating_add(1)))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn noise(seed: u8, len: usize) -> Vec<u8> {
        let mut bytes = vec![0; len];
        blake3::Hasher::new().update(&[seed]).finalize_xof().fill(&mut bytes);
        bytes
    }

    fn apply(patch: &[u8], size: usize, base: &[u8]) -> io::Result<Vec<u8>> {
        let mut bytes = Vec::new();
        decode(patch, size as u64, Some(base))?.read_to_end(&mut bytes)?;
        Ok(bytes)
    }

    #[test]
    fn insertion_into_a_large_file_makes_a_small_patch() {
        let base = noise(1, 12 << 20);
        let archive = [&base[..5 << 20], b"one more line\n", &base[5 << 20..]].concat();

        let patch = make_patch(&archive, &base).unwrap().unwrap();
        assert!(patch.len() < 4000, "{} bytes", patch.len());
        assert!(apply(&patch, archive.len(), &base).unwrap() == archive);
    }

    #[test]
    fn patch_that_saves_little_is_not_made() {
        let base = noise(1, 100_000);
        let with_shared = |len| [&base[..len], &noise(2, 100_000 - len)].concat();

        assert_eq!(make_patch(&with_shared(30_000), &base).unwrap(), None);
        assert!(make_patch(&with_shared(40_000), &base).unwrap().is_some());
        assert_eq!(make_patch(&base[..1000], &base).unwrap(), None);
    }

    #[test]
    fn decoding_stops_after_the_size() {
        let bomb = zstd::bulk::compress(&vec![0; 1 << 28], 1).unwrap();
        let base = noise(1, 1 << 20);
        assert_eq!(apply(&bomb, 100_000, &base).unwrap().len(), 100_001);

        let mut decoded = decode(&bomb[..], 100_000, None).unwrap();
        assert_eq!(io::copy(&mut decoded, &mut io::sink()).unwrap(), 100_001);
    }

    #[test]
    fn patch_cannot_demand_a_larger_window_than_both_archives() {
        let base = noise(1, 1000);
        let with_window = |log| {
            let mut encoder = zstd::Encoder::new(Vec::new(), 1).unwrap();
            encoder.window_log(log).unwrap();
            encoder.write_all(&[0; 1000]).unwrap();
            encoder.flush().unwrap();
            apply(&encoder.finish().unwrap(), 1000, &base)
        };

        assert!(with_window(11).is_ok());
        assert!(with_window(12).is_err());
        assert!(apply(&[], BASE_BYTES_MAX as usize + 1, &base).is_err());
    }

    proptest! {
        #[test]
        fn patch_restores_any_edited_archive(cut in 0..20_000usize, len in 0..5000usize, new: Vec<u8>) {
            let base = noise(1, 30_000);
            let archive = [&base[..cut], &new, &base[cut + len..]].concat();

            let patch = make_patch(&archive, &base).unwrap().unwrap();
            prop_assert!(apply(&patch, archive.len(), &base).unwrap() == archive);
        }
    }
}

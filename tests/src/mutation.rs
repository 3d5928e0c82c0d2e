//! Reproducible corruption of valid inputs, for testing decoders.

/// Maximum length of a corrupted input, in bytes.
const INPUT_BYTES_MAX: usize = 64 << 10;

/// Values that often cause overflows when they are used as a length or a count.
const BOUNDARY_VALUES: [u64; 10] =
    [0, 1, 7, 8, 0x7f, 0xff, 0x7fff_ffff, 0xffff_ffff, i64::MAX as u64, u64::MAX];

/// A pseudorandom generator (xorshift64*). Its output depends only on the seed.
#[derive(Debug, Clone)]
pub struct Random(u64);

impl Random {
    pub fn new(seed: u64) -> Self {
        // The multiplication makes sure that similar seeds give different numbers. The state must
        // not be zero, because all later numbers would then be zero as well.
        Self(seed.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1)
    }

    fn next(&mut self) -> u64 {
        self.0 ^= self.0 >> 12;
        self.0 ^= self.0 << 25;
        self.0 ^= self.0 >> 27;
        self.0.wrapping_mul(0x2545_f491_4f6c_dd1d)
    }

    /// Returns a number less than `bound`, or 0 if `bound` is 0.
    fn below(&mut self, bound: usize) -> usize {
        ((self.next() >> 32) as usize) % bound.max(1)
    }

    /// Returns a range within `len`. Short ranges are more likely than long ones.
    fn range(&mut self, len: usize) -> std::ops::Range<usize> {
        let max_len = 1 << self.below(12);
        let from = self.below(len + 1);
        let to = from + self.below(max_len + 1).min(len - from);
        from..to
    }
}

/// Returns `seed` with one to four random changes. A change may replace bytes with a part of
/// `other`.
pub fn mutated(seed: &[u8], other: &[u8], random: &mut Random) -> Vec<u8> {
    let mut bytes = seed.to_vec();
    for _ in 0..=random.below(4) {
        damage(&mut bytes, other, random);
    }
    bytes.truncate(INPUT_BYTES_MAX);
    bytes
}

fn damage(bytes: &mut Vec<u8>, other: &[u8], random: &mut Random) {
    let at = random.below(bytes.len());
    match random.below(10) {
        0 | 1 if !bytes.is_empty() => bytes[at] ^= 1 << random.below(8),
        2 if !bytes.is_empty() => bytes[at] = random.next() as u8,
        3 => bytes.truncate(at),
        4 => drop(bytes.drain(random.range(bytes.len()))),
        5 => {
            let piece: Vec<u8> = (0..random.below(9)).map(|_| random.next() as u8).collect();
            drop(bytes.splice(at..at, piece));
        }
        6 => {
            let piece = bytes[random.range(bytes.len())].to_vec();
            drop(bytes.splice(at..at, piece));
        }
        7 => {
            let piece = other[random.range(other.len())].to_vec();
            drop(bytes.splice(random.range(bytes.len()), piece));
        }
        _ => edit_number(bytes, at, random),
    }
}

/// Mutates the bytes at `at` as an integer, such as a length. The integer is 1, 2, 4 or 8 bytes
/// wide, in either byte order.
fn edit_number(bytes: &mut [u8], at: usize, random: &mut Random) {
    let width = 1 << random.below(4);
    // Lengths in archives are aligned to 8 bytes.
    let at = if random.below(2) == 0 { at & !7 } else { at };
    let Some(field) = bytes.get_mut(at..at + width) else { return };
    let little = random.below(3) > 0;
    let order = |n: usize| if little { n } else { width - 1 - n };
    let mut number = (0..width).fold(0, |sum, n| sum | u64::from(field[order(n)]) << (8 * n));
    number = match random.below(4) {
        0 => number.wrapping_add(1),
        1 => number.wrapping_sub(1),
        2 => number.wrapping_add(BOUNDARY_VALUES[random.below(BOUNDARY_VALUES.len())]),
        _ => BOUNDARY_VALUES[random.below(BOUNDARY_VALUES.len())],
    };
    for n in 0..width {
        field[order(n)] = (number >> (8 * n)) as u8;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn damage_is_reproducible_and_bounded() {
        let seed: Vec<u8> = (0..=255).collect();
        let all = |from: u64| -> Vec<Vec<u8>> {
            let mut random = Random::new(from);
            (0..2000).map(|_| mutated(&seed, b"other", &mut random)).collect()
        };
        assert_eq!(all(1), all(1));
        assert_ne!(all(1), all(2));
        let changed = all(1).iter().filter(|bytes| **bytes != seed).count();
        assert!(changed > 1500, "only {changed} of 2000 inputs were changed");
        let mut random = Random::new(3);
        for seed in [&b""[..], b"a"] {
            for _ in 0..2000 {
                assert!(mutated(seed, b"", &mut random).len() <= INPUT_BYTES_MAX);
            }
        }
    }
}

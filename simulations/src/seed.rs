//! Random numbers that are the same on every machine.

/// A small random number generator (SplitMix64).
#[derive(Debug, Clone)]
pub struct Seed(pub u64);

impl Seed {
    /// Returns an independent generator for one purpose. The generator's output does not depend on
    /// how many numbers are drawn for other purposes.
    pub fn for_purpose(&self, purpose: u64) -> Self {
        let mut seed = Self(self.0 ^ purpose.wrapping_mul(0xd6e8_feb8_6659_fd93));
        seed.draw();
        seed
    }

    /// Returns the next number.
    pub fn draw(&mut self) -> u64 {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// Returns a number below `n`.
    pub fn below(&mut self, n: usize) -> usize {
        (self.draw() % n.max(1) as u64) as usize
    }

    /// Returns a number from `first` to `last`, inclusive.
    pub fn between(&mut self, [first, last]: [u64; 2]) -> u64 {
        first + self.draw() % (last.saturating_sub(first) + 1)
    }

    /// Returns `true` with a probability of `per_mille` thousandths.
    pub fn chance(&mut self, per_mille: u64) -> bool {
        per_mille > 0 && self.draw() % 1000 < per_mille
    }

    /// Returns a random element, or `None` if `items` is empty.
    pub fn pick<T: Copy>(&mut self, items: &[T]) -> Option<T> {
        (!items.is_empty()).then(|| items[self.below(items.len())])
    }

    pub fn shuffle<T>(&mut self, all: &mut [T]) {
        for last in (1..all.len()).rev() {
            all.swap(last, self.below(last + 1));
        }
    }

    /// Returns 32 random bytes.
    pub fn bytes(&mut self) -> [u8; 32] {
        let mut bytes = [0; 32];
        for chunk in bytes.as_chunks_mut().0 {
            *chunk = self.draw().to_be_bytes();
        }
        bytes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_match_reference_and_bounds() {
        // The first output of SplitMix64 for the seed 0, as published with the algorithm.
        assert_eq!([(); 2].map(|()| Seed(0).draw()), [0xe220_a839_7b1d_cdaf; 2]);
        let mut seed = Seed(1);
        assert!((0..1000).all(|_| (3..=5).contains(&seed.between([3, 5])) && seed.below(7) < 7));
        assert_eq!((seed.below(0), seed.chance(0), seed.chance(1000)), (0, false, true));
        let mut all: Vec<_> = (0..50).collect();
        seed.shuffle(&mut all);
        assert!(!all.is_sorted());
        all.sort_unstable();
        assert!(all.into_iter().eq(0..50));
        assert_ne!(seed.for_purpose(1).draw(), seed.for_purpose(2).draw());
    }
}

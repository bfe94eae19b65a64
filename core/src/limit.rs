//! Thresholds that a simulation may move: the sizes of caches, pages, batches and backlogs, and the triggers of background work.
//!
//! A short run never fills a cache of 16 MiB or lasts until an hourly sweep, so the code for those cases would go
//! untested. Like [`sometimes!`](crate::sometimes!), this is in the product so that the simulator runs the shipped code.

use core::sync::atomic::{AtomicU32, Ordering};
use core::time::Duration;

/// 0, as always in production: every limit has its usual value.
static SEED: AtomicU32 = AtomicU32::new(0);

/// A threshold at any value of which the product is correct, though perhaps slow.
#[derive(Clone, Copy, Debug)]
pub struct Limit {
    name: &'static str,
    usual: usize,
    extreme: usize,
}

impl Limit {
    /// `name` keys the draw, so that adding a limit leaves the others' values as they are.
    pub const fn new(name: &'static str, usual: usize, extreme: usize) -> Self {
        Self { name, usual, extreme }
    }

    /// Its value, which stays the same while the process runs.
    #[inline]
    pub fn get(self) -> usize {
        match SEED.load(Ordering::Relaxed) {
            0 => self.usual,
            seed => self.drawn(seed),
        }
    }

    #[cold]
    fn drawn(self, seed: u32) -> usize {
        // FNV-1a.
        let bytes = seed.to_le_bytes().into_iter().chain(self.name.bytes());
        let hash =
            bytes.fold(0x811c_9dc5_u32, |hash, byte| (hash ^ u32::from(byte)).wrapping_mul(0x0100_0193));
        match (hash >> 16) % 6 {
            0 | 1 => self.usual,
            factor @ (2 | 3) if self.extreme < self.usual => self.usual.min(self.extreme * factor as usize),
            _ => self.extreme,
        }
    }
}

/// A [`Limit`] on the time between two rounds of background work.
#[derive(Clone, Copy, Debug)]
pub struct Period(Limit);

impl Period {
    /// The arguments are those of [`Limit::new`], in seconds.
    pub const fn of_seconds(name: &'static str, usual: usize, extreme: usize) -> Self {
        Self(Limit::new(name, usual, extreme))
    }

    /// The period, which stays the same while the process runs.
    #[inline]
    pub fn get(self) -> Duration {
        Duration::from_secs(self.0.get() as u64)
    }
}

/// For the simulator, before it starts a node: moves about two thirds of all limits to or near their extremes.
pub fn draw_all(seed: u32) {
    SEED.store(seed, Ordering::Relaxed);
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec::Vec;

    use super::*;

    #[test]
    fn seeds_draw_values_between_the_usual_one_and_the_extreme() {
        let values =
            |limit: Limit| Vec::from_iter((1..100).map(|seed| limit.drawn(seed)).collect::<BTreeSet<_>>());
        assert_eq!(values(Limit::new("page", 1000, 2)), [2, 4, 6, 1000]);
        assert_eq!(values(Limit::new("few", 3, 2)), [2, 3]);
        assert_eq!(values(Limit::new("pause", 100, 2000)), [100, 2000]);
    }
}

//! How two marks of a source relate. The upper bits count takeovers, each of which begins another history.

/// Leaves room for two thousand years of raises in one history.
const RAISE_BITS: u32 = 36;

/// Whether a source with the mark `found` has all that it had at the mark `known`. 0 is known of every source.
pub(crate) fn continues(found: u64, known: u64) -> bool {
    known == 0 || found >= known && found >> RAISE_BITS == known >> RAISE_BITS
}

/// The first mark of a history after both of these. Neither side can then return to an abandoned one unnoticed.
pub(crate) fn next_history(found: u64, known: u64) -> u64 {
    ((found.max(known) >> RAISE_BITS) + 1).saturating_mul(1 << RAISE_BITS)
}

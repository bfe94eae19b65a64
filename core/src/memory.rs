//! How a process's memory is divided among its budgets and caches.

/// The memory that a process may use. The default is ample.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Memory(u64);

impl Memory {
    /// The least sizes of everything fit into this, beside one store.
    pub const BYTES_MIN: u64 = 512 << 20;
    /// The log and caches of each further store.
    pub const STORE_BYTES: u64 = 96 << 20;
    /// The largest sizes fit into this.
    const BYTES_AMPLE: u64 = 6 << 30;

    /// For a process with this many stores.
    pub fn new(bytes: u64, stores: usize) -> Self {
        Self(
            bytes
                .saturating_sub(Self::STORE_BYTES * stores.saturating_sub(1) as u64)
                .clamp(Self::BYTES_MIN, Self::BYTES_AMPLE),
        )
    }

    /// A size that grows linearly with the memory.
    pub fn scale(self, least: usize, most: usize) -> usize {
        most - (most.saturating_sub(least) as u128 * u128::from(Self::BYTES_AMPLE - self.0)
            / u128::from(Self::BYTES_AMPLE - Self::BYTES_MIN)) as usize
    }
}

impl Default for Memory {
    fn default() -> Self {
        Self(Self::BYTES_AMPLE)
    }
}

//! Checksums of the chunks and smaller bodies that this node has hashed lately.
//!
//! A chunk that is read from the page cache costs more for its BLAKE3 than for the read. Bytes with the checksum of those
//! that were hashed before have the same hash, unless somebody has made them so on purpose: a disk does not. What comes
//! over the network is always hashed.

use holdfast_core::hash_tree::{ChunkHasher, Hash};
use holdfast_core::limit::Limit;
use parking_lot::Mutex;
use quick_cache::unsync::Cache;
use quick_cache::{OptionsBuilder, UnitWeighter};
use twox_hash::XxHash3_128;

/// 32 GiB of chunks, in some 3 MiB. What is older mostly comes from the disk, which is slower than the hash.
const CHUNKS_MAX: Limit = Limit::new("cached chunk checksums", 32 << 10, 2);

/// Hashing a shorter body takes a few microseconds, which is not worth an entry.
const BODY_BYTES_MIN: usize = 16 << 10;

/// By a chunk's place and hash. Only in memory: nothing of it can be damaged, or out of date.
pub(crate) struct Checksums(Mutex<Cache<(u64, Hash), u128>>);

impl Checksums {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(new_cache(CHUNKS_MAX.get())))
    }

    /// The hash of a chunk, which is remembered with its checksum. `is_only`: its object has no other.
    pub(crate) fn hash(&self, index: u64, bytes: &[u8], is_only: bool) -> Hash {
        self.remember(index, bytes, ChunkHasher::new(index).update(bytes).finish(is_only))
    }

    /// The same for bytes that this process has just hashed.
    pub(crate) fn remember(&self, index: u64, bytes: &[u8], hash: Hash) -> Hash {
        let checksum = XxHash3_128::oneshot(bytes);
        self.0.lock().insert((index, hash), checksum);
        hash
    }

    /// Whether a body of one chunk has this hash. Only its first verification computes the BLAKE3.
    pub(crate) fn verify_body(&self, body: &[u8], hash: Hash) -> bool {
        if body.len() < BODY_BYTES_MIN {
            return blake3::hash(body) == hash;
        }
        if self.know(0, body, hash) {
            return true;
        }
        let is_intact = blake3::hash(body) == hash;
        if is_intact {
            self.remember(0, body, hash);
        }
        is_intact
    }

    /// Whether these bytes are known to have that hash.
    pub(crate) fn know(&self, index: u64, bytes: &[u8], hash: Hash) -> bool {
        let checksum = self.0.lock().get(&(index, hash)).copied();
        checksum.is_some_and(|checksum| checksum == XxHash3_128::oneshot(bytes))
    }
}

/// A cache of so many entries. Without a number of shards it would ask the machine for its processors, also in the simulator.
pub(crate) fn new_cache<K: Eq + std::hash::Hash, V>(entries: usize) -> Cache<K, V> {
    let options = OptionsBuilder::new()
        .estimated_items_capacity(entries)
        .weight_capacity(entries as u64)
        .shards(1)
        .build()
        .expect("both capacities are given");
    Cache::with_options(options, UnitWeighter, Default::default(), Default::default())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_bytes_that_were_hashed_are_known_and_only_at_their_place() {
        let (checksums, mut bytes) = (Checksums::new(), vec![7; 3_000]);
        let hash = ChunkHasher::new(2).update(&bytes).finish(false);
        assert!(!checksums.know(2, &bytes, hash));
        assert_eq!(checksums.hash(2, &bytes, false), hash);
        assert!(checksums.know(2, &bytes, hash));
        assert!(!checksums.know(3, &bytes, hash));
        assert!(!checksums.know(2, &bytes, [0; 32]));
        assert!(!checksums.know(2, &bytes[1..], hash));
        for bit in 0..8 * bytes.len() {
            bytes[bit / 8] ^= 1 << (bit % 8);
            assert!(!checksums.know(2, &bytes, hash), "bit {bit}");
            bytes[bit / 8] ^= 1 << (bit % 8);
        }
    }

    #[test]
    fn a_body_that_was_verified_is_refused_once_it_is_corrupt() {
        let checksums = Checksums::new();
        for size in [600, BODY_BYTES_MIN, 600 << 10] {
            let mut body = vec![7; size];
            let hash = blake3::hash(&body).into();
            for at in [0, size / 2, size - 1] {
                assert!(checksums.verify_body(&body, hash));
                body[at] ^= 1;
                assert!(!checksums.verify_body(&body, hash));
                assert!(!checksums.verify_body(&body, hash), "corrupt bytes were remembered");
                body[at] ^= 1;
            }
            assert_eq!(checksums.know(0, &body, hash), size >= BODY_BYTES_MIN);
        }
    }
}

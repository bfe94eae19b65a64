//! An upload is complete when every chunk is here, each in the one way in which it came first.

#![allow(clippy::single_range_in_vec_init, reason = "one range is what is missing")]

use std::collections::BTreeMap;

use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::ids::NodeId;
use holdfast_core::placement::PartitionLayout;
use holdfast_core::register::Quorum;
use holdfast_core::term::ConfigVersion;
use holdfast_core::upload::{Arrived, Chunk, ChunkRule, Incomplete, held_by_majority, ranges};
use proptest::prelude::*;

const SIZE: u64 = 3 * CHUNK_BYTES + 5;

fn chunk(hash: u8, len: u64) -> Chunk {
    Chunk { hash: [hash; 32], len }
}

fn whole(hash: u8) -> Chunk {
    chunk(hash, CHUNK_BYTES)
}

fn take(arrived: &mut Arrived, index: u64, chunk: Chunk) {
    assert_eq!(arrived.on_chunk(index, chunk), ChunkRule::Write);
    arrived.on_written(index, true);
}

#[test]
fn chunks_come_in_any_order() {
    let mut arrived = Arrived::default();
    assert_eq!(arrived.settle(SIZE), Err(Incomplete::Missing(vec![0..4])));
    take(&mut arrived, 3, chunk(3, 5));
    take(&mut arrived, 1, whole(1));
    assert_eq!(arrived.settle(SIZE), Err(Incomplete::Missing(vec![0..1, 2..3])));
    take(&mut arrived, 2, whole(2));
    take(&mut arrived, 0, whole(0));
    assert_eq!(arrived.settle(SIZE), Ok(vec![[0; 32], [1; 32], [2; 32], [3; 32]]));
    // Again, and with nothing new.
    assert_eq!(arrived.settle(SIZE).map(|hashes| hashes.len()), Ok(4));
    assert_eq!(arrived.on_chunk(3, chunk(3, 5)), ChunkRule::Held);
    assert_eq!(arrived.on_chunk(4, whole(4)), ChunkRule::Beyond);
    arrived.unsettle();
    assert_eq!(arrived.on_chunk(4, whole(4)), ChunkRule::Write);
}

#[test]
fn short_chunks_count_as_what_they_are() {
    let mut arrived = Arrived::default();
    arrived.on_found(0, chunk(9, 100));
    for index in 0..10 {
        take(&mut arrived, index, chunk(1, 1));
    }
    assert_eq!(arrived.on_chunk(10, whole(1)), ChunkRule::Write);
    assert_eq!(arrived.bytes(), 10 + CHUNK_BYTES);
    arrived.on_written(10, false);
    assert_eq!(arrived.bytes(), 10);
}

#[test]
fn a_size_must_fit_the_chunks() {
    let mut arrived = Arrived::default();
    take(&mut arrived, 0, whole(0));
    take(&mut arrived, 1, chunk(1, 5));
    assert_eq!(arrived.settle(CHUNK_BYTES), Err(Incomplete::Size(1)));
    assert_eq!(arrived.settle(CHUNK_BYTES + 4), Err(Incomplete::Size(1)));
    assert_eq!(arrived.settle(3 * CHUNK_BYTES), Err(Incomplete::Size(1)));
    assert_eq!(arrived.settle(CHUNK_BYTES + 5).map(|hashes| hashes.len()), Ok(2));
}

#[test]
fn what_came_first_stays() {
    let mut arrived = Arrived::default();
    assert_eq!(arrived.on_chunk(0, whole(1)), ChunkRule::Write);
    // A retry beside the first try writes the same bytes; others would mix with them.
    assert_eq!(arrived.on_chunk(0, whole(1)), ChunkRule::Write);
    assert_eq!(arrived.on_chunk(0, whole(2)), ChunkRule::Other);
    arrived.on_written(0, false);
    assert_eq!(arrived.chunks().count(), 0);
    arrived.on_written(0, true);
    assert_eq!(arrived.on_chunk(0, whole(1)), ChunkRule::Held);
    assert_eq!(arrived.on_chunk(0, whole(2)), ChunkRule::Other);

    // A write that failed leaves nothing behind.
    assert_eq!(arrived.on_chunk(1, whole(1)), ChunkRule::Write);
    arrived.on_written(1, false);
    take(&mut arrived, 1, whole(2));
}

#[test]
fn what_a_start_finds_may_be_written_anew() {
    let mut arrived = Arrived::default();
    arrived.on_found(0, whole(1));
    arrived.on_found(1, whole(2));
    assert_eq!(arrived.on_chunk(0, whole(1)), ChunkRule::Held);
    take(&mut arrived, 1, whole(3));
    assert_eq!(arrived.on_chunk(1, whole(2)), ChunkRule::Other);
    // Not of an object of this size.
    arrived.on_found(2, whole(4));
    assert_eq!(arrived.settle(2 * CHUNK_BYTES), Ok(vec![[1; 32], [3; 32]]));
    // From then on a record may name it.
    assert_eq!(arrived.on_chunk(0, whole(4)), ChunkRule::Other);
}

proptest! {
    /// Writers come and go in any order; what is here is what one of them has written, and nobody else's bytes came
    /// between.
    #[test]
    fn nobody_writes_over_another(steps in prop::collection::vec((0..3u64, 0..2u8, any::<bool>(), any::<bool>()), 1..60)) {
        let mut arrived = Arrived::default();
        let mut writing: BTreeMap<u64, Vec<u8>> = BTreeMap::new();
        let mut here: BTreeMap<u64, u8> = BTreeMap::new();
        for (index, hash, ends, succeeds) in steps {
            let writers = writing.entry(index).or_default();
            if ends {
                if let Some(hash) = writers.pop() {
                    arrived.on_written(index, succeeds);
                    if succeeds {
                        here.insert(index, hash);
                    }
                }
                continue;
            }
            let expected = match here.get(&index).or(writers.last()) {
                Some(&held) if held != hash => ChunkRule::Other,
                _ if here.contains_key(&index) => ChunkRule::Held,
                _ => ChunkRule::Write,
            };
            prop_assert_eq!(arrived.on_chunk(index, whole(hash)), expected);
            if expected == ChunkRule::Write {
                writers.push(hash);
            }
        }
        let chunks: BTreeMap<u64, u8> = arrived.chunks().map(|(index, chunk)| (index, chunk.hash[0])).collect();
        prop_assert_eq!(chunks, here);
    }
}

proptest! {
    #[test]
    fn a_majority_has_what_most_replicas_have(held in prop::collection::vec(prop::collection::btree_set(0..12_u64, 0..12), 3)) {
        let nodes = [1, 2, 3].map(NodeId);
        let place = PartitionLayout::new(ConfigVersion(1), nodes.to_vec());
        let lists = nodes.into_iter().zip(held.iter().map(|chunks| ranges(chunks.iter().copied()))).collect();
        let found = held_by_majority(&Quorum::new(&place), &lists);
        let expected = (0..12).filter(|index| held.iter().filter(|chunks| chunks.contains(index)).count() >= 2);
        prop_assert_eq!(found, ranges(expected));
    }
}

//! Chunks are proved by the plain BLAKE3 of the whole object, and by nothing else.

use std::ops::Range;

use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use proptest::prelude::*;

fn bytes(size: u64) -> Vec<u8> {
    let mut bytes = vec![0; size as usize];
    blake3::Hasher::new().update(&size.to_le_bytes()).finalize_xof().fill(&mut bytes);
    bytes
}

fn range(bytes: Range<u64>) -> Range<usize> {
    bytes.start as usize..bytes.end as usize
}

fn tree(shape: HashTree, bytes: &[u8], piece: usize) -> Vec<Hash> {
    let hash = |chunk| {
        let mut hasher = ChunkHasher::new(chunk);
        for piece in bytes[range(shape.bytes_of(chunk))].chunks(piece) {
            hasher.update(piece);
        }
        hasher.finish(shape.chunks() == 1)
    };
    let mut tree: Vec<_> = (0..shape.chunks()).map(hash).collect();
    shape.grow(&mut tree);
    assert_eq!(tree.len() as u64, shape.hashes());
    tree
}

fn proof(shape: HashTree, tree: &[Hash], chunk: u64) -> Vec<Hash> {
    shape.proof_of(chunk).map(|place| tree[place as usize]).collect()
}

/// Around every border that a tree of up to nine chunks has.
fn sizes() -> impl Strategy<Value = u64> {
    (0..=8u64, prop_oneof![Just(0), Just(1), 2..CHUNK_BYTES, Just(CHUNK_BYTES - 1)])
        .prop_map(|(chunks, more)| chunks * CHUNK_BYTES + more)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(32))]

    #[test]
    fn the_root_is_the_plain_hash(size in sizes(), piece in 1000..3 * CHUNK_BYTES as usize) {
        let (shape, bytes) = (HashTree::new(size), bytes(size));
        let tree = tree(shape, &bytes, piece);
        let root = *blake3::hash(&bytes).as_bytes();
        prop_assert_eq!(tree.last(), Some(&root));
        for chunk in 0..shape.chunks() {
            prop_assert_eq!(shape.prove(chunk, tree[chunk as usize], &proof(shape, &tree, chunk)), Some(root));
        }
    }
}

proptest! {
    /// As large as objects get: hashes of nothing in place of the chunks'.
    #[test]
    fn nothing_else_is_proved(chunks in 2..110_000u64, chunk: prop::sample::Index, other: prop::sample::Index, bit in 0..256usize) {
        let shape = HashTree::new(chunks * CHUNK_BYTES - 5);
        let mut tree: Vec<Hash> = (0..chunks).map(|chunk| ChunkHasher::new(0).update(&chunk.to_le_bytes()).finish(false)).collect();
        shape.grow(&mut tree);
        let root = tree.last().copied();
        let chunk = chunk.index(chunks as usize) as u64;
        let hash = tree[chunk as usize];
        let proof = proof(shape, &tree, chunk);
        prop_assert_eq!(shape.prove(chunk, hash, &proof), root);

        let flipped = |hash: &Hash| {
            let mut hash = *hash;
            hash[bit / 8] ^= 1 << (bit % 8);
            hash
        };
        prop_assert_ne!(shape.prove(chunk, flipped(&hash), &proof), root);
        let mut changed = proof.clone();
        let place = other.index(proof.len());
        changed[place] = flipped(&changed[place]);
        prop_assert_ne!(shape.prove(chunk, hash, &changed), root);
        let elsewhere = other.index(chunks as usize) as u64;
        prop_assert_eq!(shape.prove(elsewhere, hash, &proof) == root, elsewhere == chunk);

        prop_assert_eq!(shape.prove(chunk, hash, &proof[1..]), None);
        prop_assert_eq!(shape.prove(chunk, hash, &[&proof[..], &[hash]].concat()), None);
        prop_assert_eq!(shape.prove(chunks, hash, &proof), None);
    }

    #[test]
    fn chunks_hold_what_is_asked_for(size in sizes(), from: prop::sample::Index, length in 1..4 * CHUNK_BYTES) {
        let shape = HashTree::new(size);
        let from = from.index(size.max(1) as usize) as u64;
        let asked = from..(from + length).min(size);
        let chunks = shape.chunks_with(asked.clone());
        if asked.is_empty() {
            prop_assert!(chunks.is_empty());
        } else {
            prop_assert!(shape.bytes_of(chunks.start).contains(&asked.start));
            prop_assert!(shape.bytes_of(chunks.end - 1).contains(&(asked.end - 1)));
        }
        prop_assert_eq!(shape.bytes_of(shape.chunks() - 1).end, size);
    }
}

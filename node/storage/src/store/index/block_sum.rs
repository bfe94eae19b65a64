//! The checksum of one of redb's blocks, and the search for the bit that has flipped where a block does not have it.
//! Where the sums are kept is up to [`super::sums`].

use blake3::hazmat::{ChainingValue, HasherExt as _, Mode, merge_subtrees_non_root, merge_subtrees_root};
use blake3::{CHUNK_LEN, Hash, Hasher};

use super::sums::{BLOCK_BYTES, flip_back};

/// The block's number is hashed in front of it.
const NUMBER_BYTES: usize = size_of::<u64>();
/// Leaves of the BLAKE3 tree over a number and a whole block.
const LEAVES: usize = (NUMBER_BYTES + BLOCK_BYTES).div_ceil(CHUNK_LEN);

/// The sum of a block with its number: one that lands in another place is noticed. Never 0.
pub(in crate::store) fn block_sum(number: u64, block: &[u8]) -> u64 {
    // In one piece: BLAKE3 takes four KiB at once then.
    sum_of(blake3::hash(&numbered(number, block)[..NUMBER_BYTES + block.len()]))
}

/// Flips the one bit that gives the block this sum. `false`: there is none, and the block is as it was.
///
/// There are 32,768 to try while a reader waits, so each try hashes only the rest of its leaf and the tree above.
pub(in crate::store) fn flip_block_back(number: u64, block: &mut [u8], sum: u64) -> bool {
    if block.len() < BLOCK_BYTES {
        // The end of a file that was cut: its tree has another shape.
        return flip_back(block, |block| block_sum(number, block) == sum);
    }
    let bytes = numbered(number, block);
    let bytes_of = |leaf: usize| &bytes[leaf * CHUNK_LEN..bytes.len().min((leaf + 1) * CHUNK_LEN)];
    let hasher_of = |leaf: usize| Hasher::new().set_input_offset((leaf * CHUNK_LEN) as u64).clone();
    let found = std::array::from_fn(|leaf| hasher_of(leaf).update(bytes_of(leaf)).finalize_non_root());
    for leaf in 0..LEAVES {
        let (mut leaves, mut before) = (found, hasher_of(leaf));
        for (within, &byte) in bytes_of(leaf).iter().enumerate() {
            let rest = &bytes_of(leaf)[within + 1..];
            // The number is not on the disk, and cannot have changed.
            if let Some(at) = (leaf * CHUNK_LEN + within).checked_sub(NUMBER_BYTES) {
                for flipped in (0..u8::BITS).map(|bit| byte ^ (1 << bit)) {
                    leaves[leaf] = before.clone().update(&[flipped]).update(rest).finalize_non_root();
                    if sum_of(root(&leaves)) == sum {
                        block[at] = flipped;
                        return true;
                    }
                }
            }
            before.update(&[byte]);
        }
    }
    false
}

fn numbered(number: u64, block: &[u8]) -> [u8; NUMBER_BYTES + BLOCK_BYTES] {
    let mut bytes = [0; NUMBER_BYTES + BLOCK_BYTES];
    bytes[..NUMBER_BYTES].copy_from_slice(&number.to_le_bytes());
    bytes[NUMBER_BYTES..][..block.len()].copy_from_slice(block);
    bytes
}

fn root([first, second, third, fourth, last]: &[ChainingValue; LEAVES]) -> Hash {
    let parent =
        |left: &ChainingValue, right: &ChainingValue| merge_subtrees_non_root(left, right, Mode::Hash);
    merge_subtrees_root(&parent(&parent(first, second), &parent(third, fourth)), last, Mode::Hash)
}

fn sum_of(hash: Hash) -> u64 {
    u64::from_le_bytes(*hash.as_bytes().first_chunk().expect("8 of 32 bytes")).max(1)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn block(len: usize) -> Vec<u8> {
        (0..=250).cycle().take(len).collect()
    }

    #[test]
    fn a_bit_is_found_at_both_ends_of_every_leaf_and_in_a_short_block() {
        let starts = (1..LEAVES).map(|leaf| leaf * CHUNK_LEN - NUMBER_BYTES);
        let ends = starts.flat_map(|start| [start - 1, start]).chain([0, BLOCK_BYTES - 1]);
        for (bit, (len, at)) in ends.map(|at| (BLOCK_BYTES, at)).chain([(700, 699)]).enumerate() {
            let mut damaged = block(len);
            damaged[at] ^= 1 << (bit % 8);
            assert!(flip_block_back(7, &mut damaged, block_sum(7, &block(len))), "byte {at} of {len}");
            assert_eq!(damaged, block(len));
        }
    }

    #[test]
    fn two_bits_and_a_block_of_another_place_stay_as_they_are() {
        let sum = block_sum(7, &block(BLOCK_BYTES));
        for (number, flipped) in [(7, 0b11), (6, 0)] {
            let mut damaged = block(BLOCK_BYTES);
            damaged[2000] ^= flipped;
            let found = damaged.clone();
            assert!(!flip_block_back(number, &mut damaged, sum));
            assert_eq!(damaged, found);
        }
    }
}

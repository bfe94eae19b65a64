//! What stands at the end of a completed upload's file: whose bytes they are.
//!
//! The file is the object's bytes, the hash tree (32 bytes a hash, chunks first), and twice the same footer with 4,096
//! zeros between: without it the file would be one that nobody needs. A footer is the owner's storage key and 36 bytes,
//! little-endian: size u64, length of the key u32, format u32, `HUPL`, and 16 bytes of BLAKE3 of the key and all that.
//!
//! A full copy has format 1. The four bytes of a [shard's](super::shard_file) format are 2, its numbers of data and parity shards, and its slot.

use std::{io, iter};

use holdfast_core::coding::Position;
use holdfast_core::hash_tree::{Hash, HashTree};
use holdfast_core::ids::{BUCKET_BYTES_MAX, KEY_BYTES_MAX, ObjectName};
use holdfast_core::upload::OBJECT_BYTES_MAX;

use super::piece::{parse_position, position_bytes};
use super::shard_file;
use crate::name_of;
use crate::storage_key;
use node_env::DiskFile;

const MAGIC: [u8; 4] = *b"HUPL";
const FORMAT_COPY: [u8; 4] = [1, 0, 0, 0];
const FORMAT_SHARD: u8 = 2;
const SUM_BYTES: usize = 16;
/// Without the key.
const FIXED_BYTES: usize = 8 + 4 + 4 + 4 + SUM_BYTES;
const FOOTER_BYTES_MAX: usize = BUCKET_BYTES_MAX + 1 + KEY_BYTES_MAX + FIXED_BYTES;
/// Between the copies: what damages a sector leaves one of them.
const GAP_BYTES: usize = 4096;
pub(super) const END_BYTES_MAX: usize = 2 * FOOTER_BYTES_MAX + GAP_BYTES;

/// Whose bytes they are, and how many.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Footer {
    /// The object.
    pub owner: ObjectName,
    /// Bytes of it.
    pub size: u64,
}

/// A footer, with the position if it is a shard's.
type Decoded = (Footer, Option<Position>);

impl Footer {
    /// What follows the bytes, in a copy or in the shard at `position`.
    pub(super) fn encode_as(&self, tree: &[Hash], position: Option<Position>) -> Vec<u8> {
        let footer = self.encode_once(position);
        [&tree.concat()[..], &footer, &[0; GAP_BYTES], &footer].concat()
    }

    /// The offset of the hash tree, in a copy or in the shard at `position`.
    pub(super) fn tree_at(&self, position: Option<Position>) -> u64 {
        position.map_or(self.size, |position| shard_file::tree_at(position.code, self.size))
    }

    /// The offset of the object's hash, with which that tree ends.
    pub(super) fn root_at(&self, position: Option<Position>) -> u64 {
        self.tree_at(position) + 32 * (HashTree::new(self.size).hashes() - 1)
    }

    fn encode_once(&self, position: Option<Position>) -> Vec<u8> {
        let mut bytes = storage_key(&self.owner);
        let owner_len = u32::try_from(bytes.len()).expect("names are short");
        bytes.extend_from_slice(&self.size.to_le_bytes());
        bytes.extend_from_slice(&owner_len.to_le_bytes());
        match position {
            Some(position) => bytes.extend(iter::once(FORMAT_SHARD).chain(position_bytes(position))),
            None => bytes.extend(FORMAT_COPY),
        }
        bytes.extend_from_slice(&MAGIC);
        let sum = sum(&bytes);
        bytes.extend_from_slice(&sum);
        bytes
    }

    /// Reads it, from either copy. `None`: the upload was not completed, or a loss of power took it back.
    pub(super) fn read(file: &dyn DiskFile) -> io::Result<Option<Self>> {
        let found = Self::find(file, |(found, position), len| {
            position.is_none() && found.file_bytes(None) == Some(len)
        });
        Ok(found?.map(|(footer, _)| footer))
    }

    /// The same for a shard.
    pub(super) fn read_shard(file: &dyn DiskFile) -> io::Result<Option<(Self, Position)>> {
        let found = Self::find(file, |(found, position), len| {
            position.is_some() && found.file_bytes(*position) == Some(len)
        });
        Ok(found?.and_then(|(footer, position)| Some((footer, position?))))
    }

    /// The footer of a manifest whose extents are lost, and with them the file's length. A manifest holds no user's bytes that could pass for one.
    pub(super) fn of_manifest(manifest: &dyn DiskFile) -> io::Result<Option<Self>> {
        Ok(Self::find(manifest, |_, _| true)?.map(|(footer, _)| footer))
    }

    fn find(file: &dyn DiskFile, fits: impl Fn(&Decoded, u64) -> bool) -> io::Result<Option<Decoded>> {
        let len = file.len()?;
        let begin = len.saturating_sub(END_BYTES_MAX as u64);
        let mut end = vec![0; usize::try_from(len - begin).expect("the end is short")];
        let unread = read_end(file, begin, &mut end).err();
        // The first copy ends where one of its length and the zeros follow.
        let firsts =
            (FIXED_BYTES..=FOOTER_BYTES_MAX).filter_map(|footer| end.len().checked_sub(GAP_BYTES + footer));
        let copies = iter::once(end.len()).chain(firsts);
        let mut found = copies.filter_map(|to| Self::decode(&end[..to]));
        match (found.find(|found| fits(found, len)), unread) {
            (None, Some(error)) => Err(error),
            (found, _) => Ok(found),
        }
    }

    /// The footer that these bytes end with.
    fn decode(bytes: &[u8]) -> Option<Decoded> {
        let (rest, fixed) = bytes.split_last_chunk::<FIXED_BYTES>()?;
        let (says, sum_there) = fixed.split_at(FIXED_BYTES - SUM_BYTES);
        let number = |at: usize| u32::from_le_bytes(says[at..at + 4].try_into().expect("four bytes"));
        if says[16..] != MAGIC {
            return None;
        }
        let position = match number(12).to_le_bytes() {
            FORMAT_COPY => None,
            [FORMAT_SHARD, position @ ..] => Some(parse_position(position)?),
            _ => return None,
        };
        let owner = &rest[rest.len().checked_sub(number(8) as usize)?..];
        let size = u64::from_le_bytes(says[..8].try_into().expect("eight bytes"));
        let is_sound = sum(&[owner, says].concat()) == *sum_there;
        is_sound.then(|| name_of(owner)).flatten().map(|owner| (Self { owner, size }, position))
    }

    /// How long a file with it is. `None`: longer than any.
    fn file_bytes(&self, position: Option<Position>) -> Option<u64> {
        let ends = 2 * self.encode_once(position).len() + GAP_BYTES;
        (self.size <= OBJECT_BYTES_MAX).then(|| self.root_at(position) + 32 + ends as u64)
    }
}

/// Errors where something cannot be read; the rest is there all the same. A bad sector takes its page with it.
fn read_end(file: &dyn DiskFile, begin: u64, end: &mut [u8]) -> io::Result<()> {
    const PAGE_BYTES: usize = 4096;
    let Err(error) = file.read_at(begin, end) else { return Ok(()) };
    let first = (PAGE_BYTES - begin as usize % PAGE_BYTES).min(end.len());
    let (first, rest) = end.split_at_mut(first);
    let mut at = begin;
    for page in [first].into_iter().chain(rest.chunks_mut(PAGE_BYTES)) {
        // Whoever looks for a copy finds out.
        let _ = file.read_at(at, page);
        at += page.len() as u64;
    }
    Err(error)
}

fn sum(bytes: &[u8]) -> [u8; SUM_BYTES] {
    *blake3::hash(bytes).as_bytes().first_chunk().expect("a hash is longer")
}

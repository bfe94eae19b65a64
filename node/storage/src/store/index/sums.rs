//! Checksums of redb's blocks, in a file of their own beside it.
//!
//! redb keeps checksums of its pages, but compares them only when it repairs its file: a flipped bit in a page that
//! leads to others would make a record look as if it had never been written. So every block that redb reads is compared
//! with the sum that was kept when it was written. Where one bit has flipped, the sum even tells which. Because the
//! sums lie elsewhere, a block that never reached the disk, or went to another place, is noticed like a rotten one.
//!
//! Sums and blocks are made durable by the same sync, blocks last. Until redb's first block says so, nothing refers to
//! the blocks of a commit, so that a power loss between the two leaves no block that is looked at with a wrong sum. The
//! first block itself is written over in place: of it, the file's header has both the sum that is on the disk and
//! the one that is about to be, and it must be one of them.
//!
//! Header, one sector of 512 bytes, integers little-endian: `HSUM`, format u32, the two sums of the first block u64,
//! and the first 8 bytes of the header's BLAKE3; the rest zeros. Then one u64 for each block of 4096 bytes; 0: never
//! written.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use holdfast_core::sometimes;
use node_env::{Disk, DiskFile};
use parking_lot::Mutex;
use rustix::io::Errno;

use super::block_sum::{block_sum, flip_block_back};
use crate::store::StoreOptions;
use crate::store::error::OpenError;

/// What is summed as one. redb's pages are whole multiples of it.
pub(in crate::store) const BLOCK_BYTES: usize = 4096;
const HEADER_BYTES: usize = 512;
const HEADER_USED_BYTES: usize = 32;
const MAGIC: &[u8; 4] = b"HSUM";
const SUMS_FORMAT: u32 = 1;
const SUM_BYTES: usize = 8;
/// Blocks read at once where a whole file is summed.
const BUILD_BLOCKS: usize = 256;

/// The sums of one redb file.
pub(in crate::store) struct Sums {
    path: String,
    file: Arc<dyn DiskFile>,
    /// Not in the file yet. Never locked while the disk is waited for.
    pending: Mutex<BTreeMap<u64, u64>>,
    /// The first block: what is on the disk, and what is about to be.
    first: (u64, u64),
    /// Blocks of which more than a bit is wrong.
    hopeless: Mutex<BTreeSet<u64>>,
}

impl Sums {
    fn new(path: &str, file: Arc<dyn DiskFile>) -> Self {
        let (pending, hopeless) = (Mutex::default(), Mutex::default());
        Self { path: path.to_owned(), file, pending, first: (0, 0), hopeless }
    }

    /// Opens the sums of a redb file, whose first block is given (empty: a new file), and is put right if one bit of it
    /// has flipped.
    pub(in crate::store) fn open(
        disk: &dyn Disk,
        path: &str,
        options: &StoreOptions,
        first_block: &mut [u8],
    ) -> Result<Self, OpenError> {
        let damaged = |what: &str| OpenError::Damaged(format!("{path}{what}"));
        let file = match disk.open(path, false) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(damaged(" is missing")),
            other => other?,
        };
        let new = Self::new(path, file.into());
        if first_block.is_empty() {
            return Ok(new);
        }
        if options.fsync {
            new.file.sync_data()?;
        }
        let mut header = [0; HEADER_USED_BYTES];
        match new.file.read_at(0, &mut header) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                return Err(damaged(" is too short"));
            }
            Err(error) if options.accept_unreadable && is_unreadable(&error) => {
                new.write_readable()?;
                return Ok(new.without_header(&error.to_string(), first_block));
            }
            other => other?,
        }
        let is_whole = |header: &[u8]| {
            header[..4] == *MAGIC
                && header[4..8] == SUMS_FORMAT.to_le_bytes()
                && blake3::hash(&header[..24]).as_bytes()[..8] == header[24..]
        };
        // It is written anew with the next sync.
        if !is_whole(&header) && !flip_back(&mut header, is_whole) {
            return Ok(new.without_header("its checksum is wrong", first_block));
        }
        let number =
            |at: usize| u64::from_le_bytes(header[at..at + 8].try_into().expect("8 bytes were sliced"));
        let is_right = |block: &[u8]| [number(8), number(16)].contains(&block_sum(0, block));
        if !is_right(first_block) && !flip_back(first_block, is_right) {
            return Err(damaged(": the first block of its records file is corrupt"));
        }
        let found = block_sum(0, first_block);
        Ok(Self { first: (found, found), ..new })
    }

    /// Nobody can tell what the first block should be: redb has sums of its own in it. All other blocks have theirs.
    /// It is written anew with the next sync.
    fn without_header(self, why: &str, first_block: &[u8]) -> Self {
        tracing::error!(why, "the checksum file's header is corrupt: rewriting it");
        let found = block_sum(0, first_block);
        Self { first: (found, found), ..self }
    }

    /// Writes the first page of the file as far as it can be read: of one that is written in part, the system would have
    /// to read the rest.
    fn write_readable(&self) -> io::Result<()> {
        let there = usize::try_from(self.file.len()?).unwrap_or(BLOCK_BYTES).min(BLOCK_BYTES);
        let mut page = vec![0; there];
        for (at, sector) in (0..).step_by(HEADER_BYTES).zip(page.chunks_mut(HEADER_BYTES)) {
            if self.file.read_at(at, sector).is_err() {
                sector.fill(0);
            }
        }
        self.file.write_at(0, &page)
    }

    /// Sums a file that has no sums yet, as it is. Atomic: the sums are there afterwards, or nothing has changed.
    pub(in crate::store) fn build(disk: &dyn Disk, path: &str, base: &dyn DiskFile) -> io::Result<()> {
        let part = format!("{path}.part");
        let file = disk.open(&part, true)?;
        file.set_len(0)?;
        let len = base.len()?;
        let mut sums = Self::new(&part, file.into());
        let mut at = 0;
        while at < len {
            let want = usize::try_from(len - at).unwrap_or(usize::MAX).min(BUILD_BLOCKS * BLOCK_BYTES);
            let mut bytes = vec![0; want];
            base.read_at(at, &mut bytes)?;
            if at == 0 {
                let mut block = bytes[..want.min(BLOCK_BYTES)].to_vec();
                block.resize(BLOCK_BYTES, 0);
                sums.set_first(&block);
            }
            sums.set(at / BLOCK_BYTES as u64, &bytes);
            sums.write()?;
            at += want as u64;
        }
        sums.file.sync_data()?;
        disk.rename(&part, path)?;
        disk.sync_dir("")
    }

    /// Keeps the sums of consecutive blocks, to be written by [`Self::write`].
    pub(in crate::store) fn set(&self, first: u64, blocks: &[u8]) {
        for (number, block) in (first..).zip(blocks.chunks(BLOCK_BYTES)) {
            let sum = block_sum(number, block);
            self.pending.lock().insert(number, sum);
            self.hopeless.lock().remove(&number);
        }
    }

    /// These blocks are holes again, as if never written.
    pub(in crate::store) fn clear(&self, blocks: std::ops::Range<u64>) {
        self.pending.lock().extend(blocks.map(|number| (number, 0)));
    }

    /// What the first block is about to be.
    pub(in crate::store) fn set_first(&mut self, block: &[u8]) {
        self.first.1 = block_sum(0, block);
    }

    /// Writes what is pending. To be synced before the first block is written. The caller sees to it that nobody sets a
    /// sum meanwhile.
    pub(in crate::store) fn write(&self) -> io::Result<()> {
        let mut header = [0; HEADER_USED_BYTES];
        header[..4].copy_from_slice(MAGIC);
        header[4..8].copy_from_slice(&SUMS_FORMAT.to_le_bytes());
        header[8..16].copy_from_slice(&self.first.0.to_le_bytes());
        header[16..24].copy_from_slice(&self.first.1.to_le_bytes());
        let sum = blake3::hash(&header[..24]);
        header[24..].copy_from_slice(&sum.as_bytes()[..8]);
        self.file.write_at(0, &header)?;
        let mut run = (0, Vec::new());
        // What is not written stays pending: an error leaves nothing half known.
        let pending = self.pending.lock().clone();
        for (number, sum) in pending {
            if run.0 + (run.1.len() / SUM_BYTES) as u64 != number {
                self.write_run(&run)?;
                run = (number, Vec::new());
            }
            run.1.extend_from_slice(&sum.to_le_bytes());
        }
        self.write_run(&run)?;
        self.pending.lock().clear();
        Ok(())
    }

    fn write_run(&self, (first, sums): &(u64, Vec<u8>)) -> io::Result<()> {
        if sums.is_empty() { Ok(()) } else { self.file.write_at(sum_offset(*first), sums) }
    }

    /// The file, to be synced.
    pub(in crate::store) fn file(&self) -> Arc<dyn DiskFile> {
        Arc::clone(&self.file)
    }

    /// The first block is on the disk as it was about to be.
    pub(in crate::store) fn first_is_durable(&mut self) {
        self.first.0 = self.first.1;
    }

    /// Nobody is to look for the bit that has flipped in this block.
    pub(in crate::store) fn give_up(&self, block: u64) {
        self.hopeless.lock().insert(block);
    }

    /// Compares consecutive blocks with what was written, and puts right what one flipped bit has changed. Answers
    /// which blocks that were, and whether any is damaged for good.
    pub(in crate::store) fn correct(&self, first: u64, blocks: &mut [u8]) -> io::Result<(Vec<u64>, bool)> {
        let count = blocks.len().div_ceil(BLOCK_BYTES);
        let sums = self.expected(first, count, || self.stored(first, count))?;
        let (mut corrected, mut is_damaged) = (Vec::new(), false);
        for ((number, block), sum) in (first..).zip(blocks.chunks_mut(BLOCK_BYTES)).zip(sums) {
            let is_sound = match sum {
                0 => block.iter().all(|byte| *byte == 0),
                // Or it is the sum that has changed.
                sum => (sum ^ block_sum(number, block)).count_ones() <= 1,
            };
            if is_sound {
                continue;
            }
            if !self.hopeless.lock().contains(&number) && flip_block_back(number, block, sum) {
                sometimes!("a flipped bit in the records is put right");
                tracing::warn!(block = number, file = self.path, "corrected a flipped bit");
                corrected.push(number);
                continue;
            }
            tracing::error!(block = number, file = self.path, "a block does not match its checksum");
            self.hopeless.lock().insert(number);
            is_damaged = true;
        }
        Ok((corrected, is_damaged))
    }

    /// Whether consecutive blocks are exactly what was written, as far as that can be told without waiting for the disk.
    pub(in crate::store) fn are_sound_at_once(&self, first: u64, blocks: &[u8]) -> bool {
        let count = blocks.len().div_ceil(BLOCK_BYTES);
        let sums = self.expected(first, count, || {
            let mut stored = vec![0; count * SUM_BYTES];
            self.file.read_at_once(sum_offset(first), &mut stored).then_some(stored).ok_or(())
        });
        let found = (first..).zip(blocks.chunks(BLOCK_BYTES)).map(|(number, block)| block_sum(number, block));
        sums.is_ok_and(|sums| found.eq(sums))
    }

    /// The sums of consecutive blocks. `stored`: reads what the file has for them.
    fn expected<E>(
        &self,
        first: u64,
        count: usize,
        stored: impl FnOnce() -> Result<Vec<u8>, E>,
    ) -> Result<Vec<u64>, E> {
        // Before the file: what is not pending any more is there.
        let pending: BTreeMap<u64, u64> = self
            .pending
            .lock()
            .range(first..first + count as u64)
            .map(|(number, sum)| (*number, *sum))
            .collect();
        let sum = |(number, stored): (u64, &[u8; SUM_BYTES])| {
            pending.get(&number).copied().unwrap_or(u64::from_le_bytes(*stored))
        };
        Ok((first..).zip(stored()?.as_chunks().0).map(sum).collect())
    }

    /// What the file has for consecutive blocks. Behind its end stand the sums of blocks that were never written.
    fn stored(&self, first: u64, count: usize) -> io::Result<Vec<u8>> {
        let (at, bytes) = (sum_offset(first), count * SUM_BYTES);
        // Its length is not asked first: that would be a third call to the system for each page.
        match self.file.read(at, bytes) {
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                let there = usize::try_from(self.file.len()?.saturating_sub(at)).unwrap_or(bytes).min(bytes);
                let mut stored = if there == 0 { Vec::new() } else { self.file.read(at, there)? };
                stored.resize(bytes, 0);
                Ok(stored)
            }
            stored => stored,
        }
    }
}

/// Bytes of the blocks that were ever written, as a file of sums says, of a redb file that is so long.
pub(in crate::store) fn written_bytes(sums: &dyn DiskFile, len: u64) -> io::Result<u64> {
    let end = sums.len()?.min(sum_offset(len.div_ceil(BLOCK_BYTES as u64)));
    let (mut at, mut written) = (HEADER_BYTES as u64, 0);
    while at < end {
        let want = usize::try_from(end - at).unwrap_or(usize::MAX).min(BUILD_BLOCKS * BLOCK_BYTES);
        let some = match sums.read(at, want) {
            // As many as there can be.
            Err(error) if is_unreadable(&error) => vec![u8::MAX; want],
            some => some?,
        };
        written += some.chunks(SUM_BYTES).filter(|sum| sum.iter().any(|byte| *byte != 0)).count();
        at += want as u64;
    }
    Ok((written * BLOCK_BYTES) as u64)
}

/// Whether a disk cannot read what it has: not that it is asked too much, or for what is not there.
pub(in crate::store) fn is_unreadable(error: &io::Error) -> bool {
    error.raw_os_error() == Some(Errno::IO.raw_os_error())
}

/// Flips each bit until the bytes are right. 64 bits of a checksum are enough to know them among so few.
pub(in crate::store) fn flip_back(bytes: &mut [u8], is_right: impl Fn(&[u8]) -> bool) -> bool {
    for at in 0..bytes.len() {
        for bit in 0..8 {
            bytes[at] ^= 1 << bit;
            if is_right(bytes) {
                return true;
            }
            bytes[at] ^= 1 << bit;
        }
    }
    false
}

fn sum_offset(block: u64) -> u64 {
    HEADER_BYTES as u64 + block * SUM_BYTES as u64
}

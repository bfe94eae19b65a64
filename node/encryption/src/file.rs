//! One encrypted file, which a power loss leaves only in states that a plain one can have.
//!
//! A write rewrites the 16-byte blocks at its edges, and none of those crosses a sector. The stored file is one block longer than
//! its contents, so that their last block is whole. Ciphertext stealing would instead make an append rewrite acknowledged bytes
//! across two sectors.

use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use node_env::DiskFile;
use parking_lot::RwLock;

use crate::cipher::{BLOCK_BYTES, Cipher};

const BLOCK: usize = BLOCK_BYTES as usize;

pub(crate) struct EncryptedFile {
    inner: Box<dyn DiskFile>,
    cipher: Cipher,
    /// Writers hold it, and readers of a part of a block: its other part may be being written.
    lock: Arc<RwLock<()>>,
    /// The system reports a failed sync only once, and that may have been one within a write.
    has_failed: AtomicBool,
}

impl EncryptedFile {
    pub(crate) fn new(inner: Box<dyn DiskFile>, cipher: Cipher, lock: Arc<RwLock<()>>) -> Self {
        Self { inner, cipher, lock, has_failed: AtomicBool::new(false) }
    }

    /// The block that holds this offset, in a file of `len` bytes. What lies behind the end is zeros.
    fn block_at(&self, offset: u64, len: u64) -> io::Result<[u8; BLOCK]> {
        let (start, mut block) = (floor(offset), [0; BLOCK]);
        if start < len {
            self.inner.read_at(start, &mut block)?;
            self.cipher.decrypt(start, &mut block);
            block[BLOCK_BYTES.min(len - start) as usize..].fill(0);
        }
        Ok(block)
    }

    /// A cut or a torn append leaves bytes behind the end, which must not show when the file grows. The first sync makes the cut
    /// durable before they go, and the second has them gone before the growth is.
    fn clean_end(&self, stored_len: u64) -> io::Result<()> {
        let len = stored_len.saturating_sub(BLOCK_BYTES);
        let (start, used) = (floor(len), (len % BLOCK_BYTES) as usize);
        let mut tail = if stored_len == 0 {
            Vec::new()
        } else {
            self.inner.read(start, (stored_len - start) as usize)?
        };
        self.cipher.decrypt(start, &mut tail[..used.next_multiple_of(BLOCK)]);
        if is_zeros(&tail[used..]) {
            return Ok(());
        }
        tail[used..].fill(0);
        self.cipher.encrypt(start, &mut tail[..used.next_multiple_of(BLOCK)]);
        self.barrier()?;
        self.inner.write_at(start, &tail)?;
        self.barrier()
    }

    fn barrier(&self) -> io::Result<()> {
        self.sync_data()
            .inspect_err(|_| self.has_failed.store(true, Ordering::Relaxed))
            .map_err(io::Error::other)
    }

    fn check_within(&self, offset: u64, bytes: usize) -> io::Result<()> {
        if offset.saturating_add(bytes as u64) <= self.len()? {
            Ok(())
        } else {
            Err(io::ErrorKind::UnexpectedEof.into())
        }
    }

    /// Decrypts in place what was read as [`span`] says.
    fn contents(&self, offset: u64, mut stored: Vec<u8>) -> Vec<u8> {
        let end = stored.len() - BLOCK;
        self.cipher.decrypt(floor(offset), &mut stored[..end.next_multiple_of(BLOCK)]);
        stored.truncate(end);
        stored.drain(..(offset % BLOCK_BYTES) as usize);
        stored
    }
}

impl DiskFile for EncryptedFile {
    fn read_at(&self, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.read(offset, buffer.len()).map(|read| buffer.copy_from_slice(&read))
    }

    fn read(&self, offset: u64, bytes: usize) -> io::Result<Vec<u8>> {
        if bytes == 0 {
            return Ok(Vec::new());
        }
        if is_aligned(offset, bytes) {
            self.check_within(offset, bytes)?;
            let mut read = self.inner.read(offset, bytes)?;
            self.cipher.decrypt(offset, &mut read);
            return Ok(read);
        }
        let lock = self.lock.read();
        let stored = self.inner.read(floor(offset), span(offset, bytes))?;
        drop(lock);
        Ok(self.contents(offset, stored))
    }

    fn read_at_once(&self, offset: u64, buffer: &mut [u8]) -> bool {
        self.read_cached(offset, buffer.len()).map(|read| buffer.copy_from_slice(&read)).is_some()
    }

    fn read_cached(&self, offset: u64, bytes: usize) -> Option<Vec<u8>> {
        let lock = self.lock.try_read()?;
        let stored = self.inner.read_cached(floor(offset), span(offset, bytes))?;
        drop(lock);
        Some(self.contents(offset, stored))
    }

    fn write_at(&self, offset: u64, data: &[u8]) -> io::Result<()> {
        if data.is_empty() {
            return Ok(());
        }
        let (start, end, skip) = (floor(offset), offset + data.len() as u64, (offset % BLOCK_BYTES) as usize);
        let mut stored = [&[0; BLOCK][..skip], data, &[0; BLOCK]].concat();
        let [used, blocks] = [skip + data.len(), (skip + data.len()).next_multiple_of(BLOCK)];
        let (first, last) = (skip.next_multiple_of(BLOCK), used / BLOCK * BLOCK);
        // The log is preallocated with zeros, which read as they are.
        if first < last && !is_zeros(data) {
            self.cipher.encrypt(start + first as u64, &mut stored[first..last]);
        }
        let _lock = self.lock.write();
        let stored_len = self.inner.len()?;
        let len = stored_len.saturating_sub(BLOCK_BYTES);
        // A rewrite of the last bytes includes the extra block, whose write a failed sync may have lost with theirs.
        let reaches_end = end >= len;
        if reaches_end {
            self.clean_end(stored_len)?;
        }
        if skip > 0 {
            stored[..skip].copy_from_slice(&self.block_at(offset, len)?[..skip]);
        }
        if used < blocks {
            stored[used..blocks].copy_from_slice(&self.block_at(end, len)?[used - last..]);
        }
        for edge in [0..first, last.max(first)..blocks] {
            self.cipher.encrypt(start + edge.start as u64, &mut stored[edge]);
        }
        // The extra block stays a hole, or an upload's next chunk would seem to have come.
        let leaves_hole = reaches_end && end.is_multiple_of(4096);
        self.inner.write_at(start, if reaches_end && !leaves_hole { &stored } else { &stored[..blocks] })?;
        if leaves_hole { self.inner.set_len(end + BLOCK_BYTES) } else { Ok(()) }
    }

    fn len(&self) -> io::Result<u64> {
        Ok(self.inner.len()?.saturating_sub(BLOCK_BYTES))
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        let _lock = self.lock.write();
        let (old, new) = (self.inner.len()?, if len == 0 { 0 } else { len + BLOCK_BYTES });
        if new > old {
            self.clean_end(old)?;
        }
        self.inner.set_len(new)?;
        // Were the cut lost and a later append kept, its extra block would garble one of the old contents.
        if new < old { self.barrier() } else { Ok(()) }
    }

    fn punch_hole(&self, offset: u64, bytes: u64) -> io::Result<()> {
        assert!(is_aligned(offset, bytes as usize), "only whole pages are freed");
        self.inner.punch_hole(offset, bytes)
    }

    fn sync_data(&self) -> io::Result<()> {
        if self.has_failed.load(Ordering::Relaxed) {
            Err(io::Error::other("an earlier sync has failed"))
        } else {
            self.inner.sync_data()
        }
    }

    fn next_data(&self, offset: u64) -> Option<u64> {
        self.inner.next_data(offset).filter(|next| self.len().ok().is_none_or(|len| *next < len))
    }

    fn written_unix_ms(&self) -> Option<u64> {
        self.inner.written_unix_ms()
    }

    fn let_go(&self, offset: u64, bytes: u64) {
        self.inner.let_go(offset, bytes);
    }

    fn write_back(&self) {
        self.inner.write_back();
    }

    fn allocate(&self, bytes: u64) -> io::Result<()> {
        self.inner.allocate(bytes)
    }
}

fn floor(offset: u64) -> u64 {
    offset - offset % BLOCK_BYTES
}

/// The stored bytes to read from the start of the first block. They exist exactly if the range does.
fn span(offset: u64, bytes: usize) -> usize {
    (offset % BLOCK_BYTES) as usize + bytes + BLOCK
}

fn is_aligned(offset: u64, bytes: usize) -> bool {
    (offset | bytes as u64).is_multiple_of(BLOCK_BYTES)
}

fn is_zeros(bytes: &[u8]) -> bool {
    bytes.chunks(256).all(|some| some.iter().fold(0, |all, byte| all | byte) == 0)
}

//! redb's storage on a [`DiskFile`], so that it runs unchanged on the simulated disk; every block that it reads is
//! compared with its checksum ([`super::sums`]).

use std::cell::{Cell, RefCell};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::{fmt, io};

use node_env::{Disk, DiskFile};
use parking_lot::{Mutex, RwLock};
use redb::{BackendError, StorageBackend};

use super::at_once;
use super::sums::{BLOCK_BYTES, Sums, is_unreadable};
use crate::store::StoreOptions;
use crate::store::error::OpenError;
use crate::store::shared::count;

/// Blocks that are compared in one go: nobody writes meanwhile.
const CHECKED_MAX: usize = 64;

thread_local! {
    static IS_READER: Cell<bool> = const { Cell::new(false) };
    static PAGES_READ: RefCell<Option<Vec<Range<u64>>>> = const { RefCell::new(None) };
}

/// Runs a read, which must not unwind. redb has readers write pages of a checkpoint's parts, to make room in its cache:
/// they are refused, and it keeps the page then. So no write of theirs is late when the file is opened anew.
pub(in crate::store) fn as_reader<T>(read: impl FnOnce() -> T) -> T {
    IS_READER.set(true);
    let done = read();
    IS_READER.set(false);
    done
}

/// Runs a lookup, and also returns the byte ranges that it read from the file.
pub(in crate::store) fn with_pages_read<T>(lookup: impl FnOnce() -> T) -> (T, Vec<Range<u64>>) {
    /// Ends the recording also if the lookup unwinds.
    struct Recording;
    impl Drop for Recording {
        fn drop(&mut self) {
            PAGES_READ.take();
        }
    }
    let _recording = Recording;
    PAGES_READ.set(Some(Vec::new()));
    (lookup(), PAGES_READ.take().unwrap_or_default())
}

/// One file for redb. Clones are the same file.
#[derive(Clone)]
pub(in crate::store) struct Backend {
    file: Arc<dyn DiskFile>,
    fsync: bool,
    accept_unreadable: bool,
    /// Counts the blocks that are put right too: their disk is no better for it.
    integrity_errors: Arc<AtomicU64>,
    /// Shared by those who read and write blocks, who never meet in one: redb writes only what nobody reads. Were a block
    /// written under it alone, that would wait for all reads from the disk, and the next reads for that.
    state: Arc<RwLock<State>>,
}

struct State {
    sums: Sums,
    /// Held by who changes blocks or sums, or reads blocks that redb has not asked for.
    writing: Mutex<()>,
    /// redb may have these in memory, and not read them again.
    seen: Mutex<Seen>,
    /// The first block as redb knows it. Empty where the file is.
    first: Vec<u8>,
    /// It was written and not synced yet: its sum must be on the disk before it.
    first_waits: bool,
    /// Nothing is changed any more.
    is_sealed: bool,
}

impl Backend {
    /// `file` with the sums at `sums_path`, which are there. What a killed process left in the page cache is made
    /// durable first: it is about to be believed.
    pub(in crate::store) fn open(
        disk: &dyn Disk,
        file: Arc<dyn DiskFile>,
        sums_path: &str,
        options: &StoreOptions,
    ) -> Result<Self, OpenError> {
        let StoreOptions { fsync, accept_unreadable, .. } = *options;
        let (mut first, there) =
            read_first(&*file).map_err(|error| match accept_unreadable && is_unreadable(&error) {
                true => OpenError::Damaged(format!("cannot read the header of the records file: {error}")),
                false => OpenError::Io(error),
            })?;
        let as_found = first.clone();
        let sums = Sums::open(disk, sums_path, options, &mut first)?;
        if first != as_found {
            count(&options.integrity_errors, 1);
            file.write_at(0, &first[..there])?;
        }
        if fsync {
            // While what lies below is still one of the two that the sums allow.
            sync_first(&*file, &first[..there])?;
        }
        let state = State {
            sums,
            writing: Mutex::new(()),
            seen: Mutex::default(),
            first,
            first_waits: false,
            is_sealed: false,
        };
        let state = Arc::new(RwLock::new(state));
        let integrity_errors = Arc::clone(&options.integrity_errors);
        Ok(Self { file, fsync, accept_unreadable, integrity_errors, state })
    }

    /// Refuses all of redb's changes from now on: the file stays as after a crash.
    pub(in crate::store) fn seal(&self) {
        self.state.write().is_sealed = true;
    }

    /// Gives the file system the blocks of pages that redb has freed and not used again.
    pub(in crate::store) fn punch_holes(&self, mut pages: Vec<Range<u64>>) -> io::Result<()> {
        pages.sort_unstable_by_key(|page| page.start);
        pages.dedup();
        for run in pages.chunk_by(|page, next| page.end == next.start) {
            let (start, bytes) = (run[0].start, run[run.len() - 1].end - run[0].start);
            let state = self.state.read();
            let _writing = state.writing.lock();
            state.seen.lock().forget(block_of(start).0, usize::try_from(bytes).unwrap_or(usize::MAX));
            self.file.punch_hole(start, bytes)?;
            state.sums.clear(block_of(start).0..block_of(start + bytes).0);
        }
        Ok(())
    }

    /// Sends what was written on its way. Nothing refers to a block before the first one does, which waits for the sync.
    pub(in crate::store) fn write_back(&self) {
        if self.fsync {
            self.file.write_back();
        }
    }

    /// Compares what lies on the disk of the blocks that redb has seen, some from `from` on. Answers where to go on, and
    /// whether any is damaged for good; `None`: there are no more. The others may hold what a killed process was
    /// writing: redb reads them from the disk when it needs them.
    pub(in crate::store) fn check_seen(&self, from: u64) -> Option<(u64, io::Result<bool>)> {
        if from == 0 {
            return Some((1, self.check_first(&mut self.state.write()).map(|()| false)));
        }
        let state = self.state.read();
        let _writing = state.writing.lock();
        let run = state.seen.lock().next(from)?;
        let check = || {
            let start = run.start * BLOCK_BYTES as u64;
            let there =
                self.file.len()?.saturating_sub(start).min((run.end - run.start) * BLOCK_BYTES as u64);
            self.file.let_go(start, there);
            let mut blocks = vec![0; usize::try_from(there).expect("they are few")];
            self.read_blocks(&state, run.start, &mut blocks)?;
            self.correct(&state, run.start, &mut blocks)
        };
        Some((run.end, check()))
    }

    /// The first block and its sum are put right from memory: the next start would give up all records without them.
    fn check_first(&self, state: &mut State) -> io::Result<()> {
        if state.first_waits {
            return Ok(());
        }
        state.sums.write()?;
        let there = usize::try_from(self.file.len()?).unwrap_or(usize::MAX).min(state.first.len());
        self.file.let_go(0, there as u64);
        let is_right = match self.file.read(0, there) {
            Err(error) if is_unreadable(&error) => false,
            found => found? == state.first[..there],
        };
        if !is_right {
            tracing::warn!("repaired the corrupt first block of the records file");
            count(&self.integrity_errors, 1);
            self.file.write_at(0, &state.first[..there])?;
        }
        Ok(())
    }

    /// Reads whole blocks if they and their sums are at hand, and sound. Whether it has.
    fn read_at_once(&self, offset: u64, blocks: &mut [u8]) -> bool {
        let (first, skip) = block_of(offset);
        // Who has it alone may be waiting for the disk.
        let Some(state) = self.state.try_read() else { return false };
        let is_read = first > 0
            && skip == 0
            && blocks.len().is_multiple_of(BLOCK_BYTES)
            && self.file.read_at_once(offset, blocks)
            && state.sums.are_sound_at_once(first, blocks);
        if is_read {
            state.seen.lock().note(first, blocks.len());
        }
        is_read
    }

    /// Reads consecutive blocks. One that the disk cannot read is a damaged one, where that was accepted.
    fn read_blocks(&self, state: &State, first: u64, blocks: &mut [u8]) -> io::Result<()> {
        match self.file.read_at(first * BLOCK_BYTES as u64, blocks) {
            Err(error) if self.accept_unreadable && is_unreadable(&error) => {
                for (number, block) in (first..).zip(blocks.chunks_mut(BLOCK_BYTES)) {
                    if let Err(error) = self.file.read_at(number * BLOCK_BYTES as u64, block) {
                        tracing::error!(block = number, %error, "a block of the records file is unreadable: treating it as corrupt");
                        block.fill(u8::MAX);
                        state.sums.give_up(number);
                    }
                }
                Ok(())
            }
            read => read,
        }
    }

    /// Puts right what can be, also in the file: nobody writes there meanwhile. Whether anything is damaged for good.
    fn correct(&self, state: &State, first: u64, blocks: &mut [u8]) -> io::Result<bool> {
        let (corrected, is_damaged) = match state.sums.correct(first, blocks) {
            // Nobody can tell what the blocks should be.
            Err(error) if self.accept_unreadable && is_unreadable(&error) => return Ok(true),
            corrected => corrected?,
        };
        state.seen.lock().note(first, blocks.len());
        count(&self.integrity_errors, corrected.len() as u64);
        for number in corrected {
            let at = usize::try_from(number - first).expect("within the blocks") * BLOCK_BYTES;
            self.file.write_at(number * BLOCK_BYTES as u64, &blocks[at..at + BLOCK_BYTES])?;
        }
        Ok(is_damaged)
    }

    /// Writes whole blocks, or parts of blocks together with what is around them.
    fn write_blocks(&self, state: &State, offset: u64, data: &[u8]) -> io::Result<()> {
        let (first, skip) = block_of(offset);
        let _writing = state.writing.lock();
        let written = self.write_summed(state, (first, skip), data);
        let (mut seen, bytes) = (state.seen.lock(), skip + data.len());
        // Nobody knows what a write that failed has left.
        match written {
            Ok(()) => seen.note(first, bytes),
            Err(_) => seen.forget(first, bytes),
        }
        written
    }

    fn write_summed(&self, state: &State, (first, skip): (u64, usize), data: &[u8]) -> io::Result<()> {
        let start = first * BLOCK_BYTES as u64;
        if skip == 0 && data.len().is_multiple_of(BLOCK_BYTES) {
            state.sums.set(first, data);
            return self.file.write_at(start, data);
        }
        // redb writes whole pages only; should it not, what is around is read first.
        let mut blocks = vec![0; (skip + data.len()).next_multiple_of(BLOCK_BYTES)];
        let there = usize::try_from(self.file.len()?.saturating_sub(start)).unwrap_or(usize::MAX);
        let there = there.min(blocks.len());
        self.file.read_at(start, &mut blocks[..there])?;
        blocks[skip..skip + data.len()].copy_from_slice(data);
        state.sums.set(first, &blocks);
        self.file.write_at(start, &blocks)
    }
}

/// Which blocks were read or written since the file was opened: a bit for each.
#[derive(Default)]
struct Seen(Vec<u64>);

impl Seen {
    /// So many bytes from the start of a block on.
    fn note(&mut self, first: u64, bytes: usize) {
        let first = usize::try_from(first).expect("a file's blocks fit into memory's numbers");
        let end = first + bytes.div_ceil(BLOCK_BYTES);
        if self.0.len() * 64 < end {
            self.0.resize(end.div_ceil(64), 0);
        }
        (first..end).for_each(|block| self.0[block / 64] |= 1 << (block % 64));
    }

    /// The same back.
    fn forget(&mut self, first: u64, bytes: usize) {
        let first = usize::try_from(first).unwrap_or(usize::MAX);
        let end = first.saturating_add(bytes.div_ceil(BLOCK_BYTES)).min(self.0.len() * 64);
        (first..end).for_each(|block| self.0[block / 64] &= !(1 << (block % 64)));
    }

    /// The next of them that follow one another.
    fn next(&self, from: u64) -> Option<Range<u64>> {
        let from = usize::try_from(from).ok()?;
        let has = |block: &usize| self.0[block / 64] >> (block % 64) & 1 == 1;
        let first = (from..self.0.len() * 64).find(has)?;
        let run = (first..self.0.len() * 64).take(CHECKED_MAX).take_while(has).count();
        Some(first as u64..(first + run) as u64)
    }
}

impl fmt::Debug for Backend {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Backend").field("fsync", &self.fsync).finish_non_exhaustive()
    }
}

impl StorageBackend for Backend {
    fn len(&self) -> Result<u64, BackendError> {
        Ok(self.file.len()?)
    }

    fn read(&self, offset: u64, out: &mut [u8]) -> Result<(), BackendError> {
        if at_once::is_wanted() {
            return if self.read_at_once(offset, out) { Ok(()) } else { at_once::give_up() };
        }
        let state = self.state.read();
        let (first, skip) = block_of(offset);
        if first == 0 {
            // Compared when the file was opened. redb keeps what it says in memory.
            return match state.first.get(skip..skip + out.len()) {
                Some(there) => {
                    out.copy_from_slice(there);
                    Ok(())
                }
                None => Ok(self.file.read_at(offset, out)?),
            };
        }
        let is_damaged = if skip == 0 && out.len().is_multiple_of(BLOCK_BYTES) {
            self.read_blocks(&state, first, out)?;
            PAGES_READ.with_borrow_mut(|pages| {
                if let Some(pages) = pages {
                    pages.push(offset..offset + out.len() as u64);
                }
            });
            self.correct(&state, first, out)?
        } else {
            let mut blocks = vec![0; (skip + out.len()).next_multiple_of(BLOCK_BYTES)];
            self.read_blocks(&state, first, &mut blocks)?;
            let is_damaged = self.correct(&state, first, &mut blocks)?;
            out.copy_from_slice(&blocks[skip..skip + out.len()]);
            is_damaged
        };
        if is_damaged {
            poison(out);
        }
        Ok(())
    }

    fn set_len(&self, len: u64) -> Result<(), BackendError> {
        // Sums of blocks that are cut stay: whoever writes there again gives them new ones.
        let state = &mut *self.state.write();
        if state.is_sealed {
            return Err(BackendError::Io(io::ErrorKind::ReadOnlyFilesystem.into()));
        }
        state.seen.get_mut().forget(len.div_ceil(BLOCK_BYTES as u64), usize::MAX);
        Ok(self.file.set_len(len)?)
    }

    fn sync_data(&self) -> Result<(), BackendError> {
        // Readers are not held up by the syncs. There is only one writer, who waits for this.
        let sums = {
            let state = self.state.read();
            let _writing = state.writing.lock();
            state.sums.write()?;
            state.sums.file()
        };
        if self.fsync {
            sums.sync_data()?;
        }
        {
            let state = self.state.read();
            if state.first_waits {
                self.file.write_at(0, &state.first)?;
            }
        }
        if self.fsync {
            self.file.sync_data()?;
        }
        let state = &mut *self.state.write();
        state.first_waits = false;
        state.sums.first_is_durable();
        Ok(())
    }

    fn write(&self, offset: u64, data: &[u8]) -> Result<(), BackendError> {
        if IS_READER.get() || self.state.read().is_sealed {
            return Err(BackendError::Io(io::ErrorKind::ReadOnlyFilesystem.into()));
        }
        let (first, skip) = block_of(offset);
        if first > 0 {
            return Ok(self.write_blocks(&self.state.read(), offset, data)?);
        }
        let state = &mut *self.state.write();
        let (within, behind) = data.split_at(data.len().min(BLOCK_BYTES - skip));
        // In memory until the next sync.
        state.first.resize(BLOCK_BYTES, 0);
        state.first[skip..skip + within.len()].copy_from_slice(within);
        state.first_waits = true;
        state.sums.set_first(&state.first);
        if !behind.is_empty() {
            self.write_blocks(state, BLOCK_BYTES as u64, behind)?;
        }
        Ok(())
    }
}

/// Makes of a page whose bytes are wrong one that redb itself calls corrupted wherever it meets it: an inner node with a
/// key of zeros between two children that cannot be. An error of the read would end the use of the whole file, of which all
/// other pages are sound.
///
/// When a leaf runs empty redb takes its neighbour for a leaf unseen, and joins the two. As a leaf this has one value of
/// 4 GiB, which redb leaves alone; with no key it would be an empty one, and its records gone without a trace.
fn poison(page: &mut [u8]) {
    /// The kind, a byte that is unused, and the number of keys.
    const INNER_NODE: [u8; 4] = [2, 0, 1, 0];
    /// After a header of 8 bytes, and 24 for each child: where the key ends, and the key. Where keys have one length
    /// those four bytes are its beginning, and some of redb's own must begin with a small one.
    const KEY: Range<usize> = 56..256;
    page.fill(u8::MAX);
    if let Some(start) = page.get_mut(..KEY.end) {
        start[..INNER_NODE.len()].copy_from_slice(&INNER_NODE);
        start[KEY].fill(0);
        start[KEY][..size_of::<u32>()].copy_from_slice(&(KEY.end as u32).to_le_bytes());
    }
}

/// The number of a block, and the place in it.
fn block_of(offset: u64) -> (u64, usize) {
    let skip = usize::try_from(offset % BLOCK_BYTES as u64).expect("below a block's length");
    (offset / BLOCK_BYTES as u64, skip)
}

/// Makes a file durable whose first block is this. It is shown as it is about to be also when its sync has failed, and
/// no sync writes it then: it is written again.
fn sync_first(file: &dyn DiskFile, first: &[u8]) -> io::Result<()> {
    file.write_at(0, first)?;
    file.sync_data()
}

/// Makes a file durable that has no sums yet: it is about to be believed as it is shown.
pub(in crate::store) fn settle(file: &dyn DiskFile) -> io::Result<()> {
    let (first, there) = read_first(file)?;
    sync_first(file, &first[..there])
}

/// The first block, with zeros behind the end of the file, and how much of it is in the file. Empty where the file is.
fn read_first(file: &dyn DiskFile) -> io::Result<(Vec<u8>, usize)> {
    let there = usize::try_from(file.len()?).unwrap_or(usize::MAX).min(BLOCK_BYTES);
    let mut block = vec![0; if there == 0 { 0 } else { BLOCK_BYTES }];
    file.read_at(0, &mut block[..there])?;
    Ok((block, there))
}

//! The allocator of the program `sim`: free lists by size.
//!
//! A run allocates some hundred thousand times in a simulated second, on one thread, and its process ends soon. So what
//! was freed last is given out next, while the processor still has it in its cache, nothing goes back to the system,
//! and one lock, for which hardly anybody ever waits, is enough for all threads.

#![allow(unsafe_code, reason = "an allocator: the memory that it gives is described by its contract")]

use std::alloc::{GlobalAlloc, Layout, System};
use std::cell::Cell;
use std::hint::spin_loop;
use std::ptr::{copy_nonoverlapping, null_mut};
use std::sync::atomic::{AtomicBool, Ordering};

/// Larger blocks come from the system, which clears them each time. A chunk of a large object with what is around it is
/// smaller.
const BLOCK_BYTES_MAX: usize = 2 << 20;
/// The widest alignment: tokio's for its tasks, so that no two share a cache line or its neighbour.
const LINE_BYTES: usize = 128;
const WORD_BYTES: usize = 16;
/// Of each doubling from here on there are four sizes; all are whole lines.
const DOUBLING_FROM: usize = 8 * LINE_BYTES;
/// What is asked of the system at once, in pages of 2 MiB where it has them.
const CHUNK_BYTES: usize = 16 << 20;
const HUGE_PAGE_BYTES: usize = 2 << 20;
const LISTS: usize = class(BLOCK_BYTES_MAX).0 + 1;

/// See the file's head.
pub(crate) struct Pool {
    is_taken: AtomicBool,
    lists: Lists,
}

struct Lists {
    /// By class: the block that was freed last. Its first word is the address of the one before.
    free: [Cell<*mut u8>; LISTS],
    /// Where blocks begin that were never given out, and where the chunk ends.
    fresh: Cell<usize>,
    end: Cell<usize>,
}

// SAFETY: the lists are only used by who has taken the lock.
unsafe impl Sync for Pool {}

impl Pool {
    pub(crate) const fn new() -> Self {
        let free = [const { Cell::new(null_mut()) }; LISTS];
        let lists = Lists { free, fresh: Cell::new(0), end: Cell::new(0) };
        Self { is_taken: AtomicBool::new(false), lists }
    }

    fn with_lists<T>(&self, act: impl FnOnce(&Lists) -> T) -> T {
        while self.is_taken.swap(true, Ordering::Acquire) {
            spin_loop();
        }
        let done = act(&self.lists);
        self.is_taken.store(false, Ordering::Release);
        done
    }
}

/// The class of a block, and how many bytes those of that class have.
const fn class(bytes: usize) -> (usize, usize) {
    if bytes <= LINE_BYTES {
        let words = bytes.div_ceil(WORD_BYTES);
        return (words, words * WORD_BYTES);
    }
    let first = LINE_BYTES / WORD_BYTES - 1;
    if bytes <= DOUBLING_FROM {
        let lines = bytes.div_ceil(LINE_BYTES);
        return (first + lines, lines * LINE_BYTES);
    }
    let doublings = (bytes - 1).ilog2() - DOUBLING_FROM.ilog2();
    let step = (DOUBLING_FROM / 4) << doublings;
    let steps = bytes.div_ceil(step);
    (first + DOUBLING_FROM / LINE_BYTES + 4 * doublings as usize + steps - 4, steps * step)
}

/// The class of what is asked for; `None`: the system's.
fn class_of(layout: &Layout) -> Option<(usize, usize)> {
    let bytes = if layout.align() > WORD_BYTES { layout.size().max(LINE_BYTES) } else { layout.size() };
    (bytes <= BLOCK_BYTES_MAX && layout.align() <= LINE_BYTES).then(|| class(bytes))
}

impl Lists {
    fn take(&self, class: usize, bytes: usize) -> *mut u8 {
        let free = &self.free[class];
        let block = free.get();
        if block.is_null() {
            return self.fresh(bytes);
        }
        // SAFETY: a free block has room for an address, and `give` has written one.
        free.set(unsafe { block.cast::<*mut u8>().read() });
        block
    }

    fn give(&self, class: usize, block: *mut u8) {
        // SAFETY: the block is free, and has room for an address.
        unsafe { block.cast::<*mut u8>().write(self.free[class].get()) };
        self.free[class].set(block);
    }

    fn fresh(&self, bytes: usize) -> *mut u8 {
        let align = if bytes < LINE_BYTES { WORD_BYTES } else { LINE_BYTES };
        let mut at = self.fresh.get().next_multiple_of(align);
        if at + bytes > self.end.get() {
            let Some(chunk) = chunk() else { return null_mut() };
            at = chunk;
            self.end.set(chunk + CHUNK_BYTES);
        }
        self.fresh.set(at + bytes);
        at as *mut u8
    }
}

/// The address of new memory.
#[cold]
fn chunk() -> Option<usize> {
    let (access, kind) = (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
    // SAFETY: new memory, at an address of the system's choice.
    let memory = unsafe { libc::mmap(null_mut(), CHUNK_BYTES + HUGE_PAGE_BYTES, access, kind, -1, 0) };
    if memory == libc::MAP_FAILED {
        return None;
    }
    let chunk = (memory as usize).next_multiple_of(HUGE_PAGE_BYTES);
    // SAFETY: within that memory. Where there are no such pages, it stays as it is.
    #[cfg(target_os = "linux")]
    unsafe {
        libc::madvise(chunk as *mut libc::c_void, CHUNK_BYTES, libc::MADV_HUGEPAGE)
    };
    Some(chunk)
}

// SAFETY: a block belongs to one list, or to whoever was given it; its class follows from the layout, which is the same
// when it is given back; and each class has the size and the alignment that are asked for.
unsafe impl GlobalAlloc for Pool {
    unsafe fn alloc(&self, layout: Layout) -> *mut u8 {
        match class_of(&layout) {
            Some((class, bytes)) => self.with_lists(|lists| lists.take(class, bytes)),
            // SAFETY: as promised by who calls this.
            None => unsafe { System.alloc(layout) },
        }
    }

    unsafe fn dealloc(&self, block: *mut u8, layout: Layout) {
        match class_of(&layout) {
            Some((class, _)) => self.with_lists(|lists| lists.give(class, block)),
            // SAFETY: it came from there.
            None => unsafe { System.dealloc(block, layout) },
        }
    }

    unsafe fn realloc(&self, block: *mut u8, layout: Layout, bytes: usize) -> *mut u8 {
        // SAFETY: who calls this promises that the size can be, and the alignment was before.
        let wanted = unsafe { Layout::from_size_align_unchecked(bytes, layout.align()) };
        match (class_of(&layout), class_of(&wanted)) {
            (Some(is), Some(wanted)) if is == wanted => block,
            // SAFETY: it came from there, and goes on there.
            (None, None) => unsafe { System.realloc(block, layout, bytes) },
            // SAFETY: the two are apart, and both have so many bytes.
            _ => unsafe {
                let new = self.alloc(wanted);
                if !new.is_null() {
                    copy_nonoverlapping(block, new, bytes.min(layout.size()));
                    self.dealloc(block, layout);
                }
                new
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_class_has_room_for_what_is_in_it() {
        let mut last = (0, 0);
        for bytes in 1..=BLOCK_BYTES_MAX {
            let (number, room) = class(bytes);
            assert!(room >= bytes && number < LISTS);
            assert!(room <= LINE_BYTES || room.is_multiple_of(LINE_BYTES));
            assert!((number, room) == last || (number == last.0 + 1 && room > last.1));
            last = (number, room);
        }
    }

    #[test]
    fn blocks_do_not_overlap_and_keep_their_bytes() {
        let (pool, mut blocks) = (Pool::new(), Vec::new());
        for round in 0..20_000_usize {
            let bytes = 1 + (round * 7_919) % if round.is_multiple_of(50) { 3 << 20 } else { 3_000 };
            let layout = Layout::from_size_align(bytes, [1, 8, 16, 64, 128, 4096][round % 6]).unwrap();
            let mark = u8::try_from(round % 251).unwrap();
            // SAFETY: each block is written within its size, and given back once with its layout.
            unsafe {
                let block = pool.alloc(layout);
                assert!((block as usize).is_multiple_of(layout.align()));
                block.write_bytes(mark, bytes);
                blocks.push((block, layout, mark));
                if round % 3 > 0 {
                    let (block, layout, mark) = blocks.swap_remove((round * 31) % blocks.len());
                    let bytes = 1 + layout.size() * (round % 5) / 2;
                    let moved = pool.realloc(block, layout, bytes);
                    let kept = std::slice::from_raw_parts(moved, bytes.min(layout.size()));
                    assert!(kept.iter().all(|byte| *byte == mark));
                    pool.dealloc(moved, Layout::from_size_align(bytes, layout.align()).unwrap());
                }
            }
        }
    }
}

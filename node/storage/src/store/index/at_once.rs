//! Reads of redb's file that are given up where they would have to wait for the disk.
//!
//! Only redb knows which pages a read needs, one after the other, and it takes any error of its file for the end of it.
//! So the read of a page that is not at hand does not return: it unwinds to where the read of the record began. A reader
//! in redb has changed nothing by then, and holds no lock that this would poison.

use std::cell::Cell;
use std::panic::resume_unwind;

use holdfast_core::sometimes;

use super::base::guarded;

thread_local! {
    static IS_WANTED: Cell<bool> = const { Cell::new(false) };
}

/// `None`: it would have had to wait, or has met something wrong. A read that may wait deals with both.
pub(in crate::store) fn attempt<T, E>(read: impl FnOnce() -> Result<T, E>) -> Option<T> {
    IS_WANTED.set(true);
    let done = guarded(read);
    IS_WANTED.set(false);
    done.ok()?.ok()
}

/// Whether this thread is within an attempt.
pub(in crate::store) fn is_wanted() -> bool {
    IS_WANTED.get()
}

/// Ends the attempt. No panic hook hears of it.
pub(in crate::store) fn give_up() -> ! {
    sometimes!("a read that would wait for the disk is given up, and begun again where it may");
    resume_unwind(Box::new("the read would block"))
}

//! The next page of a listing, read on another thread while the last one is merged, sent and looked at.
//!
//! Only for a listing that has asked for a page just where the one before ended: most end after one, and where a node
//! holds some partitions only, the next begins elsewhere. A page that was read ahead is as good as one read now unless a
//! key within it was written since; the writer notes that before it answers.

use std::collections::VecDeque;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use parking_lot::Mutex;

use super::scan::{self, ScanPage, Span};
use crate::store::error::StoreError;
use crate::store::shared::Shared;

/// Listings that are followed at a time. Each may keep a page in memory, until others take its place.
const LISTINGS_MAX: Limit = Limit::new("listings read ahead", 4, 1);

/// The pages that may be asked for next, the oldest first.
#[derive(Default)]
pub(in crate::store) struct Expected(Mutex<VecDeque<Arc<Next>>>);

/// One of them.
pub(in crate::store) struct Next {
    span: Span,
    /// The lowest key from its start on that was written since it is expected.
    written: Mutex<Option<Bytes>>,
    /// Locked while it is read.
    page: Mutex<State>,
}

enum State {
    Unread,
    Read(ScanPage),
    /// It was asked for.
    Taken,
}

impl Expected {
    /// Readers are about to find something else for this key. Under the lock of what is published.
    pub(in crate::store) fn on_written(&self, key: &[u8]) {
        for next in self.0.lock().iter().filter(|next| *key >= next.span.start[..]) {
            let mut written = next.written.lock();
            if written.as_ref().is_none_or(|lowest| *key < lowest[..]) {
                *written = Some(Bytes::copy_from_slice(key));
            }
        }
    }

    fn find(&self, span: &Span) -> Option<Arc<Next>> {
        self.0.lock().iter().find(|next| next.span == *span).cloned()
    }

    fn replace(&self, old: Option<&Arc<Next>>, span: Option<Span>) -> Option<Arc<Next>> {
        let new = span
            .map(|span| Arc::new(Next { span, written: Mutex::default(), page: Mutex::new(State::Unread) }));
        let mut all = self.0.lock();
        all.retain(|next| old.is_none_or(|old| !Arc::ptr_eq(next, old)));
        all.extend(new.clone());
        if all.len() > LISTINGS_MAX.get() {
            // Nobody will tell it of writes any more.
            all.pop_front().inspect(|oldest| *oldest.written.lock() = Some(Bytes::new()));
        }
        new
    }
}

impl Next {
    /// Reads it, unless it was asked for already. Errors are for whoever asks.
    pub(in crate::store) fn read(&self, shared: &Shared) {
        let mut state = self.page.lock();
        if matches!(*state, State::Unread)
            && let Ok(page) = scan::page(shared, &self.span)
        {
            *state = State::Read(page);
        }
    }

    /// Waits for it, where it is being read.
    fn take(&self) -> Option<ScanPage> {
        let State::Read(page) = std::mem::replace(&mut *self.page.lock(), State::Taken) else { return None };
        let is_behind = |written: &Bytes| self.span.after(&page).is_some_and(|next| *written >= next.start);
        let is_good = self.written.lock().as_ref().is_none_or(is_behind);
        sometimes!(is_good, "a page of a listing was read ahead");
        is_good.then_some(page)
    }
}

/// A page as it is now, and what should be read ahead for its listing.
pub(in crate::store) fn page(
    shared: &Shared,
    span: &Span,
) -> Result<(ScanPage, Option<Arc<Next>>), StoreError> {
    let expected = shared.expected.find(span);
    let page = match expected.as_ref().and_then(|expected| expected.take()) {
        Some(page) => page,
        None => scan::page(shared, span)?,
    };
    let next = shared.expected.replace(expected.as_ref(), span.after(&page));
    Ok((page, next.filter(|_| expected.is_some())))
}

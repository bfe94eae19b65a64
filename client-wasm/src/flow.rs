//! The queue of [`holdfast_core::client::Flow`], for TypeScript.

use alloc::vec::Vec;

use holdfast_core::client::{Ticket, Transfer};
use wasm_bindgen::prelude::*;

use crate::Core;

/// More than any request or answer holds. It keeps sums of JavaScript's numbers from overflowing.
const BYTES_MAX: u64 = 1 << 32;

#[wasm_bindgen]
impl Core {
    /// Queues a request and returns its ticket. `bytes`: of its body, or for a download of its answer (0: not known).
    pub fn enqueue(&mut self, download: bool, bytes: f64, now: f64) -> u32 {
        let bytes = (bytes as u64).min(BYTES_MAX);
        let transfer = if download { Transfer::Down(bytes) } else { Transfer::Up(bytes) };
        self.calls.router.flow().enqueue(transfer, now as u64).0
    }

    /// The tickets that may start now. To be called after each enqueue, release and answer.
    pub fn admitted(&mut self, now: f64) -> Vec<u32> {
        core::iter::from_fn(|| self.calls.router.flow().admit(now as u64)).map(|ticket| ticket.0).collect()
    }

    /// Ends a request, queued or running. `bytes`: its payload if a node answered, else negative.
    pub fn release(&mut self, ticket: u32, bytes: f64, now: f64) {
        let moved = (bytes >= 0.0).then_some((bytes as u64).min(BYTES_MAX));
        self.calls.router.flow().release(Ticket(ticket), moved, now as u64);
    }
}

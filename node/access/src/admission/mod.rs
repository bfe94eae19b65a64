//! Admission: what each account may hold of a node's memory, request slots and rate.
//!
//! The rule is [`holdfast_core::admission`]. A request beyond its account's share waits. The waiting requests are a budget
//! of their own, so the queue is bounded and shared by the same rule.

mod budget;
mod charge;
pub mod limiter;

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::limit::Limit;
use holdfast_core::memory::Memory;
use node_env::counted::Moved;
use tokio::time::Instant;

pub use budget::Budget;
pub use charge::Charge;

/// Each kind of traffic has this much, so that slow readers do not block writers, nor films pictures.
const BUDGET_BYTES: Limit = Limit::new("memory budget", 512 << 20, 16 << 20);
/// Four of the largest sources.
const IMAGES_BYTES: usize = 256 << 20;
const SMALL_UPLOADS_BYTES: Limit = Limit::new("small uploads budget", 64 << 20, 16 << 20);
/// A user's fifth of it holds about 1,400 reads, and fewer bodies than fill the window of one HTTP/2 connection.
const QUEUE_BYTES: usize = 64 << 20;
/// A request that arrived in time may wait this long beyond the expiry of its token or URL.
const EXPIRY_GRACE: Duration = Duration::from_secs(60);

/// What a front end knows of the way that a request takes. The default does not wait.
#[derive(Clone, Debug, Default)]
pub struct Transit {
    /// How long it may wait for each of its shares.
    pub wait_max: Duration,
    /// The memory that it takes while it waits, with what its connection buffers of its body.
    pub queued_bytes: usize,
    /// Its connection's traffic, if it shares one with other requests.
    pub line: Option<Arc<Moved>>,
    /// When its credential expires.
    pub expires_at: Option<Instant>,
}

impl Transit {
    /// How long it may wait from now.
    pub fn wait(&self) -> Duration {
        let left = self.expires_at.map(|at| (at + EXPIRY_GRACE).saturating_duration_since(Instant::now()));
        left.map_or(self.wait_max, |left| left.min(self.wait_max))
    }
}

/// The memory budgets of one node.
#[derive(Clone)]
#[non_exhaustive]
pub struct Budgets {
    /// Request bodies that are read whole, with their responses.
    pub requests: Budget,
    /// Listings, and responses with objects up to 1 MiB.
    pub reads: Budget,
    /// Chunks on their way out.
    pub large_reads: Budget,
    /// The pieces of streamed bodies.
    pub uploads: Budget,
    /// Streamed bodies up to 1 MiB, when `uploads` is exhausted.
    pub small_uploads: Budget,
    /// The messages of `Streams.Put`.
    pub streams: Budget,
    /// What the S3 parser buffers: forms, documents and aws-chunks.
    pub s3: Budget,
    /// The messages of live listings.
    pub watches: Budget,
    /// The sources of pictures that are being resized.
    pub images: Budget,
    /// Requests that wait for a share, and refused bodies that are being discarded.
    pub queue: Budget,
}

impl Budgets {
    /// Where access is not enforced, every caller is trusted.
    pub fn new(is_enforced: bool) -> Self {
        Self::within(Memory::default(), is_enforced)
    }

    /// Smaller ones where memory is short. A user's fifth of each still holds the largest request of its kind.
    pub fn within(memory: Memory, is_enforced: bool) -> Self {
        let queue = Budget::new("queue", memory.scale(32 << 20, QUEUE_BYTES), is_enforced);
        let budget = |name, least_mib: usize, most| {
            Budget::new(name, memory.scale(least_mib << 20, most), is_enforced).with_queue(&queue)
        };
        Self {
            requests: budget("requests", 104, BUDGET_BYTES.get()),
            reads: budget("reads", 80, BUDGET_BYTES.get()),
            large_reads: budget("large_reads", 36, BUDGET_BYTES.get()),
            uploads: budget("uploads", 20, BUDGET_BYTES.get()),
            small_uploads: budget("small_uploads", 8, SMALL_UPLOADS_BYTES.get()),
            streams: budget("streams", 18, BUDGET_BYTES.get()),
            s3: budget("s3", 24, BUDGET_BYTES.get()),
            watches: budget("watches", 8, BUDGET_BYTES.get()),
            images: budget("images", 16, IMAGES_BYTES),
            queue,
        }
    }

    /// Each of them.
    pub fn all(&self) -> [&Budget; 10] {
        let Self {
            requests,
            reads,
            large_reads,
            uploads,
            small_uploads,
            streams,
            s3,
            watches,
            images,
            queue,
        } = self;
        [requests, reads, large_reads, uploads, small_uploads, streams, s3, watches, images, queue]
    }
}

//! Client flow control: which queued requests may start, and how long the uplink needs for those in flight.
//!
//! Requests wait in three FIFO lanes, so that a small call never queues behind bodies, nor a download behind uploads.
//! Each lane keeps about [`TARGET_MS`] of traffic in flight, measured by what it delivers.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::latency::LARGE_BODY_BYTES;

/// A smaller body fits into a few packets: it is cheap to hedge, and worth batching.
pub const SMALL_BODY_BYTES: u64 = 4 << 10;
/// How much traffic a lane keeps in flight. Above the round trip of mobile networks, far below any stall timeout.
const TARGET_MS: u64 = 1_000;
/// The window's bounds. The lower one takes 2.6 s at 200 kbit/s.
const WINDOW_BYTES: (u64, u64) = (64 << 10, 64 << 20);
/// One measurement vouches for this many times its bytes: a burst may have passed a shaper at full speed.
const GROWTH_MAX: u64 = 4;
/// Requests that may always run, so that the link is not idle while a node syncs.
const RUNNING_MIN: usize = 2;
/// Small reads that wait for a silent node leave their slots to others, up to this multiple of the limit.
const OVERDUE_FACTOR_MAX: usize = 4;
/// Headers and framing of one request.
const OVERHEAD_BYTES: u64 = 256;
/// The assumed size of an answer before any has come.
const ANSWER_BYTES_FIRST: u64 = 16 << 10;
/// An uplink that was not measured may be as slow as 128 kbit/s.
const UNMEASURED_BYTES_PER_MS: u64 = 16;
/// A lane that was idle for this long is measured again: a phone may have changed networks.
const IDLE_MS_MAX: u64 = 10_000;

/// What a request moves.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Transfer {
    /// A request body of this many bytes, possibly none, and a small answer.
    Up(u64),
    /// An answer of this many bytes; 0: not known.
    Down(u64),
}

/// A request's place in the flow, from [`Flow::enqueue`] to [`Flow::release`]. Never 0.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Ticket(pub u32);

/// The queue of one client.
#[derive(Clone, Debug)]
pub struct Flow {
    /// Small requests, uploads, downloads.
    lanes: [Lane; 3],
    running_max: usize,
    issued: u32,
    /// When a request last completed or moved.
    alive_ms: u64,
}

const UPLOADS: usize = 1;
const DOWNLOADS: usize = 2;

#[derive(Clone, Debug, Default)]
struct Lane {
    waiting: VecDeque<Request>,
    running: Vec<Request>,
    /// 0 until something was measured.
    window_bytes: u64,
    /// The sum over all completed requests.
    delivered_bytes: u64,
    /// The bytes delivered while one request ran, and the milliseconds that took.
    sample: Option<(u64, u64)>,
    /// The smoothed size of completed requests.
    usual_bytes: Option<u64>,
    released_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Request {
    ticket: Ticket,
    /// `None`: not known, until it is admitted with an estimate.
    bytes: Option<u64>,
    queued_ms: u64,
    started_ms: u64,
    /// The lane's `delivered_bytes` at its start.
    delivered_before: u64,
    /// It waits for the cluster, not for the link, so it leaves its share of the window to others.
    parked: bool,
    /// A small read whose node is silent. It uses neither the link nor a healthy node.
    overdue: bool,
}

impl Flow {
    pub(super) fn new(running_max: usize) -> Self {
        Self { lanes: Default::default(), running_max, issued: 0, alive_ms: 0 }
    }

    /// Queues a request. It may start once [`Self::admit`] has returned its ticket.
    pub fn enqueue(&mut self, transfer: Transfer, now_ms: u64) -> Ticket {
        self.issued = self.issued.checked_add(1).unwrap_or(1);
        let ticket = Ticket(self.issued);
        let lane = &mut self.lanes[transfer.lane()];
        if lane.running.is_empty() && now_ms > lane.released_ms + IDLE_MS_MAX {
            (lane.window_bytes, lane.sample, lane.usual_bytes) = (0, None, None);
        }
        let bytes = match transfer {
            Transfer::Down(0) => None,
            Transfer::Up(bytes) | Transfer::Down(bytes) => Some(bytes),
        };
        lane.waiting.push_back(Request {
            ticket,
            bytes,
            queued_ms: now_ms,
            started_ms: 0,
            delivered_before: 0,
            parked: false,
            overdue: false,
        });
        ticket
    }

    /// The next request that may start. Call it until `None` after each enqueue, release, answer and timer.
    pub fn admit(&mut self, now_ms: u64) -> Option<Ticket> {
        self.lanes.iter_mut().find_map(|lane| lane.admit(self.running_max, now_ms))
    }

    /// Ends a request, queued or running. `moved_bytes`: its payload, if a node answered.
    pub fn release(&mut self, ticket: Ticket, moved_bytes: Option<u64>, now_ms: u64) {
        for lane in &mut self.lanes {
            if let Some(at) = lane.running.iter().position(|request| request.ticket == ticket) {
                let request = lane.running.swap_remove(at);
                lane.released_ms = now_ms;
                if let Some(bytes) = moved_bytes {
                    lane.on_delivered(&request, bytes, now_ms);
                    self.alive_ms = now_ms;
                }
                return;
            }
        }
        for lane in &mut self.lanes {
            if let Some(at) = lane.waiting.iter().position(|request| request.ticket == ticket) {
                lane.waiting.remove(at);
            }
        }
    }

    /// Since when nothing has moved for a running request: time in the queue counts only while the queue stood still.
    pub(super) fn stalled_since_ms(&mut self, ticket: Ticket) -> Option<u64> {
        let queued_ms = self.running(ticket)?.queued_ms;
        Some(queued_ms.max(self.alive_ms))
    }

    /// When a request last completed or was in transit.
    pub fn alive_ms(&self) -> u64 {
        self.alive_ms
    }

    /// Bytes of some request moved.
    pub(super) fn on_moved(&mut self, at_ms: u64) {
        self.alive_ms = self.alive_ms.max(at_ms);
    }

    /// A later attempt, sent at `sent_ms`, has succeeded. The time before that says nothing of the link.
    pub(super) fn on_retried(&mut self, ticket: Ticket, sent_ms: u64) {
        for lane in &mut self.lanes {
            if let Some(request) = lane.running.iter_mut().find(|request| request.ticket == ticket) {
                (request.started_ms, request.delivered_before) = (sent_ms, lane.delivered_bytes);
            }
        }
    }

    /// This request waits for nodes that are unavailable or silent. Other keys may still be served.
    pub(super) fn park(&mut self, ticket: Ticket) {
        if let Some(request) = self.running(ticket) {
            request.parked = true;
        }
    }

    /// Whether this is a running download, and none has ended since `since_ms`.
    pub(super) fn is_stuck_download(&self, ticket: Ticket, since_ms: u64) -> bool {
        let lane = &self.lanes[DOWNLOADS];
        lane.released_ms <= since_ms && lane.running.iter().any(|request| request.ticket == ticket)
    }

    /// A read got no answer in time. If it is small, the calls behind it need not wait for its hedges.
    pub(super) fn on_overdue(&mut self, ticket: Ticket) {
        if let Some(request) = self.lanes[0].running.iter_mut().find(|request| request.ticket == ticket) {
            request.overdue = true;
        }
    }

    /// The bytes of all uploads in flight.
    pub(super) fn upload_bytes(&self) -> u64 {
        self.lanes[UPLOADS].running.iter().filter_map(|request| request.bytes).sum()
    }

    /// How long the uplink may need for this many bytes: twice what was measured.
    pub(super) fn drain_ms(&self, bytes: u64) -> u64 {
        let slowest_ms = bytes / UNMEASURED_BYTES_PER_MS;
        let Some((measured, took_ms)) = self.lanes[UPLOADS].sample else { return slowest_ms };
        let expected_ms = (2 * took_ms).saturating_mul(bytes) / measured;
        let is_covered = measured >= LARGE_BODY_BYTES || bytes <= measured * GROWTH_MAX;
        if is_covered { expected_ms } else { slowest_ms }
    }

    fn running(&mut self, ticket: Ticket) -> Option<&mut Request> {
        self.lanes.iter_mut().flat_map(|lane| &mut lane.running).find(|request| request.ticket == ticket)
    }
}

impl Transfer {
    fn lane(self) -> usize {
        match self {
            Self::Up(..SMALL_BODY_BYTES) => 0,
            Self::Up(_) => UPLOADS,
            Self::Down(_) => DOWNLOADS,
        }
    }
}

impl Lane {
    fn admit(&mut self, running_max: usize, now_ms: u64) -> Option<Ticket> {
        let next = *self.waiting.front().filter(|_| self.running.len() < OVERDUE_FACTOR_MAX * running_max)?;
        if self.running.len() >= running_max
            && self.running.iter().filter(|request| !request.overdue).count() >= running_max
        {
            return None;
        }
        let bytes = next.bytes.or(self.usual_bytes).unwrap_or(ANSWER_BYTES_FIRST);
        let active = self.running.iter().filter(|request| !request.parked);
        let (count, in_flight) = active.fold((0, bytes), |(count, sum), request| {
            (count + 1, sum + request.bytes.unwrap_or(0) + OVERHEAD_BYTES)
        });
        if count >= RUNNING_MIN && in_flight > self.window_bytes.clamp(WINDOW_BYTES.0, WINDOW_BYTES.1) {
            return None;
        }
        self.waiting.pop_front();
        let delivered_before = self.delivered_bytes;
        self.running.push(Request { bytes: Some(bytes), started_ms: now_ms, delivered_before, ..next });
        Some(next.ticket)
    }

    /// Samples the delivery rate as BBR does: everything that completed while this request ran, over its duration.
    fn on_delivered(&mut self, request: &Request, bytes: u64, now_ms: u64) {
        self.delivered_bytes += bytes + OVERHEAD_BYTES;
        self.usual_bytes = Some(self.usual_bytes.map_or(bytes, |usual| (3 * usual + bytes) / 4));
        if request.parked {
            return;
        }
        let delivered = self.delivered_bytes - request.delivered_before;
        let took_ms = now_ms.saturating_sub(request.started_ms).max(1);
        let carried = (delivered.saturating_mul(TARGET_MS) / took_ms).min(delivered * GROWTH_MAX);
        // A quick request may have had too little company to fill the link: it only ever raises the window.
        self.window_bytes = if took_ms > TARGET_MS { carried } else { self.window_bytes.max(carried) };
        if self.sample.is_none_or(|(measured, _)| delivered >= measured.min(LARGE_BODY_BYTES)) {
            self.sample = Some((delivered, took_ms));
        }
    }
}

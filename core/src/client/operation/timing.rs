//! When an attempt counts as late or dead, and when its operation times out.
//!
//! Silence has two causes: a node that hangs, and a link that is still carrying the request. Socket buffers hide the
//! difference, so an operation under flow control waits as long as the uplink may need, and has its node probed
//! meanwhile. It sends a second copy of a body only after that time, or when the probe fails while another node answers.

use alloc::vec::Vec;

use super::{Operation, number};
use crate::client::attempt::{Attempt, State};
use crate::client::effect::{Effect, Kind};
use crate::client::flow::{SMALL_BODY_BYTES, Ticket};
use crate::client::latency::LARGE_BODY_BYTES;
use crate::client::policy::COPIES_MS_MAX;
use crate::client::router::Router;

/// How often an operation doubles the time that its body may take.
const ALLOWANCE_DOUBLINGS_MAX: u32 = 10;
/// With one hung node of three, this many attempts all meet it once in 81 times.
const PROXY_ATTEMPTS_PER_DOUBLING: u32 = 4;
/// How often an operation under flow control looks at the link and at probes. A transfer that lasts longer is slow.
pub(super) const POLL_MS: u64 = 250;
/// The pause between two pieces of a slow transfer: 32 KiB at 200 kbit/s.
const GAP_MS: u64 = 1_500;
/// Slow transfers that extend a stall timeout. Without a bound, a body that always breaks off would be sent for ever.
const TRANSFERS_MAX: usize = 4;
/// Nodes give up a body that arrives more slowly.
const BYTES_PER_MS_MIN: u64 = 4;
/// The time left to a call that stalled in the queue while nodes answer: its key may be healthy.
const GRACE_MS: u64 = 2_000;

/// How an operation stands in its client's [`Flow`](crate::client::Flow).
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Admitted {
    /// Its admitted ticket.
    pub ticket: Ticket,
    /// It fails after this long without progress, in place of [`Spec::deadline_ms`](crate::client::Spec::deadline_ms).
    pub stall_ms: Option<u64>,
}

impl Admitted {
    /// When a stall timeout ends if nothing moves from now on.
    pub(super) fn deadline_ms(self, router: &mut Router, now_ms: u64) -> Option<u64> {
        let stall_ms = self.stall_ms?;
        let since_ms = router.flow().stalled_since_ms(self.ticket).unwrap_or(now_ms);
        let grace_ms = if router.has_heard_since(now_ms.saturating_sub(stall_ms)) { GRACE_MS } else { 0 };
        Some(since_ms.saturating_add(stall_ms).max(now_ms + grace_ms.min(stall_ms)))
    }
}

impl Operation {
    fn measures_stall(&self) -> bool {
        self.admitted.is_some_and(|admitted| admitted.stall_ms.is_some())
    }

    /// The clock of a stall timeout stops while bytes move.
    pub(super) fn deadline_ms(&self) -> u64 {
        if !self.measures_stall() {
            return self.spec.deadline_ms;
        }
        let transfers = self.attempts.iter().map(|attempt| attempt.moving_ms).filter(|ms| *ms >= POLL_MS);
        self.spec.deadline_ms.saturating_add(transfers.take(TRANSFERS_MAX).sum())
    }

    /// The timeout of a request sent now. Transports enforce it, so it has to cover the transfer.
    pub(super) fn request_timeout_ms(&self, router: &mut Router, now_ms: u64) -> u64 {
        let bytes = if self.measures_stall() { router.flow().upload_bytes() } else { 0 };
        (self.deadline_ms() - now_ms).saturating_add(bytes / BYTES_PER_MS_MIN)
    }

    /// Whether a body may arrive so late that the node would take it for a stray copy, unless it is marked as a retry.
    pub(super) fn may_arrive_late(&self, router: &mut Router) -> bool {
        let bytes = router.flow().upload_bytes();
        self.spec.body_bytes >= LARGE_BODY_BYTES && router.drain_ms(bytes) > COPIES_MS_MAX / 2
    }

    /// Exchanges what this operation and the others have seen of the link, and asks for probes of silent nodes.
    pub(super) fn observe_link(&mut self, router: &mut Router, now_ms: u64) {
        if self.admitted.is_none() {
            return;
        }
        for at in 0..self.attempts.len() {
            let mut attempt = self.attempts[at];
            if attempt.state != State::Pending {
                continue;
            }
            if attempt.is_slow_transfer() {
                router.on_slow_transfer(attempt.slot, attempt.moved_ms);
            }
            if self.measures_stall() && attempt.moved_ms == 0 {
                // It may be waiting for a connection that another transfer occupies.
                attempt.alive_ms = attempt.alive_ms.max(router.slow_transfer_ms(attempt.slot));
            }
            attempt.shared_bytes = attempt.shared_bytes.max(router.flow().upload_bytes());
            let moving_until = now_ms.min(attempt.alive_ms + self.uplink_ms(&attempt, router));
            attempt.moving_ms = attempt.moving_ms.max(moving_until.saturating_sub(attempt.sent_ms));
            if attempt.moving_ms >= POLL_MS && self.spec.body_bytes >= SMALL_BODY_BYTES {
                router.flow().on_moved(moving_until);
            }
            if moving_until == now_ms && now_ms >= attempt.alive_ms + router.hedge_ms(Kind::Mutation) {
                router.want_probes(attempt.slot, self.choose(router).map(|(slot, _)| slot), now_ms);
            }
            self.attempts[at] = attempt;
        }
    }

    /// A download that gets nothing over a working, idle link waits for its nodes: others may have its share of the
    /// window. On a busy or dead link it keeps it, or the whole queue would start at once.
    pub(super) fn park_silent_download(&self, router: &mut Router, now_ms: u64) {
        let (Some(Admitted { ticket, .. }), Some(oldest)) = (self.admitted, self.pending().next()) else {
            return;
        };
        let since_ms = now_ms.saturating_sub(GAP_MS);
        if oldest.alive_ms + self.allowance(oldest, router) < since_ms
            && router.has_heard_since(oldest.alive_ms)
            && !router.has_slow_transfer_since(since_ms)
            && router.flow().is_stuck_download(ticket, since_ms)
        {
            router.flow().park(ticket);
        }
    }

    /// Of two attempts that both download the answer slowly, the first is enough.
    pub(super) fn cancel_second_download(&mut self, now_ms: u64, effects: &mut Vec<Effect>) {
        if self.admitted.is_none() || self.spec.kind != Kind::Read || self.spec.body_bytes > 0 {
            return;
        }
        let mut downloads = self.attempts.iter_mut().enumerate().filter(|(_, attempt)| {
            attempt.state == State::Pending
                && attempt.is_slow_transfer()
                && now_ms < attempt.moved_ms + GAP_MS
        });
        let Some((_, first)) = downloads.next() else { return };
        for (at, second) in downloads {
            (second.state, first.late) = (State::Lost, false);
            self.wanted = (self.wanted - 1).max(1);
            effects.push(Effect::Cancel { attempt: number(at) });
        }
    }

    /// When an attempt that keeps silent until then is given up.
    pub(super) fn patience_ends(&self, attempt: &Attempt, router: &Router) -> u64 {
        let policy = router.policy();
        let patience =
            if self.is_crowded(router) { policy.hedge_ms_max } else { policy.attempt_silence_ms_max };
        let silence = attempt.alive_ms + u64::from(patience);
        // Nothing new can come of it, only the word that it had been carried out: that is waited for as long as a
        // healthy node takes, and not at all of one that was silent for long.
        let word = self.stale.map(|stale| {
            let healthy = stale.since_ms.max(attempt.alive_ms) + router.hedge_ms(self.spec.kind);
            healthy.min(router.silent_at_ms(attempt.slot, attempt.alive_ms))
        });
        word.map_or(silence, |word| word.min(silence)) + self.allowance(attempt, router)
    }

    /// When another attempt should be under way beside this one. Where hedges have become dear that is late, but never
    /// so late that the other attempt has less time than this one: a hung node must not fail operations. Progress keeps
    /// it away as ever.
    pub(super) fn late_at(&self, attempt: &Attempt, router: &Router) -> u64 {
        let late = number(self.attempts.iter().filter(|attempt| attempt.late).count());
        let wait = router.hedge_ms_of(self.spec.kind, attempt.slot, attempt.alive_ms, late);
        let has_body = self.spec.body_bytes >= SMALL_BODY_BYTES;
        let uplink_ms = if has_body { self.uplink_ms(attempt, router) } else { 0 };
        let is_transfer = attempt.is_slow_transfer() || !has_body && attempt.alive_ms > attempt.sent_ms;
        let link_ms = if is_transfer && self.admitted.is_some() { uplink_ms.max(GAP_MS) } else { uplink_ms };
        let half = self.deadline_ms().saturating_sub(attempt.alive_ms) / 2;
        let latest = if self.measures_stall() { half.max(link_ms) } else { half };
        attempt.alive_ms + wait.saturating_add(self.work_ms(router).max(link_ms)).min(latest)
    }

    /// How much longer than a small request on an idle link an attempt may be silent.
    pub(super) fn allowance(&self, attempt: &Attempt, router: &Router) -> u64 {
        self.work_ms(router).max(self.uplink_ms(attempt, router))
    }

    /// Half of it certain, half random, so that clients do not come back all at once.
    pub(super) fn backoff(&mut self, router: &Router) -> u64 {
        let policy = router.policy();
        let full =
            policy.backoff_ms_min.checked_shl(self.waits).unwrap_or(u32::MAX).min(policy.backoff_ms_max);
        self.waits = (self.waits + 1).min(16);
        let half = u64::from(full / 2);
        half + self.next_random() % (half + 1)
    }

    /// splitmix64: waits need to be spread, not unguessable.
    fn next_random(&mut self) -> u64 {
        self.random = self.random.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.random;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        z ^ (z >> 31)
    }

    /// How long the uplink may need for the attempt and all that shared the link with it.
    fn uplink_ms(&self, attempt: &Attempt, router: &Router) -> u64 {
        if router.is_unresponsive(attempt.slot, attempt.alive_ms) {
            0
        } else {
            router.drain_ms(attempt.shared_bytes)
        }
    }

    /// How much longer an attempt may take for its body, and for what is to be done with it. Twice as long after each
    /// attempt: the line may be slower than is known, and copies of the body make it slower still.
    fn work_ms(&self, router: &Router) -> u64 {
        let is_large = self.spec.body_bytes >= LARGE_BODY_BYTES;
        let sent = self.attempts.iter().filter(|attempt| attempt.state != State::Nothing).count();
        let again = if is_large { number(sent).saturating_sub(1) } else { 0 };
        // Behind a proxy, several attempts in a row may meet the same hung node.
        let is_proxied = again > 0 && router.is_proxy(self.attempts[0].slot);
        let again = if is_proxied { again / PROXY_ATTEMPTS_PER_DOUBLING } else { again };
        let doublings = again.min(ALLOWANCE_DOUBLINGS_MAX);
        (router.upload_ms(self.spec.body_bytes) << doublings).saturating_add(self.spec.work_ms)
    }
}

impl Attempt {
    /// Its bytes have moved for a while. One late answer is no transfer.
    fn is_slow_transfer(&self) -> bool {
        self.moved_ms >= self.first_moved_ms + POLL_MS
    }
}

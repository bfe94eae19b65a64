//! The evidence by which operations tell a slow link from a node that hangs.

use super::{Reach, Router, Slot};
use crate::client::flow::Flow;

impl Router {
    /// The client's queue.
    pub fn flow(&mut self) -> &mut Flow {
        &mut self.flow
    }

    /// Whether a probe could time out behind the bodies in flight, and so needs a connection of its own.
    pub fn is_uplink_busy(&self) -> bool {
        self.drain_ms(self.flow.upload_bytes()) > u64::from(self.policy.refresh_timeout_ms)
    }

    pub(in crate::client) fn drain_ms(&self, bytes: u64) -> u64 {
        self.flow.drain_ms(bytes)
    }

    pub(in crate::client) fn on_slow_transfer(&mut self, slot: Slot, moved_ms: u64) {
        let peer = &mut self.peers[slot.index()];
        peer.slow_transfer_ms = peer.slow_transfer_ms.max(moved_ms);
        self.flow.on_moved(moved_ms);
    }

    pub(in crate::client) fn slow_transfer_ms(&self, slot: Slot) -> u64 {
        self.peers[slot.index()].slow_transfer_ms
    }

    pub(in crate::client) fn has_slow_transfer_since(&self, since_ms: u64) -> bool {
        self.peers.iter().any(|peer| peer.slow_transfer_ms > since_ms)
    }

    pub(in crate::client) fn has_heard_since(&self, since_ms: u64) -> bool {
        self.refused_ms > since_ms || self.peers.iter().any(|peer| peer.heard_ms > since_ms)
    }

    /// Has a silent node probed, and another one for comparison.
    pub(in crate::client) fn want_probes(&mut self, silent: Slot, other: Option<Slot>, now_ms: u64) {
        // Behind one address a probe may reach any node.
        let Some(other) = other.filter(|other| self.url(*other) != self.url(silent)) else { return };
        for slot in [silent, other] {
            let peer = &mut self.peers[slot.index()];
            if now_ms >= peer.probe_wanted_again_ms {
                peer.probe_wanted = true;
                peer.probe_wanted_again_ms = now_ms + 2 * u64::from(self.policy.refresh_timeout_ms);
            }
        }
    }

    pub(super) fn wanted_probe(&mut self) -> Option<Slot> {
        self.slots().find(|slot| {
            core::mem::take(&mut self.peers[slot.index()].probe_wanted)
                && self.refreshing.iter().all(|(asked, _)| asked != slot)
        })
    }

    /// Whether a node has failed a probe since `since_ms` while the link carried another node's answer to one.
    pub(in crate::client) fn is_unresponsive(&self, slot: Slot, since_ms: u64) -> bool {
        let peer = &self.peers[slot.index()];
        let asked_ms = peer.probe_failed_ms.saturating_sub(self.policy.refresh_timeout_ms.into());

        peer.probe_failed_ms > since_ms.max(peer.heard_ms)
            && self.refreshed_at > asked_ms.max(peer.heard_ms)
            && !self.is_proxy(slot)
    }

    /// An address that several nodes advertise, or one that answers though none does. It may balance over the nodes, so it
    /// can take a hedge of its own request.
    pub(in crate::client) fn is_proxy(&self, slot: Slot) -> bool {
        let peer = &self.peers[slot.index()];
        let is_unnamed = peer.id.is_none() && peer.reach == Reach::Answered;
        self.peers.iter().filter(|other| other.member && (is_unnamed || other.url == peer.url)).count() > 1
    }
}

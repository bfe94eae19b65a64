//! When the topology is asked for, of which node, and what the router learns from it.

use alloc::string::String;
use alloc::vec::Vec;

use super::{Known, Peer, Reach, Router, SLOTS_MAX, Slot, Tried};
use crate::client::effect::Kind;
use crate::client::topology::{NO_NODE, Topology};
use crate::error::Invalid;
use crate::sometimes;

impl Router {
    /// Whether the topology is to be asked for now (at least `refresh_ms` old, or a suspected node is to be
    /// probed), and of which node. The caller must report its end.
    ///
    /// Before any topology came, another node is asked beside one that lets the client wait for
    /// `read_hedge_ms_first`: a browser's mutations wait for the first.
    pub fn refresh_due(&mut self, now_ms: u64, random: u64) -> Option<Slot> {
        self.forget_refreshes(now_ms);
        if let Some(slot) = self.wanted_probe() {
            self.refreshing.push((slot, now_ms));
            return Some(slot);
        }
        let is_old = now_ms >= self.refresh_at.max(self.refresh_again_at);
        let is_recent = |since: u64| now_ms < since + u64::from(self.policy.read_hedge_ms_first);
        if let Some(slot) = self.outdated_by.take_if(|_| is_old)
            && self.refreshing.iter().all(|&(asked, _)| asked != slot)
        {
            // Beside a question to one that may be silent.
            self.refreshing.push((slot, now_ms));
            return Some(slot);
        }
        if self.refreshing.iter().any(|&(_, since)| self.known.is_some() || is_recent(since)) {
            return None;
        }
        let peer = |slot: &Slot| &self.peers[slot.index()];
        let is_asked = |slot: Slot| self.refreshing.iter().any(|&(asked, _)| asked == slot);
        let due = |slot: &Slot| {
            let Peer { suspected, probe_at, .. } = *peer(slot);
            suspected && peer(slot).of_use() && probe_at <= now_ms && !is_asked(*slot)
        };
        // Each in its turn: one that lets a probe wait would else be due again before the next.
        let probe = self.slots().filter(due).min_by_key(|slot| peer(slot).probe_at);
        // Before anything is known, a node that was not asked yet is the better guess.
        let is_untried = |slot: Slot| !peer(&slot).suspected && !is_asked(slot);
        // What has been due for longer comes first: a client that calls rarely would else ask a dead node for ever, and
        // never learn where the others have gone.
        let is_first = |slot: &Slot| !is_old || peer(slot).probe_at <= self.refresh_at;
        let is_better =
            |slot: &Slot| if self.known.is_some() { is_first(slot) } else { !self.slots().any(is_untried) };
        let slot = match probe.filter(is_better) {
            Some(slot) => {
                sometimes!("a client probes a node that it suspects");
                slot
            }
            None if is_old => {
                let tried = |slot| Tried { busy: is_asked(slot), times: 0 };
                self.choose(Kind::Read, None, random, tried)?.0
            }
            None => return None,
        };
        if !self.refreshing.is_empty() {
            sometimes!("a client asks a second node for the first topology");
        }
        self.refreshing.push((slot, now_ms));
        self.on_first(slot);
        Some(slot)
    }

    /// Requests whose time is over have failed: their callers forgot them, or are about to report it.
    fn forget_refreshes(&mut self, now_ms: u64) {
        let timeout_ms = u64::from(self.policy.refresh_timeout_ms);
        while let Some(&(slot, _)) = self.refreshing.iter().find(|(_, since)| now_ms >= since + timeout_ms) {
            self.on_refresh_failed(slot, now_ms);
        }
    }

    /// `slot` answered with a topology. Errors when it is of another cluster than before: nothing changes then.
    pub fn on_topology(&mut self, slot: Slot, topology: &Topology, now_ms: u64) -> Result<(), Invalid> {
        self.end_refresh(slot);
        if self.cluster().is_some_and(|cluster| cluster != topology.cluster) {
            self.suspect(slot, now_ms);
            return Err(Invalid::new("a node at a known address belongs to another cluster now"));
        }
        self.on_heard(slot, now_ms);
        (self.refresh_at, self.refreshed_at) = (now_ms + u64::from(self.policy.refresh_ms), now_ms);
        let newer = self.layout_version().is_none_or(|version| version <= topology.layout_version);
        // A cluster made anew under the old name starts its count again: it shares no node with the old one.
        let is_anew = topology.nodes.iter().all(|node| self.slot(node.id).is_none());

        self.feature_level = self.feature_level.filter(|_| !is_anew).max(Some(topology.feature_level));
        if newer || is_anew {
            let is_direct = topology.nodes.iter().any(|node| node.url == self.url(slot));
            self.learn(topology, is_direct);
        }
        Ok(())
    }

    /// `slot` answers as if the topology were outdated. It is asked for another one soon, not each time.
    pub(in crate::client) fn on_outdated(&mut self, slot: Slot, now_ms: u64) {
        let soon = self.refreshed_at + u64::from(self.policy.probe_ms_min);
        self.refresh_at = self.refresh_at.min(soon.max(now_ms));
        self.outdated_by = Some(slot);
    }

    /// `slot` gave no topology.
    pub fn on_refresh_failed(&mut self, slot: Slot, now_ms: u64) {
        sometimes!("a node does not tell a client the topology");
        self.end_refresh(slot);
        self.suspect(slot, now_ms);
        self.peers[slot.index()].probe_failed_ms = now_ms;
        self.refresh_again_at = now_ms + u64::from(self.policy.backoff_ms_min);
    }

    fn end_refresh(&mut self, slot: Slot) {
        self.refreshing.retain(|&(asked, _)| asked != slot);
    }

    /// `is_direct`: the topology came from an address that it names, so the others can be expected to work too.
    fn learn(&mut self, topology: &Topology, is_direct: bool) {
        let reach = match (self.endpoints_only, is_direct) {
            (true, _) => Reach::Excluded,
            (false, true) => Reach::Assumed,
            (false, false) => Reach::Unverified,
        };
        if self.peers.len() + topology.nodes.len() > SLOTS_MAX {
            return;
        }
        for peer in &mut self.peers {
            peer.member = false;
        }
        let mut slots = Vec::with_capacity(topology.nodes.len());
        for node in &topology.nodes {
            // The user's address stays as given, also when its node advertises another one.
            let has_moved = |peer: &&mut Peer| peer.seed && peer.id == Some(node.id) && peer.url != node.url;
            if let Some(peer) = self.peers.iter_mut().find(has_moved) {
                (peer.id, peer.reach) = (None, Reach::Assumed);
            }
            let same_url = |peer: &Peer| peer.id.is_none() && peer.url == node.url;
            let at = self
                .peers
                .iter()
                .position(|peer| peer.id == Some(node.id))
                .or_else(|| self.peers.iter().position(same_url))
                .unwrap_or_else(|| {
                    self.peers.push(Peer::new(String::new(), false));
                    self.peers.len() - 1
                });
            let peer = &mut self.peers[at];
            peer.id = Some(node.id);
            peer.member = true;
            peer.live = node.live;
            peer.life = node.life;
            if peer.url != node.url {
                peer.url.clone_from(&node.url);
                peer.reach = reach;
                peer.suspected |= reach == Reach::Unverified;
            }
            slots.push(u16::try_from(at).expect("SLOTS_MAX is below 2^16"));
        }
        let slot_of = |&index: &u16| if index == NO_NODE { NO_NODE } else { slots[usize::from(index)] };
        self.known = Some(Known {
            cluster: topology.cluster.clone(),
            layout_version: topology.layout_version,
            replication: topology.replication,
            placement: topology.placement.iter().map(slot_of).collect(),
        });
    }
}

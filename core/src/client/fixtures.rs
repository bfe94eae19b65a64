//! What the client's tests begin with.

use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::*;
use crate::ids::{NodeId, Partition};

/// Three nodes, `http://n0` to `http://n2`; every partition has replicas 0, 1, 2 in this order. The user gave n0.
pub(super) fn router() -> Router {
    router_with(Policy::NEAR)
}

pub(super) fn router_with(policy: Policy) -> Router {
    let mut router = Router::new(["http://n0"], policy).unwrap();
    let asked = router.refresh_due(0, 0).unwrap();
    router.on_topology(asked, &topology(), 0).unwrap();
    router
}

pub(super) fn topology() -> Topology {
    let node = |n: u128| TopologyNode {
        id: NodeId(n + 1),
        url: format!("http://n{n}"),
        zone: String::new(),
        live: true,
        life: 10 * n as u64,
    };
    let placement: Vec<u8> = (0..1024).flat_map(|_| [0, 0, 0, 1, 0, 2]).collect();
    Topology::from_parts("c".into(), 1, 1024, 3, (0..3).map(node).collect(), &placement).unwrap()
}

pub(super) fn spec(kind: Kind) -> Spec {
    Spec {
        kind,
        partition: Partition::new(7).ok(),
        chunk: None,
        body_bytes: 0,
        work_ms: 0,
        deadline_ms: 10_000,
        doubtful: false,
        pinned: false,
    }
}

/// An operation, its router, and what it said last.
pub(super) struct Run {
    pub(super) router: Router,
    pub(super) operation: Operation,
    pub(super) effects: Vec<Effect>,
}

impl Run {
    pub(super) fn begin(kind: Kind) -> Self {
        Self::begin_with(router(), spec(kind), 0)
    }

    pub(super) fn begin_with(mut router: Router, spec: Spec, now_ms: u64) -> Self {
        let mut effects = Vec::new();
        // 0 sends a read to the first replica.
        let operation = Operation::begin(spec, &mut router, now_ms, 0, &mut effects);
        Self { router, operation, effects }
    }

    pub(super) fn answer(&mut self, attempt: u32, answer: &Answer, now_ms: u64) -> Vec<Effect> {
        self.effects.clear();
        self.operation.on_answer(attempt, answer, &mut self.router, now_ms, &mut self.effects);
        self.effects.clone()
    }

    pub(super) fn time(&mut self, now_ms: u64) -> Vec<Effect> {
        self.effects.clear();
        self.operation.on_time(&mut self.router, now_ms, &mut self.effects);
        self.effects.clone()
    }
}

pub(super) fn send(attempt: u32, node: u16, now_ms: u64) -> Effect {
    Effect::Send { attempt, slot: Slot(node), retry: false, timeout_ms: 10_000 - now_ms }
}

/// As a retry: an earlier attempt may still take effect.
pub(super) fn resend(attempt: u32, node: u16, now_ms: u64) -> Effect {
    Effect::Send { attempt, slot: Slot(node), retry: true, timeout_ms: 10_000 - now_ms }
}

pub(super) fn answered(attempt: u32) -> Effect {
    Effect::Done(Ending::Answer { attempt })
}

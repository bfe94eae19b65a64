//! A partition leaves two of its replicas and returns, while one of them still reads by the first layout.

use std::time::Duration;

use super::{Stage, plays};
use crate::run::Failure;
use crate::workload::key_name;

const ROUNDS: usize = 3;
/// A move that takes longer was replanned.
const MOVED_WITHIN: Duration = Duration::from_secs(5);

impl Stage<'_> {
    pub(super) fn returning_partition(mut self) -> Result<(), Failure> {
        let key = key_name(0);
        self.world.record_peer_requests();
        self.settle()?;
        let churn = self.churn_beside(&key);
        for _ in (0..ROUNDS).filter(|round| plays(&format!("return {round}"))) {
            self.leave_and_return(&key);
            self.settle()?;
        }
        self.world.wait(churn);
        Ok(())
    }

    fn leave_and_return(&mut self, key: &str) {
        let home = self.world.usual_leaders(key);
        let at = self.random.index(home.len());
        let (stale, other) = (&home[at], &home[(at + 1) % home.len()]);
        if self.random.one_in(2) {
            self.write(key);
        }
        self.world.isolate(stale, &["c0"]);
        let away = self.replicas_without(&[stale.clone(), other.clone()], home.len());
        self.world.move_key(key, &away);
        let limit = self.world.now() + MOVED_WITHIN;
        while self.world.now() < limit && self.world.usual_leaders(key).contains(other) {
            self.world.step();
        }
        // `other` is about to drop its copy. A slow peer or disk keeps it at that until the partition is back.
        let (delay, slow) = (Duration::from_millis(self.random.below(1_500)), self.random.pick(&away));
        match self.random.below(3) {
            0 => self.world.disk(other).stall(delay),
            1 => self.world.disk(&slow).stall(delay),
            _ => {}
        }
        if self.random.one_in(2) {
            self.write(key);
        } else {
            self.delete(key);
        }
        let rest = self.random.log_ms(1, 4_000);
        self.world.run_for(rest);
        if self.random.one_in(2) {
            self.world.heal(stale, other);
            self.read_at(stale, key);
        }
        // For a while `stale` and `other` hear of the move, and reach too few replicas to copy from.
        let unreachable = if self.random.one_in(3) { &away[1..] } else { &[] };
        let cuts: Vec<_> = unreachable.iter().flat_map(|node| [(node, stale), (node, other)]).collect();
        cuts.iter().for_each(|(a, b)| self.world.cut(a, b));
        self.world.move_key(key, &home);
        self.world.run_for(self.random.log_ms(1, 500));
        self.world.rejoin(stale);
        for node in &home {
            self.read_at(node, key);
        }
        if !cuts.is_empty() {
            self.world.run_for(MOVED_WITHIN);
        }
        cuts.iter().for_each(|(a, b)| self.world.heal(a, b));
        self.world.redeliver_peer_requests();
    }

    /// `count` nodes, with those of `avoided` only where the others are too few.
    pub(super) fn replicas_without(&self, avoided: &[String], count: usize) -> Vec<String> {
        let mut nodes = self.world.nodes();
        nodes.sort_by_key(|node| avoided.contains(node));
        nodes.truncate(count);
        nodes
    }
}

//! Requests whose clients, or whose nodes, hear less of them than happens: one waits at a node that hangs while its
//! retry is refused, one happens after its client's time, and the answers to others are lost on their way.

use std::time::Duration;

use holdfast::Condition;
use holdfast_core::history::HISTORY_ENTRIES_MAX;
use tokio::time::Instant;

use super::{FROZEN_WITHIN, PATIENCE, Stage, plays};
use crate::client::{Course, SimClient};
use crate::run::Failure;
use crate::workload::{key_name, keys};

/// A retry follows so soon.
const AGAIN_AFTER: Duration = Duration::from_millis(20);
/// A request waits at a node that hangs until all else is done.
const WAITS: Duration = Duration::from_secs(30);
/// Where clients have time for more, nodes suspect each other as well.
const SLOW_MAX: Duration = Duration::from_millis(180);
/// Batches of each client, one after the other.
const LATE_BATCHES: usize = 4;
/// A node's, when nothing of a batch ends.
const BATCH_PATIENCE: Duration = Duration::from_secs(2);
/// Puts after which a key does not remember an earlier one.
const FORGOTTEN_AFTER: usize = HISTORY_ENTRIES_MAX + 4;

impl Stage<'_> {
    /// Puts that need an empty place wait at a node that hangs, and their retries are refused elsewhere. When the node
    /// goes on, the place is empty: they may not take effect any more.
    pub(super) fn refused_elsewhere(mut self) -> Result<(), Failure> {
        let (key, node) = (key_name(0), self.node());
        let others = self.others(&node);
        let name = key.clone();
        self.world.call("c0", move |client| async move {
            let begun = Instant::now();
            while begun.elapsed() < PATIENCE && client.put(&name, Condition::Always, 0).await.is_err() {}
        });
        self.world.freeze(&node);
        let start = |client: String| {
            let mut random = self.random.fork(&format!("{client} is refused"));
            let course = Course::twice(&node, &random.pick(&others), AGAIN_AFTER, WAITS);
            let (key, by_http) = (key.clone(), random.one_in(2));
            self.world.spawn(&client, move |client| async move {
                if by_http {
                    client.put_http(&key, Condition::IfAbsent, 0, course).await;
                } else {
                    client.put_plain(&key, Condition::IfAbsent, 0, course).await;
                }
            })
        };
        let jobs: Vec<_> = self.plan.client_names().into_iter().map(start).collect();
        self.world.run_for(FROZEN_WITHIN + self.messages());
        self.world.call("c0", move |client| async move {
            let begun = Instant::now();
            while begun.elapsed() < PATIENCE && client.delete(&key, Condition::Always).await.is_err() {}
        });
        self.world.thaw(&node);
        for job in jobs {
            self.world.wait(job);
        }
        Ok(())
    }

    /// A leader reaches the others so slowly that the time of clients in a hurry is over before anybody knows what
    /// becomes of their batches, and then it happens.
    pub(super) fn happens_late(self) -> Result<(), Failure> {
        let key = key_name(0);
        let Some(leader) = self.world.usual_leader(&key) else { return Ok(()) };
        let others = self.others(&leader);
        let by = Duration::from_millis(self.plan.timeout_ms / 2).min(SLOW_MAX);
        others.iter().for_each(|other| self.world.slow_down(&leader, other, by));
        let start = |client: String| {
            let puts = [(key.clone(), Condition::Always)];
            self.world.spawn(&client, move |client| async move {
                for number in 0..LATE_BATCHES {
                    if plays(&format!("batch {number} of {}", client.name())) {
                        client.put_many(&puts, 0).await;
                    }
                }
            })
        };
        let jobs: Vec<_> = self.plan.client_names().into_iter().map(start).collect();
        for job in jobs {
            self.world.wait(job);
        }
        others.iter().for_each(|other| self.world.slow_down(&leader, other, Duration::ZERO));
        Ok(())
    }

    /// All but a leader hang until it has no patience with a batch any more and says that nobody knows; then it
    /// happens.
    pub(super) fn given_up_and_happens(&mut self) {
        let keys = keys(self.plan.keys.min(2));
        let Some(leader) = self.world.usual_leader(&keys[0]) else { return };
        let others = self.others(&leader);
        others.iter().for_each(|other| self.world.freeze(other));
        let puts: Vec<_> = keys.iter().map(|key| (key.clone(), Condition::Always)).collect();
        let batch = self.world.spawn("c0", move |client| async move { client.put_many(&puts, 0).await });
        self.world.run_for(BATCH_PATIENCE + self.messages());
        for other in &others {
            self.world.thaw(other);
        }
        self.world.wait(batch);
        self.world.call("c0", move |client| async move { client.get_many(&keys).await });
    }

    /// A put is carried out, its answer is lost, and the key forgets it before its client asks another node: the client
    /// may not begin anew then, as if it had not happened.
    pub(super) fn answered_to_nobody(self) -> Result<(), Failure> {
        let key = key_name(0);
        let order = self.world.usual_leaders(&key);
        let [leader, other, ..] = order.as_slice() else { return Ok(()) };
        // The last one is a page in a browser, perhaps: that asks another node late.
        let Some(client) = self.plan.client_names().pop().filter(|_| self.is_patient()) else {
            return Ok(());
        };
        self.world.cut_one_way(leader, &client);
        let name = key.clone();
        let unanswered = self.world.spawn(&client, move |client| async move {
            // Whatever it is told: the history is checked.
            let _ = client.put(&name, Condition::Always, 0).await;
        });
        self.world.run_for(self.messages() / 3);
        let other = other.clone();
        let forgotten = self.world.spawn(&client, move |client| async move {
            let _ = client.get_through(&client.only(&other), &key).await;
            forget(&client, &key, &other).await;
        });
        self.world.wait(unanswered);
        self.world.wait(forgotten);
        self.world.heal_one_way(leader, &client);
        Ok(())
    }

    /// A put is passed on, carried out, and forgotten by its key before the node that passed it on, which has no
    /// answer, asks another one: it may not say then that nothing happened.
    pub(super) fn forgotten_on_its_way(self) -> Result<(), Failure> {
        let key = key_name(0);
        let order = self.world.usual_leaders(&key);
        let [leader, between, third, ..] = order.as_slice() else { return Ok(()) };
        let clients = self.plan.client_names();
        self.world.cut_one_way(leader, between);
        let (name, node) = (key.clone(), between.clone());
        let passed_on = self.world.spawn(&clients[clients.len() - 1], move |client| async move {
            client.put_plain(&name, Condition::Always, 0, Course::once(&node, PATIENCE)).await;
        });
        self.world.run_for(self.messages() / 3);
        let node = third.clone();
        let others = self.world.spawn("c0", move |client| async move {
            forget(&client, &key, &node).await;
        });
        self.world.wait(passed_on);
        self.world.wait(others);
        self.world.heal_one_way(leader, between);
        Ok(())
    }
}

/// So many puts through the node that the key does not remember those before.
async fn forget(client: &SimClient, key: &str, node: &str) {
    let one = |_| client.put_plain(key, Condition::Always, 0, Course::once(node, PATIENCE));
    let numbers = (0..FORGOTTEN_AFTER).filter(|number| plays(&format!("put {number} to forget by")));
    futures_util::future::join_all(numbers.map(one)).await;
}

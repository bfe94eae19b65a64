//! Nodes that go without a word: killed, or frozen with requests in their hands.

use std::time::Duration;

use holdfast::Condition;
use holdfast_core::client::Policy;
use tokio::time::{Instant, sleep};

use super::{
    FAR_LONGER, FROZEN_WITHIN, KILLED_WITHIN, Kinds, Load, OPS, PATIENCE, Size, Stage, Took, not_prompt,
    plays,
};
use crate::client::Course;
use crate::run::Failure;
use crate::workload::{key_name, keys};

/// Operations begin within this time, and the node goes early in it.
const LOAD: Duration = Duration::from_millis(200);
const GOES_AFTER: Duration = Duration::from_millis(20);
/// A line that makes clients ask a second node.
const SLOW: Duration = Duration::from_millis(120);
/// A put that was passed on to a node that hangs: until it is suspected, and once more where it is passed on to another
/// node then that does not know it yet; and a tenth for who takes over.
const PASSED_ON_WITHIN: Duration = Duration::from_millis(550);
/// What was with a frozen node is carried out soon after it goes on.
const CARRIED_OUT: Duration = Duration::from_millis(300);
/// Most puts of one client, one after the other; and those that it makes at the same time.
const ONE_BY_ONE_MAX: usize = 40;
const AT_ONCE: usize = 60;
/// Keys that are changed meanwhile.
const CHANGED_MAX: usize = 5;
/// Puts of a hidden page, one after the other; and how many of the last ones may not all fail.
const HIDDEN_PUTS: usize = 24;
const HIDDEN_LAST: usize = 6;

impl Stage<'_> {
    /// Two nodes, one after the other, each back soon: the second had to take over from the first, perhaps.
    pub(super) fn killed(mut self) -> Result<(), Failure> {
        let mut node = self.node_of_interest();
        for _ in 0..2 {
            let mut load = self.some_load(LOAD);
            let others = self.others(&node);
            load.extend(self.one_by_one(&others, LOAD, PATIENCE));
            self.world.run_for(GOES_AFTER);
            self.world.kill(&node);
            let down = self.random.log_ms(1, 120);
            self.world.run_for(down);
            self.world.restart(&node);
            let within = KILLED_WITHIN + self.messages_under_some_load();
            self.ended(load, LOAD, within, &format!("after {node} is killed in a healthy cluster"))?;
            node = self.random.pick(&others);
        }
        Ok(())
    }

    /// Nothing touches the key again, so only the nodes' own scan can find its event.
    pub(super) fn last_event(self) -> Result<(), Failure> {
        self.world.call("c0", async |client| drop(client.put("last", Condition::Always, 0).await));
        self.world.nodes().iter().for_each(|node| self.world.power_loss(node));
        self.world.nodes().iter().for_each(|node| self.world.restart(node));
        Ok(())
    }

    /// Puts of one key by clients of another make, each through one of these nodes, which pass them on.
    fn one_by_one(&mut self, through: &[String], lasts: Duration, limit: Duration) -> Load {
        let clients = self.plan.client_names();
        let start = |client: String| {
            let mut random = self.random.fork(&format!("{client} through {through:?}"));
            let (other, key) = (random.pick(through), key_name(0));
            let (name, usual) = (self.numbered(&format!("puts of {client}")), self.messages() / 3);
            let job = self.world.spawn(&client, move |client| async move {
                let (mut took, start) = (Vec::new(), Instant::now());
                for number in (0..ONE_BY_ONE_MAX).take_while(|_| start.elapsed() < lasts) {
                    if !plays(&format!("{name}: {number}")) {
                        // The next ones stay where they were, about.
                        sleep(usual).await;
                        continue;
                    }
                    let (began, course) = (Instant::now(), Course::once(&other, limit));
                    client.put_plain(&key, Condition::Always, 0, course).await;
                    let what = format!("a put of {key} by {} through {other}", client.name());
                    took.push(Took::new(what, began, Ok(())));
                }
                took
            });
            (client, job)
        };
        clients.into_iter().map(start).collect()
    }

    /// So many puts of one key by clients of another make that it soon does not remember those that went astray.
    fn all_at_once(&mut self, lasts: Duration) -> Load {
        let lasts_ms = u64::try_from(lasts.as_millis()).expect("short");
        let nodes = self.world.nodes();
        let start = |client: String| {
            let random = self.random.fork(&format!("{client}, all at once"));
            let nodes = nodes.clone();
            let job = self.world.spawn(&client, move |client| async move {
                let one = |number: usize| {
                    let (client, mut random) = (client.clone(), random.fork(&format!("put {number}")));
                    let course = Course::once(&random.pick(&nodes), PATIENCE);
                    async move {
                        sleep(Duration::from_millis(random.below(lasts_ms))).await;
                        let began = Instant::now();
                        client.put_plain(&key_name(0), Condition::Always, 0, course).await;
                        Took::new(format!("a put by {}", client.name()), began, Ok(()))
                    }
                };
                let is_played = |number: &usize| plays(&format!("{}, all at once: {number}", client.name()));
                futures_util::future::join_all((0..AT_ONCE).filter(is_played).map(one)).await
            });
            (client, job)
        };
        self.plan.client_names().into_iter().map(start).collect()
    }

    /// A node hangs; clients' other lines are slow, perhaps, so that they ask it too although another one answers.
    pub(super) fn frozen(mut self) -> Result<(), Failure> {
        // What clients do there, pages do not: with them, more often the other acts, which they are part of.
        let one_in = if self.plan.browsers == 0 { 2 } else { 4 };
        if self.random.fork("a leader hangs").one_in(one_in) {
            return self.hung_leader();
        }
        let node = self.node_of_interest();
        if self.random.one_in(2) {
            let load = self.all_at_once(2 * LOAD);
            self.world.run_for(GOES_AFTER);
            self.world.freeze(&node);
            let within = PATIENCE + FROZEN_WITHIN + self.messages_under_some_load();
            self.ended(load, 2 * LOAD, within, &format!("after {node} hangs under load"))?;
            self.goes_on_when_all_is_changed(&node, true);
            return Ok(());
        }
        let is_slow = self.random.one_in(2);
        if is_slow {
            self.slow_clients(&node, SLOW);
        }
        let load = self.some_load(LOAD);
        self.world.run_for(GOES_AFTER);
        self.world.freeze(&node);
        // Where hedges have become dear a client waits that long itself, and whom it asks then may not know the node.
        let mut within = FROZEN_WITHIN + PASSED_ON_WITHIN + self.messages_under_some_load();
        if self.random.one_in(2) {
            // And one that has passed requests on to it is gone for a moment: whoever asked it knows nothing.
            let others = self.others(&node);
            let (other, after) = (self.random.pick(&others), self.random.log_ms(1, 60));
            self.world.run_for(after);
            self.world.kill(&other);
            self.world.restart(&other);
            within += KILLED_WITHIN;
        }
        if is_slow {
            within += 6 * SLOW;
        }
        if self.plan.browsers > 0 {
            within += FAR_LONGER;
        }
        self.ended(load, LOAD, within, &format!("after {node} hangs in a healthy cluster"))?;
        if is_slow {
            self.slow_clients(&node, Duration::ZERO);
        }
        self.goes_on_when_all_is_changed(&node, true);
        Ok(())
    }

    /// The usual leader hangs: who has passed puts on to it takes over as soon as it is suspected.
    fn hung_leader(mut self) -> Result<(), Failure> {
        let key = key_name(0);
        let Some(node) = self.world.usual_leader(&key) else { return Ok(()) };
        // All replicas hear from it: one that was away when it took the lead would leave it that for another tenth, as
        // if it had only just begun.
        self.world
            .call("c0", move |client| async move { drop(client.put(&key, Condition::Always, 0).await) });
        self.world.run_for(self.messages());
        let mut through = self.others(&node);
        if self.random.one_in(2) {
            // All through one: those that it passes them on to then do not know yet that the leader hangs.
            through = vec![self.random.pick(&through)];
        }
        let load = self.one_by_one(&through, LOAD, PATIENCE);
        self.world.run_for(GOES_AFTER);
        self.world.freeze(&node);
        let within = PASSED_ON_WITHIN + self.messages();
        self.ended(load, LOAD, within, &format!("after {node} hangs with what was passed on to it"))?;
        self.goes_on_when_all_is_changed(&node, true);
        Ok(())
    }

    /// The usual leader hangs, and a page in a hurry is hidden: its timers come when its time is over, too late
    /// for a second node. It must find one that answers all the same.
    pub(super) fn frozen_for_a_hidden_page(self) -> Result<(), Failure> {
        let key = key_name(0);
        let Some(node) = self.world.usual_leader(&key) else { return Ok(()) };
        if self.plan.browsers == 0 {
            return Ok(());
        }
        let page = self.plan.client_names().pop().expect("there are clients");
        self.world.freeze(&node);
        // The other nodes know it.
        self.world.run_for(FROZEN_WITHIN);
        let failed = self.world.call(&page, move |client| async move {
            client.hide();
            // One after the other, until so many as count are answered.
            let (mut answered, mut failed) = (0, 0);
            for _ in 0..HIDDEN_PUTS {
                match client.put(&key, Condition::Always, 100).await {
                    Ok(_) => (answered, failed) = (answered + 1, 0),
                    Err(_) => (answered, failed) = (0, failed + 1),
                }
                if answered == HIDDEN_LAST {
                    break;
                }
            }
            failed
        });
        if failed >= HIDDEN_LAST {
            let why = format!(
                "the last {failed} puts by {page}, which is hidden, fail, although only {node} hangs"
            );
            return not_prompt(why);
        }
        self.world.thaw(&node);
        Ok(())
    }

    /// A node hangs with clients' requests until they give them up, and nobody else can answer so long.
    pub(super) fn hung_while_nobody_answers(&mut self) -> Result<(), Failure> {
        let silence = Duration::from_millis(u64::from(Policy::NEAR.attempt_silence_ms_max));
        if Duration::from_millis(self.plan.timeout_ms) < 2 * silence {
            return Ok(());
        }
        let (node, gone) = (self.node(), self.random.one_in(2));
        // When the others cannot even be connected to, the request at the node is the only one under way.
        let down = self.random.one_in(2);
        let keys = self.plan.keys.min(CHANGED_MAX);
        if gone {
            self.change_all(true);
        }
        self.world.freeze(&node);
        self.others_away(&node, down, true);
        let kinds = if gone { Kinds::OfNothing } else { Kinds::Usual };
        let size = Size { ops: OPS, keys, kinds };
        let load = self.load(LOAD, size);
        self.world.run_for(LOAD + self.messages());
        // Nor does it hear that they were given up.
        for client in self.plan.client_names() {
            self.world.cut_one_way(&client, &node);
        }
        // So long, perhaps, that what was lost on a connection would be sent again only long after.
        let longer = if !down && self.random.one_in(2) { 3_300 } else { 0 };
        let apart = silence + LOAD + Duration::from_millis(longer + self.random.below(400));
        self.world.run_for(apart);
        self.others_away(&node, down, false);
        let mut within = apart + LOAD + FROZEN_WITHIN + FAR_LONGER + 2 * self.messages_under(size);
        if self.plan.browsers > 0 {
            within += FAR_LONGER;
        }
        let although =
            format!("after {node} hangs and nobody else could answer for {} ms", apart.as_millis());
        self.ended(load, LOAD, within, &although)?;
        self.goes_on_when_all_is_changed(&node, !gone);
        self.world.rejoin(&node);
        Ok(())
    }

    /// The other nodes are down, or do not reach each other; or not any more.
    fn others_away(&mut self, node: &str, down: bool, away: bool) {
        let others = self.others(node);
        if down {
            self.world.supervise(!away);
        }
        for (number, a) in others.iter().enumerate() {
            match (down, away) {
                (true, true) => self.world.kill(a),
                (true, false) => self.world.restart(a),
                (false, _) => {
                    for b in &others[number + 1..] {
                        if away {
                            self.world.cut(a, b);
                        } else {
                            self.world.heal(a, b);
                        }
                    }
                }
            }
        }
    }

    fn slow_clients(&mut self, node: &str, by: Duration) {
        for client in self.plan.client_names() {
            for other in self.world.nodes().iter().filter(|other| *other != node) {
                self.world.slow_down(&client, other, by);
            }
        }
    }

    /// The node goes on when all objects are gone, or there again, that had refused what it was asked: now what it
    /// carries out late finds what it needs.
    pub(super) fn goes_on_when_all_is_changed(&mut self, node: &str, gone: bool) {
        self.change_all(gone);
        self.world.thaw(node);
        self.world.run_for(CARRIED_OUT);
    }

    pub(super) fn change_all(&mut self, gone: bool) {
        if !self.is_patient() {
            return;
        }
        let (mut keys, name) = (keys(self.plan.keys.min(CHANGED_MAX)), self.numbered("changes"));
        keys.retain(|key| plays(&format!("{name}: {key}")));
        self.world.call("c0", move |client| async move {
            for key in keys {
                let _ = match gone {
                    true => client.delete(&key, Condition::Always).await.map(drop),
                    false => client.put(&key, Condition::Always, 0).await.map(drop),
                };
            }
        });
    }
}

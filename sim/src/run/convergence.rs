//! What must hold of an idle, healed cluster: equal replicas, and no leaked work, memory or space.

use std::time::Duration;

use holdfast::Condition;
use holdfast_core::term::Term;
use tokio::time::Instant;

use super::{Failure, Run, SWEPT_WITHIN};
use crate::availability::SETTLES_WITHIN;
use crate::cluster_node::Door;
use crate::excuses::{Check, Deadline, Excuse};
use crate::finale::LastAct;
use crate::played::plays;
use crate::troubles::{self, Span};
use crate::workload::{PlannedOp, key_name};

/// Without a fault, every replica gets each write without anti-entropy.
const REPLICATED_WITHIN: Duration = Duration::from_secs(3);
/// Nodes compare what they hold every 30 s.
const EQUAL_WITHIN: Duration = Duration::from_secs(100);
/// An operation lives as long as its deadline says, a minute at most.
const AT_REST_WITHIN: Duration = Duration::from_secs(70);
/// Where a client has vanished in the middle of a plain `PUT`, nodes go on with it for so long, and keep its bytes
/// after that for as long as any others.
const GIVEN_UP_WITHIN: Duration = Duration::from_secs(600);

impl Run<'_> {
    /// Nobody asks for anything any more: soon no node has anything under way. What is never given back runs out some
    /// day.
    pub(super) fn at_rest(&mut self) -> Result<(), Failure> {
        let nodes = self.world.serving_nodes();
        let job = self.world.spawn("c0", move |client| async move {
            for node in nodes {
                let rests = |status: holdfast::ClusterStatus| status.operations + status.repairs == 0;
                while !client.status_of(&node).await.is_ok_and(rests) {
                    tokio::time::sleep(Duration::from_millis(500)).await;
                }
            }
        });
        if self.world.drive_until(self.world.now() + AT_REST_WITHIN, || job.is_done()) {
            return Ok(());
        }
        let why = format!(
            "some node still has operations or repairs under way {} s after the last",
            AT_REST_WITHIN.as_secs()
        );
        Err(Failure::new("not at rest", why))
    }

    /// A memory budget without requests holds nothing.
    pub(super) fn budgets_are_free(&mut self) -> Result<(), Failure> {
        let limit = self.world.now() + GIVEN_UP_WITHIN;
        while let Some(held) = self.world.doors().iter().find_map(Door::held_budget) {
            if self.world.now() > limit {
                return Err(Failure::of_oracle("budgets", format!("{held} without a request")));
            }
            self.world.run_for(Duration::from_secs(1));
        }
        Ok(())
    }

    /// Nobody reads or writes: what a replica has missed comes all the same.
    pub(super) fn replicas_are_equal(&mut self) -> Result<(), Failure> {
        let since = self.times.safety.max(self.world.now().saturating_sub(EQUAL_WITHIN));
        self.await_equal_replicas(Span::since(since))
    }

    /// Once the replicas are equal, a new write reaches all of them without anti-entropy.
    pub(super) fn next_write_is_replicated(&mut self) -> Result<(), Failure> {
        if !self.world.must_serve() || !plays("healing: a write for all replicas".to_owned()) {
            return Ok(());
        }
        let (first_term, replicated) = self.write_to_all();
        if replicated.is_ok() {
            return Ok(());
        }
        // A replica that has promised a lost candidate's term refuses one write, and so makes the leader begin a new term.
        let (second_term, again) = self.write_to_all();
        if first_term.zip(second_term).is_some_and(|(first, second)| first != second) {
            again
        } else {
            replicated
        }
    }

    /// Returns the term of the write, and whether every replica has it soon.
    fn write_to_all(&mut self) -> (Option<Term>, Result<(), Failure>) {
        let began = self.world.now();
        let written =
            self.world.call("c0", async |client| client.put(&key_name(0), Condition::Always, 0).await);
        let replicated = self.await_equal_replicas(Span::since(began).with_lead(SETTLES_WITHIN));
        (written.ok().map(|version| version.0.term), replicated)
    }

    /// A fault during `excusing` may have made a replica miss a write.
    fn await_equal_replicas(&mut self, excusing: Span) -> Result<(), Failure> {
        let began = self.world.now();
        let is_excused = troubles::any_during(excusing);
        let deadline = Deadline {
            prompt: REPLICATED_WITHIN,
            late: EQUAL_WITHIN,
            excuse: Excuse::MissedWrite,
            is_excused,
        };
        while let Some(unequal) = self.world.unequal_replicas() {
            if self.world.now() > began + deadline.limit() {
                let why = format!("{unequal} {:?} after the last operation", deadline.limit());
                return Err(Failure::new("replicas differ", why));
            }
            self.world.run_for(Duration::from_secs(1));
        }
        deadline.on_met(began);
        Ok(())
    }

    /// Long after the last operation every node has the bytes of large objects that its records name, and no others.
    pub(super) fn gives_space_back(&mut self) -> Result<(), Failure> {
        let in_the_end = self.plan.last_act == Some(LastAct::LargeObjects);
        if !in_the_end && !self.plan.ops.iter().any(PlannedOp::is_large) {
            return Ok(());
        }
        self.world.run_for(Duration::from_millis(self.plan.upload_expiry_ms) + SWEPT_WITHIN);
        let limit = self.world.now() + GIVEN_UP_WITHIN;
        while let Some(why) = self.world.needless_bytes() {
            if self.world.now() > limit {
                return Err(Failure::new("needless bytes", why));
            }
            self.world.run_for(Duration::from_secs(1));
        }
        // A node that is beyond repair never answers a poll.
        while let Some(why) = self.world.unshrunk_file().filter(|_| !self.world.has_lost_node()) {
            if self.world.now() > limit {
                return Err(Failure::of_oracle("shrunk", why));
            }
            self.world.run_for(Duration::from_secs(1));
        }
        self.world.lacking_bytes().map_or(Ok(()), |why| Err(Failure::new("lacking bytes", why)))
    }

    /// Whatever a whole cluster has been through, a scrub comes to its verdict, which is true. Last, since it would mend what the other
    /// checks look for.
    pub(super) fn scrub_ends(&mut self) -> Result<(), Failure> {
        let has_damage = self.world.sound_nodes() != self.world.nodes();
        let is_drawn = has_damage || self.random.fork("scrub").one_in(4);
        if is_drawn && self.world.has_lost_node() {
            Excuse::LostNode.skips_check();
            return Ok(());
        }
        if !is_drawn || self.world.who_says_whole().is_none() {
            return Ok(());
        }
        let told = self.world.call("c0", async |client| {
            let (scrub, limit) = (client.raw().scrub(), Instant::now() + EQUAL_WITHIN);
            loop {
                match scrub.ask().await {
                    Ok(status) if status.is_sound => return Ok(()),
                    told if Instant::now() > limit => return Err(format!("{told:?}")),
                    _ => tokio::time::sleep(Duration::from_millis(500)).await,
                }
            }
        });
        // The scrub itself may have led a node to find the damage that keeps it from starting.
        let is_lost = self.world.has_lost_node();
        Excuse::LostNode.passes(Check { holds: told.is_ok(), is_excused: is_lost });
        if is_lost && told.is_err() {
            return Ok(());
        }
        told.map_err(|told| {
            Failure::new("liveness", format!("a scrub of the healed cluster does not end: {told}"))
        })?;
        let lacking = self.world.lacking_bytes_on(self.world.nodes());
        lacking.map_or(Ok(()), |why| {
            Err(Failure::of_oracle("health", format!("a scrub finds all sound, and {why}")))
        })
    }
}

//! The first phase of a run: the plan's faults and operations, until its time is over.

use std::collections::VecDeque;
use std::time::Duration;

use super::Run;
use crate::client::SimClient;
use crate::faults::{Step, aimed};
use crate::workload::{Program, keys};

/// Reading every disk is too slow to do after each event. A missing shard stays missing for longer than this.
const DECODABLE_EVERY: Duration = Duration::from_millis(250);

impl Run<'_> {
    pub(super) fn safety(&mut self) {
        let (nodes, clients) = (self.plan.node_names(), self.plan.client_names());
        let ms = Duration::from_millis;
        let (begin, start, end) = (self.world.now(), self.world.instant(), ms(self.plan.time_ms));
        self.times.safety = begin;
        aimed::count();
        for (number, client) in clients.iter().enumerate() {
            let ops = self.plan.ops.iter().filter(|op| op.client == number).cloned();
            let (beside, own): (Vec<_>, Vec<_>) = ops.partition(crate::workload::PlannedOp::is_of_actors);
            let program = |ops| Program::new(keys(self.plan.keys), ops, start);
            self.programs.push((client.clone(), program(own).prompt(self.plan.prompt())));
            if !beside.is_empty() {
                self.programs.push((client.clone(), program(beside).of_actors(self.actors.clone())));
            }
            self.spawn_programs(client);
        }
        let faults = self.plan.faults.iter();
        let mut steps: VecDeque<_> = faults
            .flat_map(|fault| fault.fault.steps(ms(fault.at_ms), ms(fault.lasts_ms), &nodes, &clients))
            .collect();
        steps.make_contiguous().sort_by_key(|(at, _)| *at);
        let look_every = if self.plan.coding.is_some() { DECODABLE_EVERY } else { end };
        let mut next_look = look_every;
        loop {
            let now = self.world.now() - begin;
            if now >= next_look {
                self.undecodable = self.undecodable.take().or_else(|| self.world.undecodable_body());
                next_look = now + look_every;
            }
            for (at, step) in aimed::follow_up(&self.world, now) {
                steps.insert(steps.partition_point(|(other, _)| *other <= at), (at, step));
            }
            match steps.pop_front_if(|(at, _)| *at <= now.min(end)) {
                Some((_, step)) => self.take(step),
                None if now >= end => break,
                None => {
                    self.world
                        .drive(begin + steps.front().map_or(end, |(at, _)| end.min(*at)).min(next_look));
                }
            }
        }
        aimed::disarm();
        self.rare = aimed::rare_points();
        crate::faults::buggify::set(None);
    }

    fn take(&mut self, step: Step) {
        step.apply(&mut self.world);
        match step {
            Step::ReplaceClient(client) => {
                self.jobs.retain(|(name, _)| *name != client);
                self.spawn_programs(&client);
            }
            Step::Restore => {
                self.jobs.clear();
                self.plan.client_names().iter().for_each(|client| self.spawn_programs(client));
            }
            Step::Storm(storm, client) => {
                let program = self.programs[0].1.clone();
                let job = self.world.spawn(&client, move |client| program.storm(client, storm));
                self.jobs.push((client, job));
            }
            _ => {}
        }
    }

    fn spawn_programs(&mut self, client: &str) {
        self.actors.on_client_started(&mut self.world, client);
        if self.plan.monitored && client == "c0" {
            self.world.spawn(client, SimClient::monitor);
        }
        for (_, program) in self.programs.iter().filter(|(name, _)| name == client).cloned() {
            let job = self.world.spawn(client, move |client| program.run(client));
            self.jobs.push((client.to_owned(), job));
        }
    }
}

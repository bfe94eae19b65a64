//! The operator's questions, and what each yes must mean on the disks.

use std::collections::BTreeMap;
use std::time::Duration;

use holdfast::Client;
use holdfast_proto::v1::{ChangeLayoutRequest, Check, CheckResult, MaintenanceChange};
use tokio::time::{Instant, sleep};

use super::{Checked, Upkeep, ensure};
use crate::run::Failure;
use crate::world::{Job, partition_of};

/// How long an operator waits for a yes that may never come.
pub(super) const PATIENCE: Duration = Duration::from_secs(5);

/// Longer than any call, and shorter than the tolerated skew of the clocks.
const MAINTENANCE_MS: u64 = 600_000;

/// A yes, or the reasons for a no.
type Answer = Result<(), String>;

#[derive(Clone, Copy)]
pub(super) enum Question {
    /// `ok-to-stop`, or without nodes `cluster wait`.
    Check,
    Maintenance,
    /// `maintenance --end`.
    EndMaintenance,
}

impl Upkeep<'_> {
    pub(super) fn stop_if_ok(&mut self, nodes: &[String]) -> Checked<Answer> {
        if self.ids_of(nodes).len() < nodes.len() {
            return Ok(Err("a new disk is not in the layout yet".to_owned()));
        }
        let job = self.begin(Question::Check, nodes, PATIENCE);
        let answer = self.world.wait(job);
        self.world.note(&format!("ok to stop {nodes:?}: {answer:?}"));
        if answer.is_ok() {
            self.stop(nodes)?;
        }
        Ok(answer)
    }

    /// Both ask before either stops a machine.
    pub(super) fn two_operators(&mut self) -> Checked {
        self.recover()?;
        let machines = [self.any_machine(), self.any_machine()];
        let jobs = machines.each_ref().map(|nodes| self.begin(Question::Maintenance, nodes, PATIENCE));
        let answers = jobs.map(|job| self.world.wait(job));
        let allowed = machines.into_iter().zip(&answers).filter(|(_, answer)| answer.is_ok());
        let allowed = Vec::from_iter(allowed.flat_map(|(nodes, _)| nodes));
        ensure(!allowed.is_empty(), "stuck", || format!("neither operator gets a yes: {answers:?}"))?;
        self.stop(&allowed)
    }

    /// A machine's maintenance keeps a second one from stopping, until it is called off.
    pub(super) fn end_maintenance(&mut self) -> Checked {
        let [first, second] = self.two_that_share(<[String]>::to_vec);
        self.expect_yes(Question::Maintenance, &first)?;
        let job = self.begin(Question::Maintenance, &second, PATIENCE);
        ensure(self.world.wait(job).is_err(), "stop", || format!("{first:?} and {second:?} may both stop"))?;
        self.expect_yes(Question::EndMaintenance, &first)?;
        self.expect_yes(Question::Maintenance, &second)?;
        self.stop(&second)
    }

    pub(super) fn expect_yes(&mut self, question: Question, nodes: &[String]) -> Checked {
        let job = self.begin(question, nodes, PATIENCE);
        self.world.wait(job).map_err(|reasons| Failure::of_oracle("stuck", reasons))
    }

    /// A second operator asks a machine by whose clock the first one's maintenance is over.
    pub(super) fn ask_by_wrong_clock(&mut self) -> Checked {
        self.recover()?;
        let mut allowed = self.any_machine();
        self.expect_yes(Question::Maintenance, &allowed)?;
        let wrong = self.any_machine();
        // The nodes tolerate the first skew, and not the second.
        let ahead_ms = self.random.pick(&[MAINTENANCE_MS + 60_000, 12 * MAINTENANCE_MS]).cast_signed();
        wrong.iter().for_each(|node| self.world.clock(node).jump(ahead_ms));
        let second = self.any_machine();
        let question = self.random.pick(&[Question::Check, Question::Maintenance]);
        let job = self.begin_at(wrong[0].clone(), question, &second, PATIENCE);
        if self.world.wait(job).is_ok() {
            allowed.extend(second);
        }
        wrong.iter().for_each(|node| self.world.clock(node).jump(-ahead_ms));
        self.monitor();
        self.stop(&allowed)
    }

    pub(super) fn wait(&mut self, patience: Duration) -> Checked<Answer> {
        let job = self.begin(Question::Check, &[], patience);
        let answer = self.world.wait(job);
        self.world.note(&format!("wait: {answer:?}"));
        if answer.is_ok() {
            let down = self.world.nodes().into_iter().find(|node| !self.world.is_running(node));
            let down = down.filter(|node| !self.ids_of(std::slice::from_ref(node)).is_empty());
            ensure(down.is_none(), "wait", || format!("it passes while {down:?} is down"))?;
            self.check_copies("wait", 3)?;
        }
        Ok(answer)
    }

    fn stop(&mut self, nodes: &[String]) -> Checked {
        self.switch_off(nodes);
        self.check_copies("stop", 2)?;
        self.check_served("stop")
    }

    /// Reads the running nodes' disks, whatever the nodes say of them.
    pub(super) fn check_copies(&self, oracle: &str, needed: usize) -> Checked {
        let world = &*self.world;
        let keys = Vec::from_iter(self.acknowledged.keys().cloned());
        let running = world.nodes().into_iter().filter(|node| world.is_running(node));
        let stored = BTreeMap::from_iter(
            running.filter_map(|node| Some((node.clone(), world.records_on(&node, &keys).ok()?))),
        );
        let layout = world.layout().expect("a check has passed");
        for (key, version) in &self.acknowledged {
            let replicas =
                layout.partition(partition_of(key)).replicas.iter().filter_map(|id| world.node_of(*id));
            let holds =
                |node: &String| stored.get(node).and_then(|records| records.get(key)) >= Some(version);
            let holders = Vec::from_iter(replicas.filter(holds));
            ensure(holders.len() >= needed, oracle, || {
                format!("after the yes, only {holders:?} hold {key}")
            })?;
        }
        self.check_decodable()
    }

    pub(super) fn check_decodable(&self) -> Checked {
        self.world.undecodable_body().map_or(Ok(()), |found| Err(Failure::of_oracle("decodable", found)))
    }

    pub(super) fn ids_of(&self, nodes: &[String]) -> Vec<String> {
        let layout = self.world.layout();
        let members = layout.iter().flat_map(|layout| layout.nodes.keys());
        let named = members.filter(|id| self.world.node_of(**id).is_some_and(|node| nodes.contains(&node)));
        named.map(ToString::to_string).collect()
    }

    /// Polls any running node, as the commands do.
    pub(super) fn begin(&mut self, question: Question, nodes: &[String], patience: Duration) -> Job<Answer> {
        let mut asked = self.world.nodes();
        let first = self.random.index(asked.len());
        asked.rotate_left(first);
        asked.sort_by_key(|node| !self.world.is_running(node));
        self.begin_at(asked.swap_remove(0), question, nodes, patience)
    }

    fn begin_at(
        &mut self,
        asked: String,
        question: Question,
        nodes: &[String],
        patience: Duration,
    ) -> Job<Answer> {
        let stopping = self.ids_of(nodes);
        self.world.spawn("c0", async move |client| {
            let client = client.only(&asked);
            client.use_endpoints_only();
            let since = Instant::now();
            loop {
                let check =
                    Check { stopping: stopping.clone(), within_ms: since.elapsed().as_millis() as u64 };
                match question.ask(&client, check).await {
                    Ok(result) if result == CheckResult::default() => return Ok(()),
                    answer if since.elapsed() > patience => {
                        return Err(format!("{asked} answers {answer:?}"));
                    }
                    _ => sleep(Duration::from_millis(250)).await,
                }
            }
        })
    }
}

impl Question {
    async fn ask(self, client: &Client, check: Check) -> Result<CheckResult, holdfast::Error> {
        match self {
            Self::Check => {
                let (_, status) = client.wire_status(Some(check)).await?;
                Ok(status.check.expect("these nodes check"))
            }
            Self::Maintenance | Self::EndMaintenance => {
                let duration_ms = if matches!(self, Self::Maintenance) { MAINTENANCE_MS } else { 0 };
                let maintenance = Some(MaintenanceChange { check: Some(check), duration_ms });
                client.announce(ChangeLayoutRequest { maintenance, ..Default::default() }).await
            }
        }
    }
}

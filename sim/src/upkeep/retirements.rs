//! Operators record retirements at the same time. Then the registry forgets, and the machines lose their power.

use std::collections::BTreeMap;

use futures_util::future::join_all;
use holdfast::{Code, Error};
use holdfast_proto::v1::{ChangeLayoutRequest, Retirement};

use super::{Checked, Upkeep, ensure};
use crate::registry::RegistryFault;
use crate::run::Failure;

/// The id of each machine's last acknowledged retirement.
type Model = BTreeMap<String, String>;

impl Upkeep<'_> {
    /// It begins with one machine off, which misses every retirement.
    pub(super) fn retire_and_forget(&mut self) -> Checked {
        self.world.registry().lock().begin(RegistryFault::Restore);
        let mut model = Model::new();
        for round in 0..2 {
            // The second round retires one machine again.
            let ids = (round..round + 2).map(|number| (format!("m{number}"), format!("{round}-{number}")));
            let ids = Model::from_iter(ids);
            self.record(&ids).map_err(|error| Failure::of_oracle("stuck", error.to_string()))?;
            model.extend(ids);
        }
        let answer = self.record(&[("no host".to_owned(), "1".to_owned())].into());
        let is_refused = answer.as_ref().is_err_and(|error| *error.code() == Code::Invalid);
        ensure(is_refused, "retired", || format!("an invalid host is answered with {answer:?}"))?;

        self.world.registry().lock().end(RegistryFault::Restore);
        if self.random.one_in(2) {
            self.world.registry().lock().begin(RegistryFault::Wipe);
        }
        self.switch_off(&self.world.nodes());
        let lone = self.any_machine();
        lone.iter().for_each(|node| self.world.restart(node));
        self.check_retired(&lone[0], &model)?;
        self.recover()?;
        for node in self.any_machine() {
            let has_answered = self.check_retired(&node, &model)?;
            ensure(has_answered, "stuck", || format!("{node} cannot read the retirements"))?;
        }
        Ok(())
    }

    /// Sends all at once, each to any running node.
    fn record(&mut self, ids: &Model) -> Result<(), Error> {
        let mut running = self.world.nodes();
        running.retain(|node| self.world.is_running(node));
        let calls = ids
            .clone()
            .into_iter()
            .map(|(machine, id)| (self.random.pick(&running), Retirement { machine, id }));
        let calls = Vec::from_iter(calls);
        self.world.call("c0", async move |client| {
            let answers = calls.into_iter().map(async |(node, retirement)| {
                let request = ChangeLayoutRequest { retirement: Some(retirement), ..Default::default() };
                client.only(&node).announce(request).await.map(drop)
            });
            join_all(answers).await.into_iter().collect()
        })
    }

    /// Returns whether the node has answered, which it cannot without a quorum.
    fn check_retired(&mut self, node: &str, model: &Model) -> Checked<bool> {
        let asked = node.to_owned();
        let answer = self.world.call("c0", async move |client| {
            let client = client.only(&asked);
            client.use_endpoints_only();
            client.retirements().await
        });
        let Ok(recorded) = answer else { return Ok(false) };
        ensure(recorded == *model, "retired", || {
            format!("{node} answers {recorded:?} instead of {model:?}")
        })?;
        Ok(true)
    }
}

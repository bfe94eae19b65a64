//! The three phases of `cluster rotate secrets`, while disks crash. The operator goes on as soon as every node reports a phase.

use std::time::Duration;

use holdfast::{AccessKey, Code};
use holdfast_proto::v1::SecretsStatus;
use node::config::Secrets;

use super::{Checked, Upkeep, ensure};
use crate::cluster_node::secrets_of;
use crate::run::Failure;

const SETTLED_WITHIN: Duration = Duration::from_secs(30);

impl Upkeep<'_> {
    pub(super) fn rotate(&mut self) -> Checked {
        let key = AccessKey { name: "old".into(), role: "monitor".into(), ..AccessKey::default() };
        let key = self.world.call("c0", async |client| client.raw().create_key(key).await);
        let key = key.map_err(|error| Failure::of_oracle("stuck", error.to_string()))?;
        let old = self.rotations;
        let new = old + 1;
        self.rotations = new;
        for phase in [&[old, new][..], &[new, old], &[new]] {
            let secrets = secrets_of(phase);
            for node in self.world.nodes() {
                self.world.deliver_secrets(&node, secrets.clone());
                self.world.run_for(self.random.log_ms(1, 500));
                if self.random.one_in(6) {
                    self.switch_off(&[node]);
                    self.switch_on();
                }
            }
            self.check_served("procedure")?;
            self.await_phase(&secrets)?;
        }
        // The settings must be readable with the new keys alone.
        self.switch_off(&self.world.nodes());
        self.recover()?;
        let node = self.running_node();
        let answer = self.world.call("c0", async move |client| {
            let retired = client.pinned(&node);
            retired.set_token(&key.token)?;
            retired.cluster_status().await.map(drop)
        });
        let is_refused = answer.as_ref().is_err_and(|error| *error.code() == Code::Unauthenticated);
        ensure(is_refused, "procedure", || format!("a token of the retired data key gets {answer:?}"))
    }

    fn await_phase(&mut self, secrets: &Secrets) -> Checked {
        let limit = self.world.now() + SETTLED_WITHIN;
        let settled = Some(SecretsStatus { settled: true, ..secrets.ids() });
        for node in self.world.nodes() {
            loop {
                let reported = self.reported_secrets(&node);
                if reported == settled {
                    break;
                }
                ensure(self.world.now() < limit, "stuck", || format!("{node} reports {reported:?}"))?;
                self.world.run_for(Duration::from_millis(500));
            }
        }
        Ok(())
    }

    fn reported_secrets(&mut self, node: &str) -> Option<SecretsStatus> {
        let node = node.to_owned();
        self.world.call("c0", async move |client| {
            let (_, status) = client.pinned(&node).wire_status(None).await.ok()?;
            status.nodes.into_iter().find(|it| it.node_id == status.node_id)?.details?.secrets
        })
    }
}

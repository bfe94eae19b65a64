//! Asks the cluster about itself. The oracles check each answer as it arrives.

use std::time::Duration;

use holdfast::{ClusterStatus, Error, Usage};
use tokio::time::{sleep, timeout};

use super::{BUCKET, SimClient};
use crate::hooks::now;
use crate::troubles::Span;

/// A monitor ends after this many requests.
const POLLS: usize = 24;
/// A node's status may wait this long for a hung peer.
const POLL_TIMEOUT: Duration = Duration::from_secs(1);

impl SimClient {
    /// How the cluster does, as `node` sees it.
    pub async fn status_of(&self, node: &str) -> Result<ClusterStatus, Error> {
        let began = now();
        let status = self.only(node).cluster_status().await?;
        self.oracles.on_status(&status, Span::since(began));
        Ok(status)
    }

    /// The usage of a prefix of the simulated bucket.
    pub(crate) async fn usage(&self, prefix: &str) -> Result<Usage, Error> {
        let before = self.oracles.before_usage(BUCKET, prefix);
        let usage = self.client.usage(BUCKET, prefix).await?;
        self.oracles.on_usage(&self.name, &before, &usage);
        Ok(usage)
    }

    /// Asks random nodes for their status and the usage, through faults and their end.
    pub(crate) async fn monitor(self) {
        let mut random = self.random("monitor");
        for _ in 0..POLLS {
            sleep(random.log_ms(50, 1_000)).await;
            let node = self.any_node(&mut random);
            let status = timeout(POLL_TIMEOUT, self.status_of(&node));
            drop(tokio::join!(status, timeout(POLL_TIMEOUT, self.usage(""))));
        }
    }
}

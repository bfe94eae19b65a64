//! Learning the cluster's topology: in the background, or before a call that depends on it.

use std::time::Duration;

use holdfast_core::client::{Answer, Slot, Topology};
use holdfast_core::error::{Code, Error as CoreError};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::headers::{check_headers, check_stored};
use holdfast_proto::v1;
use tokio::time::Instant;

use crate::client::Client;
use crate::drive::{Attempt, Call, queue_and_run};
use crate::error::Error;
use crate::queue::Timeout;
use crate::{tasks, wire};

impl Client {
    /// The feature level that all of the cluster's nodes support now. It needs no token.
    pub async fn feature_level(&self) -> Result<u32, Error> {
        Ok(self.learn_topology(self.timeout_or(None)).await?.number())
    }

    /// Asks any node for the topology now.
    pub(crate) async fn learn_topology(&self, timeout: Timeout) -> Result<FeatureLevel, Error> {
        let send = |mut attempt: Attempt| async move {
            match attempt.node.cluster.topology(attempt.request(v1::TopologyRequest {})).await {
                Ok(answer) => match Topology::try_from(answer.into_inner()) {
                    Ok(topology) => wire::answered(Answer::Ok, (attempt.slot, topology)),
                    Err(invalid) => wire::senseless(Answer::Damaged, &invalid.to_string()),
                },
                Err(status) => wire::failed(&status),
            }
        };
        let learnt = queue_and_run(self, Call::read(None, timeout), Instant::now(), send).await.result;
        let (slot, topology) = learnt.map_err(|error| match error.code() {
            // For the caller's mutation this means that nothing was sent.
            Code::Timeout => CoreError::owned(Code::Unavailable, error.message().to_owned()).into(),
            _ => error,
        })?;
        self.state().router.on_topology(slot, &topology, self.ms(Instant::now()))?;
        Ok(topology.feature_level)
    }

    /// Checks the headers that this client stores. A node of the first release would drop them silently.
    pub(crate) async fn check_object_headers(&self, timeout: Option<Duration>) -> Result<(), Error> {
        let Some(headers) = &self.object_headers else { return Ok(()) };
        if self.with_attributes().get().is_some() {
            return Ok(check_stored(headers, FeatureLevel::SUPPORTED)?);
        }
        check_headers(&**headers, FeatureLevel::SUPPORTED)?;
        if self.state().router.feature_level() < Some(FeatureLevel::HEADERS) {
            check_headers(&**headers, Box::pin(self.learn_topology(self.timeout_or(timeout))).await?)?;
        }
        Ok(())
    }
}

/// Asks `slot` for the topology, beside whatever caused it.
pub(crate) fn spawn_refresh(client: &Client, slot: Slot) {
    let client = Client::clone(client);
    tasks::spawn(async move {
        let timeout = Duration::from_millis(client.refresh_timeout_ms());
        if client.state().router.is_uplink_busy() {
            client.state().forget_connection(slot);
        }
        let topology = match client.node(slot) {
            Ok(node) => tokio::time::timeout(timeout, node.topology(timeout)).await.ok().flatten(),
            Err(_) => None,
        };
        let now_ms = client.ms(Instant::now());
        let state = &mut *client.state();
        let router = &mut state.router;
        match topology {
            // A node of another cluster is suspected from now on; operations say what is wrong if none else is left.
            Some(topology) => drop(router.on_topology(slot, &topology, now_ms)),
            None => {
                router.on_refresh_failed(slot, now_ms);
                state.forget_connection(slot);
            }
        }
    });
}

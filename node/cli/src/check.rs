//! Polls the nodes' check until it passes, for the commands that wait.

use std::time::Duration;

use clap::Args;
use holdfast::{Client, ClientOptions, Code, Error, NodeId};
use holdfast_proto::v1::{Check, CheckResult};
use tokio::time::{Instant, sleep, timeout_at};

use crate::Credentials;
use crate::failure::Failure;

/// Soon enough for a script, and cheap enough for a node.
const LOOK_EVERY: Duration = Duration::from_millis(100);
/// A check waits for silent nodes and for the registry, some seconds in all.
pub(crate) const LOOK_TIMEOUT: Duration = Duration::from_secs(8);

/// The connection options of a command whose `--timeout` says how long it waits.
#[derive(Args, Clone, Debug)]
pub struct Remote {
    /// Node addresses, separated by commas. One is enough; more allow failover
    #[arg(long, env = "HOLDFAST_ENDPOINT", value_delimiter = ',', value_name = "URL", value_parser = crate::parse_endpoint)]
    pub endpoint: Vec<String>,
    /// Contact only these addresses, not those that the nodes advertise
    #[arg(long, env = "HOLDFAST_ENDPOINTS_ONLY", value_parser = clap::builder::BoolishValueParser::new())]
    pub endpoints_only: bool,
    #[command(flatten)]
    credentials: Credentials,
}

impl Remote {
    /// Without an endpoint, it calls the default one on this machine.
    pub fn client(&self) -> Result<Client, Failure> {
        let usual = ["http://127.0.0.1:7070".to_owned()];
        let endpoints = if self.endpoint.is_empty() { &usual[..] } else { &self.endpoint };
        let client = self
            .credentials
            .client(ClientOptions { timeout: LOOK_TIMEOUT, ..ClientOptions::new(endpoints) })?;
        if self.endpoints_only {
            client.use_endpoints_only();
        }
        Ok(client)
    }

    /// The text of `--ca`. Empty: none is given.
    pub fn ca_pem(&self) -> Result<String, Failure> {
        Ok(self.credentials.ca.as_deref().map(crate::read_text).transpose()?.unwrap_or_default())
    }
}

/// Calls `ask` with [`Check::within_ms`] until its result is empty. `verdict` begins the error after the timeout.
pub async fn until_passed(
    verdict: &str,
    timeout: Duration,
    ask: impl AsyncFn(u64) -> Result<CheckResult, Error>,
) -> Result<(), Failure> {
    // `Instant` has a limit.
    let deadline = Instant::now() + timeout.min(Duration::from_secs(u32::MAX.into()));
    let mut reasons = "no node answered".to_owned();
    let mut since = None::<Instant>;
    while Instant::now() < deadline {
        let within_ms = since.map_or(0, |since| since.elapsed().as_millis() as u64);
        let Ok(answer) = timeout_at(deadline, ask(within_ms)).await else { break };
        // Whatever was confirmed before an obstacle may no longer hold after it.
        let is_clear = answer.as_ref().is_ok_and(|result| result.obstacles.is_empty());
        since = since.filter(|_| is_clear).or(Some(Instant::now()));
        match answer {
            Ok(result) if result == CheckResult::default() => return Ok(()),
            Ok(result) => reasons = if is_clear { result.pending } else { result.obstacles }.join("; "),
            Err(error) if matches!(error.code(), Code::Unauthenticated | Code::Forbidden | Code::Invalid) => {
                return Err(error.into());
            }
            Err(error) => reasons = error.to_string(),
        }
        sleep(LOOK_EVERY).await;
    }
    Err(Failure::failed(format!("{verdict} after {}: {reasons}", humantime::format_duration(timeout))))
}

/// A result that fails for these reasons, or passes if there is none.
pub fn hindered_by(obstacles: impl IntoIterator<Item = String>) -> CheckResult {
    CheckResult { obstacles: obstacles.into_iter().collect(), pending: Vec::new() }
}

/// The check whether these nodes may stop.
pub fn without(nodes: &[NodeId], within_ms: u64) -> Check {
    Check { stopping: nodes.iter().map(ToString::to_string).collect(), within_ms }
}

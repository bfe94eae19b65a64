//! Connects to one member of etcd.

use std::time::Duration;

use etcd_client::Client;
use tokio::net::lookup_host;
use tokio::time::{Instant, timeout};

use super::answer::store_error;
use super::config::EtcdConfig;
use crate::registry::store::StoreError;

/// Resolvers try each of their servers for 5 s.
const LOOKUP_MAX: Duration = Duration::from_secs(15);

/// A client whose connection is up, so that the short timeouts of calls need not cover DNS.
pub(super) async fn connect(config: &EtcdConfig, endpoint: &str) -> Result<Client, StoreError> {
    // etcd-client resolves the name again, once for each connection.
    let allowed = config.request_timeout + 3 * lookup_time(endpoint).await?;
    let options = config.options().map_err(|error| StoreError::Unreachable(error.to_string()))?;
    let anonymous = options.with_connect_timeout(allowed);
    // A token that ran out is refused before anything happens: asking again with a new one repeats nothing.
    let as_user = config.user.iter().fold(anonymous.clone(), |options, user| {
        options.with_user(&user.name, &user.password).with_auto_token_refresh(true)
    });
    let connecting = async {
        let connected = match Client::connect([endpoint], Some(as_user)).await {
            // As etcdctl does. Once authentication is enabled a call fails, and the next connection signs in.
            Err(error) if error.to_string().contains("authentication is not enabled") => {
                Client::connect([endpoint], Some(anonymous)).await
            }
            connected => connected,
        };
        let mut client = connected.map_err(|error| store_error(&error))?;
        match client.get("/holdfast/", None).await.map_err(|error| store_error(&error)) {
            Err(error @ StoreError::Unreachable(_)) => Err(error),
            _ => Ok(client),
        }
    };
    match timeout(allowed, connecting).await {
        Ok(connected) => connected.map_err(|error| config.explain(error)),
        Err(_) => Err(StoreError::Unreachable(format!("timed out after {} ms", allowed.as_millis()))),
    }
}

async fn lookup_time(endpoint: &str) -> Result<Duration, StoreError> {
    let uri: http::Uri = endpoint.parse().expect("the endpoints were checked");
    let (host, began) = (uri.host().unwrap_or_default(), Instant::now());
    let found =
        timeout(LOOKUP_MAX, lookup_host(format!("{host}:0"))).await.unwrap_or_else(|late| Err(late.into()));
    found
        .map(|_| began.elapsed())
        .map_err(|error| StoreError::Unreachable(format!("cannot resolve {host}: {error}")))
}

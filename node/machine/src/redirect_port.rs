//! Opens the port of `redirect-listen`, once for all nodes of the process.

use node_env::Net as _;
use node_env::real::RealNet;
use node_server::config::{ClientTls, Settings};
use node_server::http::serve_https_redirects;
use tokio_util::sync::CancellationToken;

const HTTPS_PORT: u16 = 443;

/// Serves the port in the background until `stop`, if the settings have one. Errors are for people.
pub(crate) async fn start(settings: &Settings, stop: &CancellationToken) -> Result<(), String> {
    let Some(address) = &settings.machine.redirect_listen else { return Ok(()) };
    let listener = RealNet.listen(address.clone()).await;
    let listener = listener.map_err(|error| {
        format!("cannot listen on {address}: {error}. Choose another address with --redirect-listen")
    })?;
    tokio::spawn(serve_https_redirects(listener, public_port(settings), stop.clone()));
    Ok(())
}

/// The port at which browsers reach the client port.
fn public_port(settings: &Settings) -> u16 {
    let port_in = |address: &str| address.split('/').next()?.rsplit_once(':')?.1.parse().ok();
    match (&settings.client_advertise, &settings.security.client_tls) {
        (Some(url), _) => port_in(url.split_once("://").map_or(url, |(_, rest)| rest)).unwrap_or(HTTPS_PORT),
        (None, Some(ClientTls::Acme(_))) => HTTPS_PORT,
        (None, _) => port_in(&settings.client_listen).unwrap_or(HTTPS_PORT),
    }
}

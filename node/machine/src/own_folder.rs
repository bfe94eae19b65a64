//! Checks that a folder from `holdfast init` is this machine's, and still valid.

use std::io;
use std::time::Duration;

use futures_util::future::try_join;
use node_env::real::{RealAmbient, RealNet};
use node_env::{Ambient as _, Net as _};
use node_server::config::{CertificateFiles, ClientTls, RegistrySettings, Settings};
use node_tls::CertificateFacts;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::lookup_host;
use tokio::time::{sleep, timeout};

/// Resolvers try each of their servers for 5 s.
const REACHED_WITHIN: Duration = Duration::from_secs(12);

const RETRY_EVERY: Duration = Duration::from_secs(1);

/// Why the process cannot start.
enum Obstacle {
    /// The network or the clock may not be ready yet, as during a boot.
    Passing(String),
    Lasting(String),
}

/// Waits out passing conditions. Returns the settings, which listen on IPv6 if this machine's name has only such addresses.
pub(crate) async fn until_usable(settings: &Settings) -> Result<Settings, String> {
    let mut logged = String::new();
    loop {
        match check(settings.clone()).await {
            Ok(settings) => return Ok(settings),
            Err(Obstacle::Lasting(cause)) => return Err(cause),
            Err(Obstacle::Passing(cause)) if cause == logged => {}
            Err(Obstacle::Passing(cause)) => {
                tracing::warn!(cause, "waiting to start");
                logged = cause;
            }
        }
        sleep(RETRY_EVERY).await;
    }
}

async fn check(mut settings: Settings) -> Result<Settings, Obstacle> {
    let address = settings.peer_advertise.clone().filter(|_| settings.machine.is_from_folder);
    if let (Some(_), Some(ClientTls::Files(files))) = (&address, &settings.security.client_tls) {
        check_dates(files)?;
    }
    if let RegistrySettings::Etcd(etcd) = &settings.registry
        && let Some((cert, key)) = etcd.identity.clone().filter(|_| settings.machine.runs_etcd)
    {
        check_dates(&CertificateFiles { cert, key })?;
    }
    let Some(address) = address else { return Ok(settings) };
    let found = lookup_host(&address).await;
    let mut found = found.map_err(|error| Obstacle::Passing(format!("cannot resolve {address}: {error}")))?;
    if found.all(|it| it.is_ipv6()) {
        for listen in [&mut settings.client_listen, &mut settings.peer_listen] {
            *listen = listen.strip_prefix("0.0.0.0:").map_or(listen.clone(), |port| format!("[::]:{port}"));
        }
    }
    check_own(&address, &settings.peer_listen).await.map(|()| settings)
}

/// A second machine with the same folder would take over its twin's address in the registry, and its vote in etcd.
async fn check_own(address: &str, listen: &str) -> Result<(), Obstacle> {
    let mut listener = RealNet.listen(listen.to_owned()).await.map_err(|error| {
        obstacle(
            &error,
            format!("cannot listen on {listen}: {error}. Is this directory's node running already?"),
        )
    })?;
    let mut token = [0xff; 16];
    RealAmbient.random(&mut token[1..]);
    // Peers connect too.
    let arrival = async {
        loop {
            let (mut io, _) = listener.accept().await?;
            if let Ok(Ok(read)) = timeout(REACHED_WITHIN / 24, io.read_u128()).await
                && read.to_be_bytes() == token
            {
                return io.write_all(&token).await;
            }
        }
    };
    let call = async {
        let mut io = RealNet.connect(address.to_owned()).await?;
        io.write_all(&token).await?;
        match io.read_u128().await {
            Ok(read) if read.to_be_bytes() == token => Ok(()),
            _ => Err(io::Error::other("another process answers there")),
        }
    };
    let reached =
        timeout(REACHED_WITHIN, try_join(arrival, call)).await.unwrap_or_else(|late| Err(late.into()));
    reached.map(drop).map_err(|error| {
        let cause = format!(
            "this directory is for {address}, which does not lead to this machine ({error}). Each machine needs its own \
             directory: `holdfast cluster invite HOST` writes one. If the name is this machine's, add it to /etc/hosts"
        );
        obstacle(&error, cause)
    })
}

fn obstacle(error: &io::Error, cause: String) -> Obstacle {
    use io::ErrorKind::{AddrNotAvailable, HostUnreachable, NetworkDown, NetworkUnreachable, TimedOut};
    match error.kind() {
        AddrNotAvailable | HostUnreachable | NetworkDown | NetworkUnreachable | TimedOut => {
            Obstacle::Passing(cause)
        }
        _ => Obstacle::Lasting(cause),
    }
}

fn check_dates(files: &CertificateFiles) -> Result<(), Obstacle> {
    let now_unix_s = RealAmbient.unix_ms() / 1000;
    files.valid_until(now_unix_s).map(drop).map_err(|why| {
        if CertificateFacts::read(&files.cert).is_ok_and(|chain| now_unix_s < chain[0].issued_unix_s) {
            return Obstacle::Passing(why);
        }
        Obstacle::Lasting(format!(
            "{why}: replace it. For a machine's directory, run `holdfast cluster invite HOST --renew`"
        ))
    })
}

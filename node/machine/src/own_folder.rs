//! Checks that a folder from `holdfast init` is this machine's, and still valid.

use std::time::Duration;

use futures_util::future::try_join;
use node_env::real::{RealAmbient, RealNet};
use node_env::{Ambient as _, Net as _};
use node_server::config::{CertificateFiles, ClientTls, Settings};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

/// Resolvers try each of their servers for 5 s.
const REACHED_WITHIN: Duration = Duration::from_secs(12);

/// A second machine with the same folder would take over its twin's address in the registry, and its vote in etcd.
pub(crate) async fn check(settings: &Settings) -> Result<(), String> {
    let Some(address) = settings.peer_advertise.as_ref().filter(|_| settings.machine.is_from_folder) else {
        return Ok(());
    };
    if let Some(ClientTls::Files(files)) = &settings.security.client_tls {
        valid_until(files)?;
    }
    let mut listener = RealNet.listen(settings.peer_listen.clone()).await.map_err(|error| {
        format!("cannot listen on {}: {error}. Is this folder's node running already?", settings.peer_listen)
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
        let mut io = RealNet.connect(address.clone()).await?;
        io.write_all(&token).await?;
        match io.read_u128().await {
            Ok(read) if read.to_be_bytes() == token => Ok(()),
            _ => Err(std::io::Error::other("another process answers there")),
        }
    };
    let reached =
        timeout(REACHED_WITHIN, try_join(arrival, call)).await.unwrap_or_else(|late| Err(late.into()));
    reached.map(drop).map_err(|error| format!("this folder is for {address}, which does not lead to this machine ({error}). Each machine needs its own \
             folder: `holdfast cluster invite HOST` writes one. If the name is this machine's, add it to /etc/hosts"))
}

/// In Unix seconds.
pub(crate) fn valid_until(files: &CertificateFiles) -> Result<u64, String> {
    files.valid_until(RealAmbient.unix_ms() / 1000).map_err(|why| {
        format!("{why}: replace it. For a machine's folder, run `holdfast cluster invite HOST --renew`")
    })
}

//! The TLS handshake between peers, on loopback sockets.

use std::sync::Arc;

use node_env::real::RealNet;
use node_env::{BoxIo, Net};
use node_tls::{PeerTls, PeerTlsMode};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::{Duration, timeout};

/// Only a failing test waits this long.
const PATIENCE: Duration = Duration::from_secs(30);

fn with_secret(secret: u8) -> PeerTls {
    PeerTls::new(Arc::new(RealNet), &[[secret; 32]], PeerTlsMode::Require).unwrap()
}

/// Returns the dialer's end and the listener's end. `connect` must return before the listener has read anything.
async fn connection(dialer: &dyn Net, acceptor: &PeerTls) -> (BoxIo, BoxIo) {
    let mut listener = acceptor.listen("127.0.0.1:0".to_owned()).await.unwrap();
    let connecting = dialer.connect(listener.local_address().unwrap());
    let dialed = timeout(PATIENCE, connecting).await.expect("connect waits for TCP only").unwrap();
    (dialed, listener.accept().await.unwrap().0)
}

#[tokio::test]
async fn the_handshake_is_no_part_of_connecting() {
    let (mut dialed, mut accepted) = connection(&with_secret(1), &with_secret(1)).await;
    let send = async {
        dialed.write_u8(7).await?;
        dialed.flush().await
    };
    let (sent, received) = tokio::join!(send, accepted.read_u8());
    sent.unwrap();
    assert_eq!(received.unwrap(), 7);
}

#[tokio::test]
async fn both_ends_name_the_secrets_file_when_their_secrets_differ() {
    let (mut dialed, mut accepted) = connection(&with_secret(1), &with_secret(2)).await;
    let (sent, received) = tokio::join!(dialed.write_u8(7), accepted.read_u8());
    for error in [sent.unwrap_err(), received.unwrap_err()] {
        assert!(error.to_string().contains("same secrets file"), "{error}");
    }
}

#[tokio::test]
async fn a_dialer_that_hangs_up_is_not_blamed_on_the_secrets_file() {
    let (mut dialed, mut accepted) = connection(&RealNet, &with_secret(1)).await;
    // The first byte of a TLS handshake.
    dialed.write_u8(0x16).await.unwrap();
    drop(dialed);
    let error = accepted.read_u8().await.unwrap_err().to_string();
    assert!(error.contains("hung up") && !error.contains("secrets"), "{error}");
}

//! Connections that die without a word, as behind a firewall that has forgotten them: nothing comes, nothing goes, and
//! no error.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};
use std::time::Duration;

use crate::faulty::{Fault, FaultyCluster};
use futures_util::future::BoxFuture;
use holdfast::{BoxIo, Client, ClientOptions, Connect, Policy, PutOptions, Tcp};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

/// Connects by TCP. What was connected before [`Self::lose`] is dead.
#[derive(Clone, Default)]
struct Line(Arc<AtomicUsize>);

impl Line {
    fn lose(&self) {
        self.0.fetch_add(1, Ordering::SeqCst);
    }
}

struct Connection {
    io: BoxIo,
    line: Line,
    made_at: usize,
}

impl Connection {
    fn is_dead(&self) -> bool {
        self.line.0.load(Ordering::SeqCst) != self.made_at
    }
}

impl Connect for Line {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        let (line, made_at) = (self.clone(), self.0.load(Ordering::SeqCst));
        Box::pin(async move {
            let io = Tcp.connect(address).await?;
            Ok(Box::new(Connection { io, line, made_at }) as BoxIo)
        })
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.is_dead() { Poll::Pending } else { Pin::new(&mut self.io).poll_read(cx, buffer) }
    }
}

impl AsyncWrite for Connection {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, data: &[u8]) -> Poll<io::Result<usize>> {
        // The machine takes what is sent, and keeps it.
        if self.is_dead() { Poll::Ready(Ok(data.len())) } else { Pin::new(&mut self.io).poll_write(cx, data) }
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_dead() { Poll::Pending } else { Pin::new(&mut self.io).poll_flush(cx) }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        if self.is_dead() { Poll::Pending } else { Pin::new(&mut self.io).poll_shutdown(cx) }
    }
}

/// HTTP/2's own signs of life need two minutes to notice it: a node that is asked for the topology in vain is connected
/// to anew.
#[tokio::test]
async fn a_client_whose_connections_died_makes_others() {
    const PATIENCE: Duration = Duration::from_millis(400);
    let (cluster, line) = (FaultyCluster::start(), Line::default());
    // Nothing is asked behind the scenes, but for the topology when it is old.
    let policy = Policy {
        probe_ms_min: 60_000,
        probe_ms_max: 60_000,
        refresh_ms: 200,
        refresh_timeout_ms: 100,
        ..Policy::NEAR
    };
    let options = ClientOptions::with_connect(cluster.urls(), Arc::new(line.clone()));
    let client = Client::new(ClientOptions { policy, ..options }).unwrap();
    let put = async || {
        let options = PutOptions { timeout: Some(PATIENCE), ..PutOptions::default() };
        client.put("b", "k", "v", options).await
    };
    // Each is asked while the others hang: all are connected then.
    for node in 0..3 {
        cluster.set_all(Fault::Hangs);
        cluster.set(node, Fault::None);
        while put().await.is_err() {}
    }
    cluster.set_all(Fault::None);
    assert!((0..3).all(|node| cluster.requests(node) > 0));
    line.lose();
    let mut failures = 0;
    while put().await.is_err() {
        failures += 1;
        assert!(failures * PATIENCE < Duration::from_secs(60), "it uses connections that are dead");
    }
}

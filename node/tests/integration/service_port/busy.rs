//! Replicas that take no chunk for minutes, as after a rolling restart: large puts wait for them.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast::{BoxIo as ClientIo, Client, ClientOptions, Connect, PutOptions};
use holdfast_proto::v1;
use http::Request;
use http_body_util::Full;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use node::env::{BoxIo, Listener};
use tokio::io::{DuplexStream, duplex};
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use crate::service_port::bed::serve;
use crate::service_port::memory::{BUSY, BUSY_KEY, Memory};

const BYTES: usize = (5 << 20) + 7;

/// Both ends of a network without a real clock.
struct Dialled(UnboundedReceiver<DuplexStream>);
struct Dial(UnboundedSender<DuplexStream>);

impl Listener for Dialled {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>> {
        Box::pin(async {
            let io = self.0.recv().await.ok_or(io::ErrorKind::NotConnected)?;
            Ok((Box::new(io) as BoxIo, "client".to_owned()))
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok("node".to_owned())
    }
}

impl Dial {
    fn dial(&self) -> DuplexStream {
        let (client, server) = duplex(64 << 10);
        self.0.send(server).unwrap();
        client
    }
}

impl Connect for Dial {
    fn connect(&self, _address: String) -> BoxFuture<'static, io::Result<ClientIo>> {
        let io = self.dial();
        Box::pin(async { Ok(Box::new(io) as ClientIo) })
    }
}

fn node() -> Dial {
    let (dial, dialled) = unbounded_channel();
    let only = v1::TopologyNode {
        node_id: "1".repeat(32),
        client_url: "http://node:1".into(),
        ..Default::default()
    };
    let (mut memory, nodes, placement) = (Memory::default(), vec![only], vec![0; 2048].into());
    memory.topology = Some(v1::TopologyResponse {
        replication: 1,
        partitions: 1024,
        nodes,
        placement,
        ..Default::default()
    });
    serve(Box::new(Dialled(dialled)), &memory, CancellationToken::new(), Duration::ZERO);
    Dial(dial)
}

#[tokio::test(start_paused = true)]
async fn a_plain_put_waits_for_them() {
    let (mut sender, connection) = http1::handshake(TokioIo::new(node().dial())).await.unwrap();
    tokio::spawn(connection);
    let began = Instant::now();
    let put = Request::put(format!("/o/b/{BUSY_KEY}")).header("host", "node");
    let answer =
        sender.send_request(put.body(Full::new(Bytes::from(vec![1; BYTES]))).unwrap()).await.unwrap();
    assert_eq!(answer.status(), 200);
    assert!(began.elapsed() >= BUSY);
}

#[tokio::test(start_paused = true)]
async fn so_does_the_client_unless_it_is_told_how_long() {
    for (timeout, is_stored) in [(None, true), (Some(Duration::from_secs(90)), false)] {
        let client = Client::new(ClientOptions::with_connect(["http://node:1"], Arc::new(node()))).unwrap();
        let (began, source) = (Instant::now(), vec![1; BYTES]);
        // The node's clock stands still.
        let op_id = Some(holdfast::OpId::from_parts(1_700_000_000_000, [1; 10]));
        let options = PutOptions { timeout, op_id, ..PutOptions::default() };
        let put = client.put_from("b", BUSY_KEY, &source[..], options).await;
        assert_eq!(put.is_ok(), is_stored, "{put:?}");
        assert!(began.elapsed() >= timeout.unwrap_or(BUSY));
    }
}

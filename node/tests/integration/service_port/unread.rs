//! Clients that take nothing of their answers, on connections without a real clock; and HEAD, of which there is nothing
//! to take.

use std::future::pending;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::StreamExt as _;
use futures_util::future::{BoxFuture, join_all};
use futures_util::stream::FuturesUnordered;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use node::env::{BoxIo, Listener};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex, split};
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::service_port::bed::{Bed, request, serve};
use crate::service_port::memory::{LATE_KEY, Memory};

const OBJECT_BYTES: usize = 1 << 20;
/// Longer than a client may stand still.
const LONG: Duration = Duration::from_secs(130);

/// One connection.
struct Once(Option<DuplexStream>);

impl Listener for Once {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>> {
        let io = self.0.take();
        Box::pin(async {
            match io {
                Some(io) => Ok((Box::new(io) as BoxIo, "client".to_owned())),
                None => pending().await,
            }
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok("node".to_owned())
    }
}

/// The client's end of a connection to a node.
fn connect() -> DuplexStream {
    let (client, server) = duplex(64 << 10);
    serve(Box::new(Once(Some(server))), &Memory::default(), CancellationToken::new(), LONG);
    client
}

async fn http2(window: u32) -> http2::SendRequest<Full<Bytes>> {
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(window);
    let (sender, connection) = builder.handshake(TokioIo::new(connect())).await.unwrap();
    tokio::spawn(connection);
    sender
}

async fn ask(
    sender: &mut http2::SendRequest<Full<Bytes>>,
    method: &str,
    path: &str,
    body: Vec<u8>,
) -> Response<Incoming> {
    let request = Request::builder().method(method).uri(format!("http://node{path}"));
    sender.send_request(request.body(Full::from(body)).unwrap()).await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn over_http_1_it_is_cut_off() {
    let mut client = connect();
    let head = format!("PUT /o/b/k HTTP/1.1\r\nhost: node\r\ncontent-length: {OBJECT_BYTES}\r\n\r\n");
    client.write_all(head.as_bytes()).await.unwrap();
    client.write_all(&vec![1; OBJECT_BYTES]).await.unwrap();
    client.write_all(b"GET /o/b/k HTTP/1.1\r\nhost: node\r\n\r\n").await.unwrap();
    sleep(LONG).await;
    let mut got = Vec::new();
    let _ = timeout(LONG, client.read_to_end(&mut got)).await.expect("the connection is closed");
    assert!(got.len() < OBJECT_BYTES, "{}", got.len());
}

#[tokio::test(start_paused = true)]
async fn over_http_2_too_whoever_opens_no_window() {
    let mut sender = http2(0).await;
    assert_eq!(ask(&mut sender, "PUT", "/o/b/k", vec![1; OBJECT_BYTES]).await.status(), 200);
    let answer = ask(&mut sender, "GET", "/o/b/k", Vec::new()).await;
    sleep(LONG).await;
    assert!(answer.into_body().collect().await.is_err(), "it was reset");
    assert!(sender.is_closed());
}

/// HTTP/2 takes a whole piece for a client that has room for one byte of it.
#[tokio::test(start_paused = true)]
async fn nor_does_it_help_to_take_a_byte() {
    let mut sender = http2(1).await;
    assert_eq!(ask(&mut sender, "PUT", "/o/b/k", vec![1; 32 << 10]).await.status(), 200);
    let _unread = ask(&mut sender, "GET", "/o/b/k", Vec::new()).await;
    sleep(LONG).await;
    assert!(sender.is_closed());
}

#[tokio::test(start_paused = true)]
async fn what_else_is_under_way_ends_before_it_is_cut_off() {
    let mut sender = http2(16 << 10).await;
    ask(&mut sender, "PUT", "/o/b/k", vec![1; OBJECT_BYTES]).await;
    let _unread = ask(&mut sender, "GET", "/o/b/k", Vec::new()).await;
    for _ in 0..1000 {
        sleep(Duration::from_millis(200)).await;
        let other = Request::get("http://node/o/b/none").body(Full::default()).unwrap();
        match sender.send_request(other).await {
            Ok(answer) => assert_eq!(answer.status(), 404),
            // What comes after the goodbye is not begun: it may be sent again elsewhere.
            Err(error) => return assert!(format!("{error:?}").contains("GoAway"), "{error:?}"),
        }
    }
    panic!("it was never cut off");
}

/// A proxy has one connection for many clients.
#[tokio::test(start_paused = true)]
async fn what_moves_beside_it_is_not_cut_off() {
    let mut sender = http2(16 << 10).await;
    ask(&mut sender, "PUT", "/o/b/k", vec![1; OBJECT_BYTES]).await;
    let _unread = ask(&mut sender, "GET", "/o/b/k", Vec::new()).await;
    let mut body = ask(&mut sender, "GET", "/o/b/k", Vec::new()).await.into_body();
    let mut got = 0;
    while let Some(frame) = body.frame().await {
        got += frame.unwrap().into_data().map_or(0, |data| data.len());
        sleep(Duration::from_secs(5)).await;
    }
    assert_eq!(got, OBJECT_BYTES);
    sleep(LONG).await;
    assert!(sender.is_closed());
}

#[tokio::test(start_paused = true)]
async fn a_slow_reader_gets_everything() {
    let mut sender = http2(16 << 10).await;
    ask(&mut sender, "PUT", "/o/b/k", vec![1; OBJECT_BYTES]).await;
    let mut body = ask(&mut sender, "GET", "/o/b/k", Vec::new()).await.into_body();
    let mut got = 0;
    while let Some(frame) = body.frame().await {
        got += frame.unwrap().into_data().map_or(0, |data| data.len());
        sleep(Duration::from_secs(10)).await;
    }
    assert_eq!(got, OBJECT_BYTES);
}

/// The second chunk is read ahead, and its time runs out before anybody comes for it.
#[tokio::test(start_paused = true)]
async fn nor_does_a_slow_reader_miss_what_was_read_ahead() {
    let mut sender = http2(16 << 10).await;
    let path = format!("/o/b/{LATE_KEY}");
    ask(&mut sender, "PUT", &path, vec![1; 2 * OBJECT_BYTES]).await;
    let mut body = ask(&mut sender, "GET", &path, Vec::new()).await.into_body();
    let mut got = 0;
    while let Some(frame) = body.frame().await {
        got += frame.unwrap().into_data().map_or(0, |data| data.len());
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(got, 2 * OBJECT_BYTES);
}

/// Each reader of a large object holds two chunks, so their budget has room for 192 of one caller's.
#[tokio::test(start_paused = true)]
async fn readers_beyond_the_budget_wait_and_leave_small_objects_to_others() {
    let mut sender = http2(1).await;
    ask(&mut sender, "PUT", "/o/b/film", vec![1; 2 * OBJECT_BYTES]).await;
    ask(&mut sender, "PUT", "/o/b/small", vec![1; 5]).await;
    let read = |_| {
        let mut sender = sender.clone();
        async move { ask(&mut sender, "GET", "/o/b/film", Vec::new()).await }
    };
    let (mut readers, mut served): (FuturesUnordered<_>, _) = ((0..600).map(read).collect(), Vec::new());
    while let Ok(Some(response)) = timeout(Duration::from_secs(1), readers.next()).await {
        served.push(response);
    }
    assert_eq!(served.len(), 192);
    assert_eq!(ask(&mut sender, "GET", "/o/b/small", Vec::new()).await.status(), 200);
    drop(served);
    assert!(readers.all(async |response| response.status() == 200).await);
}

/// The link buffers a minute of data, so a ping waits that long, and so does each response for its turn.
#[tokio::test(start_paused = true)]
async fn responses_that_share_a_slow_link_all_arrive() {
    let ((near, mut relay), (far, server)) = (duplex(64 << 10), duplex(6 << 20));
    serve(Box::new(Once(Some(server))), &Memory::default(), CancellationToken::new(), LONG);
    tokio::spawn(async move {
        let ((mut down, mut to_node), (mut up, mut to_client)) = (split(far), split(&mut relay));
        let shaped = async {
            let mut segment = vec![0; 10_000];
            while let read @ 1.. = down.read(&mut segment).await? {
                to_client.write_all(&segment[..read]).await?;
                sleep(Duration::from_millis(100)).await;
            }
            io::Result::Ok(())
        };
        tokio::join!(shaped, tokio::io::copy(&mut up, &mut to_node))
    });
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.initial_stream_window_size(6 << 20).initial_connection_window_size(15 << 20);
    let (mut sender, connection) = builder.handshake(TokioIo::new(near)).await.unwrap();
    tokio::spawn(connection);
    ask(&mut sender, "PUT", "/o/b/k", vec![1; OBJECT_BYTES]).await;
    let read = |_| {
        let mut sender = sender.clone();
        async move {
            ask(&mut sender, "GET", "/o/b/k", Vec::new()).await.collect().await.unwrap().to_bytes().len()
        }
    };
    assert_eq!(join_all((0..24).map(read)).await, [OBJECT_BYTES; 24]);
    assert_eq!(ask(&mut sender, "HEAD", "/o/b/k", Vec::new()).await.status(), 200, "no GOAWAY has come");
}

/// A closed socket would answer the late bytes with a reset, which discards what the client has not read.
#[tokio::test]
async fn closing_a_connection_discards_nothing_that_was_sent() {
    let bed = Bed::start().await;
    bed.http(request("PUT", "/o/b/k").body(Full::from(vec![1; 300_000])).unwrap()).await;
    let mut client = TcpStream::connect(&bed.address).await.unwrap();
    client.write_all(b"GET /o/b/k HTTP/1.1\r\nhost: node\r\nconnection: close\r\n\r\n").await.unwrap();
    let (mut got, mut piece) = (0, vec![0; 20_000]);
    while let read @ 1.. = client.read(&mut piece).await.unwrap() {
        got += read;
        sleep(Duration::from_millis(20)).await;
        client.write_all(b"\r\n").await.unwrap();
    }
    assert!(got > 300_000, "{got}");
}

#[tokio::test(start_paused = true)]
async fn head_brings_no_body_over_http_2() {
    let mut sender = http2(1 << 20).await;
    for (path, status) in [("/o/b/missing", 404), ("/healthz", 200)] {
        let answer = ask(&mut sender, "HEAD", path, Vec::new()).await;
        assert_eq!(answer.status(), status);
        let length: usize = answer.headers()["content-length"].to_str().unwrap().parse().unwrap();
        assert!(length > 0);
        assert_eq!(answer.into_body().collect().await.expect("the stream is sound").to_bytes(), "");
    }
}

//! Clients that take nothing of their answers, on connections without a real clock; and HEAD, of which there is nothing
//! to take.

use std::future::pending;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::{BoxFuture, join_all};
use http::{Request, Response};
use http_body_util::{BodyExt as _, Full};
use hyper::body::Incoming;
use hyper::client::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo};
use node::env::{BoxIo, Listener};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream, duplex};
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::service_port::bed::serve;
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

/// They are let in before any of them has brought anything.
#[tokio::test(start_paused = true)]
async fn so_many_readers_at_once_are_not_all_let_in() {
    let mut sender = http2(1).await;
    let path = format!("/o/b/{LATE_KEY}");
    ask(&mut sender, "PUT", &path, vec![1; 2 * OBJECT_BYTES]).await;
    let answers = join_all((0..900).map(|_| {
        let (mut sender, path) = (sender.clone(), path.clone());
        async move { ask(&mut sender, "GET", &path, Vec::new()).await }
    }));
    let refused = answers.await.iter().filter(|answer| answer.status() == 429).count();
    assert!((300..900).contains(&refused), "{refused}");
}

/// Each of them holds a chunk.
#[tokio::test(start_paused = true)]
async fn many_slow_readers_of_large_objects_leave_small_ones_to_others() {
    let mut sender = http2(1).await;
    ask(&mut sender, "PUT", "/o/b/film", vec![1; 2 * OBJECT_BYTES]).await;
    ask(&mut sender, "PUT", "/o/b/small", vec![1; 5]).await;
    let mut unread = Vec::new();
    for _ in 0..600 {
        unread.push(ask(&mut sender, "GET", "/o/b/film", Vec::new()).await);
    }
    assert_eq!(unread[0].status(), 200);
    assert_eq!(unread[599].status(), 429);
    assert_eq!(ask(&mut sender, "GET", "/o/b/small", Vec::new()).await.status(), 200);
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

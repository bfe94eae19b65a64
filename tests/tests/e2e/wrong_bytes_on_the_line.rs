//! Bits flip between sound nodes and the Rust client: it hands over the right bytes, or none.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::task::{Context, Poll, ready};

use holdfast::{BoxIo, Client, ClientOptions, Code, Connect, GetOptions, PutOptions, Range, Tcp};
use holdfast_tests::cluster::RegistryKind;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};

use crate::scene::{BUCKET, play, three_nodes};

/// All bodies here are of this byte: a run of it is no part of what frames them.
const FILLER: u8 = 0x5a;
const RUN: [u8; 64] = [FILLER; 64];

/// TCP, on which so many more reads have a bit flipped in a body.
#[derive(Clone, Default)]
struct Flipping(Arc<AtomicUsize>);

struct Line {
    io: BoxIo,
    flips: Flipping,
}

impl Connect for Flipping {
    fn connect(&self, address: String) -> Pin<Box<dyn Future<Output = io::Result<BoxIo>> + Send>> {
        let flips = self.clone();
        Box::pin(async move { Ok(Box::new(Line { io: Tcp.connect(address).await?, flips }) as BoxIo) })
    }
}

impl AsyncRead for Line {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = to.filled().len();
        ready!(Pin::new(&mut self.io).poll_read(cx, to))?;
        if let Some(run) = to.filled_mut()[before..].chunks_mut(RUN.len()).find(|run| **run == RUN)
            && self.flips.0.try_update(Relaxed, Relaxed, |left| left.checked_sub(1)).is_ok()
        {
            run[0] ^= 1;
        }
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for Line {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.io).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.io).poll_shutdown(cx)
    }
}

#[test]
fn a_damaged_chunk_or_range_is_fetched_again_or_refused() {
    let cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let line = Flipping::default();
        let client =
            Client::new(ClientOptions::with_connect(cluster.urls(), Arc::new(line.clone()))).unwrap();
        for size in [5_000, (3 << 20) + 5_000] {
            client.put(BUCKET, "film", vec![FILLER; size], PutOptions::default()).await.unwrap();
            for (range, bytes) in [(None, size), (Some(Range::Last(4_000)), 4_000)] {
                let get = || client.get(BUCKET, "film", GetOptions { range, ..GetOptions::default() });
                line.0.store(1, Relaxed);
                assert!(get().await.unwrap().body == vec![FILLER; bytes]);
                assert_eq!(line.0.swap(usize::MAX, Relaxed), 0, "a bit has flipped");
                assert_eq!(*get().await.map(drop).unwrap_err().code(), Code::Integrity);
            }
        }
    });
}

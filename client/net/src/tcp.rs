//! Connections over the machine's network.

use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{BoxFuture, Shared};
use futures_util::stream::FuturesUnordered;
use futures_util::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use tokio::net::{TcpStream, lookup_host};
use tokio::time::timeout;

/// An address of a name is tried alone for so long before the next one is tried beside it: a browser's habit (RFC
/// 8305).
const HEAD_START: Duration = Duration::from_millis(250);

/// Connections over TCP, with TCP_NODELAY.
#[derive(Clone, Copy, Debug, Default)]
pub struct Tcp;

impl Tcp {
    /// Connects to `address` (`host:port`). Of a name with several addresses, the first that answers. May hang: the
    /// caller has a deadline.
    pub async fn open(address: &str) -> io::Result<TcpStream> {
        let stream = first_of(look_up(address).await?).await?;
        stream.set_nodelay(true)?;
        Ok(stream)
    }
}

async fn first_of(addresses: Vec<SocketAddr>) -> io::Result<TcpStream> {
    let mut untried = addresses.into_iter();
    let mut connecting = FuturesUnordered::new();
    let mut error = io::Error::new(io::ErrorKind::NotFound, "the host name resolves to no address");
    loop {
        match untried.next() {
            Some(address) => connecting.push(TcpStream::connect(address)),
            None if connecting.is_empty() => return Err(error),
            None => {}
        }
        match timeout(HEAD_START, connecting.select_next_some()).await {
            Ok(Ok(stream)) => return Ok(stream),
            Ok(Err(refused)) => error = refused,
            Err(_) => {}
        }
    }
}

type Lookup = Shared<BoxFuture<'static, Result<Vec<SocketAddr>, Arc<io::Error>>>>;

/// Lookups under way, one for each name. The resolver blocks one of the runtime's few threads until it gives up,
/// however soon those do who wait for it: asked anew each time, a name that nobody knows would take them all.
static LOOKUPS: Mutex<BTreeMap<String, Lookup>> = Mutex::new(BTreeMap::new());

async fn look_up(address: &str) -> io::Result<Vec<SocketAddr>> {
    if let Ok(address) = address.parse() {
        return Ok(vec![address]);
    }
    let begin = || {
        let address = address.to_owned();
        let task = tokio::spawn(async move { Ok(lookup_host(address).await?.collect()) });
        let ended = async { task.await.unwrap_or_else(|error| Err(io::Error::other(error))) };
        ended.map(|found| found.map_err(Arc::new)).boxed().shared()
    };
    let lookup = LOOKUPS.lock().entry(address.to_owned()).or_insert_with(begin).clone();
    let found = lookup.await;
    LOOKUPS.lock().remove(address);
    found.map_err(|error| io::Error::new(error.kind(), error))
}

#[cfg(test)]
mod tests {
    use tokio::net::{TcpListener, TcpSocket};

    use super::*;

    #[tokio::test]
    async fn names_are_looked_up() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        Tcp::open(&format!("localhost:{port}")).await.unwrap();
        assert!(LOOKUPS.lock().is_empty());
        Tcp::open("no-such-host.invalid:80").await.unwrap_err();
    }

    /// Neither an address that refuses nor one that hangs keeps the caller from the one that answers.
    #[tokio::test]
    async fn the_first_address_that_answers() {
        let refusing = TcpListener::bind("127.0.0.1:0").await.unwrap().local_addr().unwrap();
        // Nobody accepts, and the queue of one is full: the next one's first packet is not answered.
        let socket = TcpSocket::new_v4().unwrap();
        socket.bind("127.0.0.1:0".parse().unwrap()).unwrap();
        let full = socket.listen(0).unwrap();
        let hanging = full.local_addr().unwrap();
        let _queued = TcpStream::connect(hanging).await.unwrap();
        timeout(HEAD_START, TcpStream::connect(hanging)).await.unwrap_err();

        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let answering = listener.local_addr().unwrap();
        let stream = first_of(vec![refusing, hanging, answering]).await.unwrap();
        assert_eq!(stream.peer_addr().unwrap(), answering);
        assert_eq!(first_of(vec![refusing]).await.unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
        assert_eq!(first_of(vec![]).await.unwrap_err().kind(), io::ErrorKind::NotFound);
    }
}

//! TCP, by tokio.

use std::io;
use std::task::Poll;

use futures_util::future::BoxFuture;
use holdfast_net::Tcp;
use rustix::process::{Resource, getrlimit};
use tokio::net::TcpListener;

use crate::{BoxIo, Listener, Net};

/// What the kernel queues of a connection beyond the data in flight. By default it takes megabytes, and accepts more only
/// when a third has left: a slow reader would look stalled for minutes.
#[cfg(target_os = "linux")]
const UNSENT_BYTES_MAX: u32 = 512 << 10;

/// The machine's network.
#[derive(Clone, Copy, Debug, Default)]
pub struct RealNet;

impl Net for RealNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        Box::pin(async move {
            let stream = Tcp::open(&address).await?;
            Ok(Box::new(stream) as BoxIo)
        })
    }

    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let listener = TcpListener::bind(address).await?;
            Ok(Box::new(RealListener(vec![listener])) as Box<dyn Listener>)
        })
    }

    /// The files that may be open, but for a quarter: peers, the registry and the store need some.
    fn clients_max(&self) -> usize {
        let files = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
        usize::try_from(files / 4 * 3).unwrap_or(usize::MAX)
    }
}

/// The machine's network, with one port on which several nodes accept. A node that stops just takes no more connections.
pub struct SharedPort(Vec<std::net::TcpListener>);

impl SharedPort {
    /// Who listens on the first address accepts on all. Also answers that as it is bound. The error is for people.
    pub async fn bind(addresses: impl IntoIterator<Item = &String>) -> Result<(Self, String), String> {
        let mut sockets = Vec::new();
        for address in addresses {
            let bound = TcpListener::bind(address).await.and_then(TcpListener::into_std);
            sockets.push(bound.map_err(|error| format!("cannot listen on {address}: {error}"))?);
        }
        let first = sockets[0].local_addr().map_err(|error| error.to_string())?;
        Ok((Self(sockets), first.to_string()))
    }

    /// Frees the port, which a thread that hangs on its disk would keep even after the process has exited.
    pub fn close(&self) {
        for socket in &self.0 {
            drop(socket2::SockRef::from(socket).shutdown(std::net::Shutdown::Both));
        }
    }
}

impl Net for SharedPort {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        RealNet.connect(address)
    }

    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        if !self.0[0].local_addr().is_ok_and(|own| own.to_string() == address) {
            return RealNet.listen(address);
        }
        let sockets = Vec::from_iter(self.0.iter().map(std::net::TcpListener::try_clone));
        Box::pin(async {
            let listeners = sockets.into_iter().map(|socket| TcpListener::from_std(socket?));
            Ok(Box::new(RealListener(listeners.collect::<Result<_, _>>()?)) as Box<dyn Listener>)
        })
    }

    fn clients_max(&self) -> usize {
        RealNet.clients_max()
    }
}

struct RealListener(Vec<TcpListener>);

impl Listener for RealListener {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>> {
        Box::pin(async move {
            let (stream, peer) = std::future::poll_fn(|cx| {
                self.0.iter().rev().map(|it| it.poll_accept(cx)).find(Poll::is_ready).unwrap_or(Poll::Pending)
            })
            .await?;
            stream.set_nodelay(true)?;
            // Only a hint: some sandboxes lack the option.
            #[cfg(target_os = "linux")]
            drop(socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES_MAX));
            Ok((Box::new(stream) as BoxIo, peer.to_string()))
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok(self.0[0].local_addr()?.to_string())
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

    use super::*;

    #[tokio::test]
    async fn two_ends_talk() {
        let mut listener = RealNet.listen("127.0.0.1:0".to_owned()).await.unwrap();
        let address = listener.local_address().unwrap().replace("127.0.0.1", "localhost");
        let (dialled, accepted) = tokio::join!(RealNet.connect(address), listener.accept());
        let (mut here, (mut there, _)) = (dialled.unwrap(), accepted.unwrap());
        here.write_all(b"ping").await.unwrap();
        let mut read = [0; 4];
        there.read_exact(&mut read).await.unwrap();
        assert_eq!(&read, b"ping");
    }
}

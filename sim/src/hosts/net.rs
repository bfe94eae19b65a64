//! turmoil's TCP behind the network traits of the node and the client.

use std::io;
use std::net::SocketAddr;

use futures_util::future::BoxFuture;
use node::env::{BoxIo, Listener, Net};
use turmoil::net::{TcpListener, TcpStream};

/// The network of the turmoil host that is running.
#[derive(Clone, Copy, Debug)]
pub struct TurmoilNet;

impl holdfast::Connect for TurmoilNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<holdfast::BoxIo>> {
        Box::pin(async { Ok(Box::new(TcpStream::connect(address).await?) as holdfast::BoxIo) })
    }
}

impl Net for TurmoilNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        Box::pin(async { Ok(Box::new(TcpStream::connect(address).await?) as BoxIo) })
    }

    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        Box::pin(async move {
            let address: SocketAddr = address.parse().map_err(io::Error::other)?;
            Ok(Box::new(Port(TcpListener::bind(address).await?)) as Box<dyn Listener>)
        })
    }
}

struct Port(TcpListener);

impl Listener for Port {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>> {
        Box::pin(async {
            let (stream, peer) = self.0.accept().await?;
            Ok((Box::new(stream) as BoxIo, peer.to_string()))
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok(self.0.local_addr()?.to_string())
    }
}

//! turmoil's TCP behind the network traits of the node and the client.

use std::io;
use std::net::SocketAddr;

use futures_util::future::BoxFuture;
use node::env::{BoxIo, Listener, Net};
use tokio_util::io::InspectReader;
use turmoil::net::{TcpListener, TcpStream};

use crate::trace::Trace;

/// The network of the turmoil host that is running.
#[derive(Clone, Copy, Debug)]
pub struct TurmoilNet;

/// A [`TurmoilNet`] that adds every byte that it reads to a trace.
pub(super) struct TracedNet(pub(super) Trace);

impl holdfast::Connect for TurmoilNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<holdfast::BoxIo>> {
        holdfast::Connect::connect(&TracedNet(Trace::default()), address)
    }
}

impl Net for TurmoilNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        Net::connect(&TracedNet(Trace::default()), address)
    }

    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        TracedNet(Trace::default()).listen(address)
    }
}

impl holdfast::Connect for TracedNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<holdfast::BoxIo>> {
        let trace = self.0.clone();
        Box::pin(async {
            Ok(Box::new(traced(TcpStream::connect(address).await?, trace)?) as holdfast::BoxIo)
        })
    }
}

impl Net for TracedNet {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        let trace = self.0.clone();
        Box::pin(async { Ok(Box::new(traced(TcpStream::connect(address).await?, trace)?) as BoxIo) })
    }

    fn listen(&self, address: String) -> BoxFuture<'static, io::Result<Box<dyn Listener>>> {
        let trace = self.0.clone();
        Box::pin(async move {
            let address: SocketAddr = address.parse().map_err(io::Error::other)?;
            Ok(Box::new(Port { listener: TcpListener::bind(address).await?, trace }) as Box<dyn Listener>)
        })
    }
}

struct Port {
    listener: TcpListener,
    trace: Trace,
}

impl Listener for Port {
    fn accept(&mut self) -> BoxFuture<'_, io::Result<(BoxIo, String)>> {
        Box::pin(async {
            let (stream, peer) = self.listener.accept().await?;
            Ok((Box::new(traced(stream, self.trace.clone())?) as BoxIo, peer.to_string()))
        })
    }

    fn local_address(&self) -> io::Result<String> {
        Ok(self.listener.local_addr()?.to_string())
    }
}

fn traced(stream: TcpStream, trace: Trace) -> io::Result<InspectReader<TcpStream, impl FnMut(&[u8])>> {
    let link = format!("{} > {}", stream.peer_addr()?, stream.local_addr()?);
    Ok(InspectReader::new(stream, move |bytes: &[u8]| trace.event(&link, [0, 0], bytes)))
}

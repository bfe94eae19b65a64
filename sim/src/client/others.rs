//! Further real clients on a simulated client's machine. Each is new, has the default timeout, and records nothing.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::BoxFuture;
use holdfast::{BoxIo, Client, ClientOptions, Connect};

use super::SimClient;
use crate::ambient::{SimAmbient, WallClock};
use crate::cluster_node::CLIENT_PORT;
use crate::net::SimNet;
use crate::random::Random;

impl SimClient {
    /// It knows one node only, until that one tells it of others.
    pub fn only(&self, node: &str) -> Client {
        self.another(node, vec![address(node)], Arc::new(self.net.clone()))
    }

    /// It calls one node only, as through a load balancer.
    pub(crate) fn any(&self, random: &mut Random) -> Client {
        self.pinned(&self.any_node(random))
    }

    /// It calls this node only.
    pub(crate) fn pinned(&self, node: &str) -> Client {
        crate::availability::on_pinned(node);
        let client = self.another("any", vec![address(node)], Arc::new(self.net.clone()));
        client.use_endpoints_only();
        client
    }

    /// The name of a node among its endpoints.
    pub(crate) fn any_node(&self, random: &mut Random) -> String {
        let uri: http::Uri = random.pick(&self.endpoints).parse().expect("an endpoint is a URL");
        uri.host().expect("an endpoint has a host").to_owned()
    }

    /// It speaks HTTP/2 also in the direct mode, whose calls deliver a response only once it has ended.
    pub fn streaming(&self) -> Client {
        self.another("streaming", self.endpoints.to_vec(), Arc::new(Streaming(self.net.clone())))
    }

    /// As [`Self::streaming`], to one node only.
    pub fn streaming_at(&self, node: &str) -> Client {
        let client = self.another("streaming", vec![address(node)], Arc::new(Streaming(self.net.clone())));
        client.use_endpoints_only();
        client
    }

    /// A copy of this client for the cluster of `nodes`. Its plain HTTP requests have no token.
    pub(crate) fn at(&self, nodes: &[String]) -> Self {
        Self {
            endpoints: Arc::new(nodes.iter().map(|node| address(node)).collect()),
            web: self.web.clone().with_token(None),
            ..self.clone()
        }
    }

    pub(crate) fn oracles(&self) -> &crate::oracles::Oracles {
        &self.oracles
    }

    /// Now, but later than every moment of the history so far.
    pub(crate) fn moment(&self) -> Duration {
        self.history.moment()
    }

    fn another(&self, name: &str, endpoints: Vec<String>, net: Arc<dyn Connect>) -> Client {
        let mut options = ClientOptions::with_connect(endpoints, net);
        // Two of them must not choose the same op ids.
        let random = self.random.fork(&format!("{name} {}", self.next_number()));
        options.ambient = Arc::new(SimAmbient::new(random, WallClock::default()));
        with_token(options, self.token)
    }
}

/// Of a node, for clients.
pub(super) fn address(node: &str) -> String {
    format!("http://{node}:{CLIENT_PORT}")
}

pub(super) fn with_token(options: ClientOptions, token: Option<&str>) -> Client {
    let client = Client::new(options).expect("the endpoints are of simulated nodes");
    if let Some(token) = token {
        client.set_token(token).expect("it is plain text");
    }
    client
}

struct Streaming(SimNet);

impl Connect for Streaming {
    fn connect(&self, address: String) -> BoxFuture<'static, io::Result<BoxIo>> {
        self.0.connect(address)
    }
}

//! A receiver of webhooks on a client's host.

use std::collections::BTreeMap;
use std::future::pending;
use std::sync::Arc;

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt as _, Empty};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use node::config::HookHosts;
use parking_lot::Mutex;
use serde_json::Value;

use crate::client::SimClient;
use crate::fired::fire;

/// The client that runs it.
pub const HOST: &str = "c0";
/// Its URL.
pub const URL: &str = "http://c0:8080/events";

/// Clones are the same receiver. What it has taken outlasts its process.
#[derive(Clone, Default)]
pub struct Receiver(Arc<Mutex<State>>);

#[derive(Default)]
struct State {
    failing_percent: u64,
    /// Each distinct body, and whether it was ever answered with success.
    bodies: BTreeMap<Bytes, bool>,
}

/// The nodes' setting that allows it.
pub fn hosts() -> HookHosts {
    HookHosts::parse(&[HOST.to_owned()]).expect("it is a plain name")
}

impl Receiver {
    /// From now on this share of requests is refused, dropped or never answered.
    pub fn fail(&self, percent: u64) {
        self.0.lock().failing_percent = percent;
    }

    /// Each distinct event that it was sent, and whether it has taken it.
    pub fn events(&self) -> Vec<(Value, bool)> {
        let parsed = |(body, is_taken): (&Bytes, &bool)| {
            (serde_json::from_slice(body).expect("an event is JSON"), *is_taken)
        };
        self.0.lock().bodies.iter().map(parsed).collect()
    }

    /// Serves until the client's process ends.
    pub async fn serve(self, client: SimClient) {
        let mut listener = client.net().listen("0.0.0.0:8080".to_owned()).await.expect("the port is free");
        let random = Arc::new(Mutex::new(client.random("receiver")));
        while let Ok((io, _)) = listener.accept().await {
            let (this, random) = (self.clone(), random.clone());
            let service = service_fn(move |request| this.clone().answer(request, random.lock().below(100)));
            holdfast::tasks::spawn(
                http1::Builder::new().auto_date_header(false).serve_connection(TokioIo::new(io), service),
            );
        }
    }

    async fn answer(
        self,
        request: Request<Incoming>,
        roll: u64,
    ) -> Result<Response<Empty<Bytes>>, &'static str> {
        let body = request.into_body().collect().await.map_err(|_| "the request is incomplete")?.to_bytes();
        let is_taken = roll >= self.0.lock().failing_percent;
        *self.0.lock().bodies.entry(body).or_default() |= is_taken;
        fire(if is_taken { "event-taken" } else { "receiver-fails" }, 1);
        let response = match roll % 5 {
            _ if is_taken => Response::builder().status(204),
            0 => pending().await,
            1 => return Err("the connection is dropped"),
            2 => Response::builder().status(503).header("retry-after", 2),
            3 => Response::builder().status(307).header("location", URL),
            _ => Response::builder().status(500),
        };
        Ok(response.body(Empty::new()).expect("its parts are valid"))
    }
}

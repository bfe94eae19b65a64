//! The client port's service: sorts requests into websites, S3 and the native protocols, logs them, and adds CORS.

use std::convert::Infallible;
use std::marker::PhantomData;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};

use futures_util::future::BoxFuture;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::CHUNK_BYTES;
use http::header::{CONTENT_LENGTH, HeaderName, ORIGIN};
use http::{HeaderValue, Method, Request, Response, Version};
use http_body::Body as _;
use hyper::body::Incoming;
use node_env::trace::Tracer;
use node_env::{Ambient, Listener};
use node_http::body::ToItsEnd;
use node_http::caller::TrustedProxies;
use node_http::connection_limit::{ConnectionLimit, Limited, Seats};
use node_http::metrics::Metrics;
use node_http::route::{Route, Rpc, route};
use node_http::{caching, reply, site};
use node_objects::{AdminApi, ObjectApi, Operations, Principal, Site};
use node_s3::{S3Options, S3Port};
use tonic::body::Body;
use tonic::service::Routes;
use tower::{Layer as _, Service};
use tower_http::cors::Cors;

use super::cors::cors_layer;
use super::dispatcher::Dispatcher;
use super::grpc_services::GrpcServices;
use super::request_log::{RequestLog, RequestLogOptions};
use super::tus::{self, Tus};
use crate::hook_metrics::HookCollector;
use crate::image_metrics::ImageCollector;

/// Lets pages of other origins see how a request travelled, so that they can adapt to HTTP/1.1's six connections.
const TIMING_ALLOW_ORIGIN: HeaderName = HeaderName::from_static("timing-allow-origin");

/// Tells whether the store works, for `/healthz`.
pub type StoreCheck = Arc<dyn Fn() -> Result<(), Error> + Send + Sync>;

/// The service behind the client port. Cheap to clone. `O` only records what [`Self::new`] was given.
pub struct ClientPort<O = ()> {
    backend: PhantomData<fn() -> O>,
    sorter: Sorter,
    cors: Cors<Sorter>,
}

impl<O> Clone for ClientPort<O> {
    fn clone(&self) -> Self {
        Self { backend: PhantomData, sorter: self.sorter.clone(), cors: self.cors.clone() }
    }
}

impl<O: Operations> ClientPort<O> {
    /// Over `operations`. `extra`: further gRPC services (health, reflection).
    pub fn new(
        operations: &O,
        ambient: Arc<dyn Ambient>,
        metrics: Metrics,
        store_check: StoreCheck,
        extra: Routes,
    ) -> Self {
        let api = Arc::new(ObjectApi::new(operations.clone(), ambient.clone(), None));
        let admin = Arc::new(AdminApi::new(&api, None));
        let ClientPort { sorter, cors, .. } =
            ClientPort::over(api, admin, ambient, metrics, store_check, extra, Default::default());
        Self { backend: PhantomData, sorter, cors }
    }
}

impl ClientPort {
    /// Over the two APIs. `extra`: further gRPC services (health, reflection).
    pub fn over(
        api: Arc<ObjectApi>,
        admin: Arc<AdminApi>,
        ambient: Arc<dyn Ambient>,
        metrics: Metrics,
        store_check: StoreCheck,
        extra: Routes,
        (proxies, s3): (TrustedProxies, S3Options),
    ) -> Self {
        let connections = Arc::<OnceLock<_>>::default();
        metrics.register_budgets(api.budgets().clone());
        metrics
            .register(|registry| registry.register_collector(Box::new(ImageCollector(Arc::downgrade(&api)))));
        metrics
            .register(|registry| registry.register_collector(Box::new(HookCollector(Arc::downgrade(&api)))));
        let parts = Parts {
            s3: S3Port::new(
                api.clone(),
                admin.clone(),
                ambient.clone(),
                metrics.clone(),
                connections.clone(),
                &s3,
            ),
            dispatcher: Dispatcher {
                grpc: GrpcServices::new(&api, &admin, &ambient, &metrics, extra),
                tus: Tus { api: api.clone(), metrics: metrics.clone(), is_https: s3.is_https },
                tus_method: metrics.method("tus"),
                http: metrics.method("http"),
                other_http: metrics.method("other-http"),
                api,
                admin,
                metrics,
                connections,
                store_check,
            },
            proxies,
            log: RequestLog::new(ambient),
        };
        let sorter = Sorter { parts: Arc::new(parts) };
        let cors = cors_layer().layer(sorter.clone());
        Self { backend: PhantomData, sorter, cors }
    }
}

impl<O> hyper::service::Service<Request<Incoming>> for ClientPort<O> {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn call(&self, request: Request<Incoming>) -> Self::Future {
        match request.version() {
            Version::HTTP_2 => self.answer(request.map(|body| Body::new(ToItsEnd(body)))),
            _ => self.answer(request.map(Body::new)),
        }
    }
}

impl<O> ClientPort<O> {
    /// Limits each account to `max` connections, and each address on `listener` to four times that. Only the first call
    /// sets the accounts' limit.
    pub fn limit_connections(&self, listener: Box<dyn Listener>, max: u32) -> Box<dyn Listener> {
        self.limit_connections_to(listener, Seats::for_port(max))
    }

    /// The same, with the counts of a port that several nodes share.
    pub fn limit_connections_to(
        &self,
        listener: Box<dyn Listener>,
        [accounts, addresses]: [Seats; 2],
    ) -> Box<dyn Listener> {
        let parts = &self.sorter.parts;
        let limit = parts.dispatcher.connections.get_or_init(|| {
            let (proxies, refused) = (parts.proxies.clone(), parts.dispatcher.metrics.connections_refused());
            Arc::new(ConnectionLimit { accounts, proxies, api: parts.dispatcher.api.clone(), refused })
        });
        let (limit, max) = (limit.clone(), addresses.max);
        let on_refused = move |address: IpAddr| {
            let reason = format!("this address is over its limit of {max} connections");
            limit.refuse(&Principal::anonymous(Some(address), None), reason);
        };
        Box::new(Limited { listener, addresses, proxies: parts.proxies.clone(), on_refused })
    }

    /// Sets which requests are logged, and where they are traced. Only the first call counts.
    pub fn observe(&self, options: RequestLogOptions, tracer: Option<Tracer>) {
        self.sorter.parts.log.options.get_or_init(|| (options, tracer));
    }

    /// Answers one request. Its host decides first.
    pub fn answer(&self, request: Request<Body>) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        let Some(host) = site::domain_of(&request) else { return self.answer_for(None, request) };
        let (api, route) = (&self.sorter.parts.dispatcher.api, route(request.uri().path()));
        if api.knows_host(&host) || matches!(route, Route::Health | Route::Ready) {
            return self.answer_for(api.site(&host), request);
        }
        let (api, this) = (
            api.clone(),
            ClientPort::<()> { backend: PhantomData, sorter: self.sorter.clone(), cors: self.cors.clone() },
        );
        Box::pin(async move {
            // While the node starts, a site's visitor must get neither the console nor S3's 404.
            if !api.learn_sites().await && route == Route::Page {
                return Ok(reply::error(&Error::new(
                    Code::Unavailable,
                    "this node has not read its settings yet",
                )));
            }
            this.answer_for(api.site(&host), request).await
        })
    }

    fn answer_for(
        &self,
        site: Option<Arc<Site>>,
        mut request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        if let Some(site) = site {
            request.extensions_mut().insert(site);
            return self.sorter.sorted(Route::Site, request);
        }
        let is_read = matches!(*request.method(), Method::GET | Method::HEAD);
        if self.sorter.parts.s3.takes(&request) {
            let parts = self.sorter.parts.clone();
            let sender = parts.proxies.sender(&request);
            let mut observed = parts.log.begin(&request, sender.address());
            return Box::pin(async move {
                let id = observed.name_for_s3();
                let mut response = observed.trail.around(pin!(parts.s3.answer(request, sender, id))).await;
                caching::finish(&mut response, is_read);
                let is_streamed = is_streamed(&response);
                Ok(observed.answer(response, is_streamed))
            });
        }
        // Programs' gRPC calls have no Origin and skip what only browsers need.
        let plain = request.version() == Version::HTTP_2
            && request.method() == Method::POST
            && !request.headers().contains_key(ORIGIN);
        if plain {
            return self.sorter.clone().call(request);
        }
        if request.method() == Method::OPTIONS && route(request.uri().path()) == Route::Tus {
            tus::pass_cors(&mut request);
        }
        let mut cors = self.cors.clone();
        Box::pin(async move {
            let mut response = cors.call(request).await?;
            caching::finish(&mut response, is_read);
            response.headers_mut().insert(TIMING_ALLOW_ORIGIN, HeaderValue::from_static("*"));
            Ok(response)
        })
    }
}

struct Parts {
    dispatcher: Dispatcher,
    s3: S3Port,
    proxies: TrustedProxies,
    log: Arc<RequestLog>,
}

/// Everything but CORS.
#[derive(Clone)]
struct Sorter {
    parts: Arc<Parts>,
}

impl Service<Request<Body>> for Sorter {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _cx: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.sorted(route(request.uri().path()), request)
    }
}

impl Sorter {
    fn sorted(
        &self,
        route: Route,
        request: Request<Body>,
    ) -> BoxFuture<'static, Result<Response<Body>, Infallible>> {
        let parts = self.parts.clone();
        Box::pin(async move {
            let sender = parts.proxies.sender(&request);
            let observed = parts.log.begin(&request, sender.address());
            let response = observed.trail.around(pin!(parts.dispatcher.answer(route, sender, request))).await;
            Ok(match route {
                // A probe fails while the node starts, and browsers ask for icons.
                Route::Health | Route::Ready | Route::Page => observed.answer_unlogged(response),
                Route::Plain | Route::Site if is_streamed(&response) => observed.answer(response, true),
                _ => observed.answer(response, matches!(route, Route::Objects(Rpc::GetStream | Rpc::Watch))),
            })
        })
    }
}

/// Whether an HTTP response is still being made as it leaves: a large object, or the result of a slow S3 call.
fn is_streamed(response: &Response<Body>) -> bool {
    let length = response.headers().get(CONTENT_LENGTH).and_then(|length| length.to_str().ok()?.parse().ok());
    !response.body().is_end_stream()
        && response.status().is_success()
        && length.or(response.body().size_hint().exact()).is_none_or(|bytes| bytes > CHUNK_BYTES)
}

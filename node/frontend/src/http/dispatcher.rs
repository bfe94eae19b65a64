//! Admits a request of the native protocols or to a website, passes it to its handler, and counts the answer.

use std::sync::{Arc, OnceLock};

use futures_util::future::try_join;
use holdfast_core::error::{Code, Error};
use holdfast_core::headers::WITH_ATTRIBUTES_HEADER;
use http::header::{ALLOW, CONTENT_LENGTH};
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body::Body as _;
use node_http::body::until_sent;
use node_http::caller::{context_of, token_of};
use node_http::code_label::code_label;
use node_http::connection_limit::ConnectionLimit;
use node_http::framing::{discard, has_unknown_coding};
use node_http::metrics::{MethodMetrics, Metrics};
use node_http::route::{Route, Rpc};
use node_http::view::read_of;
use node_http::{grpc, page, reply, site};
use node_objects::{AdminApi, Admission, Charge, ObjectApi, Principal, Site};
use tokio::time::Instant;
use tonic::body::Body;

use super::grpc_services::GrpcServices;
use super::needs::needs;
use super::plain::counted;
use super::tus::{self, Tus};
use super::{StoreCheck, error_page, plain, probes};

/// A batch counts as this many requests in flight, for the 16 MiB that it may hold.
const BATCH_SLOTS: u32 = 16;

pub(super) struct Dispatcher {
    pub(super) grpc: GrpcServices,
    pub(super) api: Arc<ObjectApi>,
    pub(super) admin: Arc<AdminApi>,
    pub(super) metrics: Metrics,
    /// Empty: connections are not limited.
    pub(super) connections: Arc<OnceLock<Arc<ConnectionLimit>>>,
    /// Probes, metrics and the console's files.
    pub(super) other_http: MethodMetrics,
    pub(super) http: MethodMetrics,
    pub(super) tus: Tus,
    pub(super) tus_method: MethodMetrics,
    pub(super) store_check: StoreCheck,
}

impl Dispatcher {
    pub(super) async fn answer(
        &self,
        route: Route,
        sender: Principal,
        mut request: Request<Body>,
    ) -> Response<Body> {
        let began = Instant::now();
        let in_flight = self.metrics.begin_request();
        let is_head = request.method() == Method::HEAD;
        let is_navigation =
            matches!(route, Route::Plain | Route::Site) && error_page::is_navigation(&request);
        let (charge, admitted) = self.admit(route, sender, &mut request).await;
        let (mut response, method) = match route {
            _ if let Err(refusal) = &admitted => {
                let (parts, body) = request.into_parts();
                Box::pin(discard(&parts, body, &charge)).await;
                match (route, grpc::Dialect::of(parts.headers.get(http::header::CONTENT_TYPE))) {
                    (Route::Objects(_) | Route::OtherGrpc, Some(dialect)) => (
                        grpc::refuse(dialect, refusal),
                        self.grpc.method(route, parts.uri.path(), &self.metrics),
                    ),
                    (Route::Tus, _) => (tus::refusal(refusal), &self.tus_method),
                    _ => (error_page::reply(refusal, is_navigation), &self.http),
                }
            }
            _ if has_unknown_coding(request.headers()) => {
                let (parts, body) = request.into_parts();
                Box::pin(discard(&parts, body, &charge)).await;
                let text = "only Transfer-Encoding: chunked is supported; to store compressed bytes, send Content-Encoding\n";
                (reply::text(StatusCode::NOT_IMPLEMENTED, text), &self.http)
            }
            Route::Objects(_) | Route::OtherGrpc => {
                let method = self.grpc.method(route, request.uri().path(), &self.metrics);
                (self.grpc.call(route, request, &charge).await, method)
            }
            Route::Plain => {
                let response = plain::answer(&self.api, &self.metrics, request, &charge, is_navigation).await;
                (response.unwrap_or_else(|error| error_page::reply(&error, is_navigation)), &self.http)
            }
            Route::Tus => (Box::pin(self.tus.answer(request, &charge)).await, &self.tus_method),
            Route::Site => {
                let (parts, body) = request.into_parts();
                if !body.is_end_stream() {
                    Box::pin(discard(&parts, body, &charge)).await;
                }
                let site = parts.extensions.get::<Arc<Site>>().expect("it was routed by it");
                let response = Box::pin(site::answer(&self.api, site, &parts, &charge)).await;
                let response =
                    response.map(|response| response.map(|body| counted(body, self.metrics.clone())));
                (response.unwrap_or_else(|error| error_page::reply(&error, is_navigation)), &self.http)
            }
            probe_or_page => (Box::pin(self.fixed(probe_or_page, request, &charge)).await, &self.other_http),
        };
        let code = code_label(&response);
        method.answered(code, began.elapsed().as_secs_f64());
        drop(in_flight);
        if is_head {
            return without_body(response);
        }
        // A plain read has said what it holds. A stream keeps its chunks' room, and all else counts as it leaves.
        if response.extensions().get::<Arc<Charge>>().is_none() {
            if route != Route::Objects(Rpc::GetStream) || code != "OK" {
                charge.trim_for_response(response.body().size_hint().lower() as usize);
            }
            response.extensions_mut().insert(charge);
        }
        until_sent(response, admitted.ok().flatten())
    }

    /// Authenticates a request before its body is read, puts its principal among its extensions, and waits for its shares.
    /// A refused request has a charge too, for its body and its response.
    async fn admit(
        &self,
        route: Route,
        mut principal: Principal,
        request: &mut Request<Body>,
    ) -> (Arc<Charge>, Result<Admission, Error>) {
        let budgets = self.api.budgets();
        let read = if route == Route::Plain { read_of(request) } else { Ok(None) };
        let slots = match route {
            Route::Health | Route::Ready => {
                return (budgets.requests.charge(&principal), Ok(None));
            }
            Route::Objects(rpc) if rpc.is_many() => BATCH_SLOTS,
            // A resize may wait long for its turn, and the account's other requests must not wait behind it.
            _ if matches!(&read, Ok(Some(read)) if read.is_resized()) => 0,
            _ => 1,
        };
        // A client with an expired token still needs the topology.
        let is_public = route == Route::Page || request.uri().path() == "/holdfast.v1.Cluster/Topology";
        // A malformed URL is refused later with its cause, which a MAC that does not match would hide.
        let token = token_of(request).filter(|_| !is_public && route != Route::Site && read.is_ok());
        let read = read.ok().flatten();
        let admission = match self.api.admit_url(&mut principal, token, read.as_ref(), slots).await {
            Ok(admission) => admission,
            Err(refusal) => return (budgets.requests.charge(&principal), Err(refusal)),
        };
        let (budget, bytes) = needs(budgets, route, request);
        let charge = budget.charge(&principal);
        let limit = self.connections.get().filter(|_| !is_public);
        let mut admitted = limit.map_or(Ok(()), |limit| limit.admit(request.extensions(), &principal));
        if !is_public && let Some(value) = request.headers().get(WITH_ATTRIBUTES_HEADER) {
            admitted = admitted.and_then(|()| self.api.allow_attributes(&mut principal));
            principal.declare_mirror(value.to_str().unwrap_or_default());
        }
        request.extensions_mut().insert(principal);
        if admitted.is_ok() && bytes > 0 {
            admitted = charge.reserve(bytes).await;
        }
        (charge, admitted.map(|()| admission))
    }

    /// Probes and the page: read only.
    async fn fixed(&self, route: Route, request: Request<Body>, charge: &Arc<Charge>) -> Response<Body> {
        if !matches!(*request.method(), Method::GET | Method::HEAD) {
            let (parts, body) = request.into_parts();
            discard(&parts, body, charge).await;

            let error = Error::new(Code::Invalid, "this path is read-only: objects are at /o/{bucket}/{key}");
            let mut response = reply::error(&error);
            *response.status_mut() = StatusCode::METHOD_NOT_ALLOWED;
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD"));
            return response;
        }
        match route {
            Route::Health => probes::probe((self.store_check)()),
            Route::Ready => probes::ready(&self.admin, &request.into_parts().0.uri).await,

            Route::Metrics => {
                let context = context_of(request.extensions());
                match try_join(self.admin.status(&context, false), self.admin.bucket_usage(&context)).await {
                    Ok((status, buckets)) => {
                        self.metrics.set_buckets(buckets);
                        probes::metrics(&self.metrics, &status)
                    }
                    Err(error) => reply::error(&error),
                }
            }
            _ if request.uri().path() == page::SIGN_IN => match self.admin.console_issuers().await {
                Ok(issuers) => {
                    let json = serde_json::json!({ "issuers": issuers }).to_string();
                    reply::with_body(StatusCode::OK, "application/json", json.into())
                }
                Err(error) => reply::error(&error),
            },
            _ => page::answer(request.uri().path(), request.headers()),
        }
    }
}

/// The same headers, as HEAD wants them. Over HTTP/2 nobody else leaves the body out.
fn without_body(mut response: Response<Body>) -> Response<Body> {
    let bytes = response.body().size_hint().exact().filter(|bytes| *bytes > 0);
    if let (None, Some(bytes)) = (response.headers().get(CONTENT_LENGTH), bytes) {
        response.headers_mut().insert(CONTENT_LENGTH, bytes.into());
    }
    response.map(|_| Body::empty())
}

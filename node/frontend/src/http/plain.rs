//! Plain HTTP under `/o/` and `/_s/`: chooses the handler by path and method.

use std::sync::Arc;

use holdfast_core::error::Error;
use http::header::ALLOW;
use http::{HeaderValue, Method, Request, Response, StatusCode};
use http_body_util::BodyExt as _;
use node_http::caller::context_of;
use node_http::framing::discard;
use node_http::metrics::Metrics;
use node_http::object_path::Target;
use node_http::{read, reply};
use node_objects::{Charge, ObjectApi};
use tonic::body::Body;

use super::{folder, listing, write};

/// Each method is boxed, or every request would allocate and copy the state of the largest.
pub(super) async fn answer(
    api: &Arc<ObjectApi>,
    metrics: &Metrics,
    request: Request<Body>,
    charge: &Arc<Charge>,
    is_navigation: bool,
) -> Result<Response<Body>, Error> {
    let (parts, body) = request.into_parts();
    let target = match Target::parse(parts.uri.path()) {
        Ok(target) => target,
        Err(error) => {
            Box::pin(discard(&parts, body, charge)).await;
            return Err(error);
        }
    };
    let context = &context_of(&parts.extensions);
    let target = match target {
        Target::InFolder(bucket, below) if matches!(parts.method, Method::GET | Method::HEAD) => {
            let name = folder::resolve(context, &bucket, &below, parts.uri.query())?;
            if parts.uri.path().ends_with('/') {
                let request = folder::FolderRequest { folder: name, query: parts.uri.query(), is_navigation };
                let index = Box::pin(folder::index(api, context, request, charge)).await;
                return index.map(|response| response.map(|body| counted(body, metrics.clone())));
            }
            Target::Object(name)
        }
        Target::Object(name) => Target::Object(context.principal.present_name(name)),
        target => target,
    };
    match (&parts.method, target) {
        (&Method::GET, Target::Object(name)) => {
            let read = Box::pin(read::read(api, context, name, &parts, false, charge)).await;
            read.map(|response| response.map(|body| counted(body, metrics.clone())))
        }
        (&Method::HEAD, Target::Object(name)) => {
            Box::pin(read::read(api, context, name, &parts, true, charge)).await
        }
        (&Method::PUT, Target::Object(name)) => {
            Box::pin(write::put(api, context, name, &parts, body, charge, metrics)).await
        }
        (&Method::DELETE, Target::Object(name)) => Box::pin(write::delete(api, context, name, &parts)).await,
        (&Method::GET | &Method::HEAD, Target::Bucket(bucket)) => {
            Box::pin(listing::list(api, context, &bucket, parts.uri.query())).await
        }
        _ => {
            Box::pin(discard(&parts, body, charge)).await;
            let text = "use GET, HEAD, PUT or DELETE on /o/{bucket}/{key}, GET on /o/{bucket}\n";
            let mut response = reply::text(StatusCode::METHOD_NOT_ALLOWED, text);
            response.headers_mut().insert(ALLOW, HeaderValue::from_static("GET, HEAD, PUT, DELETE"));
            Ok(response)
        }
    }
}

/// Counts an object's bytes as they leave.
pub(super) fn counted(body: Body, metrics: Metrics) -> Body {
    Body::new(body.map_frame(move |frame| {
        metrics.count_bytes_out(frame.data_ref().map_or(0, bytes::Bytes::len));
        frame
    }))
}

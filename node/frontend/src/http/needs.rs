//! The memory that each route reserves.

use http::{Method, Request};
use node_http::read::{LISTING_BYTES, OBJECT_BYTES};
use node_http::route::{Route, Rpc};
use node_objects::{Budget, Budgets};
use tonic::body::Body;

/// The budget that a request is charged to, and what it sets aside there before it reads anything.
pub(super) fn needs<'a>(budgets: &'a Budgets, route: Route, request: &Request<Body>) -> (&'a Budget, usize) {
    let path = request.uri().path();
    match route {
        Route::Objects(Rpc::Get) | Route::Site => (&budgets.reads, OBJECT_BYTES),
        Route::Objects(Rpc::List | Rpc::GetMany) => (&budgets.reads, LISTING_BYTES),
        Route::Objects(Rpc::ReadChunk) => (&budgets.large_reads, OBJECT_BYTES),
        // A chunk is read while another one leaves.
        Route::Objects(Rpc::GetStream) => (&budgets.large_reads, 2 * OBJECT_BYTES),
        Route::Objects(Rpc::Watch) => (&budgets.watches, 0),
        // A page, and the results so far.
        Route::OtherGrpc if path == "/holdfast.v1.Search/Find" => (&budgets.reads, 2 * LISTING_BYTES),
        Route::OtherGrpc if path.starts_with("/holdfast.v1.Folders/") => (&budgets.reads, 2 * LISTING_BYTES),
        Route::OtherGrpc if path == "/holdfast.v1.Grants/Create" => (&budgets.reads, LISTING_BYTES),
        Route::OtherGrpc if path.starts_with("/holdfast.v1.Grants/") => (&budgets.reads, OBJECT_BYTES),
        Route::Plain if path.starts_with("/_s/") && path.ends_with('/') => (&budgets.reads, LISTING_BYTES),
        Route::OtherGrpc if path.starts_with("/holdfast.v1.Shares/") => (&budgets.reads, LISTING_BYTES),
        Route::OtherGrpc if let Some(method) = path.strip_prefix("/holdfast.v1.Versions/") => (
            &budgets.reads,
            if matches!(method, "List" | "ListTrash" | "Rewind" | "Expire") {
                LISTING_BYTES
            } else {
                OBJECT_BYTES
            },
        ),
        Route::Plain if request.method() == Method::GET => {
            let has_key = path.splitn(4, '/').nth(3).is_some_and(|key| !key.is_empty());
            (&budgets.reads, if has_key { OBJECT_BYTES } else { LISTING_BYTES })
        }
        _ => (&budgets.requests, 0),
    }
}

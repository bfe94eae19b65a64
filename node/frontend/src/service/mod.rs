//! The gRPC services: they check what comes from outside, call the APIs, and put its answers on the wire.
//!
//! Routing, replication and retries are the engine's. Transport (HTTP/1.1, grpc-web, plain HTTP) is [`crate::http`]'s.

mod access;
mod arrivals;
mod chunk_body;
mod chunks;
mod cluster;
mod deadline;
mod folders;
mod grants;
mod hooks;
mod many;
mod metadata;
mod objects;
mod search;
mod shares;
mod usage;
mod versions;
mod watch;

pub use cluster::ClusterService;
pub use deadline::deadline_of;
pub use many::{MANY_CONCURRENT_MAX, MANY_ENTRIES_MAX};
pub use node_http::body::MANY_BODY_BYTES_MAX;
pub use node_http::status::{grpc_code, http_status, to_status};
pub use node_objects::{
    DEADLINE_DEFAULT, DEADLINE_MAX, Operations, PAGE_TOKEN_BYTES_MAX, Put, check_hash, decode_page_token,
    encode_page_token, list_query, object_info,
};
pub use objects::ObjectsService;

pub(crate) use access::AccessService;

pub(crate) use chunk_body::with_chunk_body;
pub(crate) use folders::FoldersService;
pub(crate) use grants::GrantsService;
pub(crate) use hooks::HooksService;
pub(crate) use search::SearchService;

pub(crate) use shares::SharesService;

pub(crate) use usage::UsageService;
pub(crate) use versions::VersionsService;
pub(crate) use watch::WatchService;

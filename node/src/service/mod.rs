//! The gRPC services: they check what comes from outside, call the engine, and put its answers on the wire.
//!
//! Routing, replication and retries are the engine's. Transport (HTTP/1.1, grpc-web, plain HTTP) is [`crate::http`]'s.

mod answer_room;
mod arrivals;
mod chunk_body;
mod chunks;
mod cluster;
mod copy;
mod deadline;
mod many;
mod objects;
mod operations;
mod page_token;
mod request;
mod status;

pub use cluster::ClusterService;
pub use deadline::{DEADLINE_DEFAULT, DEADLINE_MAX, deadline_of};
pub use many::{MANY_BODY_BYTES_MAX, MANY_CONCURRENT_MAX, MANY_ENTRIES_MAX};
pub use objects::ObjectsService;
pub use operations::Operations;
pub use page_token::{PAGE_TOKEN_BYTES_MAX, decode_page_token, encode_page_token};
pub use request::{Put, check_hash, list_query, object_info};
pub use status::{grpc_code, http_status, to_status};

pub(crate) use answer_room::AnswerRoom;
pub(crate) use chunk_body::with_chunk_body;
pub(crate) use chunks::{new_upload, object_too_large};
pub(crate) use objects::Writer;
pub(crate) use objects::slice_body;
pub(crate) use request::{Head, check_head, damaged_body, new_object, object_of, op_id, range_from_wire};

//! What front ends call: [`ObjectApi`] and [`AdminApi`], each call with a [`RequestContext`], and the checked forms of
//! their requests. Knows no transport, and exports no way to reach the layers beneath.

mod admin_api;
mod backend;
mod context;
mod copier;
pub mod media_type;
mod object_api;
mod operations;
mod page_token;
mod request;
mod stream_writer;
mod writer;

pub use admin_api::AdminApi;
pub use context::{DEADLINE_DEFAULT, DEADLINE_MAX, Principal, RequestContext};
pub use copier::CopyObject;
pub use node_replication::{Deleted, Mutation, NewChunk, NewObject, OutcomeAnswer};
pub use node_storage::{LargeBody, Proved};
pub use object_api::ObjectApi;
pub use operations::Operations;
pub use page_token::{PAGE_TOKEN_BYTES_MAX, decode_page_token, encode_page_token};
pub use request::{
    Head, Put, Uploaded, check_hash, check_head, list_query, new_object, new_upload, object_info,
    object_infos, object_of, object_too_large, op_id, range_from_wire,
};
pub use stream_writer::StreamedPut;

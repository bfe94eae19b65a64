//! What front ends call: [`ObjectApi`] and [`AdminApi`], each call with a [`RequestContext`], and the checked forms of
//! their requests. Knows no transport, and exports no way to reach the layers beneath.

mod access;
mod admin_api;
mod admission;
mod backend;
mod backend_call;
mod buckets;
mod byte_count;
mod context;
mod copier;
mod hooks;
mod images;
mod info;
mod initial_buckets;
mod local_copy;
pub mod media_type;
pub mod moment;
mod multipart;
mod object_api;
mod opened;
mod operations;
mod page_token;
mod permits;
mod principal;
mod rename_lease;
mod request;
mod shares;
mod stream_writer;
mod system_rows;
mod usage;
mod versions;
mod watch;
mod writer;

pub use access::authenticator::{TOKEN_BYTES_MAX, is_url_token};
pub use access::bucket_config::parse_bucket_config;
pub use access::credentials::{Credentials, S3Key};
pub use access::data_key::DataKey;
pub use access::editor::SettingsEditor;
#[cfg(fuzzing)]
pub use access::fuzz;
pub use access::pages::AdminOrigins;
pub use access::public_config::PublicEdit;
pub use access::undo_config::{UndoEdit, YEAR_MS};
pub use access::{AccessOptions, Fetch, UserLimits};
pub use admin_api::AdminApi;
pub use admission::limiter::Admission;
pub use admission::{Budget, Budgets, Charge, Transit};
pub use buckets::{Buckets, Exposure};
pub use byte_count::ByteCount;
pub use context::{DEADLINE_DEFAULT, DEADLINE_MAX, RequestContext};
pub use copier::CopyObject;
pub use hooks::{HookApi, HookHosts, HookStats, Post, Posted};
pub use images::{ImageSettings, ImageStats, Picture, Variant};
pub use info::{info_for, infos_for, object_info, object_infos, s3_etag};
pub use initial_buckets::InitialBucket;
pub use multipart::{Completion, Multipart, MultipartUpload, OpenUpload, PARTS_MAX, Parts};
pub use node_replication::{Deleted, Mutation, NewChunk, NewObject, OutcomeAnswer};
pub use node_storage::{LargeBody, Proved};
pub use object_api::ObjectApi;
pub use opened::Opened;
pub use operations::{EngineCalls, Extensions, Operations};
pub use page_token::{PAGE_TOKEN_BYTES_MAX, decode_page_token, encode_page_token};
pub use principal::{Principal, network_of};
pub use request::{
    Head, Put, Uploaded, VERSION_GONE, check_hash, check_head, list_query, new_object, new_upload, object_of,
    object_too_large, op_id, range_from_wire,
};
pub use shares::Shares;
pub use stream_writer::{NewBody, StreamedPut, Trailer};
pub use usage::bucket_totals::BucketUsage;
pub use versions::{
    Extent, ListedVersion, Operation, Position, Purged, VersionApi, VersionPage, numbered_id, version_info,
};
pub use watch::Watches;

//! What front ends call: [`ObjectApi`] and [`AdminApi`], each call with a [`RequestContext`], and the checked forms of
//! their requests. Knows no transport, and exports no way to reach the layers beneath.

mod admin_api;
mod buckets;
mod copier;
mod images;
mod initial_buckets;
mod local_copy;
mod mirror_epochs;
mod multipart;
mod name_search;
mod object_api;
mod open_uploads;
mod opened;
mod page_bytes;
mod permits;
mod rename_lease;
mod resources;
mod retirements;
mod sharing;
mod stop_probe;
mod stream_writer;
mod usage;
mod versions;
mod watch;

pub use admin_api::AdminApi;
pub use buckets::{Buckets, Exposure};
pub use copier::CopyObject;
pub use images::{ImageSettings, ImageStats, Picture, Variant};
pub use initial_buckets::InitialBucket;
pub use multipart::{
    Completion, Multipart, MultipartUpload, NewPart, NextPart, OpenUpload, PARTS_MAX, Parts, Resumable,
    ResumableUpload, Terms,
};
pub use node_access::admission::limiter::Admission;
pub use node_access::admission::{Budget, Budgets, Charge, Transit};
pub use node_access::authenticator::{TOKEN_BYTES_MAX, is_url_token};
pub use node_access::context::RequestContext;
pub use node_access::editor::SettingsEditor;
#[cfg(fuzzing)]
pub use node_access::fuzz;
pub use node_access::grants::Grants;
pub use node_access::iam;
pub use node_access::info::{info_for, infos_for, object_info, object_infos, s3_etag};
pub use node_access::link::UrlRead;
pub use node_access::pages::AdminOrigins;
pub use node_access::principal::{Principal, network_of};
pub use node_access::receivers::{HookHosts, HookTarget, HookTargets, Post, Posted};
pub use node_access::session::TemporaryKey;
pub use node_access::{AccessOptions, UserLimits};
pub use node_backend::deadline::{DEADLINE_DEFAULT, DEADLINE_MAX};
pub use node_backend::page_token::{PAGE_TOKEN_BYTES_MAX, decode_page_token, encode_page_token};
pub use node_backend::released::{EngineCalls, Extensions, Operations};
pub use node_backend::request::{
    Head, Put, Uploaded, VERSION_GONE, check_hash, check_head, list_query, new_object, new_upload, object_of,
    object_too_large, op_id, range_from_wire,
};
pub use node_backend::{media_type, with_operations};
pub use node_hooks::{HookApi, HookStats};
pub use node_replication::{Deleted, Mutation, NewChunk, NewObject, OutcomeAnswer};
pub use node_settings::bucket_config::parse_bucket_config;
pub use node_settings::byte_count::ByteCount;
pub use node_settings::credentials::{Credentials, S3Key};
pub use node_settings::data_key::DataKey;
pub use node_settings::document::Document;
pub use node_settings::document::Site;
pub use node_settings::iam_policy::BUILT_IN as BUILT_IN_POLICIES;
pub use node_settings::issuer::Fetch;
pub use node_settings::key::StoredKey;
pub use node_settings::moment;
pub use node_settings::public_config::PublicEdit;
pub use node_settings::public_config::with_website;
pub use node_settings::undo_config::{UndoEdit, YEAR_MS};
pub use node_storage::{LargeBody, Proved};
pub use object_api::ObjectApi;
pub use object_api::sites::{Found, SiteReply};
pub use opened::Opened;
pub use page_bytes::shorten_page;
pub use resources::{Caches, Resources};
pub use sharing::Shares;
pub use stream_writer::{NewBody, StreamedPut, Trailer};
pub use usage::bucket_totals::BucketUsage;
pub use versions::{
    Extent, ListedVersion, Operation, Position, Purged, VersionApi, VersionPage, numbered_id, version_info,
};
pub use watch::Watches;

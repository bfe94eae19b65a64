//! The exhaustive public types of the release `e7ac530`. This file stops compiling if one of them gains, loses or changes a
//! field, a variant or a required method. Never edit it to pass: put new data into a new, non-exhaustive type.

#![allow(dead_code, reason = "compiling it is the check")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use holdfast::*;

/// Takes each struct apart and builds it again, without `..`.
macro_rules! structs {
    ($($name:ident { $($field:ident: $type:ty),* })*) => {$(
        const _: fn($name) -> $name = |$name { $($field),* }| {
            $(let $field: $type = $field;)*
            $name { $($field),* }
        };
    )*};
}

/// Matches each enum without a wildcard, and builds each variant again.
macro_rules! enums {
    ($($name:ident { $($variant:ident $(($($value:ident: $type:ty),*))?),* })*) => {$(
        const _: fn($name) -> $name = |value| match value {
            $($name::$variant $(($($value),*))? => $name::$variant $(($(std::convert::identity::<$type>($value)),*))?,)*
        };
    )*};
}

structs! {
    AccessKey { id: String, name: String, role: String, bucket: String, prefix: String, verbs: Vec<String>,
        created_unix_ms: u64 }
    Bucket { name: String, config: String, created_unix_ms: u64 }
    ClientOptions { endpoints: Vec<String>, timeout: Duration, policy: Policy, connect: Arc<dyn Connect>,
        ambient: Arc<dyn Ambient> }
    ClusterStatus { cluster: String, node_id: NodeId, software_version: String, uptime_ms: u64, layout_version: u64,
        registry_connected: bool, nodes: Vec<NodeStatus>, partitions: PartitionCounts, operations: u32, repairs: u32,
        paused: bool, moved: u32, moves_left_ms: u64, replication: u32, feature_level: u32,
        registry_alarm: Option<String>, access_warning: Option<String> }
    CopyOptions { condition: Condition, from_version: Option<Version>, timeout: Option<Duration>, op_id: Option<OpId> }
    DeleteOptions { condition: Condition, timeout: Option<Duration>, op_id: Option<OpId> }
    Deleted { found: bool, version: Option<Version> }
    ExplainRequest { bucket: String, key: String, verb: String, token: String, claims: String, issuer: String,
        size: u64, content_type: String, config: Option<String> }
    Explanation { allowed: bool, lines: Vec<String> }
    GetItem { bucket: String, key: String, options: GetOptions }
    GetOptions { range: Option<Range>, if_version: Option<Version>, if_none_match: Option<Version>,
        timeout: Option<Duration> }
    Head { info: ObjectInfo, replicas: Vec<NodeId> }
    Issuer { name: String, url: String, audience: String, jwks_url: String, public_key: String, secret: String,
        algorithms: Vec<String> }
    LayoutChange { drain: Vec<NodeId>, undrain: Vec<NodeId>, replication: Option<u8>, lost: Vec<NodeId>,
        paused: Option<bool>, layout_version: Option<u64>, share_zones: bool, dry_run: bool }
    LayoutPlan { layout_version: u64, moving: u32, copies: u32, records: u64, bytes: u64, copies_unmeasured: u32,
        time_idle: Duration, time_busy: Duration, nodes: Vec<NodeShare>, outdated: u32, gone: u32 }
    ListOptions { prefix: String, delimiter: String, page_size: u32, page_token: String, timeout: Option<Duration> }
    NewKey { id: String, token: String }
    NodeReport { records: u64, bytes: u64, free_bytes: u64, census_ms_ago: Option<u64>, scrubbed_ms_ago: Option<u64>,
        scrub_percent: Option<u32>, scrub_late: bool, copied_bytes: u64, garbage_bytes: u64, compacting: bool,
        unmigrated_bodies: u64 }
    NodeScrub { node_id: NodeId, client_url: String, stage: ScrubStage, damage_found: Option<u64> }
    NodeShare { node_id: NodeId, holds: u32, will_hold: u32 }
    NodeStatus { node_id: NodeId, client_url: String, zone: String, layout_zone: Option<String>, registered: bool,
        reachable: bool, member: bool, leaving: String, software_version: String, replica_of: u32, leads: u32,
        started_unix_ms: u64, capacity: u64, full: bool, report: Option<NodeReport> }
    Object { info: ObjectInfo, not_modified: bool, offset: u64, body: Bytes }
    ObjectInfo { key: String, version: Version, size: u64, content_type: String, metadata: BTreeMap<String, String>,
        headers: BTreeMap<String, String>, hash: [u8; 32], modified_unix_ms: u64 }
    Page { objects: Vec<ObjectInfo>, prefixes: Vec<String>, next_page_token: String }
    PartitionCounts { total: u32, whole: u32, degraded: u32, unavailable: u32, moving: u32 }
    Policy { read_hedge_ms_min: u32, read_hedge_ms_first: u32, mutation_hedge_ms_min: u32, mutation_hedge_ms_first: u32,
        hedge_ms_max: u32, upload_bytes_per_s_first: u32, attempt_silence_ms_max: u32, attempts_parallel_max: u32,
        backoff_ms_min: u32, backoff_ms_max: u32, probe_ms_min: u32, probe_ms_max: u32, refresh_ms: u32,
        refresh_timeout_ms: u32, is_doubled: bool }
    PutItem { bucket: String, key: String, body: Bytes, options: PutOptions }
    PutOptions { content_type: String, metadata: BTreeMap<String, String>, condition: Condition,
        timeout: Option<Duration>, op_id: Option<OpId>, upload_id: Option<UploadId> }
    ScrubStatus { is_sound: bool, not_whole: u32, nodes: Vec<NodeScrub> }
    SignOptions { verbs: Vec<Verb>, expires_in: Option<Duration>, max_size: Option<u64> }
    SignedUrl { url: String, token: String, expires_unix_ms: u64 }
    WatchOptions { prefix: String, delimiter: String }
}

#[cfg(feature = "etcd")]
structs! { EtcdOptions { endpoints: Vec<String>, user: Option<(String, String)> } }

enums! {
    Change { Put(entry: Entry), Delete(entry: Entry) }
    Code { NotFound, ConditionFailed(version: Option<Version>), Invalid, TooLarge(limit: u64), ChecksumMismatch,
        Range(size: u64), Unavailable, Timeout, OutcomeUnknown, StaleOpId(floor: OpId), Fenced, Overloaded, DiskFull,
        Integrity, Internal, Unauthenticated, Forbidden, QuotaExceeded }
    Condition { Always, IfAbsent, IfPresent, IfVersion(version: Version) }
    Entry { Object(info: ObjectInfo), Prefix(prefix: String) }
    Outcome { Committed(version: Version), Fenced, Unknown }
    Range { From(first: u64), FromTo(first: u64, last: u64), Last(count: u64) }
    ScrubStage { Unknown, Comparing, Checkpointing, Reading(percent: u32), Repairing, Sound }
    Verb { Read, List, Create, Replace, Delete }
}

const _: (NodeId, OpId, UploadId, [Verb; 5]) = (NodeId(1), OpId(1), UploadId(1), Verb::ALL);
const _: fn(Version) -> Version = |Version(ballot)| Version(ballot);
const _: fn(Reading) -> (ObjectInfo, bool, std::ops::Range<u64>) =
    |read| (read.info.clone(), read.not_modified, read.range.clone());

struct Injected;

impl Ambient for Injected {
    fn unix_ms(&self) -> u64 {
        0
    }

    fn random(&self, _: &mut [u8]) {}
}

impl Connect for Injected {
    fn connect(&self, _: String) -> BoxFuture<'static, std::io::Result<BoxIo>> {
        Box::pin(std::future::pending())
    }
}

impl tasks::Scope for Injected {
    fn hold(self: Arc<Self>, task: BoxFuture<'static, ()>) -> BoxFuture<'static, ()> {
        task
    }
}

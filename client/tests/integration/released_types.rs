//! The public names of the releases up to 0.3.0 (`82564f5b`). This file stops compiling if one of them goes, or if an
//! exhaustive type gains, loses or changes a field, a variant or a required method. Never edit it to pass: put new data
//! into a new, non-exhaustive type. `MirrorCalls` is hidden, and is not a stable interface.

#![allow(dead_code, unused_imports, reason = "compiling it is the check")]

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
#[cfg(feature = "etcd")]
use holdfast::endpoints_from_etcd as _;
use holdfast::tasks::{spawn as _, within as _};
use holdfast::{node_error as _, *};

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

/// Reads the fields of each struct that may gain more.
macro_rules! fields {
    ($($name:ident { $($field:ident: $type:ty),* })*) => {$(
        const _: fn($name) = |value| { $(let _: $type = value.$field;)* };
    )*};
}

/// Names each type's methods and constants, and the variants of each enum that may gain more.
macro_rules! members {
    ($($name:ident { $($member:ident)* })*) => {
        const _: fn() = || { $($(let _ = $name::$member;)*)* };
    };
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

fields! {
    BucketChange { changes: Vec<String>, warnings: Vec<String> }
    Delivery { id: String, kind: String, bucket: String, key: String, event_unix_ms: u64, attempts: u32,
        last_answer: Option<HookAnswer>, next_attempt_unix_ms: u64 }
    DetailedPage { objects: Vec<Details>, prefixes: Vec<String>, next_page_token: String }
    Details { info: ObjectInfo, attributes: BTreeMap<String, String>, replicas: Vec<NodeId> }
    ExpireOptions { prefix: String, dry_run: bool, config: Option<String>, ahead: Duration }
    Expired { key: String, kind: String, id: String, size: u64, rule: String }
    Hook { name: String, bucket: String, url: String, filters: Vec<HookFilter>, format: String, retry_for_s: u64,
        disabled: bool }
    HookAnswer { status: u32, text: String, unix_ms: u64, duration_ms: u32 }
    HookFilter { prefix: String, suffix: String, kinds: Vec<String>, id: String }
    HookSet { secret: String, warnings: Vec<String> }
    HookStatus { hook: Option<Hook>, pending: Option<u64>, failed: Option<u64>, oldest: Option<Delivery> }
    ImageOptions { width: Option<u32>, height: Option<u32>, fit: Option<Fit>, quality: Option<u8>,
        format: Option<ImageFormat> }
    ImportOptions { bucket: String, overwrite: bool, dry_run: bool }
    ImportedSetting { name: String, restored: bool, skipped: Option<String> }
    ImportedSettings { items: Vec<ImportedSetting>, warnings: Vec<String> }
    LockChange { version_id: Option<String>, retention: Option<Option<Retention>>, legal_hold: Option<bool> }
    Quota { prefix: String, limit: u64, used: u64 }
    QuotaUse { limit: u64, used: u64 }
    Retention { mode: RetentionMode, until_unix_ms: u64 }
    RewindChange { key: String, action: RewindAction }
    RewindPage { changes: Vec<RewindChange>, unchanged: u64 }
    ShareLink { id: String, key: String, version: Option<Version>, image: ImageOptions, url: String,
        creator: Option<String>, created_unix_ms: u64, expires_unix_ms: Option<u64> }
    ShareOptions { version: Option<Version>, image: ImageOptions, expires_in: Option<Duration> }
    SignerOptions { expires_in: Option<Duration>, window: Option<Duration> }
    TrashEntry { version: VersionInfo, deleted_unix_ms: u64, expires_unix_ms: Option<u64> }
    UnfinishedUpload { bucket: String, key: String, id: String, bytes: u64, idle: Duration, multipart: bool }
    UnfinishedUploads { uploads: Vec<UnfinishedUpload>, truncated: bool }
    UrlOptions { version: Option<Version>, image: ImageOptions }
    Usage { objects: u64, bytes: u64, versions: u64, version_bytes: u64, charged_bytes: u64, upload_bytes: u64,
        quotas: Vec<Quota>, max_size: Option<u64>, types: Vec<String> }
    VersionInfo { info: ObjectInfo, version_id: String, owner: Option<String>, current: bool, delete_marker: bool,
        retention: Option<Retention>, legal_hold: bool, lost: bool }
    VersionOptions { condition: Condition, bypass_governance: bool, timeout: Option<Duration>, op_id: Option<OpId> }
}

members! {
    Client { abort_upload buckets change_layout cluster_status configure_bucket copy copy_between create_bucket
        create_key delete delete_all delete_bucket delete_hook delete_issuer delete_prefix deliveries details
        discard_deliveries expire explain export_settings fresh_op_id get get_many get_version head hook_secret hooks
        import_key import_settings issuers keeps_versions keys keys_with_s3_ids list new outcome purge put_bucket
        put_many read read_version rename rename_between replay_deliveries restore_version revoke_key revoke_share
        rewind rotate_hook_secret scrub scrub_of set_hook set_issuer set_lock set_metadata set_token set_trust share
        shares sign sign_url signer test_hook trash trash_folders undelete unfinished_uploads url usage use_attributes
        use_endpoints_only versions versions_under watch with_public_url }
    ClientOptions { WHEN_STALLED }
    Code { is_transient name retryable }
    Condition { holds }
    DeliveryState { Failed Pending }
    Details { owner }
    Entry { name }
    Error { code is_not_found message op_id quota request_id version with_op_id }
    Fit { Contain Cover name }
    ImageFormat { Auto Jpeg Png Webp name }
    ImageOptions { NAMES check fit format height is_empty quality set to_query values width }
    Lister { entries next_detailed_page next_page }
    MetadataChange { if_version }
    NodeId { from_slice to_bytes }
    ObjectInfo { hash_hex }
    OpId { UNIX_MS_MAX from_parts from_slice to_bytes unix_ms }
    Page { into_entries }
    Policy { FAR NEAR }
    Purge { All Old Trash Version }
    Range { checked within }
    Reading { into_stream next }
    Retention { new }
    RetentionMode { Compliance Governance name }
    RewindAction { Delete Fail Gone Restore }
    Rewinder { began_unix_ms next_page }
    Scrub { ask id }
    ShareOptions { expires_in image version }
    Signer { expires_unix_ms is_due srcset url }
    SignerOptions { expires_in window }
    Tcp { open }
    Trust { and_system ca handshake system }
    UploadId { from_slice of_object to_bytes }
    UrlOptions { image version }
    Usage { quota }
    Verb { ALL name }
    Version { to_text }
    Watcher { changes entries next }
}

// Release 0.3.0 added the following names.

structs! {
    KeyDetails { more_scopes: Vec<KeyScope>, policies: Vec<String>, parent: String, disabled: bool }
    KeyScope { bucket: String, prefix: String, verbs: Vec<String> }
}

type StaticKeyOptions = KeyOptions<'static>;

fields! {
    EtcdMember { url: String, healthy: bool, certificate_expires_unix_ms: Option<u64> }
    FindOptions { sort: Sort, limit: Option<u32>, name: String }
    FolderOptions { list: bool, expires_in: Option<Duration> }
    Found { objects: Vec<Details>, complete: bool }
    Grant { id: String, path: String, role: Role, to: Option<Recipient>, issuer: String, creator: String,
        creator_email: Option<String>, accepted_email: Option<String>, created_unix_ms: u64,
        expires_unix_ms: Option<u64>, pinned: bool, invitation: Option<String> }
    GrantOptions { to: Option<Recipient>, role: Role, expires_in: Option<Duration>, pin: Option<Version>,
        issuer: Option<String> }
    Health { warnings: Vec<String>, partitions_at_risk: BTreeMap<String, u32>, disks: BTreeMap<String, Option<String>>,
        etcd_members: Vec<EtcdMember>, encrypted: Vec<NodeId>, data_keys: BTreeMap<NodeId, Vec<String>> }
    ShareLink { pinned: bool, folder: bool, lists: bool }
    StaticKeyOptions { imported: Option<(&str, &str)>, expires_unix_ms: Option<u64>, more_scopes: Vec<KeyScope> }
    WhoAmI { kind: String, owner: Option<String>, issuer: Option<String>, user: Option<String>, email: Option<String>,
        groups: Vec<Recipient>, expires_unix_ms: Option<u64>, enforced: bool }
    WorkerStatus { name: String, ended: bool, steps: u64, last_step: Option<(String, u64)> }
}

members! {
    Client { accept_grant all_shares cluster_health cluster_status_with_warnings create_expiring_key create_key_with
        explain_grant export_grants find grant grants import_grants key_details key_expiries received_grants
        record_backup revoke_grant share_folder through whoami workers }
    FindOptions { limit name sort }
    GrantOptions { invitation to }
    Recipient { Email User }
    Role { Editor Viewer name verbs }
    ShareOptions { pinned }
    Signer { folder_url }
    Sort { Key Newest name }
}

const _: fn(String, String) -> Recipient = |claim, value| Recipient::Group { claim, value };

/// Generic functions cannot be named without a call.
async fn generic(client: Client, connect: Arc<dyn Connect>, _: NodeChannel, _: &dyn Io) -> Result<(), Error> {
    let _ = (Client::connect([""]), ClientOptions::new([""]), ClientOptions::with_connect([""], connect));
    let _ = MetadataChange::default().content_type("").metadata([("", "")]).header("", "");
    client.with_object_headers([("", "")]).put("", "", "", PutOptions::default()).await?;
    client.put_from("", "", &b""[..], PutOptions::default()).await?;
    client.put_sized("", "", &b""[..], 0, PutOptions::default()).await?;
    client.update("", "", MetadataChange::default(), async |_| Ok::<_, Error>(None)).await?;
    Ok(())
}

const _: (SystemAmbient, Tcp, tasks::Executor) = (SystemAmbient, Tcp, tasks::Executor);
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

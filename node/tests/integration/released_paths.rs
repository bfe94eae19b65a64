//! Every public path of the releases up to 0.3.0 (`82564f5b`). This file stops compiling if one of them goes.

#![allow(unused_imports, reason = "importing them is the check")]

macro_rules! paths {
    ($($($module:ident)::+ { $($name:ident)* })*) => {$(use $($module)::+::{$($name as _),*};)*};
}

paths! {
    node { page stored_layout }
    node::cli { ClientCommand ClusterCommand run }
    node::config { AcmeSettings ByteCount CertificateFiles ClientTls ConfigError EtcdSettings HookHosts ImageSettings
        LogFormat Otlp PeerTlsMode RegistrySettings Secret Secrets Security Settings SettingsInput Telemetry }
    node::engine { ClusterView Deleted Engine EngineParts Mutation NewChunk NewObject OutcomeAnswer Patience }
    node::env { Ambient Blocking BoxIo Calls Disk DiskFile Env Io Listener Net Workers on_disk settle tasks }
    node::env::checked_file { read write }
    node::env::counted { Counted Moved }
    node::env::pace { Pace }
    node::env::pulse { Pulse }
    node::env::real { RealAmbient RealDisk RealNet begin_block block check_writable create_dir_durably env spawn_thread
        }
    node::env::tasks { Executor Scope spawn within }
    node::env::trace { ALL_PER_MILLION OpenSpan Span SpanId SpanKind Tracer }
    node::env::trail { Around Failure Notes PeerCall Stage Timed Trail carried note note_failure timed
        without_credentials }
    node::env::witness { Fact Recovered Unwatched Witness }
    node::http { CONNECTIONS_MAX ClientPort DRAIN_BYTES_MAX MANY_MESSAGE_BYTES_MAX MESSAGE_BYTES_MAX RequestLogOptions
        S3Options StoreCheck TrustedProxies serve_connections }
    node::init { Init }
    node::launch { run_node }
    node::logging { start_logging }
    node::metrics { Metrics }
    node::objects { AccessOptions AdminApi Admission BucketUsage Buckets Budget Budgets ByteCount Charge Completion
        CopyObject Credentials DEADLINE_DEFAULT DEADLINE_MAX DataKey Deleted Exposure Extensions Extent Fetch Head
        HookApi HookHosts HookStats ImageSettings ImageStats InitialBucket LargeBody ListedVersion Multipart
        MultipartUpload Mutation NewBody NewChunk NewObject ObjectApi OpenUpload Opened Operation Operations
        OutcomeAnswer PAGE_TOKEN_BYTES_MAX PARTS_MAX Parts Picture Position Post Posted Principal Proved PublicEdit
        Purged Put RequestContext S3Key SettingsEditor Shares StreamedPut TOKEN_BYTES_MAX Trailer Transit UndoEdit
        Uploaded UserLimits VERSION_GONE Variant VersionApi VersionPage Watches YEAR_MS check_hash check_head
        decode_page_token encode_page_token info_for infos_for is_url_token list_query network_of new_object new_upload
        numbered_id object_info object_infos object_of object_too_large op_id parse_bucket_config range_from_wire
        s3_etag version_info }
    node::objects::media_type { guess }
    node::pace { Pace }
    node::peer { ACCEPT_STALE_FILE Gate Holder Identity LinkError LinkSignals Links Opened PeerHandler PeerLink
        running_at serve_peers }
    node::peer::link { IDLE_PROBE_EVERY LinkError LinkSignals PROBE_EVERY PeerLink SUSPECT_AFTER Step }
    node::program { main }
    node::pulse { Pulse }
    node::registry { HeldLayout Keys LayoutWrite NODES_MAX NODE_BYTES_MAX NodeEntry REPLICAS_MAX Registration Registry
        RegistryError RegistryStore RegistryTiming RegistryView Revision StoreError check_layout check_successor
        check_zone decode_layout encode_layout layout_of text_of }
    node::registry::embedded { EmbeddedStore }
    node::registry::etcd { EtcdConfig EtcdStore EtcdTls EtcdUser }
    node::registry::store { Change Entry LeaseId Listing RegistryStore Revision StoreError Swap VALUE_BYTES_MAX
        WATCH_HEARTBEAT Watch }
    node::serve { ServeError serve }
    node::service { ClusterService DEADLINE_DEFAULT DEADLINE_MAX MANY_BODY_BYTES_MAX MANY_CONCURRENT_MAX
        MANY_ENTRIES_MAX ObjectsService Operations PAGE_TOKEN_BYTES_MAX Put check_hash deadline_of decode_page_token
        encode_page_token grpc_code http_status list_query object_info to_status }
    node::store { BODY_INSIDE_BYTES_MAX BallotPage CHECKPOINT_LOG_BYTES CHECKPOINT_QUIET_S Checked FORMAT FORMAT_NEWEST
        Holds IDENTITY_FILE KeptPage OpenError OutboxPage RangePage ReplicaAnswer ReplicaOp Room SCAN_ENTRIES_MAX
        ScanPage ScanStart Space Store StoreError StoreOptions StoreStats Tombstone TombstonePage is_guarded raise_level
        stored_level }
    node::uploads { Footer LargeBody Proved UploadError Uploads }
}

// Release 0.3.0 added these.
paths! {
    node::config { MachineSettings MinioServer read_keys }
    node::env { Roster WorkerStatus }
    node::env::buggify { Mishap install mishap }
    node::env::real { SharedPort create_private_files open_folder_warning }
    node::host { Host }
    node::metrics { InFlight Membership MethodMetrics MetricsGroup }
    node::objects { AdminOrigins BUILT_IN_POLICIES Document EngineCalls Grants HookTarget HookTargets Resources Site
        StoredKey TemporaryKey UrlRead iam moment with_operations with_website }
    node::page { Files answer has install }
    node::store { copy_identity end_rotation }
    node::uploads { Part }
}

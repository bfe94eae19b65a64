//! Every public path of the release `29ac221`. This file stops compiling if one of them goes.

#![allow(unused_imports, reason = "importing them is the check")]

use node::cli::{ClientCommand as _, ClusterCommand as _, run as _};
use node::config::{
    ByteCount as _, ConfigError as _, EtcdSettings as _, LogFormat as _, RegistrySettings as _, Secret as _,
    Settings as _, SettingsInput as _,
};
use node::engine::{
    ClusterView as _, Deleted as _, Engine as _, EngineParts as _, Mutation as _, NewChunk as _,
    NewObject as _, OutcomeAnswer as _, Patience as _,
};
use node::env::real::{
    RealAmbient as _, RealDisk as _, RealNet as _, begin_block as _, block as _, env as _, spawn_thread as _,
};
use node::env::witness::{Fact as _, Recovered as _, Unwatched as _, Witness as _};
use node::env::{
    Ambient as _, Blocking as _, BoxIo as _, Calls as _, Disk as _, DiskFile as _, Env as _, Io as _,
    Listener as _, Net as _, settle as _, tasks as _,
};
use node::http::{
    ClientPort as _, DRAIN_BYTES_MAX as _, MANY_MESSAGE_BYTES_MAX as _, MESSAGE_BYTES_MAX as _,
    StoreCheck as _, serve_connections as _,
};
use node::launch::run_node as _;
use node::logging::start_logging as _;
use node::metrics::Metrics as _;
use node::pace::Pace as _;
use node::page::{self as _};
use node::peer::link::{
    IDLE_PROBE_EVERY as _, LinkError as _, LinkSignals as _, PROBE_EVERY as _, PeerLink as _,
    SUSPECT_AFTER as _, Step as _,
};
use node::peer::{
    Identity as _, LinkError as _, LinkSignals as _, Links as _, Opened as _, PeerHandler as _,
    PeerLink as _, serve_peers as _,
};
use node::pulse::Pulse as _;
use node::registry::embedded::EmbeddedStore as _;
use node::registry::etcd::{EtcdConfig as _, EtcdStore as _, EtcdTls as _, EtcdUser as _};
use node::registry::store::{
    Change as _, Entry as _, LeaseId as _, Listing as _, RegistryStore as _, Revision as _, StoreError as _,
    Swap as _, VALUE_BYTES_MAX as _, WATCH_HEARTBEAT as _, Watch as _,
};
use node::registry::{
    HeldLayout as _, Keys as _, LayoutWrite as _, NODE_BYTES_MAX as _, NODES_MAX as _, NodeEntry as _,
    REPLICAS_MAX as _, Registration as _, Registry as _, RegistryError as _, RegistryStore as _,
    RegistryTiming as _, RegistryView as _, Revision as _, StoreError as _, check_layout as _,
    check_successor as _, check_zone as _, decode_layout as _, encode_layout as _, layout_of as _,
    text_of as _,
};
use node::serve::{ServeError as _, serve as _};
use node::service::{
    ClusterService as _, DEADLINE_DEFAULT as _, DEADLINE_MAX as _, MANY_BODY_BYTES_MAX as _,
    MANY_CONCURRENT_MAX as _, MANY_ENTRIES_MAX as _, ObjectsService as _, Operations as _,
    PAGE_TOKEN_BYTES_MAX as _, Put as _, check_hash as _, deadline_of as _, decode_page_token as _,
    encode_page_token as _, grpc_code as _, http_status as _, list_query as _, object_info as _,
    to_status as _,
};
use node::store::{
    BODY_INSIDE_BYTES_MAX as _, BallotPage as _, CHECKPOINT_LOG_BYTES as _, CHECKPOINT_QUIET_S as _,
    Checked as _, FORMAT as _, Holds as _, OpenError as _, RangePage as _, ReplicaAnswer as _,
    ReplicaOp as _, Room as _, SCAN_ENTRIES_MAX as _, ScanPage as _, ScanStart as _, Store as _,
    StoreError as _, StoreOptions as _, StoreStats as _, Tombstone as _, TombstonePage as _, is_guarded as _,
};
use node::uploads::{Footer as _, LargeBody as _, Proved as _, UploadError as _, Uploads as _};

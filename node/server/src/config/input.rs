//! Settings as given: by flags, by the environment, by a file. One list for all three.

use std::path::PathBuf;

use serde::Deserialize;

use super::amount::{ByteCount, Secret};
use super::seconds;

/// How log lines look.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Deserialize, clap::ValueEnum)]
#[serde(rename_all = "lowercase")]
pub enum LogFormat {
    /// Human-readable text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Every setting of `holdfast serve`, each optional. In the file, the names are those of the flags without
/// the dashes.
#[derive(Clone, Debug, Default, Deserialize, clap::Args)]
#[serde(default, deny_unknown_fields, rename_all = "kebab-case")]
pub struct SettingsInput {
    /// A TOML file with any of these settings, under the names of the flags: `data-dir =
    /// "/var/lib/holdfast"`. Flags and environment variables take precedence
    #[arg(long, env = "HOLDFAST_CONFIG", value_name = "FILE")]
    #[serde(skip)]
    pub config: Option<PathBuf>,

    /// The data directory; created if missing. Never share it between nodes or copy it. Repeated, it means --data-dirs [default: holdfast-data]
    #[arg(long, env = "HOLDFAST_DATA_DIR", value_name = "DIRECTORY")]
    pub data_dir: Option<PathBuf>,

    /// One data directory for each disk. After the first start, a new or empty one needs `holdfast disk add` [default: none]
    #[arg(long, env = "HOLDFAST_DATA_DIRS", value_name = "DIRECTORY,…", value_delimiter = ',')]
    pub data_dirs: Option<Vec<PathBuf>>,

    /// Allow several of --data-dirs on one device [default: false]
    #[arg(long, env = "HOLDFAST_ALLOW_SHARED_DEVICE", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new())]
    pub allow_shared_device: Option<bool>,

    /// With --data-dirs or --run-etcd: a directory for the state that belongs to no disk [default: holdfast-state]
    #[arg(long, env = "HOLDFAST_STATE_DIR", value_name = "DIRECTORY")]
    pub state_dir: Option<PathBuf>,

    /// A directory on a faster device for the indexes of this machine's nodes. Mark it with `holdfast disk add`. Only in a
    /// cluster of several machines [default: each data directory]
    #[arg(long, env = "HOLDFAST_INDEX_DIR", value_name = "DIRECTORY")]
    pub index_dir: Option<PathBuf>,

    /// The memory to size budgets and caches for, at least 512Mi [default: the limit of the cgroup, or else the machine's]
    #[arg(long, env = "HOLDFAST_MEMORY", value_name = "BYTES")]
    pub memory: Option<ByteCount>,

    /// Holdfast runs the members in --etcd. This machine runs the one with the host of its --peer-advertise, if there is one
    /// [default: false]
    #[arg(long, env = "HOLDFAST_RUN_ETCD", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new())]
    pub run_etcd: Option<bool>,

    /// Only in a file: its paths are relative to its directory, which only the machine at `peer-advertise` may use.
    #[arg(skip)]
    pub machine_folder: Option<bool>,

    /// Cluster name; a data directory from another cluster is rejected [default: holdfast]
    #[arg(long, env = "HOLDFAST_CLUSTER", value_name = "NAME")]
    pub cluster: Option<String>,

    /// Listen address for clients: gRPC, grpc-web and HTTP on one port (port 0: any free one)
    /// [default: 127.0.0.1:7070]
    #[arg(long, env = "HOLDFAST_CLIENT_LISTEN", value_name = "HOST:PORT")]
    pub client_listen: Option<String>,

    /// Listen address for other nodes [default: 127.0.0.1:7071]
    #[arg(long, env = "HOLDFAST_PEER_LISTEN", value_name = "HOST:PORT")]
    pub peer_listen: Option<String>,

    /// URL at which clients reach this node, with a path if a proxy adds one [default: http:// and the
    /// address it listens on]
    #[arg(long, env = "HOLDFAST_CLIENT_ADVERTISE", value_name = "URL")]
    pub client_advertise: Option<String>,

    /// Address at which other nodes reach this one [default: the address it listens on]
    #[arg(long, env = "HOLDFAST_PEER_ADVERTISE", value_name = "HOST:PORT")]
    pub peer_advertise: Option<String>,

    /// Failure zone (a rack, a room): replicas go to distinct zones where there are enough
    /// [default: the node's id, so that every node is a zone; with several disks in a cluster, the machine's address]
    #[arg(long, env = "HOLDFAST_ZONE", value_name = "NAME")]
    pub zone: Option<String>,

    /// Storage capacity of this node, such as 500G or 2Ti: load is spread in proportion [default: the size of
    /// the disk with the data directory]
    #[arg(long, env = "HOLDFAST_CAPACITY", value_name = "BYTES")]
    pub capacity: Option<ByteCount>,

    /// Free space to reserve so that deletes work on a full disk; new objects are refused below it
    /// [default: 512Mi, or a fifth of `capacity` if that is less]
    #[arg(long, env = "HOLDFAST_RESERVE", value_name = "BYTES")]
    pub reserve: Option<ByteCount>,

    /// Accept data loss when too few replicas are reachable to repair this node's corrupt records: objects
    /// may revert to an older version or disappear. See docs/operations.md [default: false]
    #[arg(long, env = "HOLDFAST_ACCEPT_LOSS", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), value_name = "BOOL")]
    pub accept_loss: Option<bool>,

    /// etcd's addresses, separated by commas: http://10.0.0.5:2379,http://10.0.0.6:2379. Without --etcd and
    /// --registry-dir the node is standalone [default: none]
    #[arg(
        long,
        env = "HOLDFAST_ETCD",
        value_name = "URL,…",
        value_delimiter = ',',
        conflicts_with = "registry_dir"
    )]
    pub etcd: Option<Vec<String>>,

    /// PEM file with the CA that signed etcd's certificate [default: none]
    #[arg(long, env = "HOLDFAST_ETCD_CA", value_name = "FILE")]
    pub etcd_ca: Option<PathBuf>,

    /// PEM file with the client certificate for etcd; needs --etcd-key [default: none]
    #[arg(long, env = "HOLDFAST_ETCD_CERT", value_name = "FILE")]
    pub etcd_cert: Option<PathBuf>,

    /// PEM file with the key of --etcd-cert [default: none]
    #[arg(long, env = "HOLDFAST_ETCD_KEY", value_name = "FILE")]
    pub etcd_key: Option<PathBuf>,

    /// etcd user name; needs --etcd-password [default: none]
    #[arg(long, env = "HOLDFAST_ETCD_USER", value_name = "NAME")]
    pub etcd_user: Option<String>,

    /// etcd password; give it by environment or file, since others can see a command line [default: none]
    #[arg(long, env = "HOLDFAST_ETCD_PASSWORD", value_name = "PASSWORD", hide_env_values = true)]
    pub etcd_password: Option<Secret>,

    /// Directory of the embedded registry, which the nodes of one machine share [default: none]
    #[arg(long, env = "HOLDFAST_REGISTRY_DIR", value_name = "DIRECTORY")]
    pub registry_dir: Option<PathBuf>,

    /// Replication factor of the first layout [default: 3; standalone, one for each disk, up to 3]
    #[arg(long, env = "HOLDFAST_REPLICATION", value_name = "REPLICAS")]
    pub replication: Option<u8>,

    /// Erasure code of the first layout, for objects over 1 MiB: 4+2, 3+2, 2+1 or off [default: off]
    #[arg(long, env = "HOLDFAST_CODING", value_name = "CODE")]
    pub coding: Option<String>,

    /// Allow coding 2+1, with which the loss of a second disk destroys data [default: false]
    #[arg(long, env = "HOLDFAST_ACCEPT_ONE_DISK", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new())]
    pub accept_one_disk: Option<bool>,

    /// Number of registered nodes needed to create the first layout [default: the disks of the fewest machines like
    /// this one that can hold it]
    #[arg(long, env = "HOLDFAST_BOOTSTRAP_NODES", value_name = "NODES")]
    pub bootstrap_nodes: Option<u16>,

    /// Registry lease TTL: seconds after its last heartbeat until a node counts as down [default: 10]
    #[arg(long, env = "HOLDFAST_LEASE_TTL_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub lease_ttl_s: Option<u32>,

    /// Acknowledge writes before they are on disk: a power failure can lose them. For experiments only
    /// [default: false]
    #[arg(long, env = "HOLDFAST_NO_FSYNC", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), value_name = "BOOL")]
    pub no_fsync: Option<bool>,

    /// Log size that triggers a checkpoint. The log is held in memory and replayed at startup, and can reach
    /// four times this size [default: 16Mi]
    #[arg(long, env = "HOLDFAST_CHECKPOINT_LOG", value_name = "BYTES")]
    pub checkpoint_log: Option<ByteCount>,

    /// Seconds without writes before a checkpoint [default: 5]
    #[arg(long, env = "HOLDFAST_CHECKPOINT_QUIET_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub checkpoint_quiet_s: Option<u32>,

    /// Seconds before an idle upload is discarded [default: 86400, a day]
    #[arg(long, env = "HOLDFAST_UPLOAD_EXPIRY_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub upload_expiry_s: Option<u32>,

    /// Seconds to keep a deleted key's tombstone. After that, the outcome of older operations on the key is
    /// unknown [default: 86400, a day]
    #[arg(long, env = "HOLDFAST_TOMBSTONE_EXPIRY_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub tombstone_expiry_s: Option<u32>,

    /// Seconds between scrubs, which verify all stored data and repair corruption [default: 604800, a week; 30 days on a hard disk]
    #[arg(long, env = "HOLDFAST_SCRUB_EVERY_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub scrub_every_s: Option<u32>,

    /// Seconds that a new node must be registered before it joins the layout [default: 30]
    #[arg(long, env = "HOLDFAST_JOIN_DELAY_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub join_delay_s: Option<u32>,

    /// How many of the 1024 partitions are rebalanced at a time. Use the same value on all nodes
    /// [default: 128]
    #[arg(long, env = "HOLDFAST_WAVE", value_name = "PARTITIONS")]
    pub wave: Option<u32>,

    /// Maximum bytes per second copied to this node for rebalancing and repair [default: no limit; client
    /// requests have priority]
    #[arg(long, env = "HOLDFAST_COPY_RATE", value_name = "BYTES")]
    pub copy_rate: Option<ByteCount>,

    /// Bytes per second that this node copies to restore redundancy, even if that slows clients [default: 64Mi]
    #[arg(long, env = "HOLDFAST_REPAIR_RATE", value_name = "BYTES")]
    pub repair_rate: Option<ByteCount>,

    /// If a new disk would need more seconds than this to restore redundancy, the other disks restore it first
    /// [default: 3600]
    #[arg(long, env = "HOLDFAST_DIRECT_REPAIR_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub direct_repair_s: Option<u32>,

    /// Seconds that a node may be down before its data is re-replicated to other nodes [default: 600]
    #[arg(long, env = "HOLDFAST_OUT_AFTER_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub out_after_s: Option<u32>,

    /// Seconds that requests in flight have to finish at shutdown [default: 10]
    #[arg(long, env = "HOLDFAST_STOP_GRACE_S", value_name = "SECONDS", value_parser = seconds::parse)]
    #[serde(deserialize_with = "seconds::deserialize")]
    pub stop_grace_s: Option<u32>,

    /// Log format [default: text]
    #[arg(long, env = "HOLDFAST_LOG_FORMAT", value_name = "FORMAT")]
    pub log_format: Option<LogFormat>,

    /// Log level: error, warn, info, debug or trace, also per module: info,node::peer=debug [default: info]
    #[arg(long, env = "HOLDFAST_LOG", value_name = "FILTER")]
    pub log: Option<String>,

    /// Log every request, not only the failed and slow ones and deletes [default: false]
    #[arg(long, env = "HOLDFAST_ACCESS_LOG", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new())]
    pub access_log: Option<bool>,

    /// Log a request that waits this long for anything but its client [default: 1000]
    #[arg(long, env = "HOLDFAST_SLOW_REQUEST_MS", value_name = "MILLISECONDS")]
    pub slow_request_ms: Option<u32>,

    /// Send traces to this OpenTelemetry collector, by OTLP over HTTP: http://127.0.0.1:4318 [default: none]
    #[arg(long, env = "HOLDFAST_OTLP_ENDPOINT", value_name = "URL")]
    pub otlp_endpoint: Option<String>,

    /// Headers for the collector; give credentials by environment or file [default: none]
    #[arg(long, env = "HOLDFAST_OTLP_HEADERS", value_name = "NAME=VALUE,…", hide_env_values = true)]
    pub otlp_headers: Option<Secret>,

    /// The share of requests without a traceparent that are traced, 0 to 1 [default: 1]
    #[arg(long, env = "HOLDFAST_OTLP_SAMPLE_RATIO", value_name = "RATIO")]
    pub otlp_sample_ratio: Option<f64>,

    /// Threads that serve requests [default: the number of processors]
    #[arg(long, env = "HOLDFAST_WORKER_THREADS", value_name = "THREADS")]
    pub worker_threads: Option<u16>,

    /// Memory for resized pictures [default: 256Mi, or less with --memory under 6Gi]
    #[arg(long, env = "HOLDFAST_IMAGE_CACHE", value_name = "BYTES")]
    pub image_cache: Option<ByteCount>,

    /// Pictures that are resized at a time [default: half the processors, at least 1 and at most 8]
    #[arg(long, env = "HOLDFAST_IMAGE_WORKERS", value_name = "THREADS")]
    pub image_workers: Option<u32>,

    /// The cluster's secrets, from `holdfast init`. Without it or --root-user there is no authentication [default: none]
    #[arg(long, env = "HOLDFAST_SECRETS_FILE", value_name = "FILE", help_heading = "Security")]
    pub secrets_file: Option<PathBuf>,

    /// The S3 access key id of the root administrator. It turns authentication on [default: none]
    #[arg(long, env = "HOLDFAST_ROOT_USER", value_name = "ID", help_heading = "Security")]
    pub root_user: Option<String>,

    /// Its secret access key, which is also an admin token; give it by environment or file [default: none]
    #[arg(
        long,
        env = "HOLDFAST_ROOT_PASSWORD",
        value_name = "SECRET",
        hide_env_values = true,
        help_heading = "Security"
    )]
    pub root_password: Option<Secret>,

    /// Without other credentials, a standalone node makes the root user admin, with its password in the data directory's file
    /// root-password [default: false]
    #[arg(long, env = "HOLDFAST_GENERATE_CREDENTIALS", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Security")]
    pub generate_credentials: Option<bool>,

    /// Accept a weak root password and weak imported secrets, but only from loopback and private addresses
    /// [default: false]
    #[arg(long, env = "HOLDFAST_ALLOW_WEAK_SECRETS", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Security")]
    pub allow_weak_secrets: Option<bool>,

    /// A file with the value of --root-user, such as a Docker secret [default: none]
    #[arg(long, env = "HOLDFAST_ROOT_USER_FILE", value_name = "FILE", help_heading = "Security")]
    pub root_user_file: Option<PathBuf>,

    /// A file with the value of --root-password [default: none]
    #[arg(long, env = "HOLDFAST_ROOT_PASSWORD_FILE", value_name = "FILE", help_heading = "Security")]
    pub root_password_file: Option<PathBuf>,

    /// With --root-user, in place of a secrets file: 32 or more random characters, the same on all nodes and never changed
    /// [default: a standalone node keeps one in its data directory]
    #[arg(
        long,
        env = "HOLDFAST_CLUSTER_SECRET",
        value_name = "SECRET",
        hide_env_values = true,
        help_heading = "Security"
    )]
    pub cluster_secret: Option<Secret>,

    /// Encrypt the data directory with the key in this file: 64 hexadecimal digits. During a rotation, the old key follows on the next
    /// line [default: none]
    #[arg(long, env = "HOLDFAST_ENCRYPTION_KEY_FILE", value_name = "FILE", help_heading = "Security")]
    pub encryption_key_file: Option<PathBuf>,

    /// The same, with the key that this shell command prints at the start [default: none]
    #[arg(
        long,
        env = "HOLDFAST_ENCRYPTION_KEY_COMMAND",
        value_name = "COMMAND",
        hide_env_values = true,
        help_heading = "Security"
    )]
    pub encryption_key_command: Option<String>,

    /// What either has given.
    #[arg(skip)]
    #[serde(skip)]
    pub encryption_keys: Option<node_encryption::OperatorKeys>,

    /// Declare that the data directory is on an encrypted volume. If all nodes do, S3 reports AES256 [default: false]
    #[arg(long, env = "HOLDFAST_ENCRYPTED_VOLUME", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Security")]
    pub encrypted_volume: Option<bool>,

    /// For one start: serve a secured data directory without its secrets, or with another data key. Its rules, issuers and
    /// access keys no longer apply [default: false]
    #[arg(long, env = "HOLDFAST_ACCEPT_SECRETS_CHANGE", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), help_heading = "Security")]
    pub accept_secrets_change: Option<bool>,

    /// enforced, or open while a running cluster is being secured [default: enforced with a secrets file]
    #[arg(long, env = "HOLDFAST_ACCESS", value_name = "MODE", help_heading = "Security")]
    pub access: Option<String>,

    /// require; or accept, then dial, while a running cluster is being secured [default: require with a secrets file]
    #[arg(long, env = "HOLDFAST_PEER_TLS", value_name = "MODE", help_heading = "Security")]
    pub peer_tls: Option<String>,

    /// The client port's certificate chain in PEM, reloaded when it changes [default: none]
    #[arg(long, env = "HOLDFAST_TLS_CERT", value_name = "FILE", help_heading = "Security")]
    pub tls_cert: Option<PathBuf>,

    /// The private key of --tls-cert [default: none]
    #[arg(long, env = "HOLDFAST_TLS_KEY", value_name = "FILE", help_heading = "Security")]
    pub tls_key: Option<PathBuf>,

    /// Order a certificate for this name by ACME, accepting the CA's terms. Its port 443 must lead to the client port [default: none]
    #[arg(long, env = "HOLDFAST_ACME_DOMAIN", value_name = "NAME", help_heading = "Security")]
    pub acme_domain: Option<String>,

    /// Redirect plain HTTP at this address, such as 0.0.0.0:80, to the client port's HTTPS [default: none]
    #[arg(long, env = "HOLDFAST_REDIRECT_LISTEN", value_name = "HOST:PORT", help_heading = "Security")]
    pub redirect_listen: Option<String>,

    /// The ACME directory [default: Let's Encrypt]
    #[arg(long, env = "HOLDFAST_ACME_DIRECTORY", value_name = "URL", help_heading = "Security")]
    pub acme_directory: Option<String>,

    /// The ACME account's e-mail address [default: none]
    #[arg(long, env = "HOLDFAST_ACME_CONTACT", value_name = "EMAIL", help_heading = "Security")]
    pub acme_contact: Option<String>,

    /// CAs in PEM to trust for issuers, webhooks and the ACME directory, beside the system's [default: none]
    #[arg(long, env = "HOLDFAST_OUTBOUND_CA", value_name = "FILE", help_heading = "Security")]
    pub outbound_ca: Option<PathBuf>,

    /// The only hosts that webhooks are sent to, each as HOST or HOST:PORT [default: any where access is enforced, else none]
    #[arg(
        long,
        env = "HOLDFAST_HOOK_HOSTS",
        value_name = "HOST,…",
        value_delimiter = ',',
        help_heading = "Security"
    )]
    pub hook_hosts: Option<Vec<String>>,

    /// Origins of web pages, beside the console, that may administer an open cluster [default: none]
    #[arg(
        long,
        env = "HOLDFAST_ADMIN_ORIGINS",
        value_name = "ORIGIN,…",
        value_delimiter = ',',
        help_heading = "Security"
    )]
    pub admin_origins: Option<Vec<String>>,

    /// Operations per second of one user or anonymous address on this node [default: 500]
    #[arg(long, env = "HOLDFAST_USER_RATE", value_name = "COUNT", help_heading = "Security")]
    pub user_rate: Option<u32>,

    /// Requests in flight of one user or anonymous address on this node [default: 128]
    #[arg(long, env = "HOLDFAST_USER_REQUESTS", value_name = "COUNT", help_heading = "Security")]
    pub user_requests: Option<u32>,

    /// Unfinished uploads of one user or anonymous address through this node [default: 32]
    #[arg(long, env = "HOLDFAST_USER_UPLOADS", value_name = "COUNT", help_heading = "Security")]
    pub user_uploads: Option<u32>,

    /// Connections of one user or anonymous address to this node, while access is enforced. An address may open four
    /// times as many with any tokens [default: 256]
    #[arg(long, env = "HOLDFAST_ADDRESS_CONNECTIONS", value_name = "COUNT", help_heading = "Security")]
    pub address_connections: Option<u32>,

    /// Addresses or CIDR ranges of reverse proxies, whose X-Forwarded-For is trusted [default: none]
    #[arg(
        long,
        env = "HOLDFAST_TRUSTED_PROXIES",
        value_name = "RANGE",
        value_delimiter = ',',
        help_heading = "Security"
    )]
    pub trusted_proxies: Option<Vec<String>>,

    /// Domains for virtual-host addressing: BUCKET.DOMAIN then names a bucket [default: localhost]
    #[arg(
        long,
        env = "HOLDFAST_S3_DOMAINS",
        value_name = "DOMAIN",
        value_delimiter = ',',
        help_heading = "S3"
    )]
    pub s3_domains: Option<Vec<String>>,

    /// Accept the obsolete Signature Version 2 in every request [default: false]
    #[arg(long, env = "HOLDFAST_S3_SIGV2", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), help_heading = "S3")]
    pub s3_sigv2: Option<bool>,

    /// Accept Signature Version 2 in presigned URLs and forms, as boto3 makes them [default: true]
    #[arg(long, env = "HOLDFAST_S3_PRESIGNED_V2", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", value_parser = clap::builder::BoolishValueParser::new(), help_heading = "S3")]
    pub s3_presigned_v2: Option<bool>,

    /// Buckets to create unless they exist. NAME:download lets anybody read its objects [default: none]
    #[arg(long, env = "HOLDFAST_BUCKETS", value_name = "NAME,…", value_delimiter = ',', help_heading = "S3")]
    pub buckets: Option<Vec<String>>,
}

impl SettingsInput {
    /// Takes what is missing from `other`.
    #[must_use]
    pub fn or(self, other: Self) -> Self {
        let has_folders = self.data_dir.is_some() || self.data_dirs.is_some();
        Self {
            config: self.config.or(other.config),
            data_dir: self.data_dir.or(other.data_dir.filter(|_| !has_folders)),
            data_dirs: self.data_dirs.or(other.data_dirs.filter(|_| !has_folders)),
            allow_shared_device: self.allow_shared_device.or(other.allow_shared_device),
            state_dir: self.state_dir.or(other.state_dir),
            index_dir: self.index_dir.or(other.index_dir),
            memory: self.memory.or(other.memory),
            run_etcd: self.run_etcd.or(other.run_etcd),
            machine_folder: self.machine_folder.or(other.machine_folder),
            generate_credentials: self.generate_credentials.or(other.generate_credentials),
            allow_weak_secrets: self.allow_weak_secrets.or(other.allow_weak_secrets),
            cluster: self.cluster.or(other.cluster),
            client_listen: self.client_listen.or(other.client_listen),
            peer_listen: self.peer_listen.or(other.peer_listen),
            client_advertise: self.client_advertise.or(other.client_advertise),
            peer_advertise: self.peer_advertise.or(other.peer_advertise),
            zone: self.zone.or(other.zone),
            capacity: self.capacity.or(other.capacity),
            reserve: self.reserve.or(other.reserve),
            accept_loss: self.accept_loss.or(other.accept_loss),
            etcd: self.etcd.or(other.etcd),
            etcd_ca: self.etcd_ca.or(other.etcd_ca),
            etcd_cert: self.etcd_cert.or(other.etcd_cert),
            etcd_key: self.etcd_key.or(other.etcd_key),
            etcd_user: self.etcd_user.or(other.etcd_user),
            etcd_password: self.etcd_password.or(other.etcd_password),
            registry_dir: self.registry_dir.or(other.registry_dir),
            replication: self.replication.or(other.replication),
            coding: self.coding.or(other.coding),
            accept_one_disk: self.accept_one_disk.or(other.accept_one_disk),
            bootstrap_nodes: self.bootstrap_nodes.or(other.bootstrap_nodes),
            lease_ttl_s: self.lease_ttl_s.or(other.lease_ttl_s),
            no_fsync: self.no_fsync.or(other.no_fsync),
            checkpoint_log: self.checkpoint_log.or(other.checkpoint_log),
            checkpoint_quiet_s: self.checkpoint_quiet_s.or(other.checkpoint_quiet_s),
            upload_expiry_s: self.upload_expiry_s.or(other.upload_expiry_s),
            tombstone_expiry_s: self.tombstone_expiry_s.or(other.tombstone_expiry_s),
            scrub_every_s: self.scrub_every_s.or(other.scrub_every_s),
            join_delay_s: self.join_delay_s.or(other.join_delay_s),
            wave: self.wave.or(other.wave),
            copy_rate: self.copy_rate.or(other.copy_rate),
            repair_rate: self.repair_rate.or(other.repair_rate),
            direct_repair_s: self.direct_repair_s.or(other.direct_repair_s),
            out_after_s: self.out_after_s.or(other.out_after_s),
            stop_grace_s: self.stop_grace_s.or(other.stop_grace_s),
            log_format: self.log_format.or(other.log_format),
            log: self.log.or(other.log),
            access_log: self.access_log.or(other.access_log),
            slow_request_ms: self.slow_request_ms.or(other.slow_request_ms),
            otlp_endpoint: self.otlp_endpoint.or(other.otlp_endpoint),
            otlp_headers: self.otlp_headers.or(other.otlp_headers),
            otlp_sample_ratio: self.otlp_sample_ratio.or(other.otlp_sample_ratio),
            accept_secrets_change: self.accept_secrets_change.or(other.accept_secrets_change),
            worker_threads: self.worker_threads.or(other.worker_threads),
            image_cache: self.image_cache.or(other.image_cache),
            image_workers: self.image_workers.or(other.image_workers),
            secrets_file: self.secrets_file.or(other.secrets_file),
            access: self.access.or(other.access),
            peer_tls: self.peer_tls.or(other.peer_tls),
            redirect_listen: self.redirect_listen.or(other.redirect_listen),
            tls_cert: self.tls_cert.or(other.tls_cert),
            tls_key: self.tls_key.or(other.tls_key),
            acme_domain: self.acme_domain.or(other.acme_domain),
            acme_directory: self.acme_directory.or(other.acme_directory),
            acme_contact: self.acme_contact.or(other.acme_contact),
            outbound_ca: self.outbound_ca.or(other.outbound_ca),
            hook_hosts: self.hook_hosts.or(other.hook_hosts),
            admin_origins: self.admin_origins.or(other.admin_origins),
            user_rate: self.user_rate.or(other.user_rate),
            user_requests: self.user_requests.or(other.user_requests),
            user_uploads: self.user_uploads.or(other.user_uploads),
            address_connections: self.address_connections.or(other.address_connections),
            trusted_proxies: self.trusted_proxies.or(other.trusted_proxies),
            s3_domains: self.s3_domains.or(other.s3_domains),
            s3_sigv2: self.s3_sigv2.or(other.s3_sigv2),
            s3_presigned_v2: self.s3_presigned_v2.or(other.s3_presigned_v2),
            buckets: self.buckets.or(other.buckets),
            root_user: self.root_user.or(other.root_user),
            root_password: self.root_password.or(other.root_password),
            root_user_file: self.root_user_file.or(other.root_user_file),
            root_password_file: self.root_password_file.or(other.root_password_file),
            cluster_secret: self.cluster_secret.or(other.cluster_secret),
            encryption_key_file: self.encryption_key_file.or(other.encryption_key_file),
            encryption_key_command: self.encryption_key_command.or(other.encryption_key_command),
            encryption_keys: self.encryption_keys.or(other.encryption_keys),
            encrypted_volume: self.encrypted_volume.or(other.encrypted_volume),
        }
    }
}

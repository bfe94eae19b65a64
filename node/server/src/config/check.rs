//! Settings, resolved and checked: what leaves this file can be acted on.

use std::path::{Path, PathBuf};
use std::time::Duration;

use holdfast_core::client::check_url;
use holdfast_core::ids::{Partition, check_cluster_name};
use holdfast_core::placement::WAVE_DEFAULT;
use node_objects::ImageSettings;

use super::amount::{ByteCount, Secret};
use super::input::{LogFormat, SettingsInput};
use super::machine::MachineSettings;
use super::repair::RepairSettings;
use crate::config::security::Security;
use crate::config::telemetry::Telemetry;
use crate::engine::Patience;
use crate::registry::check_zone;
use crate::store::{CHECKPOINT_LOG_BYTES, CHECKPOINT_QUIET_S};

/// Most copies of an object: more cost every write and add nothing.
const REPLICATION_MAX: u8 = 7;
/// Shortest lease: a node's hiccup must not look like its death.
const LEASE_TTL_S_MIN: u32 = 2;
const LEASE_TTL_S_MAX: u32 = 600;
const WORKER_THREADS_MAX: u16 = 256;
/// Below, a checkpoint costs more than what it writes; above, a start takes long.
const CHECKPOINT_LOG_RANGE: std::ops::RangeInclusive<u64> = 4 << 10..=1 << 30;
/// The least that is copied in a second, where it is limited.
const COPY_RATE_MIN: u64 = 64 << 10;
/// Largest settings file.
const FILE_BYTES_MAX: usize = 1 << 20;
pub(super) const DATA_DIR: &str = "holdfast-data";

/// What is wrong with the settings, for people.
#[derive(Debug, thiserror::Error, PartialEq, Eq)]
#[error("{0}")]
pub struct ConfigError(String);

/// How etcd is reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EtcdSettings {
    /// Its addresses, at least one.
    pub urls: Vec<String>,
    /// PEM file with the authority that signed its certificate.
    pub ca: Option<PathBuf>,
    /// PEM files with the certificate shown to it, and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
    /// User and password.
    pub user: Option<(String, Secret)>,
}

/// Where the cluster's facts are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RegistrySettings {
    /// etcd.
    Etcd(EtcdSettings),
    /// Embedded, in a folder that the nodes of one machine share.
    Shared(PathBuf),
    /// Embedded, within the data folder: a node on its own.
    Alone,
}

/// The settings of one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Settings {
    /// Folder with everything that the node keeps.
    pub data_dir: PathBuf,
    /// Name of the cluster, checked.
    pub cluster: String,
    /// `host:port` for clients.
    pub client_listen: String,
    /// `host:port` for nodes.
    pub peer_listen: String,
    /// URL that clients are told; `None`: from the address bound.
    pub client_advertise: Option<String>,
    /// `host:port` that nodes are told; `None`: the address bound.
    pub peer_advertise: Option<String>,
    /// Failure zone; `None`: the node's id.
    pub zone: Option<String>,
    /// Bytes offered; `None`: the disk's size.
    pub capacity: Option<u64>,
    /// Bytes of the disk that new objects leave free; `None`: by its size.
    pub reserve: Option<u64>,
    /// Whether what damage has taken is given up where too few others can tell what it was.
    pub accept_loss: bool,
    /// Where the cluster's facts are.
    pub registry: RegistrySettings,
    /// Copies of every object in the first layout, 1 to 7.
    pub replication: u8,
    /// Nodes that the first layout waits for, at least `replication`.
    pub bootstrap_nodes: u16,
    /// How long a node's registration outlives its last sign of life.
    pub lease_ttl: Duration,
    /// False with `--no-fsync`.
    pub fsync: bool,
    /// Log bytes that begin a checkpoint, 4 KiB to 1 GiB.
    pub checkpoint_log: u64,
    /// How long after the last write the rest is checkpointed, 1 s to 1 h.
    pub checkpoint_quiet: Duration,
    /// How long an upload is kept that nobody goes on with, 1 s to 30 days.
    pub upload_expiry: Duration,
    /// Bytes a second that are copied here at most, 64 KiB or more.
    pub copy_rate: Option<u64>,
    /// How redundancy is restored.
    pub repair: RepairSettings,
    /// How long a deleted key is remembered, 1 s to 1 year.
    pub tombstone_expiry: Duration,
    /// How often everything on the disk is read again.
    pub scrub_every: Duration,
    /// The same for a hard disk, of whose time a weekly scrub would take a third.
    pub scrub_rotating_every: Duration,
    /// How long until new nodes take part, and until gone ones are given up.
    pub patience: Patience,
    /// How long a stop waits for requests in flight.
    pub stop_grace: Duration,
    /// How log lines look.
    pub log_format: LogFormat,
    /// What is logged.
    pub log: String,
    /// Threads that serve requests; `None`: as many as there are processors.
    pub worker_threads: Option<usize>,
    /// TLS and access control.
    pub security: Security,
    /// The request log and traces.
    pub telemetry: Telemetry,
    /// Image resizing.
    pub images: ImageSettings,
    /// The process that runs it.
    pub machine: MachineSettings,
}

impl Settings {
    /// From flags and environment (`given`), and the file that those may name.
    pub fn resolve(mut given: SettingsInput) -> Result<Self, ConfigError> {
        let file = match &given.config {
            Some(path) => read_file(path)?,
            None => SettingsInput::default(),
        };
        // The image sets this variable, which must not hide the disks that its user gives.
        if (given.data_dirs.is_some() || file.data_dirs.is_some() || file.machine_folder == Some(true))
            && given.data_dir == std::env::var_os("HOLDFAST_DATA_DIR").map(PathBuf::from)
        {
            given.data_dir = None;
        }
        let mut input = given.or(file);
        let keys = super::encryption::load(&mut input)?;
        let generates = super::root::default_credentials(&mut input)?;
        if super::root::needs_own_secret(&input) {
            let Ok(fresh) = super::random_secret().parse::<Secret>();
            // Wrong settings leave no file behind.
            let checked =
                Self::check(SettingsInput { cluster_secret: Some(fresh.clone()), ..input.clone() })?;
            input.cluster_secret = Some(super::root::own_secret(
                &checked.data_dir,
                keys.as_ref(),
                super::root::SECRET_FILE,
                &fresh,
            )?);
        }
        if generates {
            super::root::keep_password(&mut input)?;
        }
        Self::check(input)
    }

    /// Applies defaults and checks.
    pub fn check(input: SettingsInput) -> Result<Self, ConfigError> {
        let cluster = check_cluster_name(input.cluster.as_deref().unwrap_or("holdfast"))
            .map_err(|invalid| wrong(invalid.to_string()))?;
        for (name, folder) in [("data-dir", &input.data_dir), ("registry-dir", &input.registry_dir)] {
            if folder.as_ref().is_some_and(|folder| folder.as_os_str().is_empty()) {
                return Err(wrong(format!("{name} is empty: give a directory, or leave the setting out")));
            }
        }
        let folders = [&input.data_dir, &input.state_dir, &input.registry_dir].into_iter().flatten();
        folders.chain(input.data_dirs.iter().flatten()).try_for_each(|folder| check_visible(folder))?;
        input.data_dir.as_deref().map_or(Ok(()), check_one_folder)?;
        let registry = registry_settings(&input)?;
        let security = Security::check(&input)?;
        let telemetry = Telemetry::check(&input)?;
        let machine = MachineSettings::check(&input)?;
        let repair = RepairSettings::check(&input)?;
        let images = super::images::check(&input, machine.memory)?;
        let disks = machine.disks.len().max(1) as u8;
        let alone = registry == RegistrySettings::Alone;
        let shards = machine.code.map(|code| code.replication());
        let replication = shards.or(input.replication).unwrap_or(if alone { disks.min(3) } else { 3 });
        if alone && replication > disks {
            return Err(wrong(
                "a standalone node keeps one replica per disk: give --etcd or --registry-dir for --replication",
            ));
        }
        if !(1..=REPLICATION_MAX).contains(&replication) {
            return Err(wrong(format!("replication is {replication}: it must be 1 to {REPLICATION_MAX}")));
        }
        let machines = match machine.code {
            _ if alone => 1,
            // No machine may have more shards than the code can lose.
            Some(code) => replication.div_ceil(disks.min(code.parity_shards() as u8)),
            None => replication,
        };
        let bootstrap_nodes = input.bootstrap_nodes.unwrap_or(u16::from(disks) * u16::from(machines));
        if bootstrap_nodes < u16::from(replication) {
            return Err(wrong(format!(
                "bootstrap-nodes is {bootstrap_nodes}: {replication} replicas need at least \
                 {replication} nodes"
            )));
        }
        let lease_ttl_s = in_range("lease-ttl-s", input.lease_ttl_s, 10, LEASE_TTL_S_MIN..=LEASE_TTL_S_MAX)?;
        let stop_grace_s = in_range("stop-grace-s", input.stop_grace_s, 10, 0..=3600)?;
        let upload_expiry_s = in_range("upload-expiry-s", input.upload_expiry_s, 86_400, 1..=2_592_000)?;
        let tombstone_expiry_s =
            in_range("tombstone-expiry-s", input.tombstone_expiry_s, 86_400, 1..=31_536_000)?;
        let scrub_every_s = in_range("scrub-every-s", input.scrub_every_s, 604_800, 1..=31_536_000)?;
        let join_delay_s = in_range("join-delay-s", input.join_delay_s, 30, 0..=86_400)?;
        let wave = in_range("wave", input.wave, WAVE_DEFAULT.into(), 1..=Partition::COUNT.into())?;
        let out_after_s = in_range("out-after-s", input.out_after_s, 600, 10..=31_536_000)?;
        let checkpoint_log = input.checkpoint_log.map_or(CHECKPOINT_LOG_BYTES, |count| count.0);
        if !CHECKPOINT_LOG_RANGE.contains(&checkpoint_log) {
            return Err(wrong(format!("checkpoint-log is {checkpoint_log} bytes: it must be 4Ki to 1Gi")));
        }
        let checkpoint_quiet_s =
            in_range("checkpoint-quiet-s", input.checkpoint_quiet_s, CHECKPOINT_QUIET_S, 1..=3600)?;
        if let Some(threads) =
            input.worker_threads.filter(|threads| !(1..=WORKER_THREADS_MAX).contains(threads))
        {
            return Err(wrong(format!("worker-threads is {threads}: it must be 1 to {WORKER_THREADS_MAX}")));
        }
        if let Some(Err(invalid)) = input.zone.as_deref().map(check_zone) {
            return Err(wrong(format!(
                "{invalid}: give a name such as rack-1, or none for a zone of its own"
            )));
        }
        if input.capacity == Some(ByteCount(0)) {
            return Err(wrong("capacity is 0: give a size such as 500G, or none for the whole disk"));
        }
        let copy_rate = input.copy_rate.map(|count| count.0);
        if copy_rate.is_some_and(|rate| rate < COPY_RATE_MIN) {
            return Err(wrong("copy-rate is below 64Ki: repair and rebalancing would be too slow"));
        }
        let client_listen = address("client-listen", input.client_listen.unwrap_or("127.0.0.1:7070".into()))?;
        let peer_listen = address("peer-listen", input.peer_listen.unwrap_or("127.0.0.1:7071".into()))?;
        needs_advertise("client", &client_listen, input.client_advertise.as_ref())?;
        needs_advertise("peer", &peer_listen, input.peer_advertise.as_ref())?;
        let client_advertise = input.client_advertise.map(|url| client_url(&url)).transpose()?;
        let peer_advertise = input.peer_advertise.map(|text| address("peer-advertise", text)).transpose()?;
        Ok(Self {
            data_dir: input
                .data_dir
                .or(machine.disks.first().cloned())
                .unwrap_or_else(|| PathBuf::from(DATA_DIR)),
            cluster,
            client_listen,
            peer_listen,
            client_advertise,
            peer_advertise,
            zone: input.zone,
            capacity: input.capacity.map(|count| count.0),
            reserve: input.reserve.map(|count| count.0),
            accept_loss: input.accept_loss.unwrap_or(false),
            registry,
            replication,
            bootstrap_nodes,
            lease_ttl: Duration::from_secs(lease_ttl_s.into()),
            fsync: !input.no_fsync.unwrap_or(false),
            checkpoint_log,
            checkpoint_quiet: Duration::from_secs(checkpoint_quiet_s.into()),
            upload_expiry: Duration::from_secs(upload_expiry_s.into()),
            copy_rate,
            repair,
            tombstone_expiry: Duration::from_secs(tombstone_expiry_s.into()),
            scrub_every: Duration::from_secs(scrub_every_s.into()),
            scrub_rotating_every: Duration::from_secs(input.scrub_every_s.unwrap_or(30 * 86_400).into()),
            patience: Patience {
                join_delay: Duration::from_secs(join_delay_s.into()),
                out_after: Duration::from_secs(out_after_s.into()),
                wave: u16::try_from(wave).expect("it is in range"),
            },
            stop_grace: Duration::from_secs(stop_grace_s.into()),
            log_format: input.log_format.unwrap_or_default(),
            log: input.log.unwrap_or_else(|| "info".to_owned()),
            worker_threads: input.worker_threads.map(usize::from),
            security,
            telemetry,
            images,
            machine,
        })
    }
}

pub(super) fn wrong(what: impl Into<String>) -> ConfigError {
    ConfigError(what.into())
}

/// An env file from Windows leaves a carriage return, which would start an empty store beside the real one.
fn check_visible(folder: &Path) -> Result<(), ConfigError> {
    let text = folder.to_string_lossy();
    if (text.contains(char::is_control) || text.trim() != text) && !folder.exists() {
        return Err(wrong(format!(
            "the directory {text:?} has a control character or a space at one end: remove that, or create the directory first"
        )));
    }
    Ok(())
}

/// MinIO takes lists and ranges of drives, and Docker keeps the quotes of an env file. Each would start an empty store.
pub(super) fn check_one_folder(folder: &Path) -> Result<(), ConfigError> {
    let text = folder.to_string_lossy();
    let is_odd =
        text.starts_with(['"', '\'']) || [",", "...", "://", " /"].iter().any(|part| text.contains(part));
    if is_odd && !folder.join(crate::store::IDENTITY_FILE).exists() {
        return Err(wrong(format!(
            "data-dir is {text:?}: give one local directory, without quotes, lists or ranges. For a directory that really has this name, give a symbolic link to it"
        )));
    }
    Ok(())
}

pub(super) fn read_file(path: &Path) -> Result<SettingsInput, ConfigError> {
    let shown = path.display();
    // There is no Env yet: what it is made of is in this file.
    let text = std::fs::read_to_string(path)
        .map_err(|error| wrong(format!("the settings file {shown} cannot be read: {error}")))?;
    if text.len() > FILE_BYTES_MAX {
        return Err(wrong(format!("the settings file {shown} is over {FILE_BYTES_MAX} bytes")));
    }
    let mut input: SettingsInput = toml::from_str(&text).map_err(|error| {
        // The error quotes its line.
        let told = error.to_string();
        let is_secret = |line: &&str| {
            line.contains("| ")
                && ["password", "headers", "-secret ", "-secret=", "_secret"]
                    .iter()
                    .any(|part| line.contains(part))
        };
        let lines: Vec<_> = told.lines().filter(|line| !is_secret(line)).collect();
        wrong(format!("in the settings file {shown}: {}", lines.join("\n")))
    })?;
    if input.machine_folder == Some(true) {
        let file =
            path.canonicalize().map_err(|error| wrong(format!("the settings file {shown}: {error}")))?;
        super::machine::anchor(&mut input, file.parent().unwrap_or(&file));
    }
    Ok(input)
}

/// Where a settings file fails to parse. Monitors see this, so it quotes nothing of the file.
pub fn fault_in_file(path: &Path) -> Option<String> {
    read_file(path).err()?.to_string().lines().next().map(str::to_owned)
}

fn registry_settings(input: &SettingsInput) -> Result<RegistrySettings, ConfigError> {
    let etcd_only = [
        ("etcd-ca", input.etcd_ca.is_some()),
        ("etcd-cert", input.etcd_cert.is_some()),
        ("etcd-key", input.etcd_key.is_some()),
        ("etcd-user", input.etcd_user.is_some()),
        ("etcd-password", input.etcd_password.is_some()),
    ];
    match (&input.etcd, &input.registry_dir) {
        (Some(_), Some(_)) => Err(wrong("give either etcd or registry-dir, not both")),
        (None, folder) => {
            if let Some((name, _)) = etcd_only.iter().find(|(_, given)| *given) {
                return Err(wrong(format!("{name} is given without etcd")));
            }
            Ok(folder.clone().map_or(RegistrySettings::Alone, RegistrySettings::Shared))
        }
        (Some(urls), None) => etcd_settings(urls, input).map(RegistrySettings::Etcd),
    }
}

fn etcd_settings(urls: &[String], input: &SettingsInput) -> Result<EtcdSettings, ConfigError> {
    let urls: Vec<String> = urls
        .iter()
        .map(|url| check_url(url.trim()).unwrap_or_else(|_| url.trim().to_owned()))
        .filter(|url| !url.is_empty())
        .collect();
    if urls.is_empty() {
        return Err(wrong("etcd has no address: write http://host:2379"));
    }
    for url in &urls {
        if !url.starts_with("http://") && !url.starts_with("https://") {
            return Err(wrong(format!("etcd's address {url:?} does not start with http:// or https://")));
        }
    }
    let identity = match (&input.etcd_cert, &input.etcd_key) {
        (Some(cert), Some(key)) => Some((cert.clone(), key.clone())),
        (None, None) => None,
        _ => return Err(wrong("etcd-cert and etcd-key go together: give both")),
    };
    let user = match (&input.etcd_user, &input.etcd_password) {
        (Some(user), Some(password)) => Some((user.clone(), password.clone())),
        (None, None) => None,
        _ => return Err(wrong("etcd-user and etcd-password go together: give both")),
    };
    Ok(EtcdSettings { urls, ca: input.etcd_ca.clone(), identity, user })
}

pub(super) fn in_range(
    name: &str,
    given: Option<u32>,
    default: u32,
    range: std::ops::RangeInclusive<u32>,
) -> Result<u32, ConfigError> {
    let value = given.unwrap_or(default);
    if range.contains(&value) {
        return Ok(value);
    }
    Err(wrong(format!("{name} is {value}: it must be {} to {}", range.start(), range.end())))
}

/// `host:port`.
fn address(name: &str, text: String) -> Result<String, ConfigError> {
    match text.rsplit_once(':') {
        _ if text.contains('/') => {
            Err(wrong(format!("{name} is {text:?}: write host:port, without a scheme or path")))
        }
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok() => Ok(text),
        _ => Err(wrong(format!("{name} is {text:?}: write host:port"))),
    }
}

/// Nobody can connect to "every address": whoever listens there must say how to be reached.
fn needs_advertise(who: &str, listen: &str, advertise: Option<&String>) -> Result<(), ConfigError> {
    let everywhere = listen.starts_with("0.0.0.0:") || listen.starts_with("[::]:");
    if everywhere && advertise.is_none() {
        return Err(wrong(format!(
            "{who}-listen is {listen}, a wildcard address: set {who}-advertise to the address that \
             others should use"
        )));
    }
    Ok(())
}

/// A base URL, without a slash at the end.
fn client_url(url: &str) -> Result<String, ConfigError> {
    match url.split_once("://") {
        Some((_, host)) if !host.contains(['?', '#']) => {
            check_url(url).map_err(|error| wrong(format!("client-advertise is {url:?}: {error}")))
        }
        _ => Err(wrong(format!("client-advertise is {url:?}: write http://host:port or https://host/path"))),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn file(text: &str) -> Result<SettingsInput, String> {
        toml::from_str(text).map_err(|error| error.to_string())
    }

    #[test]
    fn defaults_are_a_node_on_its_own() {
        let settings = Settings::check(SettingsInput::default()).unwrap();
        assert_eq!(settings.registry, RegistrySettings::Alone);
        assert_eq!((settings.replication, settings.bootstrap_nodes, settings.fsync), (1, 1, true));
        assert_eq!(settings.client_listen, "127.0.0.1:7070");
    }

    #[test]
    fn flags_win_over_the_file_and_unknown_keys_are_named() {
        let from_file = file("cluster = 'f'\nzone = 'f'\ncapacity = '1Gi'\netcd = ['http://e:1']").unwrap();
        let flags = SettingsInput { cluster: Some("c".into()), ..SettingsInput::default() };
        let settings = Settings::check(flags.or(from_file)).unwrap();
        assert_eq!((settings.cluster.as_str(), settings.zone.as_deref()), ("c", Some("f")));
        assert_eq!((settings.capacity, settings.replication), (Some(1 << 30), 3));
        assert!(file("clutser = 'f'").unwrap_err().contains("clutser"));
        assert!(file("config = 'x'").is_err());
    }

    #[test]
    fn wrong_settings_say_what_to_do() {
        let message = |text: &str| Settings::check(file(text).unwrap()).unwrap_err().to_string();
        assert!(message("cluster = 'A b'").contains("cluster name"));
        assert!(message("replication = 3").contains("registry-dir"));
        assert!(message("registry-dir = 'r'\nreplication = 9").contains("1 to 7"));
        assert!(message("registry-dir = 'r'\nbootstrap-nodes = 2").contains("at least 3"));
        assert!(message("etcd = ['http://e:1']\nregistry-dir = 'r'").contains("not both"));
        assert!(message("etcd = ['e:1']").contains("http://"));
        assert!(message("etcd = ['']").contains("no address"));
        assert!(message("etcd-user = 'u'").contains("without etcd"));
        assert!(message("etcd = ['http://e:1']\netcd-user = 'u'").contains("go together"));
        assert!(message("client-listen = 'x'").contains("host:port"));
        assert!(message("client-listen = '0.0.0.0:1'").contains("client-advertise"));
        assert!(message("client-advertise = 'h:1'").contains("http://host:port"));
        assert!(message("client-advertise = 'http://müller:1'").contains("client-advertise"));
        assert!(message("lease-ttl-s = 1").contains("2 to 600"));
        for name in ["data-dir", "registry-dir", "state-dir"] {
            assert!(message(&format!("{name} = \"data\\r\"")).contains("control character"), "{name}");
        }
        assert!(message("capacity = 0").contains("capacity"));
        for zone in ["", "a ", "a\\tb", &"z".repeat(129)] {
            assert!(message(&format!("zone = \"{zone}\"")).contains("such as rack-1"), "{zone}");
        }
        assert!(message("checkpoint-log = '1Ki'").contains("4Ki to 1Gi"));
        assert!(message("checkpoint-quiet-s = 0").contains("1 to 3600"));
        assert!(message("worker-threads = 0").contains("worker-threads"));
    }

    #[test]
    fn units_and_paths_are_understood() {
        let text = "out-after-s = '10m'\nscrub-every-s = '7d'\nstop-grace-s = 3\nclient-advertise = 'https://h/storage/'";
        let settings = Settings::check(file(text).unwrap()).unwrap();
        let times = [settings.patience.out_after, settings.scrub_every, settings.stop_grace];
        assert_eq!(times.map(|time| time.as_secs()), [600, 604_800, 3]);
        assert_eq!(settings.client_advertise.unwrap(), "https://h/storage");
        for bad in ["'500ms'", "-1", "1.5", "'soon'"] {
            assert!(file(&format!("out-after-s = {bad}")).unwrap_err().contains("10m"), "{bad}");
        }
    }

    #[test]
    fn the_password_is_not_shown() {
        let input = file("etcd = ['http://e:1']\netcd-user = 'u'\netcd-password = 'hush'").unwrap();
        assert!(!format!("{:?}", Settings::check(input).unwrap()).contains("hush"));
    }
}

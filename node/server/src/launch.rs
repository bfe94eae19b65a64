//! `node serve` as a process: the real environment, the registry that the settings name, signals, the runtime.

use std::io;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use indicatif::DecimalBytes;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use tokio::signal::unix::{SignalKind, signal};
use tokio_util::sync::CancellationToken;

use crate::config::{EtcdSettings, RegistrySettings, Settings, warnings};
use crate::env::{Env, Net as _, real};
use crate::http::CONNECTIONS_MAX;
use crate::logging::start_logging;
use crate::registry::RegistryStore;
use crate::registry::embedded::EmbeddedStore;
use crate::serve::serve;

/// Folder of the embedded registry of a node on its own, within the data folder.
const OWN_REGISTRY_FOLDER: &str = "registry";
/// Threads for work that blocks; each costs memory once it was used. Far more than disks need: a lookup of etcd's name holds
/// one for as long as a resolver does not answer.
const BLOCKING_THREADS_MAX: usize = 64;

const FOLDER_CHECK_EVERY: Duration = Duration::from_secs(3);

/// Runs a node until it is told to stop by SIGTERM or SIGINT. Errors are for people.
pub fn run_node(settings: &Settings) -> Result<(), String> {
    start_logging(settings.log_format, &settings.log)?;
    let variables = std::env::vars_os().filter_map(|(name, _)| name.into_string().ok());
    for warning in warnings(settings, variables) {
        tracing::warn!("{warning}");
    }
    allow_connections();
    let mut builder = match settings.worker_threads {
        // One thread needs no scheduler that shares work out.
        Some(1) => tokio::runtime::Builder::new_current_thread(),
        threads => {
            let mut builder = tokio::runtime::Builder::new_multi_thread();
            threads.map(|threads| builder.worker_threads(threads));
            builder
        }
    };
    builder.enable_all().thread_name("node").max_blocking_threads(BLOCKING_THREADS_MAX);
    let runtime = builder.build().map_err(|error| format!("the runtime cannot be started: {error}"))?;
    let outcome = runtime.block_on(run(settings));
    // What still blocks is the operating system's to end.
    runtime.shutdown_background();
    outcome
}

async fn run(settings: &Settings) -> Result<(), String> {
    let stop = stop_on_signals().map_err(|error| format!("cannot install signal handlers: {error}"))?;
    let folder = settings.data_dir.display();
    let env = real::env(settings.data_dir.clone())
        .map_err(|error| format!("the data folder {folder} cannot be created: {error}"))?;
    real::check_writable(
        &settings.data_dir,
        &["uploads", "joined", "wal", crate::store::IDENTITY_FILE, crate::claim::OWN_FILE],
    )?;
    check_standalone(settings, &env)?;
    let capacity = capacity(settings)?;
    let registry = registry_store(settings, &env)?;
    tokio::select! {
        served = serve(env.clone(), registry, settings, capacity, stop) => served.map_err(|error| error.to_string()),
        () = until_removed(&env) => Err(format!("the files in {folder} were deleted or moved, so this node stops: its writes would be lost")),
    }
}

/// Writes to a deleted file succeed for as long as it is open.
async fn until_removed(env: &Env) {
    let mut misses = None;
    // Twice, because a listing can miss a file that is being renamed.
    while misses < Some(2) {
        let is_missing = node_env::on_disk(env, |disk| {
            let lacks = |(folder, start): (&str, &str)| {
                disk.list(folder).is_ok_and(|files| !files.iter().any(|file| file.starts_with(start)))
            };
            // A repair sets the index aside under a longer name.
            [("", crate::store::IDENTITY_FILE), ("", "heads.redb"), ("wal", "")].into_iter().any(lacks)
        });
        misses = if is_missing.await { misses.map(|misses| misses + 1) } else { Some(0) };
        tokio::time::sleep(if misses == Some(0) { FOLDER_CHECK_EVERY } else { FOLDER_CHECK_EVERY / 100 })
            .await;
    }
}

/// A member that runs on a registry of its own would take the other nodes for gone, and plan layouts without them.
fn check_standalone(settings: &Settings, env: &Env) -> Result<(), String> {
    let stored =
        (settings.registry == RegistrySettings::Alone).then(|| node_cluster::stored_layout(&*env.disk));
    match stored.flatten().map(|layout| layout.held().len()) {
        Some(nodes @ 2..) => Err(format!(
            "the data folder belongs to a cluster of {nodes} nodes, and this node is started standalone: give the \
             cluster's --etcd or --registry-dir"
        )),
        _ => Ok(()),
    }
}

/// The bytes that this node offers. With more than it has it would be given others' shares, until it is full.
fn capacity(settings: &Settings) -> Result<u64, String> {
    let folder = settings.data_dir.display();
    match (settings.capacity, disk_bytes(&settings.data_dir)) {
        // A file system has somewhat less than the label of its disk says, and some do not tell how much.
        (Some(capacity), Ok(disk @ 1..)) if capacity > disk.saturating_add(disk / 8) => {
            let refusal = format!(
                "capacity is {}, but the disk with {folder} has {}: give less, or none for the whole disk",
                DecimalBytes(capacity),
                DecimalBytes(disk)
            );
            if !settings.data_dir.join(crate::store::IDENTITY_FILE).exists() {
                return Err(refusal);
            }
            // A file system may shrink, as one of ZFS does when its neighbours grow: what is there must still be served.
            tracing::warn!("{refusal}. Using the disk's size until then");
            Ok(disk)
        }
        (Some(capacity), _) | (None, Ok(capacity)) => Ok(capacity),
        (None, Err(error)) => {
            Err(format!("the size of the disk with {folder} is not known ({error}): give --capacity"))
        }
    }
}

/// Every connection is an open file, and processes begin with a soft limit of a thousand: it is raised as far as it may
/// be.
fn allow_connections() {
    let limit = getrlimit(Resource::Nofile);
    // macOS reports no hard limit, but refuses a soft limit above OPEN_MAX.
    let current = limit.maximum.or(limit.current.map(|current| current.max(10_240)));
    if let Err(error) = setrlimit(Resource::Nofile, Rlimit { current, ..limit }) {
        tracing::warn!(%error, "cannot raise the open file limit");
    }
    let clients = real::RealNet.clients_max();
    if clients < CONNECTIONS_MAX {
        tracing::warn!(
            clients,
            "client connections are limited: raise the hard limit of open files (systemd: \
             LimitNOFILE) for more"
        );
    }
}

/// The first SIGTERM or SIGINT asks for a stop, the second ends the process at once. SIGHUP is ignored.
fn stop_on_signals() -> io::Result<CancellationToken> {
    let stop = CancellationToken::new();
    let mut terminate = signal(SignalKind::terminate())?;
    let mut interrupt = signal(SignalKind::interrupt())?;
    let mut hangup = signal(SignalKind::hangup())?;
    tokio::spawn(async move {
        while hangup.recv().await.is_some() {
            tracing::info!("SIGHUP ignored: settings are read only at start");
        }
    });
    let asked = stop.clone();
    tokio::spawn(async move {
        for exit in [false, true] {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
            if exit {
                tracing::warn!("second stop signal: exiting immediately");
                std::process::exit(1);
            }
            asked.cancel();
        }
    });
    Ok(stop)
}

fn registry_store(settings: &Settings, env: &Env) -> Result<Arc<dyn RegistryStore>, String> {
    let folder = match &settings.registry {
        RegistrySettings::Etcd(etcd) => return etcd_store(etcd),
        RegistrySettings::Shared(folder) => folder.clone(),
        RegistrySettings::Alone => settings.data_dir.join(OWN_REGISTRY_FOLDER),
    };
    let store = EmbeddedStore::open(&folder, env.ambient.clone())
        .map_err(|error| format!("the registry's folder {} cannot be used: {error}", folder.display()))?;
    Ok(Arc::new(store))
}

#[cfg(feature = "etcd")]
fn etcd_store(settings: &EtcdSettings) -> Result<Arc<dyn RegistryStore>, String> {
    use crate::registry::etcd::{EtcdConfig, EtcdStore, EtcdTls, EtcdUser};
    let mut config = EtcdConfig::new(&settings.urls.join(","));
    config.tls = settings.ca.clone().map(|ca| EtcdTls { ca, identity: settings.identity.clone() });
    config.user = settings
        .user
        .as_ref()
        .map(|(name, password)| EtcdUser { name: name.clone(), password: password.reveal().to_owned() });
    let store = EtcdStore::new(config).map_err(|invalid| invalid.to_string())?;
    Ok(Arc::new(store))
}

#[cfg(not(feature = "etcd"))]
fn etcd_store(_settings: &EtcdSettings) -> Result<Arc<dyn RegistryStore>, String> {
    Err("this binary was built without etcd: use --registry-dir".to_owned())
}

/// Bytes of the disk that the folder is on. Not what is free: that changes with what the node holds.
fn disk_bytes(folder: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(folder)?;
    Ok(disk.f_blocks.saturating_mul(disk.f_frsize))
}

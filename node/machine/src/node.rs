//! One node on a real folder: its runtime, its registry, and the checks that need a real file system.

use std::io;
use std::path::Path;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use indicatif::DecimalBytes;
use node_env::real::{self, RealDisk};
use node_env::{Disk, Env, Net};
use node_server::config::{EtcdSettings, RegistrySettings, Settings};
use node_server::host::Host;
use node_server::registry::RegistryStore;
use node_server::registry::embedded::EmbeddedStore;
use node_server::serve::serve_on;
use tokio_util::sync::CancellationToken;

/// Folder of the embedded registry of a node on its own.
const OWN_REGISTRY_FOLDER: &str = "registry";
/// In a data folder whose cluster is only the disks of a standalone machine.
const ONE_MACHINE_FILE: &str = "standalone";

/// Threads for work that blocks; each costs memory once it was used. Far more than disks need: a lookup of etcd's name holds
/// one for as long as a resolver does not answer.
const BLOCKING_THREADS_MAX: usize = 64;

const FOLDER_CHECK_EVERY: Duration = Duration::from_secs(3);

pub(crate) fn runtime(settings: &Settings) -> tokio::runtime::Builder {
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
    builder
}

/// Serves the data folder of `settings` until `stop`.
pub(crate) async fn run(
    settings: &Settings,
    host: Host,
    net: Arc<dyn Net>,
    stop: CancellationToken,
) -> Result<(), String> {
    let folder = settings.data_dir.display();
    let unusable = |error| format!("the data directory {folder} cannot be created: {error}");
    let mut env = Env { net, ..real::env(settings.data_dir.clone()).map_err(unusable)? };
    if !settings.machine.disks.is_empty() {
        env.disk =
            Arc::new(RealDisk::new(settings.data_dir.clone()).and_then(RealDisk::pinned).map_err(unusable)?);
    }
    real::check_writable(
        &settings.data_dir,
        &[
            "incoming",
            "bodies",
            "uploads",
            "joined",
            "wal",
            node_server::store::IDENTITY_FILE,
            node_server::OWN_FILE,
        ],
    )?;
    let raw = env.disk.clone();
    let keys = host.disk_keys.borrow().clone();
    env.disk = node_encryption::unlock(env.disk, keys.as_ref(), &*env.ambient)
        .map_err(|why| format!("the data directory {folder} {why}"))?;
    check_standalone(settings, &*env.disk)?;
    let mut settings = settings.clone();
    if real::is_rotating(&settings.data_dir) {
        settings.scrub_every = settings.scrub_rotating_every;
    }
    let settings = &settings;
    let or_index = settings
        .machine
        .index_dir
        .as_ref()
        .map(|directory| format!(" or in {directory}"))
        .unwrap_or_default();
    let capacity = capacity(settings)?;
    let registry = registry_store(settings, &env, &host)?;
    tokio::select! {
        never = crate::rewrap::follow(raw, &settings.data_dir, &host) => match never {},
        served = serve_on(host.clone(), env.clone(), registry, settings, capacity, stop) => served.map_err(|error| error.to_string()),
        () = until_removed(&env) => Err(format!("the files in {folder}{or_index} were deleted or moved, so this node stops: its writes would be lost")),
    }
}

/// Errors if the keys do not fit one of the folders, before an empty one gets them. A faulty disk is left to its own node, and so
/// is any refusal once the keys have opened another folder: that disk may have missed a rotation.
pub(crate) async fn check_keys(settings: &Settings) -> Result<(), String> {
    let disks = &settings.machine.disks;
    let checks = disks.iter().chain(disks.is_empty().then_some(&settings.data_dir)).map(|folder| {
        let (folder, keys) = (folder.clone(), settings.security.encryption.clone());
        let check = move || match node_encryption::open(
            Arc::new(RealDisk::new(folder.canonicalize().ok()?).ok()?),
            keys.as_ref(),
        ) {
            Err(node_encryption::UnlockError::Refused(why)) => {
                Some(Err(format!("the data directory {} {why}", folder.display())))
            }
            Ok(disk) if disk.is_encrypted() => Some(Ok(())),
            _ => None,
        };
        tokio::time::timeout(crate::disks::LOOK_MAX, tokio::task::spawn_blocking(check))
    });
    let verdicts =
        futures_util::future::join_all(checks).await.into_iter().filter_map(|verdict| verdict.ok()?.ok()?);
    verdicts.reduce(|first, next| next.or(first)).unwrap_or(Ok(()))
}

/// A member that runs on a registry of its own would take the other nodes for gone, and plan layouts without them.
fn check_standalone(settings: &Settings, disk: &dyn Disk) -> Result<(), String> {
    if settings.registry != RegistrySettings::Alone {
        drop(disk.remove(ONE_MACHINE_FILE));
        return Ok(());
    }
    let has_siblings = settings.machine.disks.len() > 1;
    match node_server::stored_layout(disk).map(|layout| layout.held().len()) {
        _ if has_siblings && disk.open(ONE_MACHINE_FILE, false).is_ok() => Ok(()),
        Some(nodes @ 2..) => Err(format!(
            "the data directory belongs to a cluster of {nodes} nodes, and this node is started standalone: give the \
             cluster's --etcd or --registry-dir, or all of the machine's --data-dirs"
        )),
        _ if has_siblings => disk
            .open(ONE_MACHINE_FILE, true)
            .and_then(|_| disk.sync_dir(""))
            .map_err(|error| format!("the data directory cannot be written: {error}")),
        _ => Ok(()),
    }
}

/// Writes to a deleted file succeed for as long as it is open.
async fn until_removed(env: &Env) {
    let mut misses = None;
    let node = Arc::new(OnceLock::new());
    // Twice, because a listing can miss a file that is being renamed.
    while misses < Some(2) {
        let node = node.clone();
        let is_missing = node_env::on_disk(env, move |disk| {
            let lacks = |(folder, start): (&str, &str)| {
                let is_found = |file: io::Result<String>| file.map_or(true, |file| file.starts_with(start));
                disk.entries(folder).is_ok_and(|mut files| !files.any(is_found))
            };
            // A repair sets the index aside under a longer name.
            let lacks_index =
                crate::index_dir::lacks_index(disk, &node).unwrap_or_else(|| lacks(("", "heads.redb")));
            lacks_index || lacks(("", node_server::store::IDENTITY_FILE)) || lacks(("wal", ""))
        });
        misses = if is_missing.await { misses.map(|misses| misses + 1) } else { Some(0) };
        tokio::time::sleep(if misses == Some(0) { FOLDER_CHECK_EVERY } else { FOLDER_CHECK_EVERY / 100 })
            .await;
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
            if !settings.data_dir.join(node_server::store::IDENTITY_FILE).exists() {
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

fn registry_store(settings: &Settings, env: &Env, host: &Host) -> Result<Arc<dyn RegistryStore>, String> {
    let folder = match &settings.registry {
        RegistrySettings::Etcd(etcd) => return etcd_store(etcd, host),
        RegistrySettings::Shared(folder) => folder.clone(),
        RegistrySettings::Alone => {
            settings.machine.state_dir.as_ref().unwrap_or(&settings.data_dir).join(OWN_REGISTRY_FOLDER)
        }
    };
    let store = EmbeddedStore::open(&folder, env.ambient.clone())
        .map_err(|error| format!("the registry's directory {} cannot be used: {error}", folder.display()))?;
    Ok(Arc::new(store))
}

#[cfg(feature = "etcd")]
fn etcd_store(settings: &EtcdSettings, host: &Host) -> Result<Arc<dyn RegistryStore>, String> {
    let store = node_server::registry::etcd::EtcdStore::new(crate::etcd::config(settings));
    let store = store.map_err(|invalid| invalid.to_string())?;
    let runs_etcd = !host.etcd_urls.borrow().is_empty();
    Ok(Arc::new(if runs_etcd { store.following(host.etcd_urls.subscribe()) } else { store }))
}

#[cfg(not(feature = "etcd"))]
fn etcd_store(_settings: &EtcdSettings, _host: &Host) -> Result<Arc<dyn RegistryStore>, String> {
    Err("this binary was built without etcd: use --registry-dir".to_owned())
}

/// Bytes of the disk that the folder is on. Not what is free: that changes with what the node holds.
fn disk_bytes(folder: &Path) -> io::Result<u64> {
    let disk = rustix::fs::statvfs(folder)?;
    Ok(disk.f_blocks.saturating_mul(disk.f_frsize))
}

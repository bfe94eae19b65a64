//! Several disks behind one client port: the checks before the start, and each node's settings.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::{join, join_all};
use node_env::real::{RealAmbient, RealNet, SharedPort, create_dir_durably};
use node_server::config::{ClientTls, RegistrySettings, Settings};
use node_server::host::Host;
use node_server::store::IDENTITY_FILE;
use node_tls::{Acme, Outbound};
use tokio::task::spawn_blocking;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

use crate::disk::{Disk, claim_device};
use crate::marker::{self, MARKER_FILE};

/// A folder in the state folder. Once it exists, no disk is marked without `disk add`.
const STARTED: &str = "disks-marked";
/// The start leaves a slower disk to its own supervisor.
pub(crate) const LOOK_MAX: Duration = Duration::from_secs(5);

/// Checked, with the client port bound. Nothing is written yet.
pub(crate) struct Disks<'a> {
    state_dir: &'a Path,
    nodes: Vec<Settings>,
    port: Arc<SharedPort>,

    /// At the first start.
    to_mark: Vec<&'a Path>,
    /// Then a disk that cannot be marked is reported by its supervisor, and the others serve.
    has_data: bool,
}

/// A folder before the start.
struct Seen {
    device: Option<u64>,
    is_marked: bool,
    has_node: bool,
}

impl<'a> Disks<'a> {
    /// `None` without `data-dirs`.
    pub(crate) async fn check(settings: &'a Settings) -> Result<Option<Self>, String> {
        let folders = &settings.machine.disks;
        let Some(state_dir) = settings.machine.state_dir.as_deref().filter(|_| !folders.is_empty()) else {
            return Ok(None);
        };
        let absolute = |path: &Path| std::path::absolute(path).unwrap_or_default();
        for folder in folders {
            let all = folders.iter().map(|it| &**it).chain([state_dir]);
            if all.filter(|other| absolute(other).starts_with(absolute(folder))).count() > 1 {
                return Err(format!(
                    "{} is given twice, or holds state-dir or another of data-dirs: give separate directories",
                    folder.display()
                ));
            }
        }
        let looks = folders.iter().map(|folder| {
            let folder = absolute(folder);
            timeout(LOOK_MAX, spawn_blocking(move || look(&folder)))
        });
        let seen = Vec::from_iter(
            folders
                .iter()
                .zip(join_all(looks).await)
                .filter_map(|(folder, it)| Some((folder, it.ok()?.ok()?))),
        );
        let (is_first_start, root) = (!state_dir.join(STARTED).exists(), look("/".as_ref()).device);
        let (mut devices, mut to_mark, has_data) =
            (BTreeMap::new(), Vec::new(), seen.iter().any(|(_, it)| it.has_node && it.is_marked));
        for (folder, it) in seen.into_iter().filter(|(_, it)| it.is_marked || is_first_start) {
            if !(it.is_marked || it.has_node || it.device != root || settings.machine.allows_shared_device) {
                // The state folder was lost, and the other disks can serve.
                if has_data {
                    continue;
                }
                return Err(format!(
                    "{} is on the root file system: mount its disk, or set --allow-shared-device",
                    folder.display()
                ));
            }
            it.device.map_or(Ok(()), |device| claim_device(&mut devices, settings, folder, device))?;
            to_mark.extend((!it.is_marked).then_some(&**folder));
        }
        let (port, shared) = bind(settings).await?;
        let nodes =
            (0..).zip(folders).map(|(at, folder)| of_disk(&shared, at, folder)).collect::<Result<_, _>>()?;
        Ok(Some(Self { state_dir, nodes, port, to_mark, has_data }))
    }

    /// Until `stop`, or until no disk is left.
    pub(crate) async fn run(self, mut host: Host, stop: CancellationToken) -> Result<(), String> {
        let create = |folder: &Path| {
            create_dir_durably(folder).map_err(|error| format!("cannot create {}: {error}", folder.display()))
        };
        self.to_mark.iter().try_for_each(|folder| {
            create(folder)
                .and_then(|()| marker::write(folder))
                .or_else(|error| self.has_data.then_some(()).ok_or(error))
        })?;
        create(&self.state_dir.join(STARTED))?;
        let security = &self.nodes[0].security;
        if let Some(ClientTls::Acme(acme)) = security.client_tls.clone() {
            let outbound = Outbound::new(Arc::new(RealNet), security.outbound_ca.as_deref())?;
            let state = crate::acme_state::open(self.state_dir, &host)
                .map_err(|error| format!("state-dir cannot be used: {error}"))?;
            tokio::spawn(
                Acme::new(acme, state, outbound, host.certificates.get_or_insert_default().clone())
                    .run(Arc::new(RealAmbient)),
            );
        }
        let folders = self.nodes.iter().map(|node| {
            (
                node.peer_advertise.as_ref().unwrap_or(&node.peer_listen).clone(),
                node.data_dir.display().to_string(),
            )
        });
        host.status.send_modify(|status| status.folders = folders.collect());
        let devices = Default::default();
        let disks = self.nodes.iter().map(|settings| {
            Disk { settings, host: &host, port: &self.port, devices: &devices, stop: &stop }.run()
        });
        let mut status = host.status.subscribe();
        let all_failed = async {
            let failed = status.wait_for(|it| {
                it.disks.values().filter(|fault| !fault.is_empty()).count() == self.nodes.len()
            });
            let Some(Ok(status)) = stop.run_until_cancelled(failed).await else { return Ok(()) };
            stop.cancel();
            Err(status.disks.iter().fold("no disk can be used".to_owned(), |text, (folder, fault)| {
                format!("{text}\n{folder}: {fault}")
            }))
        };
        let outcome = join(join_all(disks), all_failed).await.1;
        self.port.close();
        outcome
    }
}

/// The client port on all its addresses, and the settings that listen on it.
pub(crate) async fn bind(settings: &Settings) -> Result<(Arc<SharedPort>, Settings), String> {
    let bound =
        SharedPort::bind([&settings.client_listen].into_iter().chain(&settings.machine.console_listen)).await;
    let flag =
        if settings.security.s3.is_minio { "--address or --console-address" } else { "--client-listen" };
    let (port, client_listen) = bound.map_err(|why| format!("{why}. Choose another address with {flag}"))?;
    Ok((Arc::new(port), Settings { client_listen, ..settings.clone() }))
}

fn look(folder: &Path) -> Seen {
    Seen {
        device: folder.ancestors().find_map(|it| fs::metadata(it).ok()).map(|it| it.dev()),
        is_marked: folder.join(MARKER_FILE).exists(),
        has_node: folder.join(IDENTITY_FILE).exists(),
    }
}

/// A folder's place in the list gives its peer port, by which a new disk's node replaces the old one.
fn of_disk(shared: &Settings, at: u16, folder: &Path) -> Result<Settings, String> {
    let shifted = |address: &String| {
        let next = address.rsplit_once(':').and_then(|(host, port)| {
            Some(format!("{host}:{}", port.parse::<u16>().ok().filter(|it| *it > 0)?.checked_add(at)?))
        });
        next.ok_or_else(|| {
            format!("data-dirs needs a fixed peer port for each directory, from {address} upwards")
        })
    };
    let host =
        || Some(shared.peer_advertise.as_ref().unwrap_or(&shared.peer_listen).rsplit_once(':')?.0.to_owned());
    let processors = std::thread::available_parallelism().map_or(1, usize::from);
    Ok(Settings {
        data_dir: folder.to_owned(),
        peer_listen: shifted(&shared.peer_listen)?,
        peer_advertise: shared.peer_advertise.as_ref().map(shifted).transpose()?,
        zone: shared.zone.clone().or_else(|| host().filter(|_| shared.registry != RegistrySettings::Alone)),
        worker_threads: Some(
            shared.worker_threads.unwrap_or(processors).div_ceil(shared.machine.disks.len()),
        ),
        ..shared.clone()
    })
}

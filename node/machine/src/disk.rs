//! Keeps the node of one disk running. The node has its own threads, so that a disk which hangs blocks nothing else.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use node_env::real::{SharedPort, spawn_thread};
use node_server::config::Settings;
use node_server::host::Host;
use tokio::sync::oneshot;
use tokio::task::spawn_blocking;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tracing::span::EnteredSpan;

use crate::marker::{self, Mark};
use crate::node;

const PROBE_EVERY: Duration = Duration::from_secs(2);
/// Linux's own timeout for a command to a disk.
const HUNG_AFTER: Duration = Duration::from_secs(30);
const HUNG: &str = "its disk has not answered for 30 s";
/// A node that keeps coming back would never be replaced, so it stays down after this many failures, each within
/// [`FORGIVEN_AFTER`] of its start.
const FAILURES_MAX: u32 = 4;
const FORGIVEN_AFTER: Duration = Duration::from_secs(3600);

thread_local! {
    /// Names the folder in the log lines of its node's runtime.
    static SPAN: RefCell<Option<EnteredSpan>> = const { RefCell::new(None) };
}

/// The supervisor of one folder.
pub(crate) struct Disk<'a> {
    pub(crate) settings: &'a Settings,
    pub(crate) host: &'a Host,
    pub(crate) port: &'a Arc<SharedPort>,
    /// The folders in use, by device.
    pub(crate) devices: &'a RefCell<BTreeMap<u64, PathBuf>>,
    pub(crate) stop: &'a CancellationToken,
}

impl Disk<'_> {
    pub(crate) async fn run(self) {
        let (mut last, mut failures, folder) = (None, 0, &self.settings.data_dir);
        while let Some(probed) = self.stop.run_until_cancelled(self.probe(&CancellationToken::new())).await {
            let claimed = probed.and_then(|mark| {
                claim_device(&mut self.devices.borrow_mut(), self.settings, folder, mark.device)
                    .map(|()| mark)
            });
            match claimed {
                Err(fault) => self.report(fault),
                Ok(mark) if failures >= FAILURES_MAX && last.as_ref() == Some(&mark) => {}
                Ok(mark) => {
                    let began = Instant::now();
                    if let Err(fault) = self.serve(&mark).await {
                        failures = if last.as_ref() == Some(&mark) && began.elapsed() < FORGIVEN_AFTER {
                            failures + 1
                        } else {
                            1
                        };
                        last = Some(mark);
                        self.report(if failures < FAILURES_MAX {
                            fault
                        } else {
                            format!("{fault}. It stays down until `holdfast disk add`")
                        });
                    }
                }
            }
            self.devices.borrow_mut().retain(|_, other| other != folder);
            self.stop.run_until_cancelled(sleep(PROBE_EVERY)).await;
        }
    }

    /// Runs the node until it ends, or its folder is no longer the marked one.
    async fn serve(&self, mark: &Mark) -> Result<(), String> {
        let stop = self.stop.child_token();
        let mut ended =
            self.start(stop.clone()).map_err(|error| format!("its node cannot be started: {error}"))?;
        self.report(String::new());
        let watched = async {
            loop {
                sleep(PROBE_EVERY).await;
                if self.probe(&stop).await? != *mark {
                    return Ok(());
                }
            }
        };
        let outcome = tokio::select! {
            ended = &mut ended => return match ended {
                Ok(Ok(())) if !self.stop.is_cancelled() => Err(HUNG.to_owned()),
                ended => ended.unwrap_or_else(|_| Err("its node has panicked".to_owned())),
            },
            outcome = watched => outcome,
            () = self.stop.cancelled() => Ok(()),
        };
        stop.cancel();
        // It has closed its ports by then, even if its disk hangs.
        drop(timeout(self.settings.stop_grace + HUNG_AFTER / 2, ended).await);
        outcome
    }

    fn start(&self, stop: CancellationToken) -> std::io::Result<oneshot::Receiver<Result<(), String>>> {
        let (settings, host, port, (sender, ended)) =
            (self.settings.clone(), self.host.clone(), self.port.clone(), oneshot::channel());
        let span = tracing::error_span!("disk", folder = %settings.data_dir.display());
        let own = span.clone();
        let runtime = node::runtime(&settings)
            .on_thread_start(move || SPAN.set(Some(span.clone().entered())))
            .on_thread_stop(|| SPAN.set(None))
            .build()?;
        spawn_thread("node", move || {
            let outcome = own.in_scope(|| runtime.block_on(node::run(&settings, host, port, stop)));
            runtime.shutdown_background();
            drop(sender.send(outcome));
        })?;
        Ok(ended)
    }

    /// If the disk hangs, this stops its `node`, and returns only when it answers or the mounts change: each further probe
    /// would cost a thread.
    async fn probe(&self, node: &CancellationToken) -> Result<Mark, String> {
        let (folder, mounts) =
            (self.settings.data_dir.clone(), || std::fs::read("/proc/self/mountinfo").ok());
        let index_dir = self.settings.machine.index_dir.clone();
        let before = mounts();
        let mut probing =
            spawn_blocking(move || marker::probe(&folder)?.with_index_dir(index_dir.as_deref()));
        if let Ok(probed) = timeout(HUNG_AFTER, &mut probing).await {
            return probed.map_err(|error| error.to_string())?;
        }

        self.report(HUNG.to_owned());
        node.cancel();
        while mounts() == before && timeout(PROBE_EVERY, &mut probing).await.is_err() {}
        Err(HUNG.to_owned())
    }

    /// Empty: the node runs.
    fn report(&self, fault: String) {
        let folder = self.settings.data_dir.display().to_string();
        self.host.status.send_modify(|status| {
            if !fault.is_empty() && status.disks.get(&folder) != Some(&fault) {
                tracing::error!(folder, fault, "a disk is not in use");
            }
            status.disks.insert(folder, fault);
        });
    }
}

/// Errors if another folder has the device: their replicas would be lost together.
pub(crate) fn claim_device(
    devices: &mut BTreeMap<u64, PathBuf>,
    settings: &Settings,
    folder: &Path,
    device: u64,
) -> Result<(), String> {
    match devices.entry(device).or_insert_with(|| folder.to_owned()) {
        other if other == folder || settings.machine.allows_shared_device => Ok(()),
        other => Err(format!(
            "{} and {} are on one device: mount a disk on each, or set --allow-shared-device",
            other.display(),
            folder.display()
        )),
    }
}

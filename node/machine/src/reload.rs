//! Rereads the secrets file and the operator's keys while the process runs, and hands them to its nodes.

use std::fs::File;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use holdfast_proto::v1::Finding;
use node_server::config::{Secrets, Settings, fault_in_file, read_keys};
use node_server::host::{Host, next_start};
use tokio::signal::unix::Signal;
use tokio::sync::watch;
use tokio::task::spawn_blocking;
use tokio::time::{sleep, timeout};

const POLL_EVERY: Duration = Duration::from_secs(1);
/// A changed file must read the same again after this time, since `scp` writes in place.
const STABLE_FOR: Duration = Duration::from_millis(100);

/// Files are polled. The key command may cost money or need a person, so it runs again only on SIGHUP.
pub(crate) fn start(settings: &Settings, host: &Host, mut hangup: Signal) {
    let machine = settings.machine.clone();
    let host = host.clone();
    // A pipe can be read only once.
    let secrets_file = machine.secrets_file.filter(|file| file.is_file());
    let settings_file = machine.settings_file.filter(|file| file.is_file());
    let key_file = machine.encryption_key_file.filter(|file| file.is_file());
    secrets_file.iter().chain(&key_file).for_each(|file| flush(file));
    if let Some(file) = &key_file {
        let folders = if machine.disks.is_empty() { vec![settings.data_dir.clone()] } else { machine.disks };
        for folder in folders {
            let file = file.clone();
            let host = host.clone();
            // The disk may hang.
            spawn_blocking(move || {
                host.report(&format!("key beside {}", folder.display()), key_beside(&file, &folder));
            });
        }
    }
    tokio::spawn(async move {
        loop {
            let is_asked = match settings_file.is_some() || secrets_file.is_some() || key_file.is_some() {
                true => timeout(POLL_EVERY, hangup.recv()).await.is_ok(),
                false => hangup.recv().await.is_some(),
            };
            if is_asked {
                tracing::info!("SIGHUP: rereading secrets and keys; other settings are read only at start");
            }
            if let Some(file) = secrets_file.clone() {
                let read = move || Secrets::read(&file).map(Some).map_err(|error| error.to_string());
                host.report(
                    "secrets-file",
                    reread(&host.secrets, secrets_file.clone(), read).await.err().map(next_start),
                );
            }
            if let Some(file) = settings_file.clone() {
                let fault = spawn_blocking(move || fault_in_file(&file)).await.unwrap_or_default();
                host.report("config", fault.map(next_start));
            }
            let file = key_file.clone();
            let command =
                machine.encryption_key_command.as_ref().filter(|_| is_asked).map(|it| it.reveal().to_owned());
            if file.is_some() || command.is_some() {
                let read = move || read_keys(file.as_deref(), command.as_deref(), &[]);
                host.report(
                    "encryption keys",
                    reread(&host.disk_keys, key_file.clone(), read).await.err().map(next_start),
                );
            }
        }
    });
}

async fn reread<T: PartialEq + Send + 'static>(
    into: &watch::Sender<T>,
    file: Option<PathBuf>,
    read: impl Fn() -> Result<T, String> + Send + Sync + 'static,
) -> Result<(), String> {
    let read = Arc::new(read);
    let once = || {
        let read = read.clone();
        async move { spawn_blocking(move || read()).await.map_err(|error| error.to_string())? }
    };
    let first = once().await;
    if first.as_ref().is_ok_and(|value| *value == *into.borrow()) {
        return Ok(());
    }
    sleep(STABLE_FOR).await;
    drop(spawn_blocking(move || file.as_deref().map(flush)).await);
    if once().await == first {
        into.send_replace(first?);
    }
    Ok(())
}

/// The data is about to depend on a new key, which `scp` or an editor has left in the page cache. Read-only mounts may refuse.
fn flush(file: &Path) {
    let Ok(file) = file.canonicalize() else { return };
    for path in file.ancestors().take(2) {
        drop(File::open(path).and_then(|opened| opened.sync_all()));
    }
}

fn key_beside(file: &Path, folder: &Path) -> Option<Finding> {
    let device = |path: PathBuf| path.ancestors().find_map(|it| it.metadata().ok()).map(|it| it.dev());
    (file.metadata().ok()?.dev() == device(std::path::absolute(folder).ok()?)?).then(|| {
        Finding::warning(
            "key-beside-data",
            format!(
                "{} is on the same device as {}, so a stolen disk holds its own key",
                file.display(),
                folder.display()
            ),
            "keep the key on another device, or use encryption-key-command",
        )
    })
}

//! Keeps an open folder's key wrapped by the operator's first key, so that an old key can be removed without a restart.

use std::convert::Infallible;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use node_encryption::OperatorKeys;
use node_env::Disk;
use node_env::real::RealAmbient;
use node_server::host::{Host, next_start};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

const RETRY_EVERY: Duration = Duration::from_secs(5);

/// The folder's entries in the machine's status, which go when it is no longer in use.
struct Entries<'a> {
    host: &'a Host,
    folder: String,
}

/// Follows the process's keys. `raw` is the folder beneath its encryption.
pub(crate) async fn follow(raw: Arc<dyn Disk>, folder: &Path, host: &Host) -> Infallible {
    let entries = Entries { host, folder: folder.display().to_string() };
    let mut changes = host.disk_keys.subscribe();
    let mut last_good = None::<OperatorKeys>;
    loop {
        let Some(keys) = changes.borrow_and_update().clone() else {
            match std::future::pending::<Infallible>().await {}
        };
        let ids = keys.ids();
        // An edit that added a key may be undone, and this process then has the only copy of that key.
        let usable = last_good.as_ref().and_then(|last| last.led_by(&keys)).unwrap_or_else(|| keys.clone());
        let raw = raw.clone();
        let rewrap =
            move || node_encryption::rewrap(&*raw, &usable, &RealAmbient).map_err(|why| why.to_string());
        let fault = spawn_blocking(rewrap).await.unwrap_or_else(|panic| Err(panic.to_string())).err();
        if fault.is_none() {
            last_good = Some(keys);
        }
        let pause = if fault.is_some() { RETRY_EVERY } else { Duration::MAX };
        host.status.send_modify(|status| {
            let wrapping = if fault.is_none() { ids[0].clone() } else { String::new() };
            status.folder_keys.insert(entries.folder.clone(), wrapping);
            status.disk_keys = ids;
        });
        host.report(
            &entries.folder,
            fault.map(|why| next_start(format!("the directory {} {why}", entries.folder))),
        );
        drop(timeout(pause, changes.changed()).await);
    }
}

impl Drop for Entries<'_> {
    fn drop(&mut self) {
        self.host.status.send_modify(|status| drop(status.folder_keys.remove(&self.folder)));
        self.host.report(&self.folder, None);
    }
}

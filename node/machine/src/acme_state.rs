//! Where a machine with several disks keeps ACME's account and certificates: in its state folder, encrypted like the disks.

use std::error::Error;
use std::fs;
use std::path::Path;
use std::sync::Arc;

use node_encryption::UnlockError;
use node_env::Disk;
use node_env::real::{RealAmbient, RealDisk, create_dir_durably};
use node_server::host::Host;
use walkdir::WalkDir;

/// Opens the folder. Plain files from an earlier start move into the encrypted one.
pub(crate) fn open(state_dir: &Path, host: &Host) -> Result<Arc<dyn Disk>, Box<dyn Error>> {
    let Some(keys) = host.disk_keys.borrow().clone() else {
        return Ok(Arc::new(RealDisk::new(state_dir.to_owned())?));
    };
    let folder = state_dir.join("encrypted");
    let raw = Arc::new(RealDisk::new(folder.clone())?);
    let explain = |why: UnlockError| {
        format!("{} {why}. Without that directory, ACME orders new certificates", folder.display())
    };
    let disk = node_encryption::unlock(raw.clone(), Some(&keys), &RealAmbient).map_err(explain)?;
    let plain = state_dir.join("acme");
    if plain.exists() {
        for entry in WalkDir::new(&plain) {
            let path = entry?.into_path();
            let name = path.strip_prefix(state_dir)?.to_string_lossy();
            if path.is_dir() {
                create_dir_durably(&folder.join(&*name))?;
                continue;
            }
            let file = disk.open(&name, true)?;
            file.set_len(0)?;
            file.write_at(0, &fs::read(&path)?)?;
            file.sync_data()?;
            disk.sync_dir(name.rsplit_once('/').unwrap_or_default().0)?;
        }
        fs::remove_dir_all(plain)?;
    }
    let host = host.clone();
    tokio::spawn(async move { crate::rewrap::follow(raw, &folder, &host).await });
    Ok(disk)
}

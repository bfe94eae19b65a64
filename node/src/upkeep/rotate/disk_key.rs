//! The rotation of `disk.key`. The old key is removed only once every folder of every machine is wrapped by the new one.

use std::path::Path;

use holdfast_proto::v1::NodeDetails;
use node_encryption::OperatorKeys;
use serde::{Deserialize, Serialize};

use super::progress::Progress;
use super::{IS_AHEAD, Rotation};
use crate::cluster_folder::{ClusterFolder, OLD_KEYS, disk_key_ids, read};
use crate::config::random_secret;
use crate::init::DISK_KEY;

/// The texts of two key files.
#[derive(Serialize, Deserialize)]
pub(super) struct NewDiskKey {
    old: String,
    new: String,
}

/// Loads the unfinished rotation, or draws a new key.
pub(super) fn resume(folder: &ClusterFolder) -> Result<Progress<NewDiskKey>, String> {
    if let Some(progress) = Progress::load(folder)? {
        return Ok(progress);
    }
    let rotation = NewDiskKey { old: folder.read(DISK_KEY)?, new: random_secret() + "\n" };
    let old_ids = ids(&rotation.old)?;
    ids(&rotation.both())?;
    for host in folder.machines()? {
        let own = disk_key_ids(&folder.source_of(&host).join(DISK_KEY))?.unwrap_or_default();
        if own.iter().any(|id| !old_ids.contains(id)) {
            return Err(format!(
                "{host}/{DISK_KEY} has a key that {DISK_KEY} lacks, and it would be lost: append it there first"
            ));
        }
    }
    Ok(Progress::new(rotation))
}

impl NewDiskKey {
    fn both(&self) -> String {
        [&*self.new, &self.old].concat()
    }
}

impl Rotation for NewDiskKey {
    const NAME: &str = "disk-key";

    fn phases(&self) -> &'static [&'static str] {
        &["the new key wraps every directory's key", "the machines forget the old key"]
    }

    fn misfit(&self, phase: usize, node: &NodeDetails) -> Option<&'static str> {
        let machine = node.machine.clone().unwrap_or_default();
        let known = ids(&self.both()).unwrap_or_default();
        if machine.disk_keys.is_empty() {
            return Some("it does not encrypt its data");
        }
        if phase == 0 && ids(&self.new).is_ok_and(|new| new == machine.disk_keys) {
            return Some(IS_AHEAD);
        }
        let has_other = machine.disk_keys.iter().any(|id| !known.contains(id));
        has_other.then_some("it has a key that this directory's disk.key lacks. Unless the directory is an outdated copy, put its keys first in that machine's file, and remove the others once `holdfast doctor` calls them old")
    }

    fn check_known(node: &NodeDetails, source: &Path) -> Result<(), String> {
        let file = source.join(DISK_KEY);
        let Some(known) = disk_key_ids(&file)? else { return Ok(()) };
        let mut used = node.machine.iter().flat_map(|machine| &machine.disk_keys);
        if used.all(|id| known.contains(id)) {
            return Ok(());
        }
        let file = file.display();
        Err(format!(
            "it has a disk key that {file} lacks. Either the directory is an outdated copy, or that machine has an outdated key: see \
             `holdfast doctor`. If you keep its key elsewhere, move {file} out of this directory"
        ))
    }

    fn write(&self, phase: usize, folder: &ClusterFolder) -> Result<(), String> {
        folder.write(&format!("{OLD_KEYS}/disk-{}.key", ids(&self.old)?[0]), &self.old)?;
        folder.write_everywhere(DISK_KEY, &if phase == 0 { self.both() } else { self.new.clone() })
    }

    fn files(&self, _: &str) -> Vec<&'static str> {
        vec![DISK_KEY]
    }

    fn lag(&self, node: &NodeDetails, source: &Path) -> Result<(), String> {
        let machine = node.machine.clone().unwrap_or_default();
        let wanted = ids(&read(&source.join(DISK_KEY))?)?;
        if machine.disk_keys != wanted {
            return Err(format!("it has not read the new {DISK_KEY}"));
        }
        let mut folders = machine.folders.values().chain(machine.folder_keys.keys());
        match folders.find(|folder| machine.folder_keys.get(*folder) != wanted.first()) {
            Some(folder) => Err(format!("{folder} may still need the old key: see `holdfast doctor`")),
            None => Ok(()),
        }
    }

    fn advice(&self) -> &'static str {
        "Earlier copies of the data directories need the old key, which is in key_rotation/."
    }
}

fn ids(text: &str) -> Result<Vec<String>, String> {
    OperatorKeys::parse(text).map(|keys| keys.ids()).map_err(|why| format!("{DISK_KEY}: {why}"))
}

//! The incarnations in the data folder: this node's, and the last one seen of each peer. Both files are checksummed JSON
//! maps from node id to holder.

use std::collections::BTreeMap;
use std::io;

use holdfast_core::ids::NodeId;
use holdfast_core::incarnation::Incarnation;

use crate::peer::{ACCEPT_STALE_FILE, Holder};
use node_env::Disk;
use node_env::checked_file;

/// Holds the incarnation of a data folder.
pub const OWN_FILE: &str = "incarnation.json";
const PEERS_FILE: &str = "peers.json";
/// Room for the most holders that a gate keeps.
const FILE_BYTES_MAX: u64 = 16 << 20;

/// Appends `token` to the folder's incarnation, after a reset where its history is given up. Returns the holder before,
/// and an incarnation that is durable: only such a one may be announced.
pub(super) fn advance(
    disk: &dyn Disk,
    node: NodeId,
    addresses: Holder,
    unix_ms: u64,
    token: u64,
) -> io::Result<(Holder, Incarnation)> {
    let is_stale_accepted = disk.open(ACCEPT_STALE_FILE, false).is_ok();
    let before = match read_own(disk) {
        own if is_stale_accepted => {
            let reset =
                own.ok().flatten().map(|(_, holder)| holder).unwrap_or_default().incarnation.reset(unix_ms);
            tracing::warn!(
                "possible data loss: continuing with this data directory because of the file {ACCEPT_STALE_FILE}"
            );
            Holder { incarnation: reset, ..Holder::default() }
        }
        Ok(own) => own.filter(|(id, _)| *id == node).map(|(_, holder)| holder).unwrap_or_default(),
        Err(error) => {
            tracing::warn!(%error, "{OWN_FILE} is unreadable: this start cannot be checked against earlier ones");
            Holder { incarnation: Incarnation::default().reset(unix_ms), ..Holder::default() }
        }
    };
    let next = Holder { incarnation: before.incarnation.next(token), ..addresses };
    if let Err(error) = write_own(disk, node, &next) {
        // A node with a full disk must start, so that objects can be deleted.
        if !node_storage::is_disk_full(&error) {
            return Err(error);
        }
        disk.sync_dir("")?;
        return Ok((before.clone(), before.incarnation));
    }
    if is_stale_accepted {
        disk.remove(ACCEPT_STALE_FILE)?;
        disk.sync_dir("")?;
    }
    Ok((before, next.incarnation))
}

pub(super) fn read_own(disk: &dyn Disk) -> io::Result<Option<(NodeId, Holder)>> {
    Ok(read(disk, OWN_FILE)?.pop_first())
}

pub(super) fn write_own(disk: &dyn Disk, node: NodeId, holder: &Holder) -> io::Result<()> {
    write(disk, OWN_FILE, [(node, holder.clone())].into())
}

/// Empty where the file is unreadable: the peers' next greetings fill it again.
pub(super) fn read_peers(disk: &dyn Disk) -> BTreeMap<NodeId, Holder> {
    read(disk, PEERS_FILE)
        .inspect_err(|error| tracing::warn!(%error, "{PEERS_FILE} is unreadable"))
        .unwrap_or_default()
}

pub(super) fn write_peers(disk: &dyn Disk, holders: BTreeMap<NodeId, Holder>) -> io::Result<()> {
    write(disk, PEERS_FILE, holders)
}

fn read(disk: &dyn Disk, file: &str) -> io::Result<BTreeMap<NodeId, Holder>> {
    let Some(text) = checked_file::read(disk, file, FILE_BYTES_MAX)? else { return Ok(BTreeMap::new()) };
    let holders: BTreeMap<String, Holder> = serde_json::from_str(&text)?;
    holders.into_iter().map(|(id, holder)| Ok((id.parse().map_err(io::Error::other)?, holder))).collect()
}

fn write(disk: &dyn Disk, file: &str, holders: BTreeMap<NodeId, Holder>) -> io::Result<()> {
    let holders: BTreeMap<_, _> = holders.into_iter().map(|(id, holder)| (id.to_string(), holder)).collect();
    checked_file::write(disk, file, &serde_json::to_string(&holders)?)
}

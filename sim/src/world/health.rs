//! How a world is: whether nodes see each other, whose disks are sound, who has ended.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use holdfast::{ClusterStatus, NodeStatus, Version};
use holdfast_core::coding::Code;
use holdfast_core::ids::{NodeId, ObjectName, Partition, UploadId};
use holdfast_core::placement::Layout;
use node::env::witness::Unwatched;
use node::env::{Blocking, Env};
use node::store::{Store, StoreOptions};
use node::uploads::LargeBody;
use sim_disk::disk::SimDisk;

use super::coding::{HEADER_BYTES, frame_bytes};
use super::{LAYOUT, WHOLE_WITHIN, World, partition_of};
use crate::ambient::SimAmbient;
use crate::checks::{self, Violation};
use crate::client::BUCKET;
use crate::cluster_node::{NodePlace, decrypted, durable};
use crate::excuses::{Check, Excuse};
use crate::history::Op;

impl World {
    /// The keys whose tombstones have gone since they were written, from some node at least.
    pub fn purged_keys(&self) -> BTreeSet<String> {
        self.oracles.purged_keys()
    }

    /// Whether what clients saw can be.
    pub(crate) fn check_history(&self, ops: &[Op]) -> Result<(), Violation> {
        let purged = self.purged_keys();
        for key in &purged {
            let own = Vec::from_iter(ops.iter().filter(|op| op.key == *key).cloned());
            Excuse::PurgedTombstone
                .passes(Check { holds: checks::check(&own).is_ok(), is_excused: !own.is_empty() });
        }
        checks::check_purged(ops, &purged)
    }

    /// Lets time pass until every node sees every other node and all partitions whole.
    pub fn wait_whole(&mut self) {
        assert!(self.becomes_whole(WHOLE_WITHIN), "the cluster is not whole after {WHOLE_WITHIN:?}");
    }

    /// The same. Says whether it did, within `limit`.
    pub fn becomes_whole(&mut self, limit: Duration) -> bool {
        self.come_to_see(limit, self.nodes(), is_whole)
    }

    /// The same, and that nothing moves any more, nor is about to.
    pub(crate) fn becomes_settled(&mut self, limit: Duration) -> Result<(), String> {
        // It may just have been written.
        let newest = self.layout().map_or(0, |layout| layout.version);
        let is_there = move |status: &ClusterStatus| status.layout_version >= newest && is_settled(status);
        if self.come_to_see(limit, self.nodes(), is_there) {
            return Ok(());
        }
        let nodes = self.nodes();
        let told = self.call("c0", move |client| async move {
            let mut told = String::new();
            for node in nodes {
                told += &match client.status_of(&node).await {
                    Ok(status) if is_settled(&status) => continue,
                    Ok(status) => format!("; {node} sees {}", in_words(&status)),
                    Err(error) => format!("; {node}: {error}"),
                };
            }
            told
        });
        Err(told)
    }

    /// The first node that says now that all partitions are whole.
    pub fn who_says_whole(&mut self) -> Option<String> {
        let nodes = self.nodes();
        self.call("c0", async move |client| {
            for node in nodes {
                if client.status_of(&node).await.is_ok_and(|status| is_whole(&status)) {
                    return Some(node);
                }
            }
            None
        })
    }

    /// Two replicas on serving nodes that do not hold the same; `None`: there are none.
    pub fn unequal_replicas(&self) -> Option<String> {
        self.oracles.unequal(&*self.layout()?, &self.serving_nodes())
    }

    /// The name of the node with this id; `None`: its disk is gone, or it has none yet.
    pub fn node_of(&self, id: NodeId) -> Option<String> {
        self.oracles.host_of(id)
    }

    /// Lets time pass until every node with a sound disk sees a majority of every partition. Says whether it did,
    /// within `limit`.
    pub(crate) fn becomes_available(&mut self, limit: Duration) -> bool {
        self.come_to_see(limit, self.sound_nodes(), |status| status.partitions.unavailable == 0)
    }

    fn come_to_see(
        &mut self,
        limit: Duration,
        nodes: Vec<String>,
        is_well: impl Fn(&ClusterStatus) -> bool + Send + 'static,
    ) -> bool {
        let client = self.clients.keys().next().expect("a world without clients sees nothing").clone();
        let deadline = self.now() + limit;
        let job = self.spawn(&client, move |client| async move {
            for node in nodes {
                loop {
                    let status = client.status_of(&node).await;
                    if status.is_ok_and(|status| status.partitions.total > 0 && is_well(&status)) {
                        break;
                    }
                    tokio::time::sleep(Duration::from_millis(50)).await;
                }
            }
        });
        let done = self.drive_until(deadline, || job.is_done());
        self.note("the cluster is whole, or should be");
        done
    }

    /// All layouts that were ever written, from a version on.
    pub fn layouts_since(&self, version: u64) -> Vec<Arc<Layout>> {
        let registry = self.registry.lock();
        let layouts = registry.layouts().iter().filter_map(|text| node::registry::layout_of(text).ok());
        layouts.filter(|layout| layout.version >= version).collect()
    }

    /// Whether some layout was written that did not lead to the present one: a node may still know it.
    pub(crate) fn is_forked(&self) -> bool {
        let Some(present) = self.layout() else { return true };
        self.layouts_since(0)
            .iter()
            .any(|layout| *layout != present && node::registry::check_successor(layout, &present).is_err())
    }

    /// The groups of nodes of which majorities are needed for these keys, by name: who holds each, as the registry's
    /// layout says, and who was to hold it by any layout that some node may still know. `None`: there is no layout.
    pub fn voters(&self, keys: &[String]) -> Option<Vec<Vec<String>>> {
        self.voters_of(&Vec::from_iter(keys.iter().map(|key| partition_of(key))))
    }

    pub(crate) fn voters_of(&self, partitions: &[Partition]) -> Option<Vec<Vec<String>>> {
        self.voters_since(self.oracles.oldest_layout(), partitions)
    }

    pub(crate) fn system_partitions(&self) -> Vec<Partition> {
        self.oracles.system_partitions()
    }

    /// The groups of voters of these partitions, in all layouts from a version on.
    pub(crate) fn voters_since(&self, version: u64, partitions: &[Partition]) -> Option<Vec<Vec<String>>> {
        let layout = self.layout()?;
        // One whose disk is gone is nobody that could be healed.
        let name = |id: &NodeId| self.node_of(*id).unwrap_or_else(|| "gone".to_owned());
        let layouts = self.layouts_since(version);
        let mut ids = BTreeSet::new();
        for layout in layouts.iter().chain([&layout]) {
            for partition in partitions {
                let place = layout.partition(*partition);
                ids.extend([Some(&place.replicas), place.next.as_ref()].into_iter().flatten());
            }
        }
        let mut groups = Vec::from_iter(ids.into_iter().map(|ids| Vec::from_iter(ids.iter().map(name))));
        groups.sort_unstable();
        groups.dedup();
        Some(groups)
    }

    /// Whether of some partition one replica, or next one, is gone with its disk, and so many others have lost records
    /// that no majority is whole. It takes the one that is gone to mend them: only who moves partitions to nodes that
    /// are gone comes into that.
    pub(crate) fn is_hopeless(&self) -> bool {
        let (Some(layout), sound) = (self.layout(), self.sound_nodes()) else { return false };
        let name = |id: &NodeId| self.node_of(*id);
        layout.partitions.iter().flat_map(|place| [Some(&place.replicas), place.next.as_ref()]).flatten().any(
            |ids| {
                let whole =
                    ids.iter().filter(|id| name(id).is_some_and(|name| sound.contains(&name))).count();
                ids.iter().any(|id| name(id).is_none()) && 2 * whole <= ids.len()
            },
        )
    }

    /// Whether the healed cluster must serve every key.
    pub(crate) fn must_serve(&self) -> bool {
        let is_excused = self.sound_nodes() != self.nodes() && self.is_hopeless();
        if is_excused {
            Excuse::LostMajority.skips_check();
        }
        !is_excused
    }

    /// The node that should lead a key, by the registry's layout.
    pub(crate) fn usual_leader(&self, key: &str) -> Option<String> {
        self.usual_leaders(key).into_iter().next()
    }

    /// And those that should when it is gone, in their order.
    pub(crate) fn usual_leaders(&self, key: &str) -> Vec<String> {
        self.usual_leaders_of([key.to_owned()]).pop().map_or(Vec::new(), |(_, leaders)| leaders)
    }

    /// The same of many keys.
    pub(crate) fn usual_leaders_of(
        &self,
        keys: impl IntoIterator<Item = String>,
    ) -> Vec<(String, Vec<String>)> {
        let Some(layout) = self.layout() else { return Vec::new() };
        let with_leaders = |key: String| {
            let replicas = &layout.partition(partition_of(&key)).replicas;
            let leaders = replicas.iter().filter_map(|node| self.node_of(*node)).collect();
            (key, leaders)
        };
        keys.into_iter().map(with_leaders).collect()
    }

    /// What the registry holds for a layout.
    pub fn layout(&self) -> Option<Arc<Layout>> {
        node::registry::layout_of(&self.registry.lock().value(LAYOUT)?).ok()
    }

    /// The nodes whose disks have kept all that they said they would.
    pub fn sound_nodes(&self) -> Vec<String> {
        let sound = self.nodes.values().filter(|place| !place.disk.has_destroyed());
        sound.map(|place| place.name.clone()).collect()
    }

    /// The nodes that must serve once they are healed. A damaged disk frees its node only if that is beyond repair.
    pub(crate) fn serving_nodes(&self) -> Vec<String> {
        if self.has_lost_node() { self.sound_nodes() } else { self.nodes() }
    }

    /// Whether a node is beyond repair: its disk has destroyed data, and it cannot start, or too few replicas are left to restore that.
    pub(crate) fn has_lost_node(&self) -> bool {
        let is_lost = |place: &NodePlace| place.disk.has_destroyed() && place.end.lock().cannot_start;
        self.nodes.values().any(is_lost) || self.is_hopeless()
    }

    /// Whether a node came back without what it had acknowledged, and does not know it.
    pub(crate) fn has_forgotten(&self, node: &str) -> bool {
        self.oracles.has_forgotten(node)
    }

    /// The uploads that the records on a node name.
    pub(crate) fn uploads_named_on(&self, node: &str) -> BTreeSet<UploadId> {
        self.oracles.large_bodies_of(node).unwrap_or_default().iter().map(|body| body.upload).collect()
    }

    /// The upload that a node's record of a key names.
    pub(crate) fn upload_of(&self, node: &str, key: &str) -> Option<UploadId> {
        let bodies = self.oracles.large_bodies_of(node)?;
        bodies.iter().find(|body| body.name.key.as_str() == key).map(|body| body.upload)
    }

    /// Which bytes of a large object a sound node would not have after a loss of power, although its records name them.
    /// There are none at any time.
    pub fn lacking_bytes(&self) -> Option<String> {
        self.lacking_bytes_on(self.sound_nodes())
    }

    /// A large object that one of these nodes has a record of, but not the right bytes.
    pub(crate) fn lacking_bytes_on(&self, nodes: Vec<String>) -> Option<String> {
        nodes.into_iter().find_map(|node| {
            let is_there =
                |body: &LargeBody| self.has_full_copy(&node, body) || self.has_own_shard(&node, body);
            let lacks = self.oracles.large_bodies_of(&node)?.into_iter().find(|body| !is_there(body))?;
            Some(format!("{node} lacks the bytes of {}, which its record names", lacks.name))
        })
    }

    pub(super) fn has_full_copy(&self, node: &str, body: &LargeBody) -> bool {
        let disk = self.disk(node);
        let file = disk
            .durable_upload_path(&body.upload.to_string())
            .and_then(|path| durable(&disk, &path))
            .or_else(|| joined_bytes(&disk, body.upload, ""));
        let size = usize::try_from(body.size).expect("it is in memory");
        file.and_then(|bytes| Some(*blake3::hash(bytes.get(..size)?).as_bytes())) == Some(body.hash)
    }

    /// The first of these keys whose record a node's disk would not give, if the node were started now.
    pub fn lacking_record(&self, node: &str, keys: &[String]) -> Option<String> {
        match self.records_on(node, keys) {
            Ok(found) => keys.iter().find(|key| !found.contains_key(*key)).cloned(),
            Err(error) => Some(format!("anything: {error}")),
        }
    }

    /// The versions that a node's disk would give of these keys, if the node were started now: what really lies there,
    /// whatever the node knows of it. An error: why its store cannot be opened.
    pub fn records_on(&self, node: &str, keys: &[String]) -> Result<BTreeMap<String, Version>, String> {
        let place = self.place(node);
        let env = Env {
            net: Arc::new(place.net.clone()),
            disk: decrypted(&place.disk.crash_point("looked at").kill()).ok_or("its key is lost")?,
            ambient: Arc::new(SimAmbient::new(self.random("looks at disks"), place.clock.clone())),
            blocking: Blocking::InPlace,
            witness: Arc::new(Unwatched),
        };
        self.runtime().block_on(async {
            // The disk is a copy, and the key of its digests does not matter here.
            let options =
                StoreOptions { accept_secrets_change: true, ..StoreOptions::new(&place.settings.cluster) };
            let opened = Store::open(&env, options).await;
            let store = opened.map_err(|error| error.to_string())?;
            let found = |key: &String| {
                let name = ObjectName::new(BUCKET, key).expect("a plain key");
                let (_, record) = store.read(&name, true).ok()??;
                record.is_whole().then(|| (key.clone(), record.version))
            };
            Ok(keys.iter().filter_map(found).collect())
        })
    }

    /// The oracle `plaintext`: a file of an encrypted node that shows an object's name.
    pub(crate) fn leaked_name(&self) -> Option<String> {
        let name = format!("{BUCKET}\0{}", crate::disk::KEYS_BEGIN);
        self.nodes.values().filter(|place| place.settings.security.encryption.is_some()).find_map(|place| {
            let (file, _) = place
                .disk
                .contents()
                .into_iter()
                .find(|(_, bytes)| memchr::memmem::find(bytes, name.as_bytes()).is_some())?;
            Some(format!("{file} on {} shows an object's name", place.name))
        })
    }

    /// Which bytes of large objects a sound node keeps although no record there names them. There are some for a while.
    pub(crate) fn needless_bytes(&self) -> Option<String> {
        self.sound_nodes().into_iter().find_map(|node| {
            let bodies = self.oracles.large_bodies_of(&node)?;
            let named: BTreeSet<_> = bodies.iter().map(|body| body.upload.to_string()).collect();
            let mut files = self.disk(&node).files().into_iter();
            let is_needless = |file: &String| {
                let upload = file
                    .trim_end_matches(".joined")
                    .trim_end_matches("-shard")
                    .rsplit(['/', '.'])
                    .next()
                    .unwrap_or_default();
                crate::disk::FileKind::Uploads.has(file) && !named.contains(upload)
            };
            let needless = files.find(is_needless)?;
            Some(format!("{node} keeps {needless}, which no record there names"))
        })
    }

    /// Whether a node's process has ended without being asked, and why: at any time where its disk never failed, and at
    /// last where it did. One with a disk that destroys may do so.
    pub fn ended_by_itself(&self) -> Option<String> {
        if self.ended_for_nothing.is_some() {
            return self.ended_for_nothing();
        }
        let sound = self.nodes.values().filter(|place| !place.disk.has_destroyed());
        sound.into_iter().find_map(|place| match &place.end.lock().ended {
            Some(Err(error)) => Some(format!("{} ended by itself: {error}", place.name)),
            _ => None,
        })
    }

    /// The same of a world that was not healed: a node whose disk has failed may be down there.
    pub(crate) fn ended_for_nothing(&self) -> Option<String> {
        self.ended_for_nothing.clone()
    }
}

fn is_whole(status: &ClusterStatus) -> bool {
    status.partitions.whole == status.partitions.total
}

fn is_settled(status: &ClusterStatus) -> bool {
    let takes_part = |node: &NodeStatus| !node.registered || node.member && node.leaving != "away";
    is_whole(status) && status.partitions.moving == 0 && status.nodes.iter().all(takes_part)
}

fn in_words(status: &ClusterStatus) -> String {
    let counts = status.partitions;
    let idle = status.nodes.iter().filter(|node| node.registered && (!node.member || node.leaving == "away"));
    let idle: Vec<_> = idle.map(|node| node.zone.as_str()).collect();
    let (layout, whole, moving) = (status.layout_version, counts.whole, counts.moving);
    format!("{whole} partitions whole and {moving} moving by layout {layout}, nothing to be held by {idle:?}")
}

/// The durable bytes of a joined upload, read as `docs/storage.md` describes them. `suffix` is that of its kind of file.
pub(super) fn joined_bytes(disk: &SimDisk, upload: UploadId, suffix: &str) -> Option<Vec<u8>> {
    let path = disk.durable_upload_path(&format!("{upload}{suffix}.joined"))?;
    let manifest = durable(disk, &path)?;
    let links = path.rsplit_once('/')?.0.replace("uploads", "joined");
    let mut bytes = Vec::new();
    let (&[low, high, data, parity], extents) = manifest.split_first_chunk()?;
    let count = usize::from(u16::from_le_bytes([low, high]));
    for extent in extents.as_chunks::<24>().0.iter().take(count) {
        let part = UploadId::from_slice(&extent[..16]).ok()?;
        bytes.extend(durable(disk, &format!("{links}/{part}{suffix}.{upload}"))?);
        bytes.truncate(u64::from_le_bytes(*extent.last_chunk()?) as usize);
    }
    if let Some(code) = Code::new(data, parity) {
        let headers = manifest.get(2 * (4 + 24 * count + 16).next_power_of_two().max(4096)..)?;
        for (frame, header) in bytes.chunks_mut(frame_bytes(code)).zip(headers.as_chunks::<HEADER_BYTES>().0)
        {
            frame.get_mut(..HEADER_BYTES)?.copy_from_slice(header);
        }
    }
    Some(bytes)
}

//! Faults in groups, beyond what one replica can absorb: several copies of several objects rot at once, or a majority fails.

use std::slice;
use std::time::Duration;

use futures_util::future::join_all;
use holdfast::{Code, Condition, Error, GetOptions, LayoutChange};
use tokio::time::{Instant, sleep};

use super::checks::Question;
use super::layouts::POLL;
use super::{Checked, RECOVERED_WITHIN, Upkeep, ensure};
use crate::client::BUCKET;
use crate::disk::SimDisk;
use crate::fired::fire;
use crate::run::Failure;
use crate::tally;
use crate::workload::keys;

const DAMAGE: &str = "damage";
/// Two chunks.
const OBJECT_BYTES: usize = (1 << 20) + (64 << 10);
/// An offset within each chunk, also behind the header of an encrypted file.
const OFFSETS: [usize; 2] = [500_000, (1 << 20) + (32 << 10)];
/// For each of three replicas, the chunk that rots there. The last pattern leaves no good copy of a chunk.
const PATTERNS: [[Option<usize>; 3]; 5] = [
    [Some(0), Some(0), None],
    [Some(1), None, Some(1)],
    [Some(0), Some(1), Some(0)],
    [Some(1), Some(1), Some(0)],
    [Some(1), Some(1), Some(1)],
];
/// The same offsets in a shard of 2+1.
const SHARD_OFFSETS: [usize; 2] = [250_000, (512 << 10) + (16 << 10)];
/// The same for shards, of which each chunk needs two.
const SHARD_PATTERNS: [[Option<usize>; 3]; 5] = [
    [Some(0), None, None],
    [Some(1), None, None],
    [Some(0), Some(1), None],
    [Some(1), Some(0), None],
    [Some(1), Some(1), None],
];
/// Enough that some have their replicas on any two machines.
const LATE_KEYS: usize = 12;
/// The unit in which the index has checksums.
const BLOCK_BYTES: usize = 4096;
/// An idle store writes its records into the index after 5 s.
const CHECKPOINTED_WITHIN: Duration = Duration::from_secs(8);
const SCRUBBED_WITHIN: Duration = Duration::from_secs(60);
/// A node has measured its free space, and told its peers.
const NOTICED_WITHIN: Duration = Duration::from_secs(5);
/// Every node has read its few files by then.
const READ_WITHIN: Duration = Duration::from_secs(8);

impl Upkeep<'_> {
    /// Three objects rot together. The last is beyond repair, until it is written again.
    pub(super) fn damage(&mut self) -> Checked {
        let names = ["rots-0", "rots-1", "rots-beyond-repair"].map(str::to_owned);
        self.put(names.to_vec(), OBJECT_BYTES).map_err(|error| Failure::of_oracle("stuck", error))?;
        self.recover()?;
        let all = if self.plan.coding.is_some() { SHARD_PATTERNS } else { PATTERNS };
        let patterns = [self.random.pick(&all[..2]), self.random.pick(&all[2..4]), all[4]];
        for (key, pattern) in names.iter().zip(patterns) {
            self.rot(key, pattern);
        }
        if self.random.one_in(2) {
            self.expect_unsound()?;
        }
        for (key, is_lost) in names.iter().zip([false, false, true]) {
            let read = self.read(key);
            let is_right =
                read.as_ref().map_or_else(|error| is_lost && *error.code() == Code::Integrity, |()| !is_lost);
            ensure(is_right, DAMAGE, || format!("a read of {key} ends with {read:?}"))?;
        }
        self.expect_unsound()?;
        self.put(names[2..].to_vec(), 10).map_err(|error| Failure::of_oracle("stuck", error))?;
        ensure(self.scrub(SCRUBBED_WITHIN), "stuck", || "a scrub does not end".to_owned())?;
        let lacking = self.world.lacking_bytes();
        ensure(lacking.is_none(), DAMAGE, || format!("a scrub finds all sound, and {lacking:?}"))
    }

    /// An object's last intact copy is on a disk that is declared lost. Its partition must regain its replicas all the same.
    pub(super) fn lose_last_copy(&mut self) -> Checked {
        const KEY: &str = "last-copy";
        self.put(vec![KEY.to_owned()], OBJECT_BYTES).map_err(|error| Failure::of_oracle("stuck", error))?;
        self.recover()?;
        let mut holders = self.world.nodes();
        holders.retain(|node| self.world.upload_of(node, KEY).is_some());
        let disk = self.random.pick(&holders);
        let lost = LayoutChange { lost: self.ids(slice::from_ref(&disk)), ..LayoutChange::default() };
        self.rot(KEY, PATTERNS[4]);
        self.world.replace_disk(&disk);
        self.retry(&lost)?;
        self.switch_on();
        let limit = self.world.now() + RECOVERED_WITHIN;
        while self.layout().held().contains_key(&lost.lost[0]) {
            ensure(self.world.now() < limit, "stuck", || {
                "a corrupt object holds a lost disk's move".to_owned()
            })?;
            self.world.run_for(POLL);
        }
        let read = self.read(KEY);
        ensure(read.is_err(), DAMAGE, || "an object without an intact copy is served".to_owned())?;
        self.expect_unsound()?;
        self.put(vec![KEY.to_owned()], 10).map_err(|error| Failure::of_oracle("stuck", error))?;
        self.recover()
    }

    /// One replica misses some writes, the second one's index rots, and the third is off. The first two must not take those keys for absent.
    pub(super) fn lose_records(&mut self) -> Checked {
        let absent = self.any_machine();
        let mut victims = self.world.nodes();
        victims.retain(|node| {
            !absent.contains(node) && self.world.settings_of(node).security.encryption.is_none()
        });
        let victim = self.random.pick(&victims);
        let prefix = format!("late-{}-", self.world.now().as_millis());
        let names = Vec::from_iter((0..LATE_KEYS).map(|number| format!("{prefix}{number}")));
        self.expect_yes(Question::Maintenance, &absent)?;
        self.switch_off(&absent);
        self.put(names.clone(), 10).map_err(|error| Failure::of_oracle("stuck", error))?;
        self.world.run_for(CHECKPOINTED_WITHIN);
        self.switch_off(&self.world.nodes());
        self.rot_index(&victim, &prefix);
        absent.iter().chain([&victim]).for_each(|node| self.world.restart(node));
        let is_absent = self.world.call("c0", async move |client| {
            let reads = join_all(names.iter().map(|key| client.get(key)));
            let creates = join_all(names.iter().map(|key| client.put(key, Condition::IfAbsent, 10)));
            let (reads, creates) = tokio::join!(reads, creates);
            reads.iter().any(|read| matches!(read, Ok(None))) || creates.iter().any(Result::is_ok)
        });
        ensure(!is_absent, DAMAGE, || "a key whose record is lost counts as never written".to_owned())?;
        self.switch_on();
        ensure(self.scrub(SCRUBBED_WITHIN), "stuck", || "a scrub does not end".to_owned())?;
        self.recover()
    }

    /// First all disks are full, then all but one machine hang, and then they are off. No write may be acknowledged.
    pub(super) fn outage(&mut self) -> Checked {
        self.fill_all_disks();
        let put = self.put(keys(1), 5_000);
        let is_refused = put.as_ref().is_err_and(|error| error.starts_with(Code::DiskFull.name()));
        ensure(is_refused, DAMAGE, || format!("all disks are full, and a put ends with {put:?}"))?;
        self.make_room();
        let survivors = self.any_machine();
        let mut others = self.world.nodes();
        others.retain(|node| !survivors.contains(node));
        others.iter().for_each(|node| self.world.freeze(node));
        self.expect_outage(&survivors[0])?;
        self.switch_off(&others);
        self.expect_outage(&survivors[0])?;
        self.recover()
    }

    fn fill_all_disks(&mut self) {
        // Well within the reserve, since a store counts its ballast as free.
        let room = self.plan.reserve as usize * 5 / 8;
        let disks = Vec::from_iter(self.world.nodes().iter().map(|node| self.world.disk(node)));
        loop {
            let used = Vec::from_iter(disks.iter().map(SimDisk::used));
            disks.iter().zip(&used).for_each(|(disk, used)| disk.set_capacity(Some(used + room)));
            // An idle store measures its free space only when it is asked.
            self.monitor();
            self.world.run_for(NOTICED_WITHIN);
            // Compaction may have freed space meanwhile.
            if disks.iter().zip(used).all(|(disk, used)| disk.used() >= used) {
                return;
            }
        }
    }

    fn expect_outage(&mut self, node: &str) -> Checked {
        let node = node.to_owned();
        let names = keys(self.plan.keys);
        let is_served = self.world.call("c0", async move |client| {
            let writes = join_all(names.iter().map(|key| client.put(key, Condition::Always, 10)));
            let reads = join_all(names.iter().map(|key| client.get(key)));
            let (writes, reads) = tokio::join!(writes, reads);
            drop(client.status_of(&node).await);
            writes.iter().any(Result::is_ok) || reads.iter().any(Result::is_ok)
        });
        ensure(!is_served, DAMAGE, || "one machine serves a key by itself".to_owned())
    }

    fn rot(&mut self, key: &str, mut pattern: [Option<usize>; 3]) {
        pattern.rotate_left(self.random.index(3));
        let files =
            self.world.nodes().into_iter().filter_map(|node| Some((self.world.upload_of(&node, key)?, node)));
        for ((upload, node), chunk) in Vec::from_iter(files).into_iter().zip(pattern) {
            let Some(chunk) = chunk else { continue };
            self.world.note(&format!("chunk {chunk} of {key} rots on {node}"));
            fire("chunk-rots", 1);
            let disk = self.world.disk(&node);
            let (name, offsets) = match self.plan.coding {
                Some(_) => (format!("{upload}-shard"), SHARD_OFFSETS),
                None => (upload.to_string(), OFFSETS),
            };
            disk.edit(&disk.upload_path(&name), |bytes| bytes[offsets[chunk]] ^= 3);
        }
    }

    /// Flips bits in each block of a node's index that shows `text`.
    fn rot_index(&mut self, node: &str, text: &str) {
        self.world.note(&format!("the index of {node} rots"));
        self.world.expect_misreading(node);
        self.world.disk(node).edit("heads.redb", |bytes| {
            for block in bytes.chunks_mut(BLOCK_BYTES).skip(1) {
                if memchr::memmem::find(block, text.as_bytes()).is_some() {
                    fire("index-rots", 1);
                    block[block.len() / 2] ^= 3;
                }
            }
        });
    }

    /// The client verifies the bytes against the object's hash.
    fn read(&mut self, key: &str) -> Result<(), Error> {
        let key = key.to_owned();
        let read = self
            .world
            .call("c0", async move |client| client.raw().get(BUCKET, &key, GetOptions::default()).await);
        read.map(drop).inspect_err(|error| tally::on_refusal("Code", error.code()))
    }

    fn expect_unsound(&mut self) -> Checked {
        ensure(!self.scrub(READ_WITHIN), DAMAGE, || {
            "a scrub finds all sound, and an object has no good copy".to_owned()
        })?;
        let says_whole = self.world.who_says_whole();
        ensure(says_whole.is_none(), DAMAGE, || {
            format!("{says_whole:?} reports all as healthy after a scrub has found corruption")
        })
    }

    /// Answers whether a new scrub finds all sound within `limit`.
    fn scrub(&mut self, limit: Duration) -> bool {
        self.world.call("c0", async move |client| {
            let scrub = client.raw().scrub();
            let end = Instant::now() + limit;
            while Instant::now() < end {
                if scrub.ask().await.is_ok_and(|status| status.is_sound) {
                    return true;
                }
                sleep(Duration::from_millis(500)).await;
            }
            false
        })
    }
}

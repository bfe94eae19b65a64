//! What befalls the bytes of large objects: many come at once, a replica loses power while they come in, an object is
//! replaced and its bytes are gone when its put is tried again, uploads are given up, a bit flips on a disk, a chunk
//! comes late, and all copies are gone.

use std::collections::BTreeSet;
use std::io;
use std::time::Duration;

use bytes::Bytes;
use holdfast::Condition;
use holdfast_core::ids::{ObjectName, UploadId};

use super::{PATIENCE, Stage, plays};
use crate::client::BUCKET;
use crate::cluster_node::durable;
use crate::cluster_node::{SCRUBS_EVERY, decrypted, plaintext};
use crate::disk::Latency;
use crate::run::{Failure, SWEPT_WITHIN};
use crate::workload::key_name;

/// Two chunks and a bit.
const BYTES: usize = (2 << 20) + 1_000;
/// A byte of the second one.
const IN_THE_MIDDLE: usize = (1 << 20) + 500;
/// How long it may take until chunks come in, or a record does.
const COMES_WITHIN: Duration = Duration::from_secs(10);
const STALL: Duration = Duration::from_secs(1);
/// A round of a scrub takes so long that its failure is not waited for.
const SCRUB_ROUND_MAX: Duration = Duration::from_secs(10);
/// Nodes see that nothing is missing any more.
const WHOLE_WITHIN: Duration = Duration::from_secs(60);
/// Who was found to lack something is mended within this time.
const MENDED_WITHIN: Duration = Duration::from_secs(5);

type Scene<'a, S> = &'a dyn Fn(&mut S) -> Result<(), Failure>;

impl Stage<'_> {
    /// All that, one after the other. Pages in browsers do not take part.
    pub(super) fn large_objects(mut self) -> Result<(), Failure> {
        let key = key_name(0);
        let order = self.world.usual_leaders(&key);
        let [leader, _, last, ..] = order.as_slice() else { return Ok(()) };
        self.many_large_puts(&key, last);
        self.bytes_are_there()?;
        let scenes: [(&str, Scene<'_, Self>); 8] = [
            ("no room", &|stage| stage.no_room(&key, last)),
            ("a torn upload", &|stage| stage.torn_upload(&key, last)),
            ("replaced before the retry", &|stage| stage.replaced_before_the_retry(&key, leader)),
            ("copied from what is gone", &|stage| stage.copied_from_what_is_gone(&key, leader)),
            ("wrong bytes", &|stage| stage.wrong_bytes(leader)),
            ("given up", &|stage| stage.given_up(&key, &order)),
            ("given up while it is completed", &|stage| stage.given_up_while_it_is_completed(&key, last)),
            ("a flipped bit", &|stage| stage.flipped_bit(&key, last)),
        ];
        scenes.into_iter().filter(|(name, _)| plays(name)).try_for_each(|(_, scene)| scene(&mut self))
    }

    /// All clients write the same key, and a replica's disk is slow: while it seals the bytes of one record, the next
    /// one comes, which needs none.
    fn many_large_puts(&mut self, key: &str, node: &str) {
        self.world.disk(node).set_latency(Some(Latency::SLOW));
        let start = |client: String| {
            let key = key.to_owned();
            self.world.spawn(&client, move |client| async move {
                // Whatever they are told: the history is checked.
                for bytes in [BYTES, 0] {
                    if plays(&format!("{} puts {bytes} bytes", client.name())) {
                        let _ = client.put(&key, Condition::Always, bytes).await;
                    }
                }
            })
        };
        let puts: Vec<_> = self.plan.client_names().into_iter().map(start).collect();
        for put in puts {
            self.world.wait(put);
        }
        self.world.disk(node).set_latency(None);
    }

    /// A replica has no room for the bytes. The others do without it, and it gets them when there is room again.
    fn no_room(&mut self, key: &str, node: &str) -> Result<(), Failure> {
        let disk = self.world.disk(node);
        disk.set_capacity(Some(disk.used() + BYTES / 2));
        let name = key.to_owned();
        let _ = self
            .world
            .call("c0", move |client| async move { client.put(&name, Condition::Always, BYTES).await });
        self.world.run_for(MENDED_WITHIN);
        disk.set_capacity(None);
        // A disk that was full is tried again every second.
        self.world.run_for(MENDED_WITHIN);
        self.read_alone_through(key, node)
    }

    /// A replica has lost power while chunks came in. What it has of them is not taken for the object's bytes.
    fn torn_upload(&mut self, key: &str, node: &str) -> Result<(), Failure> {
        let name = key.to_owned();
        let before = self.uploads_on(node);
        let put = self
            .world
            .spawn("c0", move |client| async move { client.put(&name, Condition::Always, BYTES).await });
        self.comes(|stage| !stage.uploads_on(node).is_subset(&before))?;
        self.world.run_for(Duration::from_micros(self.random.below(4_000)));
        self.world.power_loss(node);
        let _ = self.world.wait(put);
        self.world.restart(node);
        if !self.world.becomes_whole(WHOLE_WITHIN) {
            return Err(Failure::new("not whole", format!("{node} does not come back")));
        }
        self.bytes_are_there()?;
        // It is mended behind the reader's back, and slowly: until then others have to give the bytes.
        self.world.disk(node).set_latency(Some(Latency::SLOW));
        self.read_alone_through(key, node)?;
        self.world.disk(node).set_latency(None);
        self.world.run_for(MENDED_WITHIN);
        self.bytes_are_there()?;
        self.read_alone_through(key, node)
    }

    /// A put takes effect, and its client hears nothing of it until the object was replaced and its bytes are gone. It
    /// may neither fail as if it had not happened nor take effect again.
    fn replaced_before_the_retry(&mut self, key: &str, leader: &str) -> Result<(), Failure> {
        let clients = self.plan.client_names();
        let [client, .., other] = clients.as_slice() else { return Ok(()) };
        let (name, before) = (key.to_owned(), self.world.uploads_named_on(leader));
        let put = self
            .world
            .spawn(client, move |client| async move { client.put(&name, Condition::Always, BYTES).await });
        // Packet by packet, a short last chunk may expire before the others have arrived.
        let may_fail = self.plan.mode == crate::Mode::Wire && self.plan.upload_expiry_ms < 5_000;
        self.comes(|stage| may_fail && put.is_done() || stage.world.uploads_named_on(leader) != before)?;
        self.world.isolate(client, &[]);
        let name = key.to_owned();
        self.world.call(other, move |client| async move {
            let begun = tokio::time::Instant::now();
            while begun.elapsed() < PATIENCE && client.put(&name, Condition::Always, 0).await.is_err() {}
        });
        self.world.run_for(Duration::from_millis(self.plan.upload_expiry_ms) + SWEPT_WITHIN);
        self.world.rejoin(client);
        // Whatever it is told: the history is checked.
        let _ = self.world.wait(put);
        Ok(())
    }

    /// A copy takes effect, and its client hears nothing of it until what it was made of is gone.
    fn copied_from_what_is_gone(&mut self, key: &str, leader: &str) -> Result<(), Failure> {
        let clients = self.plan.client_names();
        let [client, .., other] = clients.as_slice() else { return Ok(()) };
        let source = self.world.call(client, move |client| async move { client.put_source(BYTES).await });
        let Some(source) = source else { return Ok(()) };
        let (name, gone, before) = (key.to_owned(), source.key.clone(), self.world.uploads_named_on(leader));
        let copy = self.world.spawn(client, move |client| async move {
            client.copy_of(&source, &name, Condition::Always).await
        });
        // Packet by packet, the bytes may take longer than a short deadline.
        let may_fail = self.plan.mode == crate::Mode::Wire && self.plan.timeout_ms < 5_000;
        self.comes(|stage| may_fail && copy.is_done() || stage.world.uploads_named_on(leader) != before)?;
        self.world.isolate(client, &[]);
        self.world.call(other, move |client| async move {
            let begun = tokio::time::Instant::now();
            while begun.elapsed() < PATIENCE && client.delete(&gone, Condition::Always).await.is_err() {}
        });
        self.world.rejoin(client);
        // Whatever it is told: the history is checked.
        let _ = self.world.wait(copy);
        Ok(())
    }

    /// What was uploaded is not what the object is said to be.
    fn wrong_bytes(&mut self, node: &str) -> Result<(), Failure> {
        let (upload, through) = (UploadId(self.random.bits().into()), node.to_owned());
        let is_stored = self.world.call("c0", move |client| async move {
            client.write_chunk("wrong", upload, Bytes::from_static(b"some bytes"), &through).await;
            client.complete("wrong", upload, b"else bytes", &through).await
        });
        if is_stored {
            let why = format!("{node} stores an object whose bytes do not have its hash");
            return Err(Failure::new("wrong hash", why));
        }
        Ok(())
    }

    /// An upload is given up. A majority has its room back by the answer, long before it would have expired.
    fn given_up(&mut self, key: &str, replicas: &[String]) -> Result<(), Failure> {
        let upload = UploadId(self.random.bits().into());
        let (name, through) = (key.to_owned(), replicas[self.random.index(replicas.len())].clone());
        let is_answered = self.world.call("c0", move |client| async move {
            client.write_chunk(&name, upload, Bytes::from_static(b"some bytes"), &through).await
                && client.abort(&name, upload, &through).await
        });
        let file = file_of(key, upload);
        let holders: Vec<_> = replicas.iter().filter(|node| self.uploads_on(node).contains(&file)).collect();
        if is_answered && 2 * holders.len() >= replicas.len() {
            let why = format!("{holders:?} keep the bytes of an upload that was given up");
            return Err(Failure::new("needless bytes", why));
        }
        Ok(())
    }

    /// Somebody gives an upload up while its chunks come in, or when a replica has sealed it and its record is on its
    /// way. If it becomes an object all the same, that has its bytes.
    fn given_up_while_it_is_completed(&mut self, key: &str, node: &str) -> Result<(), Failure> {
        let (upload, once_sealed) = (UploadId(self.random.bits().into()), self.random.one_in(2));
        let (name, file, disk) = (key.to_owned(), file_of(key, upload), self.world.disk(node));
        let put = self
            .world
            .spawn("c0", move |client| async move { client.put_upload(&name, BYTES, upload).await });
        let is_far_enough = |durable: Vec<u8>| !once_sealed || durable.len() > BYTES;
        self.comes(|_| {
            put.is_done()
                || disk
                    .durable_upload_path(&file)
                    .and_then(|path| durable(&disk, &path))
                    .is_some_and(is_far_enough)
        })?;
        let (name, through) = (key.to_owned(), node.to_owned());
        self.world.call("c0", move |client| async move { client.abort(&name, upload, &through).await });
        // Whatever it is told: the history is checked.
        let _ = self.world.wait(put);
        self.bytes_are_there()?;
        self.read_alone_through(key, node)
    }

    /// A bit flips on one disk. Who reads there gets the right bytes, and the disk has them again soon.
    fn flipped_bit(&mut self, key: &str, node: &str) -> Result<(), Failure> {
        let (name, upload) = (key.to_owned(), UploadId(self.random.bits().into()));
        self.world.disk(node).set_latency(Some(Latency::SLOW));
        self.world.call("c0", move |client| async move {
            let begun = tokio::time::Instant::now();
            while begun.elapsed() < PATIENCE && client.put_upload(&name, BYTES, upload).await.is_err() {}
        });
        self.world.disk(node).set_latency(None);
        // Longer than what nobody names is kept.
        self.world.run_for(Duration::from_millis(self.plan.upload_expiry_ms) + SWEPT_WITHIN);
        self.bytes_are_there()?;
        if !self.world.uploads_named_on(node).contains(&stored_as(key, upload)) {
            return Ok(());
        }
        let (disk, file) = (self.world.disk(node), file_of(key, upload));
        let whole = contents(&disk, &file);
        disk.edit(&disk.upload_path(&file), |bytes| bytes[IN_THE_MIDDLE] ^= 1);
        self.read_alone_through(key, node)?;
        self.world.run_for(MENDED_WITHIN);
        // Where the disk takes long others are asked as well.
        disk.stall(STALL);
        self.read_alone_through(key, node)?;
        let (name, through) = (key.to_owned(), node.to_owned());
        let is_taken = self.world.call("c0", move |client| async move {
            client.write_chunk(&name, upload, Bytes::from_static(b"something else"), &through).await
        });
        if is_taken {
            let why = format!("{node} takes a chunk of an upload that is an object");
            return Err(Failure::new("stray chunk", why));
        }
        if contents(&disk, &file) != whole {
            let seconds = MENDED_WITHIN.as_secs();
            let why = format!("a bit on {node} is still wrong {seconds} s after it was found");
            return Err(Failure::new("not mended", why));
        }
        self.nobody_reads(node, &file)
    }

    /// Bits flip in what nobody reads, and in what the file says of its owner, or the file is gone, as a whole or in
    /// part: a scrub finds out.
    fn nobody_reads(&mut self, node: &str, file: &str) -> Result<(), Failure> {
        let round = SCRUBS_EVERY * Duration::from_millis(self.plan.upload_expiry_ms);
        if round > SCRUB_ROUND_MAX {
            return Ok(());
        }
        let disk = self.world.disk(node);
        let whole = contents(&disk, file);
        match self.random.below(4) {
            0 => drop(disk.erase_upload(file)),
            1 => disk.edit(&disk.upload_path(file), |bytes| bytes.truncate(IN_THE_MIDDLE)),
            _ => disk.edit(&disk.upload_path(file), |bytes| {
                bytes[IN_THE_MIDDLE] ^= 1;
                bytes[whole.as_ref().map_or(1, Vec::len) - 1] ^= 1;
            }),
        }
        self.world.run_for(2 * round + MENDED_WITHIN);
        let now = contents(&disk, file);
        if now == whole {
            return self.gone_everywhere(file);
        }
        let (now, whole) = (now.unwrap_or_default(), whole.unwrap_or_default());
        let wrong: Vec<_> = (0..whole.len()).filter(|at| now.get(*at) != whole.get(*at)).take(4).collect();
        let why = format!(
            "bits on {node} that nobody reads are still wrong after two scrubs: bytes {wrong:?} of {}, there are {}",
            whole.len(),
            now.len()
        );
        Err(Failure::new("not mended", why))
    }

    /// Every copy is gone, and nobody says that all is well once a scrub has looked. One that is back is enough for
    /// all.
    fn gone_everywhere(&mut self, file: &str) -> Result<(), Failure> {
        let mut holders = self.world.nodes();
        holders.retain(|node| self.uploads_on(node).contains(file));
        let disks: Vec<_> = holders.iter().map(|node| self.world.disk(node)).collect();
        let Some(first) = disks.first() else { return Ok(()) };
        let whole = contents(first, file).unwrap_or_default();
        for disk in &disks {
            disk.erase_upload(file);
        }
        let round = SCRUBS_EVERY * Duration::from_millis(self.plan.upload_expiry_ms);
        self.world.run_for(2 * round + MENDED_WITHIN);
        if let Some(node) = self.world.who_says_whole() {
            let why = format!("{node} says that all is whole, and nobody has {file}, which a record names");
            return Err(Failure::new("untrue status", why));
        }
        let disk = decrypted(first).expect("its key is intact");
        let write = || -> io::Result<()> {
            let restored = disk.open(&format!("incoming/{file}"), true)?;
            restored.write_at(0, &whole)?;
            restored.sync_data()?;
            disk.sync_dir("incoming")
        };
        write().map_err(|error| Failure::new("lacking bytes", format!("{file} is not back: {error}")))?;
        if !self.world.becomes_whole(WHOLE_WITHIN) {
            let why =
                format!("{file} is back on {}, and not all is whole after {WHOLE_WITHIN:?}", holders[0]);
            return Err(Failure::new("liveness", why));
        }
        match disks.iter().zip(&holders).find(|(disk, _)| contents(disk, file).as_ref() != Some(&whole)) {
            Some((_, node)) => {
                let why = format!("all is said to be whole, but {file} is not on {node} as it was");
                Err(Failure::new("untrue status", why))
            }
            None => Ok(()),
        }
    }

    pub(super) fn bytes_are_there(&self) -> Result<(), Failure> {
        self.world.lacking_bytes().map_or(Ok(()), |why| Err(Failure::new("lacking bytes", why)))
    }

    fn uploads_on(&self, node: &str) -> BTreeSet<String> {
        self.world.disk(node).upload_files().into_keys().collect()
    }

    fn comes(&mut self, has_come: impl Fn(&Self) -> bool) -> Result<(), Failure> {
        let limit = self.world.now() + COMES_WITHIN;
        while !has_come(self) {
            if self.world.now() > limit {
                let seconds = COMES_WITHIN.as_secs();
                return Err(Failure::new(
                    "liveness",
                    format!("a large object does not come in within {seconds} s"),
                ));
            }
            self.world.run_for(Duration::from_millis(1));
        }
        Ok(())
    }

    /// Reads by a client that reaches this node only.
    fn read_alone_through(&mut self, key: &str, node: &str) -> Result<(), Failure> {
        self.world.isolate("c0", &[node]);
        let (name, through) = (key.to_owned(), node.to_owned());
        let read = self.world.call("c0", move |client| async move {
            let begun = tokio::time::Instant::now();
            loop {
                match client.get_through(&client.only(&through), &name).await {
                    Err(_) if begun.elapsed() < PATIENCE => {}
                    read => return read.map(drop),
                }
            }
        });
        self.world.rejoin("c0");
        read.map_err(|error| {
            Failure::new("liveness", format!("a large object cannot be read through {node}: {error}"))
        })
    }
}

/// What nodes call a client's upload.
fn stored_as(key: &str, upload: UploadId) -> UploadId {
    upload.of_object(&ObjectName::new(BUCKET, key).expect("a key of the plan"))
}

fn file_of(key: &str, upload: UploadId) -> String {
    stored_as(key, upload).to_string()
}

fn contents(disk: &crate::disk::SimDisk, file: &str) -> Option<Vec<u8>> {
    plaintext(disk, &disk.upload_path(file))
}

//! The replica's part in large objects: their bytes are here, durably, before a record that names them is accepted, and
//! go when no record names them any more.
//!
//! Nobody counts references. An upload that comes in is given up when nobody went on with it for a day; one whose
//! record was replaced stays for a moment, for those who read it. Whatever a crash leaves behind goes the same way,
//! found at the start.

mod aborted;
mod answers;
mod damage;

use std::collections::BTreeMap;
use std::iter;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::background::Amount;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::sometimes;
use holdfast_core::upload::{Incomplete, ranges};
use holdfast_proto::convert::hash_from_slice;
use parking_lot::Mutex;
use prometheus_client::metrics::counter::Counter;
use tokio::sync::{RwLock, Semaphore};
use tokio::time::Instant;

use super::Inner;
use crate::env::tasks;
use crate::pulse::Pulse;
use crate::store::{ReplicaAnswer, ReplicaOp, StoreError};
use crate::uploads::{Footer, LargeBody, UploadError, Uploads};
use aborted::Aborted;
pub(super) use answers::Asker;
pub(super) use damage::mend_damage;
use damage::{Damage, LOOK_AGAIN};

/// Bytes that a record has named stay so long after anybody read them: whoever reads a large object comes again for
/// each chunk.
const READERS_FOR: Duration = Duration::from_secs(30);
/// The file of an upload that nobody goes on with is closed after this time.
const IDLE_FOR: Duration = Duration::from_secs(600);
/// The same for a small one where many are open: clients that have vanished must not keep others out.
const IDLE_IN_THE_WAY_FOR: Duration = Duration::from_secs(5);
/// One that is found at a start stays for this part of the expiry at least: a quarter of an hour, of a day.
const FOUND_FOR_PART: u32 = 96;
/// How often it is looked whether some are to go.
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// Chunks that this node's clients have sent and its own disk has not taken yet: as many as for another node.
const OWN_WRITES_MAX: usize = 64;
/// Claims that nobody has any more are forgotten when there are so many.
const CLAIMS_KEPT: usize = 64;
/// What a record names somebody has, who may only be away for a moment.
const NAMED_PATIENCE: Duration = Duration::from_secs(10);
/// Chunks that are fetched at a time for one upload.
const FETCHES: usize = 4;

/// The bytes of large objects on this node, and which of them are to go.
pub(super) struct Bodies {
    files: Uploads,
    /// How long an upload that nobody goes on with is kept.
    expiry: Duration,
    /// [`READERS_FOR`], or less where uploads are kept shorter.
    readers_for: Duration,
    /// Those that no record here names.
    unnamed: Mutex<BTreeMap<UploadId, Unnamed>>,
    aborted: Aborted,
    /// Ticks while there are some.
    pulse: Arc<Pulse>,
    /// See [`Self::claim_of`].
    claims: Mutex<BTreeMap<UploadId, Arc<RwLock<()>>>>,
    /// What is damaged here.
    pub(super) damage: Arc<Damage>,
    /// The memory for chunks that wait for the own disk.
    pub(super) own_writes: Arc<Semaphore>,
    /// Chunks that came over the network, and were not what they were said to be.
    pub(super) wrong_chunks: Counter,
}

/// How the chunks that an upload lacks are had from other replicas.
#[derive(Clone, Copy)]
struct Fetching {
    /// With those that do not answer.
    patience: Duration,
    /// At the pace of what is copied.
    is_copy: bool,
    /// Only from those that have sealed it: the others may have the same wrong bytes that were here.
    needs_proof: bool,
}

#[derive(Clone, Copy)]
struct Unnamed {
    goes_at: Instant,
    used_at: Instant,
}

impl Bodies {
    pub(super) fn new(files: Uploads, expiry: Duration) -> Self {
        let pulse = Arc::new(Pulse::new(SWEEP_EVERY.min(expiry)));
        let readers_for = READERS_FOR.min(expiry);
        Self {
            files,
            expiry,
            readers_for,
            unnamed: Mutex::default(),
            aborted: Aborted::default(),
            pulse,
            claims: Mutex::default(),
            damage: Arc::default(),
            own_writes: Arc::new(Semaphore::new(OWN_WRITES_MAX)),
            wrong_chunks: Counter::default(),
        }
    }

    /// Held by whoever seals, names, mends or removes an upload; shared by those who write its chunks.
    fn claim_of(&self, id: UploadId) -> Arc<RwLock<()>> {
        let mut claims = self.claims.lock();
        if claims.len() >= CLAIMS_KEPT {
            claims.retain(|_, claim| Arc::strong_count(claim) > 1);
        }
        claims.entry(id).or_default().clone()
    }

    /// Whether somebody waits for its claim: an accept, say, without which the object cannot be read.
    fn is_awaited(&self, id: UploadId) -> bool {
        // The map has one, and so has who holds it.
        self.claims.lock().get(&id).is_some_and(|claim| Arc::strong_count(claim) > 2)
    }

    /// No record names it, and somebody goes on with it now: it stays for so long from now.
    fn keep_for(&self, id: UploadId, time: Duration) {
        let now = Instant::now();
        self.unnamed.lock().insert(id, Unnamed { goes_at: now + time, used_at: now });
        self.pulse.start();
    }

    /// Somebody goes on with one that comes in. Of what is not here nothing is written down: anybody may ask for any.
    fn on_used(&self, id: UploadId) {
        if self.files.is_coming(id) || self.unnamed.lock().contains_key(&id) {
            self.keep_for(id, self.expiry);
        }
    }

    /// If it is to go, then so soon.
    fn hurry(&self, id: UploadId, time: Duration) {
        if let Some(unnamed) = self.unnamed.lock().get_mut(&id) {
            unnamed.goes_at = unnamed.goes_at.min(Instant::now() + time);
        }
    }

    /// Somebody reads it: if it is to go, then later.
    fn on_read(&self, id: UploadId) {
        if let Some(unnamed) = self.unnamed.lock().get_mut(&id) {
            unnamed.goes_at = unnamed.goes_at.max(Instant::now() + self.readers_for);
        }
    }

    /// A record names it now.
    fn on_named(&self, id: UploadId) {
        self.unnamed.lock().remove(&id);
        self.files.on_named(id);
    }

    /// Whether it is still to go now. Whoever uses it from here on writes down anew that it is to go.
    fn take_due(&self, id: UploadId) -> bool {
        let mut unnamed = self.unnamed.lock();
        let is_due = unnamed.get(&id).is_some_and(|unnamed| Instant::now() >= unnamed.goes_at);
        is_due && unnamed.remove(&id).is_some()
    }

    /// Those that are to go now. Closes what is idle.
    fn due(&self) -> Vec<UploadId> {
        let (now, unnamed) = (Instant::now(), self.unnamed.lock());
        let is_idle =
            |id, idle| idle >= IDLE_FOR || idle >= IDLE_IN_THE_WAY_FOR && self.files.is_in_the_way(id);
        for (id, _) in unnamed.iter().filter(|(id, unnamed)| is_idle(**id, now - unnamed.used_at)) {
            self.files.close(*id);
        }
        unnamed.iter().filter(|(_, unnamed)| now >= unnamed.goes_at).map(|(id, _)| *id).collect()
    }
}

impl Inner {
    /// Accepts or installs a record: one that names an upload once its bytes are here.
    pub(super) fn submit_record(
        self: &Arc<Self>,
        op: ReplicaOp,
        on_done: impl FnOnce(Result<ReplicaAnswer, StoreError>) + Send + 'static,
    ) {
        if let ReplicaOp::Install { record, .. } = &op {
            self.copying.count(record.body_len());
        }
        if let ReplicaOp::Accept { record, .. } | ReplicaOp::Install { record, .. } = &op
            && record.object().is_some_and(|object| !object.headers.is_empty())
        {
            // A replica that is cut off from the registry learns the level this way.
            self.identity.gate.raise(FeatureLevel::HEADERS);
        }
        let Some(body) = op.large_body() else { return self.submit(op, on_done) };
        let inner = self.clone();
        tasks::spawn(async move {
            let _claim = inner.bodies.claim_of(body.upload).write_owned().await;
            // The pace is for what is copied.
            let is_copy = matches!(op, ReplicaOp::Install { .. });
            if let Err(error) = inner.hold(&body, is_copy).await {
                sometimes!("a replica cannot accept a record because it lacks the bytes");
                let error = inner.judged(error);
                tracing::debug!(name = %body.name, %error, "a record waits for its bytes");
                return on_done(Err(StoreError::NotWhole("its bytes are not here yet")));
            }
            let answer = inner.store.apply(op).await;
            // A newer one may have taken its place before it came.
            let is_past = matches!(answer, Ok(ReplicaAnswer::Stored | ReplicaAnswer::Superseded(_)));
            on_done(answer);
            if is_past {
                inner.on_named(&body).await;
            }
        });
    }

    /// A record names it, or did a moment ago.
    async fn on_named(&self, body: &LargeBody) {
        // In this order: another record may replace it at any moment.
        self.bodies.on_named(body.upload);
        if !self.names(body).await {
            sometimes!("a record with an upload comes to a replica that has a newer one");
            self.bodies.keep_for(body.upload, self.bodies.readers_for);
        }
    }

    /// Whether the own replica's record names these bytes: then they are here, or were.
    async fn names(&self, body: &LargeBody) -> bool {
        self.body_of(&body.name).await.is_ok_and(|named| named.as_ref() == Some(body))
    }

    /// Makes sure that a proposed record's bytes are here, durably. What is missing comes from others: a majority had
    /// them when it was proposed.
    async fn hold(self: &Arc<Self>, body: &LargeBody, is_copy: bool) -> Result<(), UploadError> {
        if self.names(body).await { Ok(()) } else { self.restore(body, is_copy).await }
    }

    /// Has all bytes of a body that a record names, whatever is here of them.
    async fn restore(self: &Arc<Self>, body: &LargeBody, is_copy: bool) -> Result<(), UploadError> {
        let fetching = Fetching { patience: NAMED_PATIENCE, is_copy, needs_proof: false };
        match self.seal(body, fetching).await {
            Err(
                UploadError::Mismatch
                | UploadError::Taken
                | UploadError::Damaged(_)
                | UploadError::Incomplete(Incomplete::Size(_)),
            ) if !self.is_anothers(body).await => {
                // Something else came under this id, or the disk cannot read what came.
                sometimes!("a replica has other bytes than a record names, and fetches them anew");
                self.bodies.files.remove(body.upload).await?;
                self.seal(body, Fetching { needs_proof: true, ..fetching }).await
            }
            sealed => sealed,
        }
    }

    /// Whether the record of another object names the bytes that are here under this id. One that damage has taken does
    /// not count against a majority that has sealed them as this body: two objects whose files are swapped would each
    /// wait for the other's record to come back.
    async fn is_anothers(&self, body: &LargeBody) -> bool {
        let footer = self.bodies.files.footer(body.upload).await.ok().flatten();
        let Some(footer) = footer.filter(|footer| footer.owner != body.name) else { return false };
        match self.body_of(&footer.owner).await {
            Ok(named) => named.is_some_and(|named| named.upload == body.upload),
            Err(error) => error != StoreError::Lost,
        }
    }

    /// Makes an upload durable. What is missing comes from others.
    async fn seal(self: &Arc<Self>, body: &LargeBody, fetching: Fetching) -> Result<(), UploadError> {
        self.bodies.on_used(body.upload);
        let sealed = loop {
            let sealed = self.bodies.files.seal(body).await;
            let missing = match &sealed {
                Err(UploadError::Absent) => iter::once(0..body.shape().chunks()).collect(),
                Err(UploadError::Incomplete(Incomplete::Missing(missing))) => missing.clone(),
                _ => break sealed,
            };
            sometimes!("a replica fetches chunks that it lacks from others");
            // Each round brings some for good, and the next may find that zeros are no chunks.
            match self.fill(body, missing, fetching).await {
                Ok(true) => {}
                Ok(false) => break sealed,
                Err(error) => break Err(error),
            }
        };
        self.bodies.on_used(body.upload);
        sealed
    }

    /// Fetches the chunks that are missing here: whether any came. Errors when nobody has one, unless it may be here as
    /// zeros: after a start nobody is sure of those, and they must not keep the others from coming.
    async fn fill(
        self: &Arc<Self>,
        body: &LargeBody,
        missing: Vec<Range<u64>>,
        fetching: Fetching,
    ) -> Result<bool, UploadError> {
        let (begun, Fetching { patience, is_copy, needs_proof }) = (Instant::now(), fetching);
        let fetch = |index| async move {
            if is_copy {
                let bytes = body.shape().bytes_of(index);
                self.pace_copy(Amount::chunk(bytes.end - bytes.start), self.bodies.is_awaited(body.upload))
                    .await;
            }
            if !self.store.has_room_for_files() {
                return Err(UploadError::DiskFull);
            }
            let is_doubtful = self.bodies.files.is_doubtful(body.upload, index).await;
            // A disk image has very many zeros: a silent replica is waited for once, not for each of them.
            let waited = if is_doubtful { begun.elapsed() } else { Duration::ZERO };
            let fetched = self.fetch_chunk(body, index, needs_proof, patience.saturating_sub(waited)).await;
            // All of them may take hours: whoever looks for idle files must not close this one.
            self.bodies.on_used(body.upload);
            let Some(chunk) = fetched else {
                let missing = UploadError::Incomplete(Incomplete::Missing(ranges(iter::once(index))));
                return if is_doubtful { Ok(false) } else { Err(missing) };
            };
            if is_copy {
                self.copying.count(chunk.bytes.len());
            }
            let written = self.bodies.files.write(body.upload, index, chunk.bytes, None).await;
            self.bodies.on_used(body.upload);
            written?;
            self.uncache_unless_home(&body.name, body.upload, index);
            Ok(true)
        };
        stream::iter(missing.into_iter().flatten())
            .map(|index| Ok(fetch(index)))
            .try_buffer_unordered(FETCHES)
            .try_fold(false, |is_any, is_new| async move { Ok(is_any || is_new) })
            .await
    }

    /// A chunk that has just been written stays in memory where readers ask for it first. So the replicas' memory holds
    /// as many different chunks as it can.
    fn uncache_unless_home(&self, name: &ObjectName, id: UploadId, index: u64) {
        if self.view().is_some_and(|view| view.quorum(name.partition()).home_of(index) != Some(self.me)) {
            self.bodies.files.uncache(id, index);
        }
    }

    /// The next uploads that no record names any more.
    fn on_unnamed(&self, ids: Vec<UploadId>) {
        for id in ids {
            self.bodies.keep_for(id, self.bodies.readers_for);
        }
    }

    /// An error for others. A disk that has failed stops the node.
    pub(super) fn judged(&self, error: UploadError) -> Error {
        if let UploadError::Failed(why) = &error {
            self.store.fail(why);
        }
        error.into()
    }
}

/// The hashes of a proof on the wire.
pub(super) fn proof_from_wire(bytes: &[u8]) -> Result<Vec<Hash>, Invalid> {
    bytes.chunks(32).map(hash_from_slice).collect()
}

/// Removes the bytes that nobody needs.
pub(super) async fn sweep(inner: Weak<Inner>) {
    let Some(pulse) = inner.upgrade().map(|inner| inner.bodies.pulse.clone()) else { return };
    if let Some(inner) = inner.upgrade() {
        inner.find_unnamed(true).await;
    }
    loop {
        pulse.tick().await;
        let Some(inner) = inner.upgrade() else { return };
        for id in inner.bodies.due() {
            inner.remove_unnamed(id).await;
        }
        if !inner.bodies.unnamed.lock().is_empty() {
            pulse.start();
        }
    }
}

/// Takes from the store what no record names any more.
pub(super) async fn follow_unnamed(inner: Weak<Inner>) {
    let Some(store) = inner.upgrade().map(|inner| inner.store.clone()) else { return };
    loop {
        let ids = store.unnamed_uploads().await;
        let Some(inner) = inner.upgrade() else { return };
        inner.on_unnamed(ids);
    }
}

impl Inner {
    /// What no record names and nobody has told of: uploads that were coming in in earlier lives of this node, and some
    /// whose records were replaced. Unless `is_start` their time begins now: records may have been given up a moment
    /// ago, and an operator may still want those bytes.
    pub(super) async fn find_unnamed(&self, is_start: bool) {
        let all = match self.bodies.files.all().await {
            Ok(all) => all,
            Err(error) => return drop(self.judged(error)),
        };
        for (id, footer) in all {
            if !self.is_named(id, footer.as_ref()).await {
                sometimes!("a node finds an upload that its last life has left");
                let left = if is_start { self.time_left(id).await } else { self.bodies.expiry };
                let now = Instant::now();
                self.bodies.unnamed.lock().entry(id).or_insert(Unnamed { goes_at: now + left, used_at: now });
                self.bodies.pulse.start();
            }
        }
    }

    /// How long an upload stays that was found at a start. Its time runs on over starts: a node that is started every night would
    /// keep it for ever. But whoever goes on with it may have waited for this node, and clocks may be wrong.
    async fn time_left(&self, id: UploadId) -> Duration {
        let (expiry, now) = (self.bodies.expiry, self.env.ambient.unix_ms());
        let written = self.bodies.files.written_unix_ms(id).await.unwrap_or(now);
        expiry.saturating_sub(Duration::from_millis(now.saturating_sub(written))).max(expiry / FOUND_FOR_PART)
    }

    /// Whether the record of its owner names an upload. Also when that cannot be read.
    async fn is_named(&self, id: UploadId, footer: Option<&Footer>) -> bool {
        let Some(footer) = footer else { return false };
        match self.store.read_aside(&footer.owner, false).await {
            Ok(held) => held
                .is_some_and(|(_, record)| record.object().is_some_and(|object| object.upload == Some(id))),
            Err(_) => true,
        }
    }

    /// How large the object is that an upload has become here; `None`: it comes in, or there is none.
    async fn size_of_object(&self, id: UploadId) -> Option<u64> {
        if self.bodies.files.is_coming(id) {
            return None;
        }
        let footer = self.bodies.files.footer(id).await.ok()??;
        self.is_named(id, Some(&footer)).await.then_some(footer.size)
    }

    async fn remove_unnamed(&self, id: UploadId) {
        // Whoever has it will use it: it is looked at again.
        let Ok(_claim) = self.bodies.claim_of(id).try_write_owned() else { return };
        if !self.bodies.take_due(id) {
            return;
        }
        let footer = match self.bodies.files.footer(id).await {
            Ok(footer) => footer,
            Err(UploadError::Absent) => None,
            Err(error) => return self.remove_later(id, error),
        };
        if self.is_named(id, footer.as_ref()).await {
            return self.bodies.files.on_named(id);
        }
        match self.bodies.files.remove(id).await {
            Ok(()) => sometimes!("the bytes of an upload that no record names are removed"),
            Err(error) => self.remove_later(id, error),
        }
    }

    fn remove_later(&self, id: UploadId, error: UploadError) {
        // No file can be opened now, or the disk is busy with a bad sector each time.
        let pause = if error == UploadError::Overloaded { SWEEP_EVERY } else { LOOK_AGAIN };
        self.bodies.keep_for(id, pause);
        drop(self.judged(error));
    }
}

/// The refusal of bytes that nobody has any more.
pub(super) fn gone() -> Error {
    Error::new(Code::NotFound, "these bytes are gone: the object was replaced or deleted, get it again")
}

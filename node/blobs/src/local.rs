//! The replica's part in large objects: their bytes are here, durably, before a record that names them is accepted, and
//! go when no record names them any more.
//!
//! Nobody counts references. An upload that comes in is given up when nobody went on with it for a day; one whose
//! record was replaced stays for a moment, for those who read it. Whatever a crash leaves behind goes the same way,
//! once the [`Finder`] has found it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::ready;
use futures_util::{StreamExt as _, stream};
use holdfast_core::error::Error;
use holdfast_core::ids::{BucketName, ObjectName, UploadId};
use holdfast_core::limit::{Limit, Period};
use holdfast_core::sometimes;
use node_env::pulse::Pulse;
use node_env::{Env, Workers, checked_file, on_disk};
use node_storage::LargeBody;
use node_storage::store::{Store, StoreError};
use node_storage::uploads::{Area, FileState, Footer, UploadError, Uploads, Verifier};
use parking_lot::Mutex;
use tokio::sync::{RwLock, SetOnce};

use crate::LOOK_AGAIN;
use crate::coding::backlog::Backlog;
use crate::coding::deleter::Deleter;
use crate::finder::Finder;
use crate::kept::KeptBodies;
use crate::outdated::may_be_needed;
use crate::unnamed::{OWNERS_BYTES_MAX, Owned, Unnamed, parse_owners};

/// Keeps the owners of unfinished uploads over a restart. Without it they are only not counted.
const OWNERS_FILE: &str = "upload-owners";
/// The file of an upload that nobody goes on with is closed after this time.
const IDLE_FOR: Period = Period::of_seconds("idle upload file", 600, 5);
/// The same for a small one where many are open: clients that have vanished must not keep others out.
const IDLE_IN_THE_WAY_FOR: Duration = Duration::from_secs(5);
/// How often it is looked whether some are to go.
const SWEEP_EVERY: Duration = Duration::from_secs(5);
/// Named files wait so long, and then move into their bins together.
const BIN_AFTER: Period = Period::of_seconds("move into bins", 10, 1);
/// Removals that share the syncs of their bins.
const REMOVALS_AT_ONCE: Limit = Limit::new("files removed at once", 4096, 2);
/// Removals from coded partitions that wait for their voters at a time.
const POLLS_AT_ONCE: usize = 32;
/// Claims that nobody has any more are forgotten when there are so many.
const CLAIMS_KEPT: Limit = Limit::new("unused claims", 64, 1);

/// The bytes of large objects on this node, and which of them are to go.
pub struct LocalBlobs {
    pub(crate) files: Uploads,
    pub(crate) store: Store,
    pub(crate) kept: KeptBodies,
    pub(crate) backlog: Backlog,
    pub(crate) env: Env,
    /// How long an upload that nobody goes on with is kept.
    pub(crate) expiry: Duration,
    pub(crate) unnamed: Mutex<Unnamed>,
    /// Ticks while there are some.
    pulse: Arc<Pulse>,
    /// The named uploads that may be outside their bins.
    unbinned: Mutex<BTreeSet<UploadId>>,
    /// Ticks while there are some.
    bin_pulse: Pulse,
    /// Held for a batch of moves into bins, so that no file is in two batches.
    pub(crate) moving: tokio::sync::Mutex<()>,
    /// Set once the stored owners of unfinished uploads are known again.
    started: SetOnce<()>,
    /// See [`Self::claim_of`].
    claims: Mutex<BTreeMap<UploadId, Arc<RwLock<()>>>>,
    /// The uploads that are being removed, each with the number of that attempt.
    deletions: Mutex<(BTreeMap<UploadId, u64>, u64)>,
}

/// Marks an upload as being removed, so that no other replica comes to rely on it.
struct Deletion<'a>(&'a LocalBlobs, UploadId);

impl Drop for Deletion<'_> {
    fn drop(&mut self) {
        self.0.deletions.lock().0.remove(&self.1);
    }
}

impl LocalBlobs {
    pub(crate) fn new(files: Uploads, store: Store, env: Env, expiry: Duration) -> Self {
        let pulse = Arc::new(Pulse::new(SWEEP_EVERY.min(expiry)));
        let unnamed = Mutex::new(Unnamed::new(expiry));
        Self {
            backlog: Backlog::new(store.clone()),
            files,
            expiry,
            unnamed,
            kept: KeptBodies::new(store.clone()),
            store,
            env,
            pulse,
            unbinned: Mutex::default(),
            bin_pulse: Pulse::new(BIN_AFTER.get()),
            moving: tokio::sync::Mutex::default(),
            started: SetOnce::new(),
            claims: Mutex::default(),
            deletions: Mutex::default(),
        }
    }

    /// Held by whoever seals, names, mends or removes an upload; shared by those who write its chunks.
    pub(crate) fn claim_of(&self, id: UploadId) -> Arc<RwLock<()>> {
        let mut claims = self.claims.lock();
        if claims.len() >= CLAIMS_KEPT.get() {
            claims.retain(|_, claim| Arc::strong_count(claim) > 1);
        }
        claims.entry(id).or_default().clone()
    }

    /// Whether some task has the upload to itself, so that no chunk is written and nothing is removed meanwhile.
    pub(crate) fn is_claimed(&self, id: UploadId) -> bool {
        self.claims.lock().get(&id).is_some_and(|claim| claim.try_read().is_err())
    }

    /// Whether somebody waits for its claim: an accept, say, without which the object cannot be read.
    pub(crate) fn is_awaited(&self, id: UploadId) -> bool {
        // The map has one, and so has who holds it.
        self.claims.lock().get(&id).is_some_and(|claim| Arc::strong_count(claim) > 2)
    }

    /// Tells one attempt to remove the upload from the next. `None`: none is under way.
    pub(crate) fn deletion_of(&self, id: UploadId) -> Option<u64> {
        self.deletions.lock().0.get(&id).copied()
    }

    fn begin_deletion(&self, id: UploadId) -> Deletion<'_> {
        let (running, attempts) = &mut *self.deletions.lock();
        *attempts += 1;
        running.insert(id, *attempts);
        Deletion(self, id)
    }

    /// Somebody goes on with one that comes in. Of what is not here nothing is written down: anybody may ask for any.
    pub(crate) fn on_used(&self, id: UploadId, name: Option<&ObjectName>) {
        let (is_coming, bytes) = (self.files.is_coming(id), self.files.arrived_bytes(id));
        let mut unnamed = self.unnamed.lock();
        if is_coming || unnamed.contains(id) {
            unnamed.on_used(id, name, bytes);
            self.pulse.start();
        }
    }

    /// The unfinished uploads under a prefix, each with the time since its last use.
    pub async fn unfinished(&self, bucket: &BucketName, prefix: &str) -> Vec<(UploadId, Owned, Duration)> {
        let listed = self.unnamed.lock().under(bucket, prefix);
        let mut unfinished = Vec::new();
        for (id, owned, idle) in listed {
            // Its record is stored a moment before it leaves the table, and the two must not both count.
            let is_object = self.files.is_coming(id)
                && !self.files.is_unsealed(id)
                && self.body_of(&owned.name).await.ok().flatten().is_some_and(|body| body.upload == id);
            unfinished.extend((!is_object).then_some((id, owned, idle)));
        }
        unfinished
    }

    /// A record names it now.
    fn release(&self, id: UploadId) {
        self.unnamed.lock().remove(id);
        self.files.on_named(id);
    }

    /// Those that are to go now. Closes what is idle.
    fn due(&self) -> Vec<UploadId> {
        let mut unnamed = self.unnamed.lock();
        let is_idle =
            |id, idle| idle >= IDLE_FOR.get() || idle >= IDLE_IN_THE_WAY_FOR && self.files.is_in_the_way(id);
        for (id, _) in unnamed.idle().filter(|(id, idle)| is_idle(*id, *idle)) {
            self.files.close(id);
        }
        unnamed.due()
    }

    /// The bytes that the own replica's record of an object names.
    pub(crate) async fn body_of(&self, name: &ObjectName) -> Result<Option<LargeBody>, StoreError> {
        self.kept.body_of(name).await
    }

    /// The bytes of this upload, if the own replica has a version of `owner` that names them.
    pub(crate) async fn named(
        &self,
        owner: &ObjectName,
        upload: UploadId,
    ) -> Result<Option<LargeBody>, StoreError> {
        match self.body_of(owner).await?.filter(|body| body.upload == upload) {
            None => self.kept.find(owner, upload).await,
            current => Ok(current),
        }
    }

    /// Removes the bytes that nobody needs.
    pub(crate) async fn sweep(self: Arc<Self>, deleter: Deleter) {
        // A killed process leaves the owners of its last sweep.
        let read =
            on_disk(&self.env, |disk| checked_file::read(disk, OWNERS_FILE, 2 * OWNERS_BYTES_MAX as u64));
        let stored = read.await.ok().flatten().unwrap_or_default();
        let finder = Finder { blobs: &self };
        finder.find_owned(&parse_owners(&stored)).await;
        self.started.set(()).expect("there is one sweeper");
        tokio::join!(finder.find_at_start(), self.remove_when_due(stored, &deleter));
    }

    /// Waits until the stored owners are known. A walk before that would take their uploads for abandoned.
    pub(crate) async fn until_started(&self) {
        self.started.wait().await;
    }

    /// `stored`: the contents of the owners' file.
    async fn remove_when_due(&self, mut stored: String, deleter: &Deleter) {
        loop {
            self.pulse.tick().await;
            for due in self.due().chunks(REMOVALS_AT_ONCE.get()) {
                self.remove_all(due, deleter).await;
            }
            Workers::did("looked for unneeded files");
            let owners = self.unnamed.lock().owners_text();
            if owners != stored {
                let written = on_disk(&self.env, |disk| {
                    checked_file::write(disk, OWNERS_FILE, &owners).map(|()| owners)
                });
                match written.await {
                    Ok(owners) => stored = owners,
                    Err(error) => tracing::debug!(%error, "cannot store the owners of unfinished uploads"),
                }
            }
            if !self.unnamed.lock().is_empty() {
                self.pulse.start();
            }
        }
    }

    /// Schedules the removal of the uploads whose records the store replaces.
    pub(crate) async fn follow_unnamed(self: Arc<Self>) {
        loop {
            self.on_unnamed(self.store.unnamed_uploads().await);
        }
    }

    /// A record of `register` names it, or did a moment ago.
    pub(crate) async fn on_named(&self, body: &LargeBody, register: &ObjectName) {
        debug_assert!(self.is_claimed(body.upload), "a body cannot be removed while its record is stored");
        // In this order: another record may replace it at any moment.
        self.release(body.upload);
        if !self.is_named_by(register, body).await && !self.names(body).await {
            sometimes!("a record with an upload comes to a replica that has a newer one");
            return self.on_unnamed(vec![body.upload]);
        }
        self.settle_release(body.upload);
        self.queue_for_bins(vec![body.upload]);
    }

    /// An upload is named, or durably gone. The next start need not look at it, unless it has lost a record again.
    pub(crate) fn settle_release(&self, id: UploadId) {
        if !self.unnamed.lock().contains(id) {
            self.store.settle_release(id);
        }
    }

    /// These uploads are named. Below feature level 5 they stay, and the migration finds them.
    pub(crate) fn queue_for_bins(&self, ids: Vec<UploadId>) {
        if !ids.is_empty() && self.files.is_binned() {
            self.unbinned.lock().extend(ids);
            self.bin_pulse.start();
        }
    }

    /// Waits for the next uploads to move into their bins. For one caller.
    pub(crate) async fn next_for_bins(&self) -> Vec<UploadId> {
        self.bin_pulse.tick().await;
        std::mem::take(&mut *self.unbinned.lock()).into_iter().collect()
    }

    /// An upload that no record names was found on the disk, and stays for `time`.
    pub(crate) fn on_found(&self, id: UploadId, owned: Option<Owned>, time: Duration) {
        self.unnamed.lock().on_found(id, owned, time);
        self.pulse.start();
    }

    /// Whether a record of the own replica names these bytes: then they are here, or were.
    pub(crate) async fn names(&self, body: &LargeBody) -> bool {
        self.named(&body.name, body.upload).await.is_ok_and(|named| named.as_ref() == Some(body))
    }

    /// The same for one register.
    pub(crate) async fn is_named_by(&self, register: &ObjectName, body: &LargeBody) -> bool {
        self.body_of(register).await.is_ok_and(|named| named.as_ref() == Some(body))
    }

    /// Whether they need no seal. Only a finished file is looked for among old versions, so a new one costs no scan.
    pub(crate) async fn holds(&self, body: &LargeBody) -> bool {
        self.is_named_by(&body.name, body).await
            || !self.files.is_coming(body.upload)
                && self.files.footer(body.upload).await.is_ok_and(|footer| footer.is_some())
                && self.names(body).await
    }

    /// The next uploads that no record names any more.
    pub(crate) fn on_unnamed(&self, ids: Vec<UploadId>) {
        for id in ids {
            self.unnamed.lock().on_replaced(id);
            self.pulse.start();
        }
    }

    /// An error for others. A disk that has failed stops the node.
    pub(crate) fn judged(&self, error: UploadError) -> Error {
        if let UploadError::Failed(why) = &error {
            self.store.fail(why);
        }
        error.into()
    }

    /// Looks at every file, after records were lost: nobody knows which files those have named.
    pub async fn find_unnamed(&self) {
        self.until_started().await;
        for area in [Area::Incoming, Area::Legacy, Area::Bins] {
            Finder { blobs: self }.find_orphans(area, &|_| true).await;
        }
    }

    /// Has the coder look at the files of a named upload.
    pub(crate) async fn review(&self, id: UploadId, footer: Option<&Footer>) {
        let Some(footer) = footer.filter(|_| self.files.has_shards()) else { return };
        let lacks_copy = match self.named(&footer.owner, id).await {
            Ok(Some(body)) => {
                self.files.files_of(&body).await.is_ok_and(|files| files.copy == FileState::Absent)
            }
            _ => false,
        };
        // The status reports these bytes as full copies.
        self.backlog.add(id, &footer.owner, if lacks_copy { 0 } else { footer.size });
    }

    /// Opens a body's file for the scrub.
    pub async fn verifier(&self, body: &LargeBody) -> Verifier {
        self.files.verifier(body).await
    }

    /// Looks through the bins for files that no record names, among those for which `is_doubtful` holds.
    pub async fn find_orphans(&self, is_doubtful: &(dyn Fn(UploadId) -> bool + Sync)) {
        self.until_started().await;
        Finder { blobs: self }.find_orphans(Area::Bins, is_doubtful).await;
    }

    /// Whether a version of its owner names an upload. Also when that cannot be read.
    pub(crate) async fn is_named(&self, id: UploadId, footer: Option<&Footer>) -> bool {
        let Some(footer) = footer else { return false };
        self.named(&footer.owner, id).await != Ok(None)
    }

    /// How large the object is that an upload has become here; `None`: it comes in, or there is none.
    pub(crate) async fn size_of_object(&self, id: UploadId) -> Option<u64> {
        if self.files.is_coming(id) {
            return None;
        }
        let footer = self.files.footer(id).await.ok()??;
        self.is_named(id, Some(&footer)).await.then_some(footer.size)
    }

    async fn remove_all(&self, due: &[UploadId], deleter: &Deleter) {
        let at_once = if self.files.has_shards() { POLLS_AT_ONCE } else { 1 };
        let remove = |id| async move { self.remove_unnamed(id, deleter).await.then_some(id) };
        let removed = stream::iter(due.to_vec()).map(remove).buffer_unordered(at_once);
        let removed: Vec<_> = removed.filter_map(ready).collect().await;
        match self.files.sync_removals(&removed).await {
            Ok(()) => removed.into_iter().for_each(|id| self.settle_release(id)),
            Err(error) => drop(self.judged(error)),
        }
    }

    /// Returns whether the upload is gone.
    async fn remove_unnamed(&self, id: UploadId, deleter: &Deleter) -> bool {
        // Whoever has it will use it: it is looked at again.
        let Ok(_claim) = self.claim_of(id).try_write_owned() else { return false };
        if !self.unnamed.lock().take_due(id) {
            return false;
        }
        let _deletion = self.begin_deletion(id);
        let footer = match self.files.owner(id).await {
            Ok(footer) => footer,
            Err(UploadError::Absent) => None,
            Err(error) => {
                self.remove_later(id, error);
                return false;
            }
        };
        if self.is_named(id, footer.as_ref()).await {
            self.files.on_named(id);
            self.settle_release(id);
            self.queue_for_bins(vec![id]);
            Box::pin(self.review(id, footer.as_ref())).await;
            return false;
        }
        // A record that names it may be on its way, and the other replicas' copies may be corrupt.
        if let Some(footer) = &footer
            && Box::pin(may_be_needed(&deleter.polls.cluster, self, id, &footer.owner)).await != Ok(false)
            && self.unnamed.lock().postpone(id)
        {
            sometimes!("a lagging replica keeps a replaced file until it has all versions of its key");
            return false;
        }
        if let Some(footer) = &footer
            && !Box::pin(deleter.may_delete(id, footer)).await
        {
            self.unnamed.lock().ask_again_later(id);
            return false;
        }
        self.unnamed.lock().forget_postponement(id);
        let removed = self.files.remove(id).await.map_err(|error| self.remove_later(id, error));
        sometimes!(removed.is_ok(), "the bytes of an upload that no record names are removed");
        removed.inspect(|()| self.backlog.on_removed(id)).is_ok()
    }

    fn remove_later(&self, id: UploadId, error: UploadError) {
        // No file can be opened now, or the disk is busy with a bad sector each time.
        let pause = if error == UploadError::Overloaded { SWEEP_EVERY } else { LOOK_AGAIN.get() };
        self.unnamed.lock().end_after(id, pause);
        drop(self.judged(error));
    }
}

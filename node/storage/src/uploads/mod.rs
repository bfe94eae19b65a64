//! The bytes of large objects on this node's disk: one file for each upload, unless it is joined from parts. With erasure
//! coding, an upload has a shard instead of that full copy, and for a while both.
//!
//! Chunks come in any order and lie at their place in the object. When all are there the upload is sealed: the hash
//! tree and the owner follow the bytes, and one sync makes all of that durable; the file's name is since it was opened. A
//! sealed file does not change any more.
//! Which record names it is the store's to know; nothing here counts references.
//!
//! What was not sealed when the process ended is hashed anew when somebody asks for it: nothing but the bytes
//! themselves says which of them a loss of power has left.

mod bins;
mod coded;
mod contents;
mod error;
mod extents;
mod files;
mod folder;
mod footer;
mod forms;
mod join;
mod joined_shard;
mod joined_tree;
mod kept_hashes;
mod piece;
mod places;
mod repair;
mod seal;
mod shard_file;
mod stored;
mod syncs;
mod verifier;
mod walk;

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use holdfast_core::coding::Position;
use holdfast_core::hash_tree::{CHUNK_BYTES, ChunkHasher, Hash, HashTree};
use holdfast_core::ids::UploadId;
use holdfast_core::upload::{Chunk, ChunkRule, OBJECT_BYTES_MAX};
use node_env::{Blocking, DiskFile, Env, real, settle, tasks};
use parking_lot::Mutex;
use tokio::sync::{OnceCell, Semaphore, oneshot};

use crate::checksums::Checksums;
use crate::disk::is_out_of_files;
use bins::Bins;
use contents::Contents;
use folder::Folder;
use kept_hashes::KeptHashes;
use places::Places;
use stored::{read_proved, read_range, whole_body};
use syncs::Syncs;

pub use crate::large_body::{LargeBody, Proved};
pub use bins::{Linked, Linking};
pub use error::UploadError;
pub use footer::Footer;
pub use forms::{BodyFiles, FileState, Kind};
pub use join::Part;
pub use joined_shard::ShardJoin;
pub use piece::Piece;
pub use shard_file::{ProvedPiece, shard_file_bytes};
pub use verifier::Verifier;
pub use walk::{Area, Links, Page, Walk};

/// Uploads that come in at a time: each has an open file.
const UPLOADS_MAX: usize = 1024;
/// So many chunks are read and hashed in a moment.
const SOON_HASHED_CHUNKS: usize = 16;
/// Chunks that are read or written at a time; more wait for their turn. Half of the runtime's threads for such work.
const TURNS: usize = 8;

/// All uploads on this node's disk. Cheap to clone.
#[derive(Clone)]
pub struct Uploads {
    places: Arc<Places>,
    bins: Arc<Bins>,
    blocking: Blocking,
    turns: Arc<Semaphore>,
    /// See [`syncs`].
    early_turn: Arc<Semaphore>,
    coming: Arc<Mutex<BTreeMap<(UploadId, Kind), Coming>>>,
    folder: Arc<Folder>,
    checksums: Arc<Checksums>,
    joins: Arc<Semaphore>,
    part_hashes: Arc<Mutex<KeptHashes>>,
    steps: Arc<AtomicU64>,
}

/// Found, or being looked for.
type Coming = Arc<OnceCell<Arc<Upload>>>;

/// One that comes in. Its file stays open until it is sealed: only who had it open all the while learns of every write
/// that failed behind the scenes.
struct Upload {
    file: Arc<dyn DiskFile>,
    /// See [`Folder`].
    number: u64,
    contents: Mutex<Contents>,
    /// Set once a shard has a piece.
    position: OnceLock<Position>,
    /// What it was found to be after a start; perhaps not durably.
    found: Option<LargeBody>,
    /// How many bytes were found then.
    found_bytes: u64,
    sealed: OnceCell<LargeBody>,
    syncs: Syncs,
}

impl Uploads {
    /// In the environment's data folder.
    pub fn open(env: &Env) -> io::Result<Self> {
        Ok(Self {
            places: Arc::new(Places::open(env.disk.clone())?),
            bins: Arc::default(),
            blocking: env.blocking,
            turns: Arc::new(Semaphore::new(TURNS)),
            early_turn: Arc::new(Semaphore::new(1)),
            coming: Arc::default(),
            folder: Arc::default(),
            checksums: Arc::new(Checksums::new()),
            joins: Arc::new(Semaphore::new(joined_tree::JOINS_MAX)),
            part_hashes: Arc::default(),
            steps: Arc::default(),
        })
    }

    /// Takes in a chunk, and gives its hash, which is compared with that which came with it. It is durable once the
    /// upload is sealed. Only for one that no record names.
    pub async fn write(
        &self,
        id: UploadId,
        index: u64,
        bytes: Bytes,
        expected: Option<Hash>,
    ) -> Result<Hash, UploadError> {
        self.write_with(id, index, bytes, move |checksums, bytes| match checksums.hash(index, bytes, false) {
            hash if expected.is_some_and(|expected| expected != hash) => Err(UploadError::Corrupt(index)),
            hash => Ok(hash),
        })
        .await
    }

    /// The same where this process has computed `hash` from these very bytes. Never for a hash from the network.
    pub async fn write_hashed(
        &self,
        id: UploadId,
        index: u64,
        bytes: Bytes,
        hash: Hash,
    ) -> Result<Hash, UploadError> {
        self.write_with(id, index, bytes, move |checksums, bytes| Ok(checksums.remember(index, bytes, hash)))
            .await
    }

    async fn write_with(
        &self,
        id: UploadId,
        index: u64,
        bytes: Bytes,
        hash_of: impl Fn(&Checksums, &[u8]) -> Result<Hash, UploadError> + Clone + Send + 'static,
    ) -> Result<Hash, UploadError> {
        let len = bytes.len() as u64;
        if len == 0 || len > CHUNK_BYTES || index >= OBJECT_BYTES_MAX / CHUNK_BYTES {
            return Err(UploadError::Beyond(index));
        }
        let (hashed, checksums) = (bytes.clone(), self.checksums.clone());
        let check = move || hash_of(&checksums, &hashed);
        // No file is made for a chunk that is refused.
        let checked = if self.coming.lock().contains_key(&(id, Kind::Copy)) {
            None
        } else {
            Some(self.perform(check.clone()).await?)
        };
        let upload = self.coming(id, true).await?;
        let grown = upload.clone();
        let written = self.perform(move || {
            let hash = checked.map_or_else(check, Ok)?;
            match upload.contents.lock().on_chunk(index, Chunk { hash, len }) {
                ChunkRule::Write => {}
                ChunkRule::Held => return Ok(hash),
                ChunkRule::Other => return Err(UploadError::Other(index)),
                ChunkRule::Beyond => return Err(UploadError::Beyond(index)),
            }
            let written = upload.file.write_at(index * CHUNK_BYTES, &bytes);
            upload.contents.lock().on_written(index, written.is_ok());
            written?;
            upload.file.let_go(index * CHUNK_BYTES, len);
            Ok(hash)
        });
        written.await.inspect(|_| self.sync_early(grown, len))
    }

    /// The chunks that are surely here, in full or as a piece, in order.
    pub async fn chunks(&self, id: UploadId) -> Result<Vec<(u64, Chunk)>, UploadError> {
        let mut uploads = Vec::new();
        for kind in self.kinds() {
            match self.coming_as(id, kind, false).await {
                Err(UploadError::Absent) => {}
                upload => uploads.push(upload?),
            }
        }
        if uploads.is_empty() {
            Err(UploadError::Absent)
        } else {
            Ok(chunks_of(&uploads).into_iter().collect())
        }
    }

    /// Whether a chunk may be here all the same, as zeros: only the object's hash tells.
    pub async fn is_doubtful(&self, id: UploadId, index: u64) -> bool {
        self.coming(id, false).await.is_ok_and(|upload| upload.contents.lock().is_doubtful(index))
    }

    /// A record names it now: it no longer comes in.
    pub fn on_named(&self, id: UploadId) {
        let mut coming = self.coming.lock();
        for kind in Kind::ALL {
            coming.remove(&(id, kind));
        }
    }

    /// Reads a chunk of a sealed upload, and makes sure that it is the object's.
    pub async fn read(&self, body: &LargeBody, index: u64) -> Result<Proved, UploadError> {
        let places = self.places.clone();
        let body = body.clone();
        let checksums = self.checksums.clone();
        self.perform(move || {
            let open = || files::open(&places, body.upload);
            // The links of an upload that is removed meanwhile are missing, but not corrupt.
            read_proved(&*open()?, &body, index, Some(&checksums)).or_else(|error| open().and(Err(error)))
        })
        .await
    }

    /// The same, though the system may have it in memory still, and by its hash alone.
    pub async fn read_from_disk(&self, body: &LargeBody, index: u64) -> Result<Proved, UploadError> {
        let places = self.places.clone();
        let body = body.clone();
        self.perform(move || read_proved(&*files::open(&places, body.upload)?, &body, index, None)).await
    }

    /// Reads a chunk of one that comes in, and its hash.
    pub async fn read_coming(&self, id: UploadId, index: u64) -> Result<(Bytes, Hash), UploadError> {
        let upload = self.coming(id, false).await?;
        self.perform(move || {
            let arrived = upload.contents.lock().chunk(index).ok_or(UploadError::Absent)?;
            let start = index * CHUNK_BYTES;
            let bytes = read_range(&*upload.file, start..start + arrived.len)?;
            let hash = ChunkHasher::new(index).update(&bytes).finish(false);
            if hash == arrived.hash { Ok((bytes, hash)) } else { Err(UploadError::Damaged(index)) }
        })
        .await
    }

    /// Closes the file of one that comes in, if nobody uses it now. Whoever goes on with it has what is there hashed
    /// first.
    pub fn close(&self, id: UploadId) {
        let mut coming = self.coming.lock();
        let is_idle = |cell: &Coming| {
            Arc::strong_count(cell) == 1 && cell.get().is_none_or(|upload| Arc::strong_count(upload) == 1)
        };
        for kind in Kind::ALL {
            if coming.get(&(id, kind)).is_some_and(is_idle) {
                coming.remove(&(id, kind));
            }
        }
    }

    /// Whether so many come in that there may soon be no room for another, and this one is soon hashed again after
    /// [`Self::close`].
    pub fn is_in_the_way(&self, id: UploadId) -> bool {
        let is_crowded = self.coming.lock().len() > UPLOADS_MAX / 4 * 3;
        is_crowded && self.all_opened(id).any(|upload| upload.contents.lock().len() <= SOON_HASHED_CHUNKS)
    }

    /// Whether it comes in and has not been sealed as anything: a footer may be all that a loss of power has left of that.
    pub fn is_unsealed(&self, id: UploadId) -> bool {
        let is_unsealed = |upload: Arc<Upload>| upload.found.is_none() && !upload.sealed.initialized();
        self.all_opened(id).map(is_unsealed).min() == Some(true)
    }

    /// The bytes that have arrived of an upload whose file is open.
    pub fn arrived_bytes(&self, id: UploadId) -> Option<u64> {
        let mut opened = self.all_opened(id);
        let first = opened.next()?;
        Some(match opened.next() {
            Some(second) => chunks_of(&[first, second]).values().map(|chunk| chunk.len).sum(),
            None => first.contents.lock().bytes(),
        })
    }

    fn opened(&self, id: UploadId) -> Option<Arc<Upload>> {
        self.opened_as(id, Kind::Copy)
    }

    fn opened_as(&self, id: UploadId, kind: Kind) -> Option<Arc<Upload>> {
        self.coming.lock().get(&(id, kind))?.get().cloned()
    }

    fn all_opened(&self, id: UploadId) -> impl Iterator<Item = Arc<Upload>> {
        self.kinds().filter_map(move |kind| self.opened_as(id, kind))
    }

    /// The files that an upload can have in this folder.
    fn kinds(&self) -> impl Iterator<Item = Kind> + use<> {
        [Some(Kind::Copy), self.has_shards().then_some(Kind::Shard)].into_iter().flatten()
    }

    /// Whether it comes in, in this life of the node.
    pub fn is_coming(&self, id: UploadId) -> bool {
        self.coming.lock().range((id, Kind::Copy)..=(id, Kind::Shard)).next().is_some()
    }

    /// What is said of a sealed upload at its end; `None`: it is not sealed.
    pub async fn footer(&self, id: UploadId) -> Result<Option<Footer>, UploadError> {
        let places = self.places.clone();
        self.perform(move || forms::footer(&places, id)).await
    }

    /// As [`Self::footer`], also of a joined upload that cannot be opened.
    pub async fn owner(&self, id: UploadId) -> Result<Option<Footer>, UploadError> {
        let places = self.places.clone();
        match self.footer(id).await {
            Err(damaged @ UploadError::Damaged(_)) => {
                let read =
                    move |kind| Footer::of_manifest(&*files::open_manifest(&places, id, kind)?).ok()?;
                self.perform(move || Kind::ALL.into_iter().find_map(read).map(Some).ok_or(damaged)).await
            }
            footer => footer,
        }
    }

    /// When its file was written to last; `None`: that cannot be told.
    pub async fn written_unix_ms(&self, id: UploadId) -> Option<u64> {
        let places = self.places.clone();
        let kinds = self.kinds();
        let newest = move || {
            kinds
                .filter_map(|kind| files::locate(&places, id, kind, false).ok()?.file.written_unix_ms())
                .max()
        };
        self.perform(move || Ok(newest())).await.ok()?
    }

    /// Gives its space back. Whoever reads it now reads on, where the system allows it. Nobody writes to it meanwhile.
    pub async fn remove(&self, id: UploadId) -> Result<(), UploadError> {
        for kind in self.kinds() {
            self.remove_file(id, kind).await?;
        }
        Ok(())
    }

    /// The same for one of its two files.
    pub async fn remove_file(&self, id: UploadId, kind: Kind) -> Result<(), UploadError> {
        let places = self.places.clone();
        self.bins.linked.lock().remove(&(id, kind));
        self.part_hashes.lock().remove(id);
        self.perform(move || files::remove(&places, id, kind)).await?;
        // Not before: whoever came in between has opened what is gone now.
        let closed = self.coming.lock().remove(&(id, kind));
        if self.blocking != Blocking::InPlace && closed.is_some() {
            // The last to close a large file waits until the kernel has given its space back.
            real::block(move || drop(closed)).await;
        }
        Ok(())
    }

    /// One that comes in. After a start, what is there of it is hashed first.
    async fn coming(&self, id: UploadId, create: bool) -> Result<Arc<Upload>, UploadError> {
        self.coming_as(id, Kind::Copy, create).await
    }

    async fn coming_as(&self, id: UploadId, kind: Kind, create: bool) -> Result<Arc<Upload>, UploadError> {
        self.folder.check()?;
        let key = (id, kind);
        let cell = {
            let mut coming = self.coming.lock();
            if !coming.contains_key(&key) && coming.len() >= UPLOADS_MAX {
                return Err(UploadError::Overloaded);
            }
            coming.entry(key).or_default().clone()
        };
        let find = async || match kind {
            Kind::Copy => self.find(id, create).await,
            Kind::Shard => Box::pin(self.find_shard(id, create)).await,
        };
        let found = cell.get_or_try_init(find).await.cloned();
        if found.is_err() {
            let mut coming = self.coming.lock();
            drop(cell);
            // The last one clears up: somebody else may be making what was not there, and two must never have one file
            // open.
            if coming.get(&key).is_some_and(|there| Arc::strong_count(there) == 1 && !there.initialized()) {
                coming.remove(&key);
            }
        }
        found
    }

    async fn find(&self, id: UploadId, create: bool) -> Result<Arc<Upload>, UploadError> {
        let places = self.places.clone();
        let open = move || {
            let located = files::locate(&places, id, Kind::Copy, create)?;
            let footer = Footer::read(&*located.file).map_err(|error| unread(0, &error))?;
            let len = footer.as_ref().map_or_else(|| located.file.len(), |footer| Ok(footer.size))?;
            Ok((located, footer, len))
        };
        let (files::Located { file, place, is_joined }, footer, len) = self.perform(open).await?;
        let file: Arc<dyn DiskFile> = file.into();
        let number = self.folder.number(place);
        // Now, while the bytes come: whoever seals it need not wait for another sync. Whoever goes on with an upload is
        // told of an error.
        let this = self.clone();
        tasks::spawn(async move { drop(this.sync_name(number).await) });
        let (mut chunks, mut zeros) = (Vec::new(), BTreeSet::new());
        let (mut next, is_sealed) = (0, footer.is_some());
        while next < len.div_ceil(CHUNK_BYTES) {
            let file = file.clone();
            let chunk = self.perform(move || {
                // Gaps in what comes in have not come: a client may leave very large ones.
                let data = if is_sealed { Some(0) } else { file.next_data(next * CHUNK_BYTES) };
                let Some(data) = data else { return Ok(None) };
                let index = next.max(data / CHUNK_BYTES);
                let bytes = read_range(&*file, HashTree::new(len).bytes_of(index))?;
                let hash = ChunkHasher::new(index).update(&bytes).finish(false);
                let is_zeros = bytes.iter().all(|byte| *byte == 0);
                Ok(Some((index, Chunk { hash, len: bytes.len() as u64 }, is_zeros)))
            });
            let Some((index, chunk, is_zeros)) = chunk.await? else { break };
            chunks.push((index, chunk));
            zeros.extend(is_zeros.then_some(index));
            next = index + 1;
        }
        let found = match footer {
            Some(footer) => {
                let (file, hashes) = (file.clone(), chunks.iter().map(|(_, chunk)| chunk.hash).collect());
                self.perform(move || whole_body(&*file, id, footer, hashes)).await?
            }
            None => None,
        };
        let contents = match found {
            Some(_) => Contents::whole(len, chunks),
            None => Contents::found(chunks, zeros),
        };
        let contents = Mutex::new(contents);
        let (sealed, syncs) = (OnceCell::new(), Syncs::default());
        // The bytes of a joined one were durable before its manifest.
        let found_bytes = if is_joined { 0 } else { len };
        Ok(Arc::new(Upload {
            file,
            number,
            contents,
            position: OnceLock::new(),
            found,
            found_bytes,
            sealed,
            syncs,
        }))
    }

    /// Grows while the disk works on any upload.
    pub fn steps(&self) -> u64 {
        self.steps.load(Ordering::Relaxed)
    }

    /// Has work done that asks the disk.
    async fn perform<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T, UploadError> + Send + 'static,
    ) -> Result<T, UploadError> {
        let steps = self.steps.clone();
        let work = move || {
            steps.fetch_add(1, Ordering::Relaxed);
            work()
        };
        if self.blocking == Blocking::InPlace {
            let done = work();
            settle(&*self.places.disk).await;
            return done;
        }
        let turn = self.turns.clone().acquire_owned().await.expect("nobody closes it");
        let (sender, receiver) = oneshot::channel();
        real::block(move || {
            // Whoever asked may have gone.
            let _ = sender.send(work());
            drop(turn);
        })
        .await;
        receiver
            .await
            .unwrap_or_else(|_| Err(UploadError::Failed("the upload task panicked: see the log".to_owned())))
    }
}

/// The chunks that are in any of these files.
fn chunks_of(uploads: &[Arc<Upload>]) -> BTreeMap<u64, Chunk> {
    uploads.iter().flat_map(|upload| Vec::from_iter(upload.contents.lock().chunks())).collect()
}

/// A sync that failed is the disk's end, whatever the reason: nobody knows what is there, and the next one would not
/// tell.
fn unsynced(error: &io::Error) -> UploadError {
    if is_out_of_files(error) {
        // The folder could not be opened, and nothing was synced.
        return UploadError::Overloaded;
    }
    UploadError::Failed(error.to_string())
}

/// One sector that cannot be read is not the disk's end: what is written over it tells.
fn unread(index: u64, error: &io::Error) -> UploadError {
    if is_out_of_files(error) {
        return UploadError::Overloaded;
    }
    // Nothing is there of the hash tree before an upload is sealed.
    if error.kind() != io::ErrorKind::UnexpectedEof {
        tracing::warn!(chunk = index, %error, "stored bytes of an upload cannot be read");
    }
    UploadError::Damaged(index)
}

//! The checkpointed store: redb, written only by checkpoints, read through one long-lived snapshot.
//!
//! Every durable commit here is rare and large. It runs with quick repair, so that an unclean stop costs no walk of the file.

use std::cell::Cell;
use std::collections::btree_map::Entry;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::ops::Deref;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::register::{DigestKey, Purge};
use holdfast_core::sometimes;
use holdfast_core::term::Term;
use node_env::Disk;
use redb::{
    AccessGuard, Database, Durability, ReadOnlyTable, ReadableDatabase as _, ReadableTable as _,
    StorageError, Table, TableDefinition, TableError, WriteTransaction,
};

use super::backend::Backend;
use super::base_files::{BASE_FILE, BaseFiles};
use super::change::{Change, write_heads};
use super::memtable::Generation;
use super::snapshot::Snapshot;
use super::tally::{Counted, Tally};
use super::{parts, ranges};
use crate::disk::is_disk_full;
use crate::store::error::{OpenError, StoreError};
use crate::store::wal::location;
use crate::store::{StoreOptions, format};

pub(in crate::store) const HEADS: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("heads");

/// What `heads` has of each range of keys; see [`ranges`]. The first checkpoint makes it.
pub(in crate::store) const RANGES: TableDefinition<'_, &[u8], &[u8]> = TableDefinition::new("ranges");
const PROMISED: TableDefinition<'_, u16, &[u8]> = TableDefinition::new("promised");
/// Which tombstones have gone. A version that knows no purges made no such table.
const PURGED: TableDefinition<'_, u16, &[u8]> = TableDefinition::new("purged");
/// What `heads` has of each partition: a [`Tally`].
const DIGESTS: TableDefinition<'_, u16, &[u8]> = TableDefinition::new("digests");
pub(in crate::store) const META: TableDefinition<'_, &str, &[u8]> = TableDefinition::new("meta");
const META_NODE: &str = "node";
/// The first log segment that is not in here.
pub(in crate::store) const META_WAL_FIRST: &str = "wal_first";
/// The `wal_first` that `digests` was written with. Another one: a version that knows no digests wrote here since.
const META_DIGESTS_AT: &str = "digests_at";
/// Bytes that are free within the file, about.
const META_GIVEN_BACK: &str = "given_back";

/// Why a checkpoint did not happen. The log still has everything; the file can be read, and not written any more.
#[derive(Debug)]
pub(in crate::store) enum CommitError {
    /// No room. The file must be opened again before it is used.
    Full,
    /// What must be changed cannot be read.
    Damaged(String),
    /// The disk failed.
    Failed(String),
}

impl From<io::Error> for CommitError {
    fn from(error: io::Error) -> Self {
        if is_disk_full(&error) { Self::Full } else { Self::Failed(error.to_string()) }
    }
}

impl From<OpenError> for CommitError {
    fn from(error: OpenError) -> Self {
        match error {
            OpenError::Io(error) => error.into(),
            error => Self::Damaged(error.to_string()),
        }
    }
}

impl From<StoreError> for CommitError {
    fn from(error: StoreError) -> Self {
        match error {
            StoreError::Integrity(what) => Self::Damaged(what),
            error => Self::Failed(error.to_string()),
        }
    }
}

/// When a commit does what can wait: splits and counts ranges of keys. Only such a one has parts.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum Upkeep {
    Now,
    /// There is little room, or damage that it might meet.
    Later,
}

/// What stands in the file besides records.
#[derive(Debug)]
pub(in crate::store) struct Meta {
    pub(in crate::store) node: NodeId,
    pub(in crate::store) wal_first: u64,
    pub(in crate::store) promised: Vec<(Partition, Term)>,
    pub(in crate::store) purged: Vec<(Partition, Purge)>,
    /// By partition. `None`: not known; see [`Base::count_tallies`].
    pub(in crate::store) tallies: Option<Box<[Tally]>>,
    /// Bytes of values that were replaced or removed, beyond those that were written after them.
    pub(in crate::store) given_back: u64,
    /// Something that can be told without it cannot be read.
    pub(in crate::store) is_damaged: bool,
    /// Of some partitions it cannot be read what was promised.
    pub(in crate::store) lost_promises: bool,
    /// Of the key that the digests were stored under. Empty: none.
    pub(in crate::store) key_fingerprint: Vec<u8>,
}

/// redb, open.
pub(in crate::store) struct Base {
    database: Guarded,
    backend: Backend,
    disk: Arc<dyn Disk>,
    files: BaseFiles,
    options: StoreOptions,
    /// The segments whose live bytes the commits may have changed. The caller empties it.
    pub(in crate::store) changed_segments: parking_lot::Mutex<BTreeSet<u64>>,
}

impl Base {
    pub(in crate::store) fn digest_key(&self) -> &DigestKey {
        &self.options.digest_key
    }

    /// Opens the files, which may be empty.
    pub(in crate::store) fn open(
        disk: Arc<dyn Disk>,
        files: BaseFiles,
        options: &StoreOptions,
    ) -> Result<Self, OpenError> {
        let opened = disk.open(files.base, false).map_err(|error| files.missing(error))?;
        let backend = Backend::open(&*disk, opened.into(), files.sums, options)?;
        let mut builder = Database::builder();
        builder.set_cache_size(options.cache_bytes);
        let database = guarded(|| builder.create_with_backend(backend.clone()))
            .map_err(OpenError::Damaged)?
            .map_err(|error| open_error(error.into()))?;
        let database = Guarded(Some(database));
        Ok(Self {
            database,
            backend,
            disk,
            files,
            options: options.clone(),
            changed_segments: Default::default(),
        })
    }

    /// Opens other files with the same options.
    pub(in crate::store) fn open_beside(&self, files: BaseFiles) -> Result<Self, OpenError> {
        Self::open(Arc::clone(&self.disk), files, &self.options)
    }

    pub(in crate::store) fn renamed(self, files: BaseFiles) -> Self {
        Self { files, ..self }
    }

    pub(in crate::store) fn backend(&self) -> &Backend {
        &self.backend
    }

    pub(in crate::store) fn rebuild_records(&self) -> usize {
        self.options.rebuild_records()
    }

    /// Bytes that the files take on the disk, about.
    pub(in crate::store) fn bytes(&self) -> io::Result<u64> {
        self.files.bytes(&*self.disk)
    }

    /// Opens the file again, after a write that found no room.
    pub(in crate::store) fn reopen(&mut self) -> Result<(), OpenError> {
        let changed_segments = std::mem::take(&mut self.changed_segments);
        *self = Self { changed_segments, ..Self::open(Arc::clone(&self.disk), self.files, &self.options)? };
        Ok(())
    }

    /// Makes the tables of a new file.
    pub(in crate::store) fn initialise(&self, node: NodeId, wal_first: u64) -> Result<(), OpenError> {
        self.write(|transaction| {
            transaction.open_table(HEADS)?;

            transaction.open_table(PROMISED)?;
            transaction.open_table(DIGESTS)?;
            let mut meta = transaction.open_table(META)?;
            meta.insert(META_NODE, node.to_bytes().as_slice())?;
            insert_wal_first(&mut meta, wal_first, self.digest_key())
        })
        .map_err(open_error)
    }

    /// Reads what stands besides records. `None`: the file is new.
    pub(in crate::store) fn meta(&self) -> Result<Option<Meta>, OpenError> {
        guarded(|| self.read_meta()).map_err(OpenError::Damaged)?.map_err(open_error)
    }

    /// The same, or an error if any part of it is unreadable.
    pub(in crate::store) fn sound_meta(&self) -> Result<Meta, CommitError> {
        self.meta()?
            .filter(|meta| !meta.is_damaged)
            .ok_or_else(|| CommitError::Damaged("the promises or digests are unreadable".to_owned()))
    }

    fn read_meta(&self) -> Result<Option<Meta>, redb::Error> {
        let wrong = |what: &str| redb::Error::Corrupted(format!("{BASE_FILE}: {what}"));
        let transaction = self.database.begin_read()?;
        let meta = match transaction.open_table(META) {
            Err(TableError::TableDoesNotExist(_)) => return Ok(None),
            other => other?,
        };
        let node = meta.get(META_NODE)?.ok_or_else(|| wrong("the node id is missing"))?;
        let node = NodeId::from_slice(node.value()).map_err(|e| wrong(&e.to_string()))?;
        let wal_first =
            meta.get(META_WAL_FIRST)?.ok_or_else(|| wrong("the log segment number is missing"))?;
        let wal_first = wal_first.value().try_into().map_err(|_| wrong("its log segment is not a number"))?;
        let (mut promised, mut purged) = (Vec::new(), Vec::new());
        let mut read_promises = || -> Result<(), redb::Error> {
            // First: a replica that does not know of a purge must not know of its promises either.
            purged = match transaction.open_table(PURGED) {
                Err(TableError::TableDoesNotExist(_)) => Vec::new(),
                table => by_partition(&table?, format::PURGE_BYTES, format::read_purge)?,
            };
            promised =
                by_partition(&transaction.open_table(PROMISED)?, format::TERM_BYTES, format::read_term)?;
            Ok(())
        };
        let lost_promises = match read_promises() {
            Err(redb::Error::Corrupted(what)) => {
                tracing::error!(what, "the promises cannot be read");
                true
            }
            read => read.map(|()| false)?,
        };
        let digests_at = meta.get(META_DIGESTS_AT)?;
        let key_fingerprint = digests_at
            .as_ref()
            .and_then(|at| Some(at.value().get(size_of::<u64>()..)?.to_vec()))
            .unwrap_or_default();
        let mut is_damaged = lost_promises;
        let tallies =
            match digests_at.is_some_and(|at| at.value() == digests_mark(wal_first, self.digest_key())) {
                // They can be counted anew, though not written where they were.
                true => match read_tallies(&transaction.open_table(DIGESTS)?) {
                    Err(redb::Error::Corrupted(what)) => {
                        tracing::error!(what, "the digests cannot be read");
                        is_damaged = true;
                        None
                    }
                    read => read?,
                },
                false => None,
            };
        let given_back = meta.get(META_GIVEN_BACK)?;
        let given_back =
            given_back.and_then(|bytes| bytes.value().try_into().ok()).map_or(0, u64::from_le_bytes);
        let wal_first = u64::from_le_bytes(wal_first);
        Ok(Some(Meta {
            node,
            wal_first,
            promised,
            purged,
            tallies,
            given_back,
            is_damaged,
            lost_promises,
            key_fingerprint,
        }))
    }

    /// Whether it holds no record and no promise.
    pub(in crate::store) fn is_unused(&self) -> Result<bool, OpenError> {
        let Some(meta) = self.meta()? else { return Ok(true) };
        let heads = self.snapshot()?.range(&[], None, 1);
        let heads = heads.map_err(|error| match error {
            StoreError::Failed(why) => OpenError::Io(io::Error::other(why)),
            error => OpenError::Damaged(error.to_string()),
        })?;
        Ok(heads.is_empty() && meta.promised.is_empty())
    }

    /// A view of what is checkpointed now.
    pub(in crate::store) fn snapshot(&self) -> Result<Snapshot, OpenError> {
        let open =
            || Ok::<_, redb::Error>(Snapshot::new(&self.database.begin_read()?, self.backend.clone())?);
        guarded(open).map_err(OpenError::Damaged)?.map_err(open_error)
    }

    /// Writes a generation, durably. From then on the log before `wal_first` is not needed; `None`: it is a piece of one,
    /// and the log stays in force. Gives the bytes that are free within the file after it, where `given_back` were before.
    /// `on_part` is told before each of its [`parts`] how many records are written with that one.
    pub(in crate::store) fn commit(
        &self,
        generation: &Generation,
        wal_first: Option<u64>,
        mut given_back: u64,
        upkeep: Upkeep,
        mut on_part: impl FnMut(usize),
    ) -> Result<u64, CommitError> {
        let keys_max = (upkeep == Upkeep::Now).then(|| self.options.range_keys_max());
        let usual = if upkeep == Upkeep::Now { self.options.part_records() } else { usize::MAX };
        let written = guarded(|| -> Result<(), redb::Error> {
            let mut changes: Vec<_> = generation.records.iter().map(Change::new).collect();
            let mut rest = &mut changes[..];
            loop {
                let mut transaction = self.database.begin_write()?;
                let len = parts::next_len(&transaction.open_table(HEADS)?, rest, usual)?;
                let part;
                (part, rest) = rest.split_at_mut(len);
                on_part(generation.records.len() - rest.len());
                write_heads(&transaction, part, &mut self.changed_segments.lock())?;
                ranges::follow(
                    &mut transaction.open_table(RANGES)?,
                    &transaction.open_table(HEADS)?,
                    part,
                    keys_max,
                )?;
                if rest.is_empty() {
                    write_tallies(&transaction, &changes, &mut given_back, self.digest_key())?;
                    write_the_rest(
                        &transaction,
                        generation,
                        wal_first,
                        keys_max,
                        given_back,
                        self.digest_key(),
                    )?;
                    return commit_durably(transaction);
                }
                sometimes!("a checkpoint of scattered keys is written in parts");
                transaction.set_durability(Durability::None)?;
                transaction.commit()?;
                self.backend.write_back();
            }
        });
        self.judge_commit(written).map(|()| given_back)
    }

    /// Commits a change that touches no head, durably.
    pub(in crate::store) fn commit_other(
        &self,
        fill: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), CommitError> {
        self.judge_commit(guarded(|| self.write(fill)))
    }

    fn judge_commit(&self, written: Result<Result<(), redb::Error>, String>) -> Result<(), CommitError> {
        if !matches!(written, Ok(Ok(()))) {
            // redb would make the parts durable when it is closed, and after a panic so that the next start reads all pages
            // first: one that is damaged would cost the whole file then.
            self.backend.seal();
        }
        match written {
            Ok(Ok(())) => Ok(()),
            Ok(Err(redb::Error::Io(error))) if is_disk_full(&error) => Err(CommitError::Full),
            Ok(Err(redb::Error::Corrupted(what))) | Err(what) => {
                Err(CommitError::Damaged(format!("a checkpoint failed: {what}")))
            }
            Ok(Err(error)) => Err(CommitError::Failed(format!("a checkpoint failed: {error}"))),
        }
    }

    /// Makes the tallies of all that is in here, where they are not known, and writes them down with this `wal_first`:
    /// that is done once. `None`: they cannot be written.
    pub(in crate::store) fn count_tallies(&self, wal_first: Option<u64>) -> Result<Box<[Tally]>, OpenError> {
        let mut tallies = Tally::none();
        let count = || -> Result<(), redb::Error> {
            for row in self.database.begin_read()?.open_table(HEADS)?.iter()? {
                let (key, head) = row?;
                let (key, head) = (key.value(), location::split(head.value()).1);
                tallies[Partition::of_name(key).index()].replace(
                    self.digest_key(),
                    key,
                    None,
                    Counted::of(key, head),
                );
            }
            let Some(wal_first) = wal_first else { return Ok(()) };
            self.write(|transaction| replace_tallies(transaction, &tallies, wal_first, self.digest_key()))
        };
        guarded(count).map_err(OpenError::Damaged)?.map_err(open_error)?;
        Ok(tallies)
    }

    /// Replaces all tallies by those under `key`, which later commits use too.
    pub(in crate::store) fn rekey(
        &mut self,
        key: DigestKey,
        tallies: &[Tally],
        wal_first: u64,
    ) -> Result<(), CommitError> {
        self.commit_other(|transaction| replace_tallies(transaction, tallies, wal_first, &key))?;
        self.options.digest_key = key;
        Ok(())
    }

    fn write(
        &self,
        fill: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let transaction = self.database.begin_write()?;
        fill(&transaction)?;
        commit_durably(transaction)
    }
}

fn replace_tallies(
    transaction: &WriteTransaction,
    tallies: &[Tally],
    wal_first: u64,
    key: &DigestKey,
) -> Result<(), redb::Error> {
    let mut stored = transaction.open_table(DIGESTS)?;
    for partition in Partition::all() {
        stored.insert(partition.number(), tallies[partition.index()].encode().as_slice())?;
    }
    insert_wal_first(&mut transaction.open_table(META)?, wal_first, key)
}

fn commit_durably(mut transaction: WriteTransaction) -> Result<(), redb::Error> {
    transaction.set_quick_repair(true);
    Ok(transaction.commit()?)
}

/// Counts all changes of a commit, in its last part: each part would rewrite most of the table.
fn write_tallies(
    transaction: &WriteTransaction,
    changes: &[Change<'_>],
    given_back: &mut u64,
    secret: &DigestKey,
) -> Result<(), redb::Error> {
    let mut tallies: BTreeMap<Partition, Tally> = BTreeMap::new();
    let mut stored = transaction.open_table(DIGESTS)?;
    for &Change { key, head, location, old, freed } in changes {
        let partition = Partition::of_name(key);
        let tally = match tallies.entry(partition) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                let stored = stored.get(partition.number())?;
                entry.insert(stored.map_or(Ok(Tally::default()), |value| Tally::decode(value.value()))?)
            }
        };
        tally.replace(secret, key, old, Counted::of(key, head));
        // Bodies count too, or free pages here would let them use up the reserve.
        let taken = head.len() as u64 + location.map_or(0, |location| u64::from(location.bytes));
        *given_back = (*given_back + freed).saturating_sub(taken);
    }
    for (partition, tally) in tallies {
        stored.insert(partition.number(), tally.encode().as_slice())?;
    }
    Ok(())
}

/// Writes what a commit has besides records.
fn write_the_rest(
    transaction: &WriteTransaction,
    generation: &Generation,
    wal_first: Option<u64>,
    keys_max: Option<u64>,
    given_back: u64,
    secret: &DigestKey,
) -> Result<(), redb::Error> {
    if let Some(keys_max) = keys_max {
        ranges::count_on(&mut transaction.open_table(RANGES)?, &transaction.open_table(HEADS)?, keys_max)?;
    }
    let mut promised = transaction.open_table(PROMISED)?;
    for (partition, term) in &generation.promises {
        let mut bytes = Vec::with_capacity(format::TERM_BYTES);
        format::push_term(&mut bytes, *term);
        promised.insert(partition.number(), bytes.as_slice())?;
    }
    let mut purged = transaction.open_table(PURGED)?;
    for (partition, purge) in &generation.purges {
        let mut bytes = Vec::with_capacity(format::PURGE_BYTES);
        format::push_purge(&mut bytes, *purge);
        purged.insert(partition.number(), bytes.as_slice())?;
    }
    super::released::write(transaction, &generation.released)?;
    let mut meta = transaction.open_table(META)?;
    meta.insert(META_GIVEN_BACK, given_back.to_le_bytes().as_slice())?;
    wal_first.map_or(Ok(()), |wal_first| insert_wal_first(&mut meta, wal_first, secret))
}

fn insert_wal_first(
    meta: &mut Table<'_, &'static str, &'static [u8]>,
    wal_first: u64,
    secret: &DigestKey,
) -> Result<(), redb::Error> {
    let wal_first = wal_first.to_le_bytes();
    meta.insert(META_WAL_FIRST, wal_first.as_slice())?;
    meta.insert(META_DIGESTS_AT, digests_mark(wal_first, secret).as_slice())?;
    Ok(())
}

/// Stored digests count only with this mark. Versions that know no key find a keyed mark wrong, and recount too.
fn digests_mark(wal_first: [u8; 8], secret: &DigestKey) -> Vec<u8> {
    wal_first.into_iter().chain(secret.fingerprint()).collect()
}

fn by_partition<T>(
    table: &ReadOnlyTable<u16, &'static [u8]>,
    bytes: usize,
    read: impl Fn(&[u8]) -> T,
) -> Result<Vec<(Partition, T)>, redb::Error> {
    let wrong = |what: &str| redb::Error::Corrupted(format!("{BASE_FILE}: {what}"));
    let row = |row: Result<(AccessGuard<'_, u16>, AccessGuard<'_, &[u8]>), StorageError>| {
        let (partition, value) = row?;
        let partition = Partition::new(partition.value().into()).map_err(|e| wrong(&e.to_string()))?;
        if value.value().len() != bytes {
            return Err(wrong("a partition's stored state has the wrong length"));
        }
        Ok((partition, read(value.value())))
    };
    table.iter()?.map(row).collect()
}

/// `None`: they are of an older format.
fn read_tallies(table: &ReadOnlyTable<u16, &'static [u8]>) -> Result<Option<Box<[Tally]>>, redb::Error> {
    let mut tallies = Tally::none();
    for row in table.iter()? {
        let (partition, value) = row?;
        if Tally::is_digest_alone(value.value()) {
            return Ok(None);
        }
        let partition = Partition::new(partition.value().into());
        let partition = partition.map_err(|e| redb::Error::Corrupted(format!("{BASE_FILE}: {e}")))?;
        tallies[partition.index()] = Tally::decode(value.value())?;
    }
    Ok(Some(tallies))
}

/// Runs what redb may panic in, where its file was altered.
pub(in crate::store) fn guarded<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    let outer = GUARDED.replace(true);
    // redb's own state stays sound behind its locks: it refuses them once poisoned.
    let done = catch_unwind(AssertUnwindSafe(work));
    GUARDED.set(outer);
    done.map_err(|panic| {
        let text = panic.downcast_ref::<String>().map(String::as_str);
        let text = text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("unknown");
        format!("{BASE_FILE} contains invalid data: {text}")
    })
}

/// A database that may meet damage when it is closed, too: it writes then.
struct Guarded(Option<Database>);

impl Deref for Guarded {
    type Target = Database;

    fn deref(&self) -> &Database {
        self.0.as_ref().expect("it is there until it is dropped")
    }
}

impl Drop for Guarded {
    fn drop(&mut self) {
        let database = self.0.take();
        if let Err(what) = guarded(|| drop(database)) {
            tracing::warn!(what, "the checkpoint's files could not be closed cleanly");
        }
    }
}

thread_local! {
    static GUARDED: Cell<bool> = const { Cell::new(false) };
}

/// Whether a panic on this thread would be caught now, and told as damage of a file: for panic hooks.
pub fn is_guarded() -> bool {
    GUARDED.get()
}

fn open_error(error: redb::Error) -> OpenError {
    match error {
        redb::Error::Io(error) if error.kind() == io::ErrorKind::InvalidData => {
            OpenError::Damaged(format!("{BASE_FILE}: {error}"))
        }
        redb::Error::Io(error) => OpenError::Io(error),
        redb::Error::Corrupted(what) => OpenError::Damaged(format!("{BASE_FILE}: {what}")),
        // Nothing that another file would mend.
        error => OpenError::Io(io::Error::other(format!("{BASE_FILE}: {error}"))),
    }
}

#[cfg(test)]
#[path = "base_tests.rs"]
mod tests;

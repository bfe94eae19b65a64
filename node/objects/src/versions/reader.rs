//! Reads versions, for any caller: the key first, which says that a version exists, and then its side register.

use std::sync::Arc;

use holdfast_core::error::{Code, Error};
use holdfast_core::history::History;
use holdfast_core::ids::{ObjectKey, ObjectName};
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::{Object, Record, State};
use holdfast_core::sometimes;
use holdfast_core::versions::{Entry, Versions};
use node_backend::backend::Backend;
use node_backend::request::invalid;
use node_env::trail::{Stage, timed};
use node_replication::{VersionStore, lost_version};
use tokio::time::Instant;

/// Reads of one version that may each lose a race with its removal or promotion.
const ATTEMPTS_MAX: u32 = 8;
/// Delete markers in a row that are looked beneath. Only S3 stacks them.
pub(super) const MARKERS_MAX: usize = 1000;

/// A key that has a version, at one revision.
#[derive(Clone)]
pub(super) struct Key {
    pub(super) name: ObjectName,
    /// Without its body.
    pub(super) current: Entry,
    pub(super) versions: Versions,
}

/// What a version that a [`Key`] had turns out to be.
pub(super) enum Found {
    Entry(Box<Entry>),
    Removed,
    /// It is kept, and its copy was given up with lost nodes.
    Lost,
}

/// What undelete would bring back.
pub(super) struct Deleted {
    pub(super) entry: Entry,
    /// The time of the marker right above it.
    pub(super) since_unix_ms: u64,
    /// The noncurrent markers above it.
    pub(super) newer: u64,
}

#[derive(Clone)]
pub(super) struct Reader {
    backend: Arc<dyn Backend>,
    pub(super) store: Arc<VersionStore>,
}

impl Key {
    pub(super) fn of(name: ObjectName, record: &Record) -> Option<Self> {
        Some(Self { name, current: Entry::current(record)?, versions: Versions::of(record)?.into_owned() })
    }
}

impl Found {
    pub(super) fn entry(self) -> Option<Entry> {
        if let Self::Entry(entry) = self { Some(*entry) } else { None }
    }
}

impl Reader {
    /// Errors below feature level 3.
    pub(super) fn new(backend: &Arc<dyn Backend>) -> Result<Self, Error> {
        let Some(store) = backend.versions() else {
            backend.ready()?;
            return Err(invalid("versions need cluster feature level 3: upgrade every node first"));
        };
        Ok(Self { backend: backend.clone(), store })
    }

    /// `None`: it has no version.
    pub(super) async fn key(&self, name: &ObjectName, deadline: Instant) -> Result<Option<Key>, Error> {
        let record = timed(Stage::Storage, "versions", self.store.head(name, deadline)).await?;
        Ok(record.and_then(|record| Key::of(name.clone(), &record)))
    }

    /// One page of keys. Its `objects` are taken out.
    pub(super) async fn keys(&self, query: Query, deadline: Instant) -> Result<(Vec<Key>, Listing), Error> {
        let bucket = query.bucket().clone();
        let (mut listing, mut versions) =
            timed(Stage::Storage, "list", self.store.list(query, deadline)).await?;
        let key = |(key, version, object): (ObjectKey, _, Object)| {
            let state = match object.is_marker() {
                true => State::Tombstone { deleted_unix_ms: object.modified_unix_ms },
                false => State::Object(object),
            };
            let record = Record {
                version,
                state,
                history: History::default(),
                versions: versions.remove(&key),
                outbox: Default::default(),
            };
            Key::of(ObjectName { bucket: bucket.clone(), key }, &record)
        };
        Ok((std::mem::take(&mut listing.objects).into_iter().filter_map(key).collect(), listing))
    }

    /// One of the numbers of `key`, as it is at some moment since that was read.
    pub(super) async fn entry(
        &self,
        key: &Key,
        number: u64,
        with_body: bool,
        deadline: Instant,
    ) -> Result<Found, Error> {
        let (id, mut later) = (key.versions.id_of(number), None);
        for _ in 0..ATTEMPTS_MAX {
            let key: &Key = later.as_ref().unwrap_or(key);
            let Some(number) = key.versions.number_of(id) else { return Ok(Found::Removed) };
            if let Some(entry) = self.read(key, number, with_body, deadline).await? {
                return Ok(Found::Entry(Box::new(entry)));
            }
            sometimes!("a version moves between the read of its key and that of its contents");
            match self.key(&key.name, deadline).await? {
                None => return Ok(Found::Removed),
                Some(now)
                    if now.versions.reshaped == key.versions.reshaped && number != key.current.number =>
                {
                    return Ok(Found::Lost);
                }
                now => later = now,
            }
        }
        Err(Error::new(Code::Overloaded, "this key's versions keep changing: retry later"))
    }

    /// The same from the own replica alone, which can only suggest work.
    pub(super) async fn local_entry(&self, key: &Key, number: u64) -> Result<Option<Entry>, Error> {
        if number == key.current.number {
            return Ok(Some(key.current.clone()));
        }
        Ok(self.store.local_head(&key.name.side(number)).await?.and_then(|copy| of_copy(key, number, copy)))
    }

    /// The newest object beneath a key's delete markers. With too many of those, the current marker stands in for it.
    pub(super) async fn deleted(&self, key: &Key, deadline: Instant) -> Result<Option<Deleted>, Error> {
        let mut since_unix_ms = key.current.object.modified_unix_ms;
        for (newer, number) in (0..).zip(key.versions.kept.iter().rev().take(MARKERS_MAX)) {
            match self.entry(key, number, false, deadline).await? {
                Found::Entry(entry) if entry.is_marker() => since_unix_ms = entry.object.modified_unix_ms,
                Found::Entry(entry) => return Ok(Some(Deleted { entry: *entry, since_unix_ms, newer })),
                Found::Removed => {}
                Found::Lost => return Err(lost_version(key.versions.id_of(number))),
            }
        }
        let has_more = key.versions.kept.len() > MARKERS_MAX as u64;
        Ok(has_more.then(|| Deleted { entry: key.current.clone(), since_unix_ms, newer: MARKERS_MAX as u64 }))
    }

    async fn read(
        &self,
        key: &Key,
        number: u64,
        with_body: bool,
        deadline: Instant,
    ) -> Result<Option<Entry>, Error> {
        let Key { name, current, .. } = key;
        if number == current.number
            && (!with_body || current.is_marker() || current.object.body().upload().is_some())
        {
            return Ok(Some(current.clone()));
        }
        let register = if number == current.number { name.clone() } else { name.side(number) };
        let read = if with_body {
            self.backend.get(register, deadline)
        } else {
            self.backend.head(register, deadline)
        };
        match read.await {
            Ok(record) if number != current.number => Ok(of_copy(key, number, record)),
            Ok(Record { version, state: State::Object(object), .. }) if version == current.version => {
                Ok(Some(Entry { object, ..*current }))
            }
            Err(error) if error.code != Code::NotFound => Err(error),
            _ => Ok(None),
        }
    }
}

fn of_copy(key: &Key, number: u64, copy: Record) -> Option<Entry> {
    let State::Object(copy) = copy.state else { return None };
    Entry::of_copy(&key.versions, number, copy)
}

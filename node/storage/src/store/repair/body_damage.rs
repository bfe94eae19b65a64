//! Which bodies are corrupt. The keys are kept in memory. On disk only their segment is marked as suspect: verifying all
//! its bodies finds the keys again after a restart, and finds their corrupt neighbours.

use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::ids::{ObjectName, Partition};
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::placement::Layout;
use holdfast_core::term::ConfigVersion;
use node_env::Disk;
use parking_lot::Mutex;
use tokio::sync::watch;

use crate::store::index::base_files::if_there;
use crate::store::index::memtable::Entry;
use crate::store::operation::Task;
use crate::store::wal::location::Location;
use crate::store::wal::log::WAL_FOLDER;
use crate::store::wal::segments::Kind;
use crate::store::writer::relocate;
use crate::store::{Store, StoreError, format};
use crate::{name_of, storage_key};

/// Bounds memory. Further keys are found by verifying their segments again.
const KEYS_MAX: usize = 65_536;

pub(in crate::store) struct BodyDamage {
    disk: Arc<dyn Disk>,
    state: Mutex<State>,
    pub(in crate::store) changed: watch::Sender<()>,
}

#[derive(Default)]
struct State {
    keys: BTreeMap<Vec<u8>, CorruptBody>,
    /// Segments that have a marker file.
    suspects: BTreeSet<u64>,
    /// Those that may have corrupt bodies beyond `keys`. `unverified ⊆ suspects`.
    unverified: BTreeSet<u64>,
    /// Those from which a key was dropped since their verification began.
    overflowed: BTreeSet<u64>,
}

struct CorruptBody {
    location: Location,
    partition: Partition,
    /// The config in which the last attempt at a repair found that no voter can supply it.
    unrecoverable_in: Option<ConfigVersion>,
}

impl BodyDamage {
    pub(in crate::store) fn new(disk: Arc<dyn Disk>) -> Self {
        Self { disk, state: Mutex::default(), changed: watch::Sender::default() }
    }

    /// Returns whether the key is news.
    pub(in crate::store) fn add(&self, key: &[u8], location: Location) -> bool {
        let is_news = {
            let mut state = self.state.lock();
            let known = state.keys.get(key).map(|known| known.location);
            if known == Some(location) {
                false
            } else if state.keys.len() < KEYS_MAX || known.is_some() {
                let body =
                    CorruptBody { location, partition: Partition::of_name(key), unrecoverable_in: None };
                state.keys.insert(key.to_vec(), body);
                true
            } else {
                state.overflowed.insert(location.segment());
                state.unverified.insert(location.segment());
                false
            }
        };
        self.suspect(location.segment());
        if is_news {
            self.changed.send_replace(());
        }
        is_news
    }

    /// Has all bodies of a segment verified.
    pub(in crate::store) fn suspect(&self, segment: u64) {
        {
            let mut state = self.state.lock();
            if !state.suspects.insert(segment) {
                return;
            }
            state.unverified.insert(segment);
        }
        let marked =
            self.disk.open(&Kind::Suspect.path(segment), true).and_then(|_| self.disk.sync_dir(WAL_FOLDER));
        if let Err(error) = marked {
            tracing::warn!(%error, segment, "cannot mark a segment as corrupt for the next start");
        }
        self.changed.send_replace(());
    }

    pub(in crate::store) fn suspects(&self) -> BTreeSet<u64> {
        self.state.lock().suspects.clone()
    }

    /// The segments to verify now: none while repair has a large backlog.
    pub(in crate::store) fn begin_verifying(&self) -> BTreeSet<u64> {
        let mut state = self.state.lock();
        if state.keys.len() > KEYS_MAX / 2 {
            return BTreeSet::new();
        }
        state.overflowed.clear();
        state.unverified.clone()
    }

    /// Also removes the markers of segments that have no corrupt body left.
    pub(in crate::store) fn on_verified(&self, segments: &BTreeSet<u64>) -> io::Result<()> {
        let cleared: Vec<u64> = {
            let State { keys, suspects, unverified, overflowed } = &mut *self.state.lock();
            unverified.retain(|segment| !segments.contains(segment) || overflowed.contains(segment));
            let corrupt: BTreeSet<u64> = keys.values().map(|body| body.location.segment()).collect();
            suspects
                .extract_if(.., |segment| !unverified.contains(segment) && !corrupt.contains(segment))
                .collect()
        };
        if !segments.is_empty() {
            self.changed.send_replace(());
        }
        cleared.into_iter().try_for_each(|segment| if_there(self.disk.remove(&Kind::Suspect.path(segment))))
    }

    fn location_of(&self, key: &[u8]) -> Option<Location> {
        self.state.lock().keys.get(key).map(|body| body.location)
    }

    fn remove(&self, key: &[u8], location: Location) {
        let mut state = self.state.lock();
        if state.keys.get(key).is_some_and(|known| known.location == location) {
            state.keys.remove(key);
            self.changed.send_replace(());
        }
    }
}

impl Store {
    /// The objects whose bodies are corrupt on this replica. Their heads stay readable.
    pub fn corrupt_bodies(&self) -> Vec<ObjectName> {
        self.shared.bodies.damage.state.lock().keys.keys().filter_map(|key| name_of(key)).collect()
    }

    /// Whether this object is among them.
    pub fn has_corrupt_body(&self, name: &ObjectName) -> bool {
        self.shared.bodies.damage.location_of(&storage_key(name)).is_some()
    }

    /// Their partitions; all partitions until a suspect segment has been verified.
    pub fn partitions_with_corrupt_bodies(&self) -> PartitionSet {
        self.partitions_with(|_| true)
    }

    /// The same without the bodies that are unrecoverable in this layout.
    pub fn partitions_with_repairable_bodies(&self, layout: &Layout) -> PartitionSet {
        self.partitions_with(|body| body.unrecoverable_in != Some(layout.partition(body.partition).config))
    }

    fn partitions_with(&self, counts: impl Fn(&CorruptBody) -> bool) -> PartitionSet {
        let state = self.shared.bodies.damage.state.lock();
        if state.unverified.is_empty() {
            state.keys.values().filter(|body| counts(body)).map(|body| body.partition).collect()
        } else {
            Partition::all().collect()
        }
    }

    /// Notes how the repair of a corrupt body has failed. `None`: a voter may still supply it.
    pub fn set_unrecoverable(&self, name: &ObjectName, config: Option<ConfigVersion>) {
        let mut state = self.shared.bodies.damage.state.lock();
        state.keys.entry(storage_key(name)).and_modify(|body| body.unrecoverable_in = config);
    }

    /// Whether no voter of this config can supply the object's corrupt body.
    pub fn is_unrecoverable(&self, name: &ObjectName, config: ConfigVersion) -> bool {
        let state = self.shared.bodies.damage.state.lock();
        state.keys.get(&storage_key(name)).is_some_and(|body| body.unrecoverable_in == Some(config))
    }

    /// Signals changes of the corrupt bodies and the suspect segments.
    pub fn watch_corrupt_bodies(&self) -> watch::Receiver<()> {
        self.shared.bodies.damage.changed.subscribe()
    }

    /// Rewrites a corrupt body from a replica's `copy`, or without one from a second local read. Succeeds as well if the
    /// record has been replaced. Errors with [`StoreError::Integrity`] if the bytes do not match the local head.
    pub async fn repair_body(&self, name: &ObjectName, copy: Option<Bytes>) -> Result<(), StoreError> {
        let key = storage_key(name);
        let Some(from) = self.shared.bodies.damage.location_of(&key) else { return Ok(()) };
        let relocation = self.ask_aside(move |Self { shared, .. }| {
            shared.check()?;
            let Some(body) = copy else { return shared.relocation(&key, |location| location == Some(from)) };
            let Some(entry) = shared.find(&key)?.filter(|entry| entry.location == Some(from)) else {
                return Ok(None);
            };
            format::decode_entry(&key, &Entry { body: Some(body.clone()), ..entry }, true)?;
            Ok(Some(Task::Relocate { key, from: Some(from), body }))
        });
        relocate(&self.commands, &self.room, Vec::from_iter(relocation.await??)).await?;
        self.shared.bodies.damage.remove(&storage_key(name), from);
        Ok(())
    }
}

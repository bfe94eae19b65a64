//! Keeps the settings as one ordinary register, so they get compare-and-swap, repair and rebalancing, and need no etcd.
//!
//! Each node caches them, and refreshes on demand: an idle node reads nothing. The nodes of a process adopt each other's reads, but
//! never wait for them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::sometimes;
use holdfast_core::term::Version;
use node_backend::backend::Backend;
use node_backend::request::{Put, check_head, new_object, object_of};
use node_env::tasks;
use node_env::trail::{Stage, timed};
use parking_lot::RwLock;
use tokio::sync::watch;
use tokio::time::{Instant, timeout, timeout_at};

use crate::batch::{Batches, Change};
use crate::data_key::DataKey;
use crate::document::{Document, Snapshot};
use crate::level::check_level;
use crate::register::{Register, decode};

/// An older snapshot is refreshed in the background.
const REFRESH_AFTER: Duration = Duration::from_millis(500);
/// A request waits for the refresh of an older one, and a change is answered after this time.
pub const FRESH_FOR: Duration = Duration::from_secs(1);
/// While the register is unavailable, a node that enforces access serves reads from its snapshot for this long.
const STALE_MAX: Duration = Duration::from_secs(300);
const READ_TIMEOUT: Duration = Duration::from_secs(2);
/// A node that does not enforce access serves reads without the settings.
const OPEN_WAIT_MAX: Duration = Duration::from_millis(100);

const UNCONFIRMED: Error = Error::new(
    Code::Unavailable,
    "no quorum confirms the bucket settings, so nothing was written: check `holdfast cluster status`",
);

/// Reads, caches and changes the settings.
pub struct SettingsStore {
    pub(crate) backend: Arc<dyn Backend>,
    data_key: RwLock<Option<DataKey>>,
    is_enforced: bool,

    pub(crate) register: Register,
    cached: watch::Sender<Cached>,
    /// Of the cached snapshot.
    version: watch::Sender<Option<Version>>,
    batches: Batches,
    shared: SharedSettings,
}

/// The latest read of any node of a process, with the id of its cluster: a disk may have come from another. Cheap to clone.
#[derive(Clone, Default)]
pub struct SharedSettings(Arc<RwLock<Option<(u64, Cached)>>>);

#[derive(Clone)]
struct Cached {
    snapshot: Arc<Snapshot>,
    /// When the read that confirmed the snapshot began.
    read_at: Option<Instant>,
    /// When that read ended. A read that begins later cannot find older settings.
    confirmed_at: Option<Instant>,
    /// When the refresh in flight began.
    refreshing: Option<Instant>,
    /// When the latest refresh failed, if it did.
    failed_at: Option<Instant>,
    /// Why, if another attempt will not help.
    fault: Option<Error>,
}

fn is_within(at: Option<Instant>, age: Duration) -> bool {
    at.is_some_and(|at| at.elapsed() < age)
}

impl SettingsStore {
    pub fn new(backend: Arc<dyn Backend>, data_key: Option<DataKey>, is_enforced: bool) -> Self {
        let snapshot =
            Arc::new(Snapshot::new(None, Document::default(), None).expect("there is nothing to parse"));
        Self {
            register: Register::default(),
            backend,
            data_key: data_key.into(),
            is_enforced,
            cached: watch::Sender::new(Cached {
                snapshot,
                read_at: None,
                confirmed_at: None,
                refreshing: None,
                failed_at: None,
                fault: None,
            }),
            version: watch::Sender::default(),
            batches: Batches::default(),
            shared: SharedSettings::default(),
        }
    }

    /// The same store, sharing its reads with the other nodes of its process.
    #[must_use]
    pub fn sharing(self, shared: SharedSettings) -> Self {
        Self { shared, ..self }
    }

    /// The node's present data keys.
    pub fn data_key(&self) -> Option<DataKey> {
        self.data_key.read().clone()
    }

    /// Takes the keys of a rotation's next phase.
    pub fn replace_data_key(&self, data_key: DataKey) {
        *self.data_key.write() = Some(data_key);
    }

    /// The cached settings, however old.
    pub fn last_known(&self) -> Arc<Snapshot> {
        self.cached.borrow().snapshot.clone()
    }

    /// Errors with `Unavailable` if the cache may lack an answered change, such as the key that a caller has just been given.
    pub fn check_knows_all(&self) -> Result<(), Error> {
        let cached = self.cached.borrow();
        let is_stale =
            self.is_enforced && cached.failed_at.is_some() && !is_within(cached.read_at, FRESH_FOR);
        let message = "the credentials are unknown, and the access settings cannot be refreshed: check `holdfast cluster status`";
        if is_stale { Err(Error::new(Code::Unavailable, message)) } else { Ok(()) }
    }

    /// Whether the cache has every change that was answered.
    pub fn is_fresh(&self) -> bool {
        is_within(self.cached.borrow().read_at, FRESH_FOR)
    }

    /// Whether they were ever read.
    pub fn was_read(&self) -> bool {
        self.cached.borrow().read_at.is_some()
    }

    /// The settings to check a request against. Errors with `Unavailable` if access is enforced and they are too old.
    pub async fn current(self: &Arc<Self>) -> Result<Arc<Snapshot>, Error> {
        self.adopt_shared();
        let cached = self.cached.borrow().clone();
        if is_within(cached.read_at, REFRESH_AFTER) {
            return Ok(cached.snapshot);
        }
        self.refresh_soon();
        let is_unused =
            self.data_key.read().is_none() && cached.read_at.is_some() && cached.snapshot.version.is_none();
        // During an outage requests do not wait for one attempt after the other.
        let is_in_outage = is_within(cached.failed_at, READ_TIMEOUT)
            && (is_within(cached.read_at, STALE_MAX) || !self.is_enforced);
        if !is_within(cached.read_at, FRESH_FOR) && !is_unused && !is_in_outage {
            let arrived = Instant::now();
            let after = Box::pin(self.until_refreshed(cached.refreshing.unwrap_or(arrived))).await;
            // It may have read before a change that was answered before this request arrived.
            if self.is_enforced
                && after.failed_at.is_none()
                && after.read_at.is_some_and(|at| at + FRESH_FOR <= arrived)
            {
                sometimes!("a refresh of the access settings is outdated when it ends");
                self.refresh_soon();
                Box::pin(self.until_refreshed(Instant::now())).await;
            }
        }
        let cached = self.cached.borrow();
        if self.is_enforced && !is_within(cached.read_at, STALE_MAX) {
            return Err(Error::new(
                Code::Unavailable,
                "the access settings cannot be read: check `holdfast cluster status`",
            ));
        }
        Ok(cached.snapshot.clone())
    }

    /// Errors with `Unavailable` unless the cache has every change that was answered before this call. A write destroys what it
    /// replaces unless the settings say otherwise, so it never goes by an older copy.
    pub async fn for_write(self: &Arc<Self>, deadline: Instant) -> Result<(), Error> {
        self.adopt_shared();
        // Boxed, or every write would carry its state.
        if self.is_fresh() { Ok(()) } else { Box::pin(self.refresh_for_write(deadline)).await }
    }

    async fn refresh_for_write(self: &Arc<Self>, deadline: Instant) -> Result<(), Error> {
        let arrived = Instant::now();
        let is_fresh = |cached: &Cached| cached.read_at.is_some_and(|at| at + FRESH_FOR > arrived);

        let mut cached = self.cached.subscribe();
        let refreshed = async {
            while !is_fresh(&cached.borrow_and_update()) {
                self.backend.ready()?;
                self.refresh_soon();
                // A client's last attempts must be answered in time, or it cannot tell that nothing was written.
                if deadline < arrived + READ_TIMEOUT && is_within(cached.borrow().failed_at, 2 * READ_TIMEOUT)
                {
                    return Err(UNCONFIRMED);
                }
                drop(timeout(OPEN_WAIT_MAX, cached.changed()).await);
                if let Cached { fault: Some(fault), refreshing: None, .. } = &*cached.borrow() {
                    return Err(Error::owned(
                        Code::Unavailable,
                        format!("nothing was written: {}", fault.message),
                    ));
                }
            }
            Ok(())
        };
        timed(Stage::Auth, "access settings", timeout_at(deadline, refreshed)).await.unwrap_or_else(|_| {
            sometimes!("a write is refused because the settings cannot be read");
            Err(UNCONFIRMED)
        })
    }

    /// Tells when this node has read other settings.
    pub fn changes(&self) -> watch::Receiver<Option<Version>> {
        self.version.subscribe()
    }

    /// Waits for the refresh that `began` then.
    async fn until_refreshed(&self, began: Instant) -> Cached {
        let until = began + if self.is_enforced { READ_TIMEOUT } else { OPEN_WAIT_MAX };
        let mut cached = self.cached.subscribe();
        // A later refresh has not read earlier, and is not waited for.
        let refreshed =
            timeout_at(until, cached.wait_for(|cached| cached.refreshing.is_none_or(|at| at > began)));
        drop(timed(Stage::Auth, "access settings", refreshed).await);
        self.cached.borrow().clone()
    }

    /// Takes a sibling's read if the own one is due for a refresh, and the sibling's began after it.
    fn adopt_shared(&self) {
        if is_within(self.cached.borrow().read_at, REFRESH_AFTER) {
            return;
        }
        let is_fit =
            |read: &Cached| is_within(read.read_at, FRESH_FOR) && read.snapshot.data_key == self.data_key();
        let Some((cluster, read)) = self.shared.0.read().clone() else { return };
        if cluster != self.backend.cluster_id() || !is_fit(&read) {
            return;
        }
        self.cached.send_if_modified(|cached| {
            let is_later = cached.refreshing.is_none()
                && cached.confirmed_at.is_some()
                && cached.confirmed_at < read.read_at;
            if is_later {
                sometimes!("a node adopts the settings that a sibling has read");
                self.install(cached, read);
            }
            is_later
        });
    }

    fn install(&self, cached: &mut Cached, read: Cached) {
        let version = read.snapshot.version;
        self.version.send_if_modified(|known| std::mem::replace(known, version) != version);
        *cached = read;
    }

    fn refresh_soon(self: &Arc<Self>) {
        let began = Instant::now();
        let is_started = self.cached.send_if_modified(|cached| {
            let is_due = cached.refreshing.is_none() && !is_within(cached.failed_at, OPEN_WAIT_MAX);
            if is_due {
                cached.refreshing = began.into();
            }
            is_due
        });
        if !is_started {
            return;
        }
        let this = self.clone();
        tasks::spawn(async move {
            let read = this.read(began + READ_TIMEOUT).await;
            let cluster = this.backend.cluster_id();
            this.cached.send_modify(|cached| match read {
                Ok(snapshot) => {
                    let read = Cached {
                        snapshot,
                        read_at: Some(began),
                        confirmed_at: Some(Instant::now()),
                        refreshing: None,
                        failed_at: None,
                        fault: None,
                    };
                    *this.shared.0.write() = Some((cluster, read.clone()));
                    this.install(cached, read);
                }
                Err(error) => {
                    sometimes!("the cached access settings cannot be refreshed");
                    if cached.failed_at.is_none() && (this.is_enforced || !error.code.is_transient()) {
                        tracing::warn!(%error, "the access settings cannot be read");
                    }
                    (cached.refreshing, cached.failed_at) = (None, Some(Instant::now()));
                    cached.fault = Some(error).filter(|error| !error.code.is_transient());
                }
            });
        });
    }

    /// A linearizable read.
    pub async fn read(&self, deadline: Instant) -> Result<Arc<Snapshot>, Error> {
        let (backend, known) = (&self.backend, self.last_known());
        let data_key = self.data_key();
        let version = self.register.version(backend, data_key.as_ref(), deadline).await?;
        if version == known.version && data_key == known.data_key {
            return Ok(known);
        }
        if version.is_none() {
            return Snapshot::new(None, Document::default(), None)
                .map(|empty| Arc::new(empty.read_with(data_key)));
        }
        let record = backend.get(self.register.name(data_key.as_ref()), deadline).await?;
        let stored = object_of(&record)?.body().inline_or_empty();
        let (document, has_other_key) = decode(&stored, data_key.as_ref()).ok_or(Error::new(
            Code::Integrity,
            "the stored access settings need a data key that this node lacks, are corrupt, or from a newer version",
        ))?;
        Snapshot::new(Some(record.version), document, Some(&known))
            .map(|snapshot| Arc::new(snapshot.stored_as(stored.len(), has_other_key).read_with(data_key)))
    }

    /// Makes the stored settings readable with the first data key alone.
    pub async fn adopt_first_key(self: &Arc<Self>, deadline: Instant) -> Result<(), Error> {
        let snapshot = self.read(deadline).await?;
        self.register.point(&self.backend, snapshot.data_key.as_ref(), deadline).await?;
        if snapshot.has_other_key {
            let log = || tracing::info!("the access settings are now encrypted with the first data key");
            self.update(&self.backend.fresh_upload_id().to_bytes(), deadline, &|_| Ok(()), log).await?;
        }
        Ok(())
    }

    /// Applies `change` by compare-and-swap, once for each `request`. Caches follow within [`FRESH_FOR`]. Calls
    /// `on_written` if this call may be the one that wrote it.
    pub async fn update(
        self: &Arc<Self>,
        request: &[u8],
        deadline: Instant,
        change: Change<'_>,
        on_written: impl FnOnce() + Clone + Send + 'static,
    ) -> Result<(), Error> {
        self.batches.apply(self, request, deadline, change, on_written).await?;
        self.refresh_soon();
        Ok(())
    }

    /// Errors if some member would not understand the document.
    pub fn check_level(&self, document: &Document) -> Result<(), Error> {
        match self.backend.feature_level() {
            FeatureLevel::SUPPORTED => Ok(()),
            level => check_level(&serde_json::to_value(document).expect("it is text and numbers"), level),
        }
    }

    pub(crate) fn put_of(&self, document: &Document, base: &Snapshot) -> Result<Put, Error> {
        if base.data_key != self.data_key() {
            return Err(Error::new(
                Code::ConditionFailed(base.version),
                "the data keys were replaced meanwhile",
            ));
        }
        let name = self.register.name(base.data_key.as_ref());
        self.check_level(document)?;
        let mut body = serde_json::to_vec(document).expect("it is text and numbers");
        if let Some(key) = &base.data_key {
            body = key.seal(body, &**self.backend.ambient());
        }
        document.check_size(body.len(), &base.document)?;
        let object = new_object(
            check_head(&name, String::new(), BTreeMap::new(), BTreeMap::new())?,
            body.into(),
            None,
        )?;
        Ok(Put {
            name,
            op: None,
            retry: false,
            condition: base.version.map_or(Condition::IfAbsent, Condition::IfVersion),
            object,
        })
    }
}

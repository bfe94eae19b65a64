//! What the buckets of one run share: both sides, the options, and the limits on memory and bandwidth.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Once, OnceLock};
use std::time::{Duration, SystemTime};

use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast_core::mirror::merge::is_earlier;
use holdfast_proto::v1::mirror_change::Prefer;
use holdfast_proto::v1::{ExportSettingsRequest, ExportedSettings, MarkRequest};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tokio::sync::{Semaphore, SemaphorePermit};
use tokio::time::{Instant, sleep_until};

use crate::error::{Error, Kind, Result};
use crate::rebuild::Rebuilds;
use crate::report::Observer;
use crate::rotation::{DataKeys, former_key_ids_in};
use crate::store::{Body, Store};

/// A body of up to this size is held whole. A larger one takes a few such pieces at a time.
pub(crate) const PIECE_BYTES: u64 = 8 << 20;
const SMALL_BYTES_MAX: usize = 32 << 20;
const LARGE_OBJECTS_MAX: usize = 4;
/// Each holds two pages.
const COMPARISONS_MAX: usize = 4;

#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Pair {
    pub from: String,
    pub to: String,
}

#[derive(Clone, Default, Debug)]
pub struct Options {
    /// Empty: all.
    pub buckets: Vec<Pair>,
    /// Tells a cluster that has replaced the source from another source of the same target. Empty: unknown.
    pub source_address: String,
    pub dry_run: bool,
    /// The run will follow the source, so it waits where a pass fails.
    pub follows: bool,
    /// Take over buckets that are no standbys of this source, and accept losses without evidence.
    pub overwrite: bool,
    /// Who wins conflicts of the settings.
    pub prefer: Prefer,
    /// Undo the target's own changes of the source's settings, and its revocations of links and grants.
    pub discard_target_changes: bool,
    /// Also copy to a target that accepts a data key which the source has removed.
    pub loosen_settings: bool,
    pub max_deletes: Option<u64>,
    pub allow_empty_source: bool,
    pub bytes_per_s: Option<u64>,
    /// Between the passes over a source that cannot be watched.
    pub interval: Duration,
    /// An S3 source's tags and locks are compared too.
    pub compares_tags: bool,
    pub skips: BTreeSet<Skip>,
    /// By the source's bucket, keys that its listing may omit.
    pub more_keys: BTreeMap<String, BTreeSet<String>>,
}

/// What a run with an S3 store may do without, where it would otherwise fail.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Skip {
    /// Versions that the source would have to restore first.
    Archived,
    /// Settings of a bucket that the source's key may not read.
    Settings,
    /// Tags that the source's key may not read.
    Tags,
    /// Locks that the source's key may not read, or all locks if the target is an S3 store.
    Locks,
}

/// One version of the source's settings.
#[derive(Default)]
pub(crate) struct Survey {
    pub(crate) settings: ExportedSettings,
    /// The text of each bucket's settings.
    configs: BTreeMap<String, String>,
    /// The ids of the data keys that the source has rotated away from.
    former_key_ids: Vec<String>,
}

/// What the source has answered to one request for a mark.
pub(crate) struct Answer {
    pub(crate) survey: Arc<Survey>,
    /// 0: it was never raised, or the source keeps none.
    pub(crate) mark: u64,
    /// By the source's clock, if that tells.
    pub(crate) unix_ms: u64,
}

pub(crate) struct Run {
    pub(crate) source: Box<dyn Store>,
    pub(crate) target: Box<dyn Store>,
    pub(crate) options: Options,
    pub(crate) observer: Box<dyn Observer>,
    pub(crate) comparisons: Semaphore,
    pub(crate) told_of_hidden_keys: Once,
    /// Names the target in the source's marks.
    target_id: OnceLock<String>,
    is_target_encrypted: AtomicBool,
    pub(crate) data_keys: Mutex<DataKeys>,
    pub(crate) rebuilds: Rebuilds,
    /// The source's latest.
    survey: Mutex<Arc<Survey>>,
    /// Apart, so that large objects hold no small one up.
    small: Semaphore,
    large: Semaphore,
    /// When the bytes so far have been paid for.
    paced_until: Mutex<Instant>,
    began: Instant,
    /// When this run began, by the source's clock.
    began_unix_ms: Mutex<u64>,
}

impl Skip {
    pub fn name(self) -> &'static str {
        match self {
            Self::Archived => "archived",
            Self::Settings => "settings",
            Self::Tags => "tags",
            Self::Locks => "locks",
        }
    }
}

impl Survey {
    pub(crate) fn config(&self, bucket: &str) -> &str {
        self.configs.get(bucket).map_or("", String::as_str)
    }
}

impl Run {
    pub(crate) fn new(
        [source, target]: [Box<dyn Store>; 2],
        options: Options,
        observer: Box<dyn Observer>,
    ) -> Self {
        let began = Instant::now();
        Self {
            source,
            target,
            options,
            observer,
            comparisons: Semaphore::new(COMPARISONS_MAX),
            told_of_hidden_keys: Once::new(),
            target_id: OnceLock::new(),
            is_target_encrypted: AtomicBool::new(false),
            data_keys: Mutex::default(),
            rebuilds: Rebuilds::default(),
            survey: Mutex::default(),
            small: Semaphore::new(SMALL_BYTES_MAX),
            large: Semaphore::new(LARGE_OBJECTS_MAX),
            paced_until: began.into(),
            began,
            began_unix_ms: Mutex::default(),
        }
    }

    pub(crate) fn now_ms(&self) -> u64 {
        self.began.elapsed().as_millis() as u64
    }

    /// The time by the source's clock, as far as its last answer tells.
    pub(crate) fn source_unix_ms(&self) -> u64 {
        *self.began_unix_ms.lock() + self.now_ms()
    }

    /// The source's settings as they were last seen.
    pub(crate) fn survey(&self) -> Arc<Survey> {
        self.survey.lock().clone()
    }

    pub(crate) fn source_id(&self) -> String {
        self.survey().settings.cluster_id.clone()
    }

    pub(crate) fn target_id(&self) -> String {
        self.target_id.get().cloned().unwrap_or_default()
    }

    /// As of its last answer.
    pub(crate) fn is_target_encrypted(&self) -> bool {
        self.is_target_encrypted.load(Ordering::Relaxed)
    }

    /// What the target records about a standby.
    pub(crate) fn source_of(&self, Pair { from, to }: &Pair) -> String {
        if from == to { self.source_id() } else { format!("{} {from}", self.source_id()) }
    }

    /// The target's settings. The first call precedes [`Self::ask_source`].
    pub(crate) async fn ask_target(&self, known_version: String) -> Result<ExportedSettings> {
        let own = survey_target(&*self.target, known_version).await?;
        self.is_target_encrypted.store(own.encrypted, Ordering::Relaxed);
        self.data_keys.lock().on_target(&own.data_key_ids);
        self.target_id.get_or_init(|| match self.target.is_cluster() {
            true => own.cluster_id.clone(),
            false => blake3::hash(own.cluster_id.as_bytes()).to_hex()[..16].to_owned(),
        });
        Ok(own)
    }

    /// Reads or raises a mark. Errors unless the source is still the same cluster, so that what was read before is of it.
    pub(crate) async fn ask_source(&self, mark: MarkRequest) -> Result<Answer> {
        let mut survey = self.survey();
        let request = ExportSettingsRequest {
            known_version: survey.settings.version.clone(),
            mark: Some(if mark.reader.is_empty() {
                MarkRequest { reader: self.target_id(), ..mark }
            } else {
                mark
            }),
            ..Default::default()
        };
        let settings = self.source.survey(request).await.map_err(Error::at_source)?;
        let is_first = survey.settings.cluster_id.is_empty();
        if !is_first && settings.cluster_id != survey.settings.cluster_id {
            return Err(Kind::Conflict
                .because("another cluster answers at the source's address now; nothing was taken from it"));
        }
        let mark = settings.mark.unwrap_or(0);
        let unix_ms = if settings.now_unix_ms > 0 { settings.now_unix_ms } else { unix_ms() };
        *self.began_unix_ms.lock() = unix_ms.saturating_sub(self.now_ms());
        let accepted_key_ids = settings.data_key_ids.clone();
        if is_first || settings.version != survey.settings.version {
            let mut latest = self.survey.lock();
            let was_overtaken =
                !Arc::ptr_eq(&latest, &survey) && is_earlier(&settings.version, &latest.settings.version);
            survey = Arc::new(Survey {
                configs: configs_in(&settings.json),
                former_key_ids: former_key_ids_in(&settings.json),
                settings,
            });
            if !was_overtaken {
                *latest = survey.clone();
            }
        }
        self.data_keys.lock().on_source(&survey.former_key_ids, &accepted_key_ids);
        Ok(Answer { survey, mark, unix_ms })
    }

    /// Waits for the memory of a body, and the bandwidth of its first piece.
    pub(crate) async fn admit(&self, size: u64) -> SemaphorePermit<'_> {
        let permit = if size > PIECE_BYTES {
            self.large.acquire().await
        } else {
            self.small.acquire_many(size as u32).await
        };
        self.pace(size.min(PIECE_BYTES)).await;
        permit.expect("nobody closes it")
    }

    /// Waits for the bandwidth of each further piece before that is read.
    pub(crate) fn paced<'a>(&'a self, body: Body<'a>, size: u64) -> Body<'a> {
        let mut unpaid = size.saturating_sub(PIECE_BYTES);
        let paced = body.and_then(move |piece| {
            let bytes = unpaid.min(piece.len() as u64);
            unpaid -= bytes;
            async move {
                self.pace(bytes).await;
                Ok(piece)
            }
        });
        paced.boxed()
    }

    async fn pace(&self, bytes: u64) {
        let Some(rate) = self.options.bytes_per_s.filter(|_| bytes > 0) else { return };
        let until = {
            let mut until = self.paced_until.lock();
            *until = Instant::now().max(*until) + Duration::from_secs_f64(bytes as f64 / rate as f64);
            *until
        };
        sleep_until(until).await;
    }
}

/// Errors if it is a cluster whose nodes would not merge the settings.
pub(crate) async fn survey_target(target: &dyn Store, known_version: String) -> Result<ExportedSettings> {
    let request = ExportSettingsRequest { known_version, ..Default::default() };
    let own = target.survey(request).await.map_err(Error::at_target)?;
    if target.is_cluster() && own.now_unix_ms == 0 {
        return Err(Kind::Unavailable.because(
            "the target needs feature level 5: upgrade all its nodes first. A running mirror of 0.3.0 can go on until then, \
             but a failback with it would undo the target's revocations",
        ));
    }
    Ok(own)
}

/// The text of each bucket's settings in an export.
pub(crate) fn configs_in(json: &str) -> BTreeMap<String, String> {
    let export: serde_json::Value = serde_json::from_str(json).unwrap_or_default();
    let buckets = export["buckets"].as_object().into_iter().flatten();
    buckets.filter_map(|(name, bucket)| Some((name.clone(), bucket["config"].as_str()?.to_owned()))).collect()
}

/// This machine's time.
pub(crate) fn unix_ms() -> u64 {
    SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64
}

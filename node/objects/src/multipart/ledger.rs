//! The registers of multipart uploads, in the reserved bucket.
//!
//! `uploads/BUCKET:ID` holds an upload's record as JSON, and `parts/BUCKET:ID/NNNNN@PARTITION` its parts. A record changes
//! only by compare-and-swap: open, committing, then completed or open again. Aborting deletes an open one.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures_util::stream::BoxStream;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::attribute::Attribute;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{BucketName, ObjectKey, ObjectName, OpId, Partition, UploadId};
use holdfast_core::listing::{LIST_LIMIT_MAX, Listing, Query};
use holdfast_core::record::Object;
use holdfast_core::resumable::GRANT_ATTRIBUTE;
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Version;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::{Head, object_of};
use node_env::tasks;
use node_replication::OutcomeAnswer;
use serde::{Deserialize, Serialize};

use super::Parts;

pub(super) const UPLOADS: &str = SystemTable::UPLOADS.prefix;
pub(super) const PARTS: &str = SystemTable::PARTS.prefix;
/// The attribute of an unfinished upload's record that shows its key to a listing.
const OPEN_KEY: &str = "s3:key";
/// The attribute of an unfinished resumable upload's record that hides it from S3's listing.
const RESUMABLE: &str = "s3:resumable";
/// Parts that are deleted at a time.
const DELETES: usize = 16;

/// Where an upload's record and parts are.
#[derive(Clone)]
pub(super) struct Slot {
    /// `BUCKET:ID`.
    pub(super) row: String,
    /// The partition of all its parts, once its record has told of one. Without it they are listed in the whole cluster.
    partition: Option<Partition>,
}

/// One version of an upload's record.
#[derive(Clone)]
pub struct MultipartUpload {
    pub(super) slot: Slot,
    pub(super) name: ObjectName,
    pub(super) version: Version,
    pub(super) stored: Stored,
}

/// An unfinished upload in a listing.
pub struct OpenUpload {
    /// Its object's key.
    pub key: String,
    /// Those of access keys sort by their time of creation.
    pub id: UploadId,
    /// When it was created.
    pub created_unix_ms: u64,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) struct Stored {
    bucket: String,
    key: String,
    head: Head,
    /// Counts failed commits. Each round copies to a new file, so that a bad one cannot block the upload.
    pub(super) round: u32,
    pub(super) state: State,
    /// Its parts are in its object's partition. From feature level 4.
    #[serde(default)]
    pub(super) colocated: bool,
    /// `None`: the upload is S3's. From feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) terms: Option<Terms>,
    /// The id of the grant through which it was created. From feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    grant: Option<String>,
    /// When a resumable upload's bucket was created. A later bucket of that name is another one. From feature level 5.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) bucket_created_unix_ms: Option<u64>,
}

/// What the sender of a resumable upload has fixed at its creation.
#[derive(Clone, Serialize, Deserialize)]
pub struct Terms {
    /// The object's size in bytes.
    pub length: u64,
    /// Whether the upload may replace an object. Otherwise it only creates one.
    pub may_replace: bool,
    /// The sender's own description of the upload, which the front end echoes.
    pub description: String,
}

/// What an upload's record begins with. See [`Stored`] for the fields.
#[derive(Default)]
pub(super) struct NewUpload {
    pub(super) head: Head,
    pub(super) terms: Option<Terms>,
    pub(super) grant: Option<String>,
    pub(super) bucket_created_unix_ms: Option<u64>,
}

/// Which of a bucket's unfinished uploads a listing has.
#[derive(Default)]
pub(super) struct UploadFilter<'a> {
    /// Their ids begin with this.
    pub(super) tag: &'a str,
    /// The user who began them. `None`: anybody.
    pub(super) owner: Option<String>,
    pub(super) omits_resumable: bool,
}

#[derive(Clone, Serialize, Deserialize)]
pub(super) enum State {
    Open,
    /// A put with this op id, of the parts with this fingerprint, may take effect.
    Committing {
        op: u128,
        fingerprint: u128,
        attributes: BTreeMap<String, String>,
    },
    Completed {
        attributes: BTreeMap<String, String>,
    },
}

/// Reads and changes those registers, for any caller.
#[derive(Clone)]
pub(super) struct Ledger {
    pub(super) backend: Arc<dyn Backend>,
}

impl Slot {
    pub(super) fn new(bucket: &BucketName, id: UploadId) -> Self {
        Self { row: format!("{bucket}:{id}"), partition: None }
    }

    pub(super) fn id(&self) -> UploadId {
        self.row.rsplit(':').next().and_then(|id| id.parse().ok()).expect("a slot ends with one")
    }

    pub(super) fn record(&self) -> ObjectName {
        SystemTable::UPLOADS.name(&self.row).expect("a slot is short and plain")
    }

    /// From what follows [`UPLOADS`] or [`PARTS`] in a key.
    pub(super) fn parse(text: &str) -> Option<Self> {
        let (bucket, id) = text.trim_end_matches('/').split_once(':')?;
        Some(Self::new(&BucketName::new(bucket).ok()?, id.parse().ok()?))
    }
}

impl MultipartUpload {
    /// The head that it was created with.
    pub fn head(&self) -> &Head {
        &self.stored.head
    }

    /// Whether it has certainly not become an object.
    pub fn is_open(&self) -> bool {
        matches!(self.stored.state, State::Open)
    }

    pub(super) fn part(&self, number: u32) -> ObjectName {
        let partition = self.stored.colocated.then(|| format!("@{:04}", self.name.partition().number()));
        let row = format!("{}/{number:05}{}", self.slot.row, partition.unwrap_or_default());
        SystemTable::PARTS.name(&row).expect("a slot is short and plain")
    }

    /// The id under which these parts are joined or copied in this round.
    pub(super) fn copy_id(&self, parts: &Parts) -> UploadId {
        let mut hasher = blake3::Hasher::new_derive_key("holdfast multipart copy");
        hasher.update(self.slot.row.as_bytes()).update(&self.stored.round.to_be_bytes());
        for part in parts.values() {
            hasher.update(&part.hash);
        }
        UploadId(u128::from_be_bytes(*hasher.finalize().as_bytes().first_chunk().expect("a hash is longer")))
    }

    /// The attributes that it was completed with.
    pub fn result(&self) -> Option<&BTreeMap<String, String>> {
        match &self.stored.state {
            State::Completed { attributes } => Some(attributes),
            _ => None,
        }
    }
}

impl Ledger {
    pub(super) async fn create(
        &self,
        name: &ObjectName,
        id: UploadId,
        NewUpload { head, terms, grant, bucket_created_unix_ms }: NewUpload,
    ) -> Result<UploadId, Error> {
        let stored = Stored {
            bucket: name.bucket.to_string(),
            key: name.key.to_string(),
            head,
            round: 0,
            state: State::Open,
            colocated: self.backend.feature_level() >= FeatureLevel::PINS,
            terms,
            grant,
            bucket_created_unix_ms,
        };
        self.store(&Slot::new(&name.bucket, id), Condition::IfAbsent, &stored).await?;
        Ok(id)
    }

    pub(super) async fn load(&self, slot: &Slot) -> Result<MultipartUpload, Error> {
        let record = match self.backend.get(slot.record(), soon()).await {
            Err(error) if error.code == Code::NotFound => return Err(no_such_upload()),
            record => record?,
        };
        let stored: Stored = serde_json::from_slice(object_of(&record)?.body().inline_or_empty().as_ref())
            .map_err(|_| {
                Error::new(Code::Integrity, "the upload's record is corrupt, or from a newer version")
            })?;
        let name = ObjectName::new(&stored.bucket, &stored.key)?;
        Ok(MultipartUpload {
            slot: Slot { row: slot.row.clone(), partition: stored.colocated.then(|| name.partition()) },
            name,
            version: record.version,
            stored,
        })
    }

    /// Access is decided by the name, so the id must be that of an upload to it.
    pub(super) async fn load_for(&self, name: &ObjectName, id: UploadId) -> Result<MultipartUpload, Error> {
        Some(self.load(&Slot::new(&name.bucket, id)).await?)
            .filter(|upload| upload.name == *name)
            .ok_or_else(no_such_upload)
    }

    /// Whether the upload is completed or aborted, and needs no parts.
    pub(super) async fn has_ended(&self, slot: &Slot) -> Result<bool, Error> {
        match self.load(slot).await {
            Err(error) if error.code == Code::NotFound => Ok(true),
            upload => Ok(upload?.result().is_some()),
        }
    }

    /// Changes the state. `None`: another call has changed the record first.
    pub(super) async fn advance(
        &self,
        mut upload: MultipartUpload,
        state: State,
    ) -> Result<Option<MultipartUpload>, Error> {
        upload.stored.round += u32::from(matches!(state, State::Open));
        upload.stored.state = state;
        upload.version =
            match self.store(&upload.slot, Condition::IfVersion(upload.version), &upload.stored).await {
                Err(Error { code: Code::ConditionFailed(_), .. }) => return Ok(None),
                version => version?,
            };
        if upload.result().is_some() {
            self.delete_parts_soon(&upload.slot);
        }
        Ok(Some(upload))
    }

    /// Ends the committing state: finds that the put took effect, or fences it.
    pub(super) async fn settle(&self, upload: MultipartUpload) -> Result<(), Error> {
        let State::Committing { op, attributes, fingerprint } = upload.stored.state.clone() else {
            return Ok(());
        };
        match self.backend.outcome(upload.name.clone(), OpId(op), soon()).await? {
            OutcomeAnswer::Committed(_) => {
                self.advance(upload, State::Completed { attributes }).await.map(drop)
            }
            OutcomeAnswer::Fenced => self.reopen(upload, UploadId(fingerprint)).await,
            OutcomeAnswer::Unknown => {
                self.remove(&upload).await?;
                Err(Error::new(
                    Code::OutcomeUnknown,
                    "the upload may have been completed; its key has changed too often since to tell",
                ))
            }
        }
    }

    /// After the put of this copy was fenced.
    pub(super) async fn reopen(&self, upload: MultipartUpload, copy: UploadId) -> Result<(), Error> {
        self.advance(upload.clone(), State::Open).await?;
        self.backend.give_up(&upload.name, copy).await;
        Ok(())
    }

    pub(super) async fn abort(&self, mut upload: MultipartUpload) -> Result<(), Error> {
        let slot = upload.slot.clone();
        while upload.result().is_none() {
            if upload.is_open() && self.remove(&upload).await? {
                return Ok(());
            }
            self.settle(upload).await?;
            upload = self.load(&slot).await?;
        }
        Err(no_such_upload())
    }

    /// Deletes this version of the record, and then the parts. `false`: it has changed.
    pub(super) async fn remove(&self, upload: &MultipartUpload) -> Result<bool, Error> {
        match self
            .backend
            .delete_row(upload.slot.record(), Condition::IfVersion(upload.version), soon())
            .await
        {
            Err(Error { code: Code::ConditionFailed(_), .. }) => return Ok(false),
            deleted => deleted?,
        };
        if upload.result().is_none() {
            // A completion that was cut off has most likely copied all parts. Any other copy expires.
            if let Ok(parts) = self.parts(&upload.slot).await {
                self.backend.give_up(&upload.name, upload.copy_id(&parts)).await;
            }
            self.delete_parts_soon(&upload.slot);
        }
        Ok(true)
    }

    pub(super) async fn parts(&self, slot: &Slot) -> Result<Parts, Error> {
        let numbered =
            |key: &ObjectKey, part| Some((key.as_str().rsplit('/').next()?.get(..5)?.parse().ok()?, part));
        self.part_rows(slot, numbered).try_collect().await
    }

    pub(super) fn open_uploads(&self, bucket: &BucketName) -> BoxStream<'_, Result<OpenUpload, Error>> {
        self.open_uploads_of(bucket, UploadFilter::default())
    }

    pub(super) fn open_uploads_of(
        &self,
        bucket: &BucketName,
        UploadFilter { tag, owner, omits_resumable }: UploadFilter<'_>,
    ) -> BoxStream<'_, Result<OpenUpload, Error>> {
        self.objects(format!("{UPLOADS}{bucket}:{tag}"), move |key, mut record| {
            if owner.is_some() && Attribute::OWNER.of(&record.headers) != owner.as_deref() {
                return None;
            }
            if omits_resumable && record.headers.contains_key(RESUMABLE) {
                return None;
            }
            let id: UploadId = key.as_str().rsplit(':').next()?.parse().ok()?;
            Some(OpenUpload {
                key: record.headers.remove(OPEN_KEY)?,
                id,
                created_unix_ms: super::id::created_unix_ms(id),
            })
        })
    }

    pub(super) async fn delete_parts(&self, slot: &Slot) -> Result<(), Error> {
        let delete = |key| {
            self.backend.delete_row(
                ObjectName { bucket: SystemTable::bucket(), key },
                Condition::Always,
                soon(),
            )
        };
        let keys = self.part_rows(slot, |key, _| Some(key.clone()));
        keys.map_ok(delete).try_buffer_unordered(DELETES).map_ok(drop).try_collect().await
    }

    /// In the background. The sweeper finds what this misses.
    pub(super) fn delete_parts_soon(&self, slot: &Slot) {
        let (this, slot) = (self.clone(), slot.clone());
        tasks::spawn(async move { this.delete_parts(&slot).await });
    }

    pub(super) fn objects<T: Send + 'static>(
        &self,
        prefix: String,
        read: impl Fn(&ObjectKey, Object) -> Option<T> + Clone + Send + 'static,
    ) -> BoxStream<'_, Result<T, Error>> {
        items(self.pages(prefix, None), read)
    }

    fn part_rows<T: Send + 'static>(
        &self,
        slot: &Slot,
        read: impl Fn(&ObjectKey, Object) -> Option<T> + Clone + Send + 'static,
    ) -> BoxStream<'_, Result<T, Error>> {
        items(self.pages(format!("{PARTS}{}/", slot.row), slot.partition), read)
    }

    /// One level of the reserved bucket. `partition` is that of all its rows, if they share one.
    pub(super) fn pages(
        &self,
        prefix: String,
        partition: Option<Partition>,
    ) -> BoxStream<'_, Result<Listing, Error>> {
        stream::try_unfold((prefix, Some(String::new())), move |(prefix, after)| async move {
            let Some(after) = after else { return Ok(None) };
            let query = Query::new(SystemTable::bucket(), &prefix, Some("/"), Some(&after), LIST_LIMIT_MAX)?;
            let mut page = self.backend.list(query.within(partition), soon()).await?;
            let after = page.next_after.take();
            Ok(Some((page, (prefix, after))))
        })
        .boxed()
    }

    async fn store(&self, slot: &Slot, condition: Condition, stored: &Stored) -> Result<Version, Error> {
        let mut head = Head::default();
        if !matches!(stored.state, State::Completed { .. }) {
            head.headers.insert(OPEN_KEY.to_owned(), stored.key.clone());
            head.headers.extend(stored.terms.as_ref().map(|_| (RESUMABLE.to_owned(), "true".to_owned())));
            Attribute::OWNER.set(&mut head.headers, Attribute::OWNER.of(&stored.head.headers));
        }
        // The grant's end deletes the record, which only an open one allows.
        if matches!(stored.state, State::Open) {
            head.headers.extend(stored.grant.clone().map(|grant| (GRANT_ATTRIBUTE.to_owned(), grant)));
        }
        let body = serde_json::to_vec(stored).expect("it is text and numbers");
        Ok(self.backend.put_row(slot.record(), condition, head, body, soon()).await?.version)
    }
}

fn items<T: Send + 'static>(
    pages: BoxStream<'_, Result<Listing, Error>>,
    read: impl Fn(&ObjectKey, Object) -> Option<T> + Clone + Send + 'static,
) -> BoxStream<'_, Result<T, Error>> {
    let items = move |page: Listing| {
        let read = read.clone();
        stream::iter(page.objects.into_iter().filter_map(move |(key, _, object)| read(&key, object).map(Ok)))
    };
    pages.map_ok(items).try_flatten().boxed()
}

pub(super) fn no_such_upload() -> Error {
    Error::new(Code::NotFound, "there is no such upload: it was completed or aborted, or has expired")
}

//! What a mirror needs of either side.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use futures_util::stream::BoxStream;
use holdfast::{Condition, ImportedSettings, WriteEpoch};
use holdfast_core::ids::ObjectKey;
use holdfast_core::mirror::Trace;
use holdfast_proto::v1::{ExportSettingsRequest, ExportedSettings, ImportSettingsRequest};
use node_settings::document::StoredBucket;

use crate::error::{Kind, Result};
use crate::item::Item;
use crate::readable::Suspects;

/// Precedes the source of an S3 bucket whose promotion has begun.
pub(crate) const PROMOTING: &str = "promoting ";

/// It ends without an error only if all its bytes were verified.
pub(crate) type Body<'a> = BoxStream<'a, Result<Bytes>>;
/// By key, and the newest first.
pub(crate) type Listing<'a> = BoxStream<'a, Result<(String, Item)>>;
/// The keys that have changed. `None`: any may have.
pub(crate) type Changes = BoxStream<'static, Result<Option<Vec<String>>>>;

/// The epoch of a write to a cluster. A promotion's writes have none.
pub(crate) type Stamp = Option<Arc<dyn WriteEpoch>>;

/// A bucket and a key.
pub(crate) type Name<'a> = (&'a str, &'a str);

/// Where a version goes.
pub struct Place<'a> {
    /// The key's versions, oldest first.
    pub versions: &'a [Item],
    /// It is an ordinary put on top of them, and does not bring its id.
    pub replaces: bool,
    /// An interrupted upload of the same bytes may be continued.
    pub resumes: bool,
}

/// A small record of the mirror's own.
#[derive(Default)]
pub struct Note {
    pub(crate) body: Bytes,
    /// Only a cluster keeps it.
    pub(crate) metadata: BTreeMap<String, String>,
    /// From a read: that it is unchanged.
    pub(crate) condition: Condition,
    /// From a read in S3, where it takes the place of a version.
    pub(crate) etag: Option<String>,
}

/// The settings of a bucket at an S3 source.
#[derive(Clone, Default, PartialEq)]
pub struct SourceSettings {
    /// The settings that a cluster has too, in its form.
    pub(crate) bucket: StoredBucket,
    /// Each setting that a cluster cannot take, with the reason.
    pub(crate) left_behind: Vec<String>,
    /// The settings that the store has refused to show.
    pub(crate) unread: Vec<String>,
    pub(crate) is_encrypted: bool,
    /// The store may be MinIO, whose listings omit some keys.
    pub(crate) may_hide_keys: bool,
}

#[async_trait::async_trait]
pub trait Store: Send + Sync {
    /// Whether it takes old versions and markers.
    fn is_cluster(&self) -> bool;

    /// Its identity, and its settings unless they still have `known_version`.
    async fn survey(&self, request: ExportSettingsRequest) -> Result<ExportedSettings>;
    async fn buckets(&self) -> Result<Vec<String>>;
    /// The sources of at least these buckets, as `ExportedSettings.mirrors`.
    async fn sources(&self, buckets: &[String]) -> Result<BTreeMap<String, String>>;
    /// Makes standbys or promotes them, and merges their source's settings.
    async fn import(&self, request: ImportSettingsRequest) -> Result<ImportedSettings>;
    /// A note's name is its bucket and its kind. In a cluster, the bucket may be empty.
    async fn read_note(&self, name: Name<'_>) -> Result<Option<Note>>;
    async fn write_note(&self, name: Name<'_>, note: Note) -> Result<()>;
    async fn remove_note(&self, name: Name<'_>) -> Result<()>;
    /// `None`: it keeps no evidence of its deletes.
    async fn trace(&self, _name: Name<'_>) -> Result<Option<Trace>> {
        Ok(None)
    }
    /// Whether an S3 store says that this bucket does not exist. Its list of buckets may lack others too.
    async fn lacks_bucket(&self, _bucket: &str) -> Result<bool> {
        Ok(false)
    }
    /// The creation date of an S3 bucket, if the credentials may see it.
    async fn created(&self, _bucket: &str) -> Result<Option<String>> {
        Ok(None)
    }
    /// The bucket settings that an S3 bucket's history needs.
    async fn config_of(&self, _bucket: &str) -> Result<&'static str> {
        Ok("")
    }
    /// `None`: it is a cluster, whose settings come with its survey.
    async fn settings_of(&self, _bucket: &str) -> Result<Option<SourceSettings>> {
        Ok(None)
    }
    /// Errors if it refuses every object with this key.
    fn check_key(&self, key: &str) -> Result<()> {
        ObjectKey::new(key).map(drop).map_err(|error| Kind::Invalid.because(error))
    }
    /// Creates a bucket unless it exists.
    async fn create(&self, bucket: &str, config: &str) -> Result<()>;
    /// `None`: it cannot be watched.
    async fn watch(&self, _bucket: &str) -> Result<Option<Changes>> {
        Ok(None)
    }

    async fn is_empty(&self, bucket: &str) -> Result<bool>;
    fn list<'a>(&'a self, bucket: &'a str) -> Listing<'a>;
    /// Oldest first. An empty answer is a read of this key, not a gap in a listing.
    async fn versions(&self, name: Name<'_>) -> Result<Vec<Item>>;
    /// With the complete head of what the version's id names now.
    async fn read<'a>(&'a self, name: Name<'a>, item: &Item) -> Result<(Item, Body<'a>)>;
    /// The bytes that its fullest disk still takes. An S3 store does not tell.
    async fn room_bytes(&self) -> Result<u64> {
        Ok(u64::MAX)
    }
    /// The objects that it may be unable to read. An S3 store does not tell.
    async fn suspects(&self) -> Result<Suspects> {
        Ok(Suspects::Named(BTreeSet::new()))
    }
    /// Whether it has an intact body of a version of a suspect.
    async fn is_readable(&self, _name: Name<'_>, _copy: &Item) -> Result<bool> {
        Ok(true)
    }
    /// Answers the copy.
    async fn write(
        &self,
        name: Name<'_>,
        item: Item,
        body: Body<'_>,
        place: Place<'_>,
        stamp: Stamp,
    ) -> Result<Item>;
    /// Gives `copy` the tags, lock and ACL of `like`.
    async fn edit(&self, name: Name<'_>, copy: &Item, like: &Item, stamp: Stamp) -> Result<()>;
    async fn remove(&self, name: Name<'_>, copy: &Item, stamp: Stamp) -> Result<()>;
}

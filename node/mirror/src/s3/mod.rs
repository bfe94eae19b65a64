//! Any S3 store as either side of a mirror. As a target it holds current objects, each with its original's fingerprint.

mod admin;
mod commit;
mod credentials;
mod describe;
mod etag;
mod fence;
mod hidden;
mod http;
mod list;
mod read;
mod refusal;
mod region;
mod settings;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use holdfast::{Condition, ImportedSettings, Trust};
use holdfast_core::attribute::Attribute;
use holdfast_core::ids::ObjectKey;
use holdfast_core::versions::{Lock, VersionId};
use holdfast_proto::v1::{ExportSettingsRequest, ExportedSettings, ImportSettingsRequest};
use node_settings::backup::migration::DROPS_SLASH;
use node_settings::bucket_config::parse_bucket_config;
use parking_lot::Mutex;
use rusty_s3::Method;
use serde::Deserialize;
use tokio::sync::OnceCell;

use self::commit::{Commit, Expected};
pub use self::credentials::{Credentials, Renewal};
use self::describe::lock_in;
use self::fence::{Fence, LANDING, LEASE};
use self::http::{Endpoint, header, if_there, parse};
use self::read::Reader;
use self::region::Location;
use self::settings::SettingsReader;
use crate::error::{Kind, Result};
use crate::item::{Item, ORIGIN};
use crate::run::{Skip, unix_ms};
use crate::store::{Body, Listing, Name, Note, PROMOTING, Place, SourceSettings, Stamp, Store};

const ORIGIN_HEADER: &str = "x-amz-meta-holdfast-source";
/// Marks a copy that the store has taken only without its tags.
const UNTAGGED_HEADER: &str = "x-amz-meta-holdfast-untagged";
/// The `Server` headers of two stores.
const AWS: &str = "AmazonS3";
const GOOGLE: &str = "UploadServer";
/// In a standby bucket, this object names the source. The notes have this key, a dot and their kind.
const STATE_KEY: &str = ".holdfast-mirror";
const DEFAULT_REGION: &str = "us-east-1";
const HEADS_MAX: usize = 32;

pub struct S3 {
    endpoint: Arc<Endpoint>,
    pub is_target: bool,
    /// Listings lack tags and locks, so this takes a request for each version.
    pub compares_tags: bool,
    pub skips: BTreeSet<Skip>,
    /// By bucket, as of its last listing.
    histories: Mutex<BTreeMap<String, History>>,
    is_like_minio: OnceCell<bool>,
    tags_probed: OnceCell<()>,
    /// By bucket, whether a target has versioning.
    keeps_versions: Mutex<BTreeMap<String, bool>>,
    /// By bucket.
    fences: Mutex<BTreeMap<String, Arc<Fence>>>,
    /// What the store has turned out not to have.
    lacking: Mutex<BTreeSet<Feature>>,
    /// The id of the version that this run has last written of each note, by bucket and key.
    note_versions: Mutex<BTreeMap<[String; 2], String>>,
}

/// What a source's bucket keeps beside its current objects.
#[derive(Clone, Copy, Default)]
struct History {
    has_versions: bool,
    has_lock: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Feature {
    Condition { method: &'static str, header: &'static str },
    Checksums,
    Tags,
}

/// The fields of several small answers.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Answer {
    status: String,
    object_lock_enabled: String,
    buckets: Vec<Answer>,
    bucket: Vec<Answer>,
    name: String,
    creation_date: String,
}

impl S3 {
    pub fn new(
        url: &str,
        region: Option<String>,
        credentials: Credentials,
        renewal: Option<Renewal>,
        trust: Trust,
    ) -> Result<Self> {
        let home = Location { url: url.to_owned(), region: region.unwrap_or(DEFAULT_REGION.to_owned()) };
        let endpoint = Endpoint::new(home, credentials, renewal, trust)?;
        Ok(Self {
            fences: Mutex::default(),
            keeps_versions: Mutex::default(),
            endpoint,
            is_target: false,
            compares_tags: false,
            skips: BTreeSet::new(),
            histories: Mutex::default(),
            is_like_minio: OnceCell::new(),
            tags_probed: OnceCell::new(),
            lacking: Mutex::default(),
            note_versions: Mutex::default(),
        })
    }

    fn lacks(&self, feature: Feature) -> bool {
        self.lacking.lock().contains(&feature)
    }

    fn on_lacking(&self, feature: Feature) {
        self.lacking.lock().insert(feature);
    }

    fn history_of(&self, bucket: &str) -> History {
        self.histories.lock().get(bucket).copied().unwrap_or_default()
    }

    fn fence(&self, bucket: &str) -> Arc<Fence> {
        self.fences
            .lock()
            .entry(bucket.to_owned())
            .or_insert_with(|| Fence::new(self.endpoint.clone(), bucket))
            .clone()
    }

    /// A version id does not show this: Garage gives one, and deletes the current object whichever is named.
    async fn keeps_versions(&self, bucket: &str) -> bool {
        if let Some(known) = self.keeps_versions.lock().get(bucket) {
            return *known;
        }
        let is_enabled = self.setting(bucket, "versioning").await.is_ok_and(|it| it.status == "Enabled");
        self.keeps_versions.lock().insert(bucket.to_owned(), is_enabled);
        is_enabled
    }

    /// The markers go last, so that an interrupted promotion can be repeated.
    async fn promote(&self, source: &str, buckets: &[String]) -> Result<()> {
        let closed = format!("{PROMOTING}{source}");
        for bucket in buckets {
            self.fence(bucket).write(closed.clone()).await?;
        }
        tokio::time::sleep(LEASE + LANDING).await;
        if let Some((bucket, _)) = self.sources(buckets).await?.iter().find(|(_, marker)| **marker != closed)
        {
            return Err(Kind::Conflict.because(format!(
                "a mirror has taken bucket {bucket} over during its promotion: stop it, and promote again"
            )));
        }
        let prefix = note_key("");
        for bucket in buckets {
            let notes: Vec<_> =
                list::list(&self.endpoint, (bucket, &prefix), false, 1000).try_collect().await?;
            for (key, _) in notes.iter().filter(|(key, _)| is_reserved(key)) {
                self.endpoint.call(Method::Delete, (bucket, key)).send().await?;
            }
        }
        for bucket in buckets {
            self.endpoint.call(Method::Delete, (bucket, STATE_KEY)).send().await?;
        }
        Ok(())
    }

    async fn setting(&self, bucket: &str, name: &'static str) -> Result<Answer> {
        let document = self.endpoint.call(Method::Get, (bucket, "")).query(name, "").document().await;
        document
            .and_then(|xml| xml.map_or_else(|| Ok(Answer::default()), |xml| parse(&xml)))
            .map_err(|error| error.about(format_args!("cannot read the {name} setting of bucket {bucket}")))
    }

    async fn has_lock(&self, bucket: &str) -> Result<bool> {
        Ok(self.setting(bucket, "object-lock").await?.object_lock_enabled == "Enabled")
    }

    /// Learns once whether a target lacks tags. Garage accepts an object with some, and drops them.
    async fn probe_tags(&self, bucket: &str) -> Result<()> {
        let probe = || async {
            let call = self.endpoint.call(Method::Get, (bucket, STATE_KEY)).query("tagging", "");
            if call.attempt().await?.is_err_and(|refusal| refusal.may_lack_feature()) {
                self.on_lacking(Feature::Tags);
            }
            Ok(())
        };
        self.tags_probed.get_or_try_init(probe).await.copied()
    }

    /// Marks a version as readable if it was restored from its archive.
    async fn thawed(&self, name: Name<'_>, item: Item) -> Result<Item> {
        if !item.is_archived {
            return Ok(item);
        }
        let head = Reader::new(self, name, item.clone()).call(Method::Head).send().await?;
        Ok(Item {
            is_archived: !header(&head, "x-amz-restore").contains("ongoing-request=\"false\""),
            ..item
        })
    }

    async fn listed_buckets(&self) -> Result<Vec<Answer>> {
        let answer: Answer = self.endpoint.call(Method::Get, ("", "")).parsed().await?;
        Ok(answer.buckets.into_iter().flat_map(|all| all.bucket).collect())
    }

    /// Without the heads. A missing bucket is empty.
    fn keys<'a>(&'a self, bucket: &'a str, page_size: u32) -> Listing<'a> {
        let listing = async move {
            let has_versions =
                !self.is_target && !self.setting(bucket, "versioning").await?.status.is_empty();
            let has_lock = has_versions && self.has_lock(bucket).await?;
            self.histories.lock().insert(bucket.to_owned(), History { has_versions, has_lock });
            Ok(list::list(&self.endpoint, (bucket, ""), has_versions, page_size))
        };
        listing.try_flatten_stream().try_filter(|(key, _)| ready(!is_reserved(key))).boxed()
    }

    async fn head(&self, name: Name<'_>) -> Result<Option<Item>> {
        let Some(answer) = if_there(self.endpoint.call(Method::Head, name).send().await)? else {
            return Ok(None);
        };
        let mut item = Item {
            id: Some(VersionId::Null),
            size: header(&answer, "content-length").parse().unwrap_or(0),
            lacks_tags: !header(&answer, UNTAGGED_HEADER).is_empty(),
            ..Item::default()
        };
        let headers = &mut item.head.headers;
        headers.insert(ORIGIN.to_owned(), fingerprint_in(header(&answer, ORIGIN_HEADER), name.1).to_owned());
        Attribute::ETAG.set(headers, Some(header(&answer, "etag")));
        lock_in(&answer)?.set(headers);
        Ok(Some(item))
    }

    async fn compared(&self, name: Name<'_>, item: Item) -> Result<Item> {
        if self.compares_tags && !item.is_marker() && !item.is_archived {
            Reader::new(self, name, item).described().await
        } else {
            Ok(item)
        }
    }
}

#[async_trait::async_trait]
impl Store for S3 {
    fn is_cluster(&self) -> bool {
        false
    }

    async fn survey(&self, _: ExportSettingsRequest) -> Result<ExportedSettings> {
        Ok(ExportedSettings { cluster_id: self.endpoint.home.url.clone(), ..Default::default() })
    }

    async fn buckets(&self) -> Result<Vec<String>> {
        Ok(self.listed_buckets().await?.into_iter().map(|bucket| bucket.name).collect())
    }

    async fn lacks_bucket(&self, bucket: &str) -> Result<bool> {
        let call = self.endpoint.call(Method::Get, (bucket, "")).query("list-type", 2).query("max-keys", 1);
        match call.attempt().await? {
            Err(refusal) if refusal.kind() == Kind::Unavailable => Err(refusal.into()),
            answer => Ok(answer.is_err_and(|refusal| refusal.lacks_bucket())),
        }
    }

    async fn created(&self, bucket: &str) -> Result<Option<String>> {
        match self.listed_buckets().await {
            Ok(all) => Ok(all.into_iter().find(|own| own.name == bucket).map(|own| own.creation_date)),
            Err(error) if error.kind == Kind::Unavailable => Err(error),
            Err(_) => Ok(None),
        }
    }

    async fn read_note(&self, (bucket, kind): Name<'_>) -> Result<Option<Note>> {
        let answer =
            if_there(self.endpoint.call(Method::Get, (bucket, &note_key(kind))).urgent().send().await)?;
        Ok(answer.map(|answer| Note {
            etag: Some(header(&answer, "etag").to_owned()),
            body: answer.into_body(),
            ..Note::default()
        }))
    }

    async fn write_note(&self, (bucket, kind): Name<'_>, note: Note) -> Result<()> {
        let key = note_key(kind);
        let call = |method| self.endpoint.call(method, (bucket, &key)).urgent();
        let expected = match (&note.etag, note.condition) {
            (Some(etag), _) => Expected::Etag(etag),
            (None, Condition::IfAbsent) => Expected::Nothing,
            (None, _) => Expected::Anything,
        };
        let commit = Commit { store: self, name: (bucket, &key), expected };
        let answer = commit.send(call(Method::Put).body(note.body)).await?;
        let version = header(&answer, "x-amz-version-id");
        let replaced = self.note_versions.lock().insert([bucket.to_owned(), key.clone()], version.to_owned());
        // A bucket with versions would keep every mark. A lock or a missing right may still keep them, which costs only space.
        if let Some(replaced) = replaced.filter(|id| !["", "null", version].contains(&id.as_str()))
            && self.keeps_versions(bucket).await
        {
            drop(call(Method::Delete).query("versionId", replaced).send().await);
        }
        Ok(())
    }

    async fn remove_note(&self, (bucket, kind): Name<'_>) -> Result<()> {
        self.endpoint.call(Method::Delete, (bucket, &note_key(kind))).send().await.map(drop)
    }

    async fn sources(&self, buckets: &[String]) -> Result<BTreeMap<String, String>> {
        let mut sources = BTreeMap::new();
        for bucket in buckets {
            sources.extend(self.fence(bucket).read().await?.map(|source| (bucket.clone(), source)));
        }
        Ok(sources)
    }

    async fn import(&self, request: ImportSettingsRequest) -> Result<ImportedSettings> {
        let change = request.mirror.unwrap_or_default();
        let done = ImportedSettings::default();
        if request.dry_run {
            return Ok(done);
        }
        if change.promote {
            return self.promote(&change.source, &change.buckets).await.map(|()| done);
        }
        let is_taken_over = self.sources(&change.buckets).await?.values().any(|id| *id != change.source);
        for bucket in &change.buckets {
            self.fence(bucket).write(change.source.clone()).await?;
        }
        if is_taken_over {
            tokio::time::sleep(LEASE + LANDING).await;
        }
        Ok(done)
    }

    async fn config_of(&self, bucket: &str) -> Result<&'static str> {
        // It errors if the access key may not list the bucket.
        self.is_empty(bucket).await.map_err(|error| error.about(bucket))?;
        Ok(match &*self.setting(bucket, "versioning").await?.status {
            "" => "",
            _ if self.has_lock(bucket).await? => "[lock]",
            "Suspended" => "versioning = 'suspended'",
            _ => "versioning = true",
        })
    }

    async fn settings_of(&self, bucket: &str) -> Result<Option<SourceSettings>> {
        let is_like_minio =
            *self.is_like_minio.get_or_try_init(|| admin::is_like_minio(&self.endpoint)).await?;
        let mut settings = SettingsReader::new(&self.endpoint, bucket, is_like_minio).read().await?;
        if !settings.unread.is_empty() && self.lacks_bucket(bucket).await? {
            settings = SourceSettings::default();
        }
        settings.may_hide_keys = is_like_minio;
        if is_like_minio {
            settings.bucket.attributes.insert(DROPS_SLASH.to_owned(), String::new());
        }
        Ok(Some(settings))
    }

    /// It asks for Object Lock if `config` has that, and does without at a store that lacks it.
    async fn create(&self, bucket: &str, config: &str) -> Result<()> {
        if if_there(self.endpoint.call(Method::Head, (bucket, "")).send().await)?.is_some() {
            return Ok(());
        }
        let region = &self.endpoint.home.region;
        let place = format!(
            "<CreateBucketConfiguration><LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"
        );
        let call = self.endpoint.call(Method::Put, (bucket, ""));
        let call = call.body(if region == DEFAULT_REGION { String::new() } else { place });
        if parse_bucket_config(config).is_ok_and(|it| it.undo.has_lock) && !self.skips.contains(&Skip::Locks)
        {
            match call.clone().header("x-amz-bucket-object-lock-enabled", "true".to_owned()).attempt().await?
            {
                Err(refusal) if refusal.may_lack_feature() => {}
                answer => return Ok(answer.map(drop)?),
            }
        }
        call.send().await.map(drop)
    }

    fn check_key(&self, key: &str) -> Result<()> {
        not_reserved(("", key))?;
        if key.starts_with('/') && self.endpoint.is_minio() {
            return Err(
                Kind::Invalid.because("MinIO would store it under another key, without its leading slash")
            );
        }
        ObjectKey::new(key).map(drop).map_err(|error| Kind::Invalid.because(error))
    }

    async fn is_empty(&self, bucket: &str) -> Result<bool> {
        Ok(self.keys(bucket, 2).try_next().await?.is_none())
    }

    fn list<'a>(&'a self, bucket: &'a str) -> Listing<'a> {
        let heads = self.keys(bucket, 1000).map(move |listed| async move {
            let (key, listed) = listed?;
            let name = (bucket, &*key);
            // Only a HEAD tells which object a target has.
            let (described, fallback) = if self.is_target {
                (self.head(name).await.map(Option::unwrap_or_default), Item::default())
            } else {
                (self.compared(name, listed.clone()).await, listed)
            };
            match described {
                Ok(item) => Ok((key, item)),
                Err(error) if error.kind == Kind::Unavailable => Err(error),
                // The key is read again, and its error is its own.
                Err(_) => Ok((key, Item { is_in_doubt: true, ..fallback })),
            }
        });
        // Unlike `try_buffered`, it yields the keys of a page before the error of the next.
        heads.buffered(HEADS_MAX).boxed()
    }

    async fn versions(&self, name @ (bucket, key): Name<'_>) -> Result<Vec<Item>> {
        if self.is_target {
            return Ok(Vec::from_iter(self.head(name).await?));
        }
        let has_versions = self.history_of(bucket).has_versions;
        let (mut listed, mut versions) =
            (list::list(&self.endpoint, name, has_versions, if has_versions { 100 } else { 2 }), Vec::new());
        while let Some((_, item)) = listed.try_next().await?.filter(|(listed, _)| listed == key) {
            versions.push(self.compared(name, self.thawed(name, item).await?).await?);
        }
        if versions.is_empty()
            && let Some(item) = hidden::find(&self.endpoint, name, has_versions).await?
        {
            versions.push(self.compared(name, item).await?);
        }
        versions.reverse();
        Ok(versions)
    }

    async fn read<'a>(&'a self, name: Name<'a>, item: &Item) -> Result<(Item, Body<'a>)> {
        Reader::new(self, name, item.clone()).read().await
    }

    async fn write(
        &self,
        name: Name<'_>,
        mut item: Item,
        body: Body<'_>,
        place: Place<'_>,
        _: Stamp,
    ) -> Result<Item> {
        let lock =
            if self.skips.contains(&Skip::Locks) { Lock::default() } else { item.lock_in_force(unix_ms()) };
        lock.set(&mut item.head.headers);
        if !item.attribute(Attribute::TAGS).is_empty() {
            self.probe_tags(name.0).await?;
        }
        let commit =
            Commit { store: self, name: not_reserved(name)?, expected: Expected::of(place.versions.last()) };
        match write::write(commit, &item, body).await {
            // An attempt whose answer was lost makes the next one fail.
            Err(error) if error.kind == Kind::Changed => {
                let origin = self.head(name).await?.and_then(|mut copy| copy.head.headers.remove(ORIGIN));
                if origin == Some(item.fingerprint()) { Ok(item) } else { Err(error) }
            }
            written => written.map(|lacks_tags| Item { lacks_tags, ..item }),
        }
    }

    /// Only the lock can differ: tags are part of the fingerprint.
    async fn edit(&self, name: Name<'_>, copy: &Item, like: &Item, _: Stamp) -> Result<()> {
        write::edit_lock(Commit { store: self, name, expected: Expected::Anything }, copy, like).await
    }

    async fn remove(&self, name: Name<'_>, copy: &Item, _: Stamp) -> Result<()> {
        let commit = Commit { store: self, name: not_reserved(name)?, expected: Expected::of(Some(copy)) };
        match commit.send(self.endpoint.call(Method::Delete, name)).await {
            Err(error) if error.kind == Kind::Changed && self.head(name).await?.is_none() => Ok(()),
            removed => removed.map(drop),
        }
    }
}

fn not_reserved(name: Name<'_>) -> Result<Name<'_>> {
    if is_reserved(name.1) {
        Err(Kind::Invalid.because("the mirror keeps its state under this key"))
    } else {
        Ok(name)
    }
}

/// Empty for another writer's object. CopyObject keeps the header, so that also names its key, except from version 0.3.0.
fn fingerprint_in<'a>(origin: &'a str, key: &str) -> &'a str {
    match origin.split_once('.') {
        Some((fingerprint, hash)) if hash == key_hash(key) => fingerprint,
        Some(_) => "",
        None => origin,
    }
}

fn key_hash(key: &str) -> String {
    blake3::hash(key.as_bytes()).to_hex()[..8].to_owned()
}

fn note_key(kind: &str) -> String {
    format!("{STATE_KEY}.{kind}")
}

fn is_reserved(key: &str) -> bool {
    key.strip_prefix(STATE_KEY)
        .is_some_and(|rest| rest.is_empty() || rest.strip_prefix('.').is_some_and(crate::ledger::is_kind))
}

//! Any S3 store as either side of a mirror. As a target it holds current objects, each with its original's fingerprint.

mod commit;
mod fence;
mod http;
mod list;
mod read;
mod write;

use std::collections::{BTreeMap, BTreeSet};
use std::future::ready;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryFutureExt as _, TryStreamExt as _};
use holdfast::{Condition, ImportedSettings, Trust};
use holdfast_core::attribute::Attribute;
use holdfast_core::versions::VersionId;
use holdfast_proto::v1::{ExportSettingsRequest, ExportedSettings, ImportSettingsRequest};
use parking_lot::Mutex;
use rusty_s3::Method;
use serde::Deserialize;

use self::commit::{Commit, Expected};
use self::fence::{Fence, LANDING, LEASE};
use self::http::{Endpoint, header, if_supported, if_there};
use self::read::Reader;
use crate::error::{Kind, Result};
use crate::item::{Item, ORIGIN};
use crate::store::{Body, Listing, Name, Note, PROMOTING, Place, Store};

const ORIGIN_HEADER: &str = "x-amz-meta-holdfast-source";
/// In a standby bucket, this object names the source. The notes have this key, a dot and their kind.
const STATE_KEY: &str = ".holdfast-mirror";
const DEFAULT_REGION: &str = "us-east-1";
const HEADS_MAX: usize = 32;

pub struct S3 {
    endpoint: Arc<Endpoint>,
    pub is_target: bool,
    /// Listings lack tags and locks, so this takes a request for each version.
    pub compares_tags: bool,
    /// By bucket, as of its last listing.
    has_versions: Mutex<BTreeMap<String, bool>>,
    /// By bucket, whether a target has versioning.
    keeps_versions: Mutex<BTreeMap<String, bool>>,
    /// By bucket.
    fences: Mutex<BTreeMap<String, Arc<Fence>>>,
    /// The conditions that the store refuses, by method and header.
    unsupported: Mutex<BTreeSet<(&'static str, &'static str)>>,
    /// The id of the version that this run has last written of each note, by bucket and key.
    note_versions: Mutex<BTreeMap<[String; 2], String>>,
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
    /// `token` is `ID:SECRET[:SESSION]`.
    pub fn new(url: &str, region: Option<String>, token: &str, trust: Trust) -> Result<Self> {
        let endpoint = Endpoint::new(url, region.unwrap_or(DEFAULT_REGION.to_owned()), token, trust)?;
        Ok(Self {
            fences: Mutex::default(),
            keeps_versions: Mutex::default(),
            endpoint,
            is_target: false,
            compares_tags: false,
            has_versions: Mutex::default(),
            unsupported: Mutex::default(),
            note_versions: Mutex::default(),
        })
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
        if_supported(self.endpoint.call(Method::Get, (bucket, "")).query(name, "").parsed().await)
            .map_err(|error| error.about(format_args!("cannot read the {name} setting of bucket {bucket}")))
    }

    async fn listed_buckets(&self) -> Result<Vec<Answer>> {
        let answer: Answer = self.endpoint.call(Method::Get, ("", "")).parsed().await?;
        Ok(answer.buckets.into_iter().flat_map(|all| all.bucket).collect())
    }

    /// Without the heads. A target's missing bucket is empty.
    fn keys<'a>(&'a self, bucket: &'a str, page_size: u32) -> Listing<'a> {
        let listing = async move {
            let has_versions =
                !self.is_target && !self.setting(bucket, "versioning").await?.status.is_empty();
            self.has_versions.lock().insert(bucket.to_owned(), has_versions);
            Ok(list::list(&self.endpoint, (bucket, ""), has_versions, page_size))
        };
        let is_wanted = |next: &Result<(String, Item)>| match next {
            Ok((key, _)) => !is_reserved(key),
            Err(error) => !self.is_target || error.kind != Kind::Changed,
        };
        listing.try_flatten_stream().filter(move |next| ready(is_wanted(next))).boxed()
    }

    async fn head(&self, name: Name<'_>) -> Result<Option<Item>> {
        Ok(if_there(self.endpoint.call(Method::Head, name).send().await)?.map(|answer| {
            let size = header(&answer, "content-length").parse().unwrap_or(0);
            let mut item = Item { id: Some(VersionId::Null), size, ..Item::default() };
            item.head
                .headers
                .insert(ORIGIN.to_owned(), fingerprint_in(header(&answer, ORIGIN_HEADER), name.1).to_owned());
            Attribute::ETAG.set(&mut item.head.headers, Some(header(&answer, "etag")));
            item
        }))
    }

    async fn compared(&self, name: Name<'_>, item: Item) -> Result<Item> {
        if self.compares_tags && !item.is_marker() {
            Reader { endpoint: &self.endpoint, name, item }.described().await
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
        Ok(ExportedSettings { cluster_id: self.endpoint.url.clone(), ..Default::default() })
    }

    async fn buckets(&self) -> Result<Vec<String>> {
        Ok(self.listed_buckets().await?.into_iter().map(|bucket| bucket.name).collect())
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
        let mut done = ImportedSettings::default();
        if request.dry_run {
            return Ok(done);
        }
        if change.promote {
            return self.promote(&change.source, &change.buckets).await.map(|()| done);
        }
        let is_taken_over = self.sources(&change.buckets).await?.values().any(|id| *id != change.source);
        for bucket in &change.buckets {
            self.fence(bucket).write(change.source.clone()).await?;
            if let Err(error) =
                self.endpoint.call(Method::Get, (bucket, STATE_KEY)).query("tagging", "").send().await
            {
                done.warnings.push(error.about(format_args!("bucket {bucket} may drop tags")).message);
            }
        }
        if is_taken_over {
            tokio::time::sleep(LEASE + LANDING).await;
        }
        Ok(done)
    }

    async fn config_of(&self, bucket: &str) -> Result<&'static str> {
        // It errors if there is no such bucket.
        self.is_empty(bucket).await.map_err(|error| error.about(bucket))?;
        Ok(match self.setting(bucket, "versioning").await?.status.is_empty() {
            true => "",
            false if self.setting(bucket, "object-lock").await?.object_lock_enabled == "Enabled" => "[lock]",
            false => "versioning = true",
        })
    }

    async fn create(&self, bucket: &str, _: &str) -> Result<()> {
        if if_there(self.endpoint.call(Method::Head, (bucket, "")).send().await)?.is_none() {
            let region = &self.endpoint.region;
            let place = format!(
                "<CreateBucketConfiguration><LocationConstraint>{region}</LocationConstraint></CreateBucketConfiguration>"
            );
            self.endpoint
                .call(Method::Put, (bucket, ""))
                .body(if region == DEFAULT_REGION { String::new() } else { place })
                .send()
                .await?;
        }
        Ok(())
    }

    async fn is_empty(&self, bucket: &str) -> Result<bool> {
        Ok(self.keys(bucket, 2).try_next().await?.is_none())
    }

    fn list<'a>(&'a self, bucket: &'a str) -> Listing<'a> {
        let heads = self.keys(bucket, 1000).map_ok(move |(key, item)| async move {
            let name = (bucket, &*key);
            let item = if self.is_target {
                self.head(name).await.map(Option::unwrap_or_default)
            } else {
                self.compared(name, item).await
            };
            match item {
                Err(error) if error.kind == Kind::Unavailable => Err(error),
                // A blank differs from everything, so the key is read again, and its error is its own.
                item => Ok((key, item.unwrap_or_default())),
            }
        });
        heads.try_buffered(HEADS_MAX).boxed()
    }

    async fn versions(&self, name @ (bucket, key): Name<'_>) -> Result<Vec<Item>> {
        if self.is_target {
            return Ok(Vec::from_iter(self.head(name).await?));
        }
        let has_versions = self.has_versions.lock().get(bucket) == Some(&true);
        let (mut listed, mut versions) =
            (list::list(&self.endpoint, name, has_versions, if has_versions { 100 } else { 2 }), Vec::new());
        while let Some((_, item)) = listed.try_next().await?.filter(|(listed, _)| listed == key) {
            versions.push(self.compared(name, item).await?);
        }
        if versions.is_empty() && self.head(name).await?.is_some() {
            return Err(Kind::Changed.because("it exists, but is not listed"));
        }
        versions.reverse();
        Ok(versions)
    }

    async fn read<'a>(&'a self, name: Name<'a>, item: &Item) -> Result<(Item, Body<'a>)> {
        Reader { endpoint: &self.endpoint, name, item: item.clone() }.read().await
    }

    async fn write(&self, name: Name<'_>, item: Item, body: Body<'_>, place: Place<'_>) -> Result<Item> {
        let commit =
            Commit { store: self, name: not_reserved(name)?, expected: Expected::of(place.versions.last()) };
        match write::write(commit, &item, body).await {
            // An attempt whose answer was lost makes the next one fail.
            Err(error) if error.kind == Kind::Changed => {
                let origin = self.head(name).await?.and_then(|mut copy| copy.head.headers.remove(ORIGIN));
                if origin == Some(item.fingerprint()) { Ok(item) } else { Err(error) }
            }
            written => written.map(|()| item),
        }
    }

    async fn edit(&self, _: Name<'_>, _: &Item, _: &Item) -> Result<()> {
        unreachable!("a copy in S3 is never described, so it is the same or is replaced")
    }

    async fn remove(&self, name: Name<'_>, copy: &Item) -> Result<()> {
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

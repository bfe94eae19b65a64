//! A Holdfast cluster as either side of a mirror.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast::{
    Client, DeleteOptions, GetOptions, ImportedSettings, MirrorCalls, Purge, PutOptions, VersionOptions,
};
use holdfast_core::attribute::Attribute;
use holdfast_core::condition::Condition;
use holdfast_core::ids::SYSTEM_BUCKET;
use holdfast_core::mirror::{Revision, Trace};
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_core::system_table::SystemTable;
use holdfast_core::versions::Lock;
use holdfast_proto::convert::condition_to_wire;
use holdfast_proto::v1::{self, ExportedSettings};
use node_settings::bucket_config::parse_bucket_config;

use crate::error::{Error, Kind, Result};
use crate::held::copy_id;
use crate::item::Item;
use crate::readable::{Suspects, is_readable};
use crate::sharing::ROW;
use crate::store::{Body, Changes, Listing, Name, Note, Place, Stamp, Store};
use crate::writer::write_version;

pub struct Cluster {
    client: Client,
    calls: MirrorCalls,
    /// For the mirror's own records.
    notes: Client,
    has_rows: bool,
}

impl Cluster {
    /// With `has_rows`, grants and links belong to their bucket. They name it, so it must keep its name.
    pub fn new(client: Client, has_rows: bool) -> Self {
        Self { calls: MirrorCalls::new(&client), notes: client.clone(), client, has_rows }
    }

    /// Reads and writes the mirror's records through another client, where a heartbeat does not queue behind an upload.
    #[must_use]
    pub fn with_notes_through(self, client: &Client) -> Self {
        Self { notes: MirrorCalls::for_records(client), ..self }
    }

    fn writer(&self, stamp: Stamp) -> Client {
        stamp.map_or_else(|| self.client.clone(), |epoch| MirrorCalls::with_epoch(&self.client, epoch))
    }

    fn stored<'a>(&self, name: Name<'a>) -> Name<'a> {
        name.1.strip_prefix(ROW).filter(|_| self.has_rows).map_or(name, |row| (SYSTEM_BUCKET, row))
    }

    /// The listings that make up a bucket, each with the start of its presented keys.
    fn scopes(&self, bucket: &str) -> Vec<(&'static str, v1::ListRequest)> {
        let scope = |bucket: &str, prefix| v1::ListRequest {
            bucket: bucket.to_owned(),
            prefix,
            ..Default::default()
        };
        let tables = SystemTable::SHARING.into_iter().filter(|_| self.has_rows);
        tables
            .map(|table| (ROW, scope(SYSTEM_BUCKET, table.key(&format!("{bucket}:")))))
            .chain([("", scope(bucket, String::new()))])
            .collect()
    }

    /// Makes a change that is conditional on `copy`. The request may arrive after a later pass has given its id to another version.
    async fn change_copy<T, F: Future<Output = Result<T, holdfast::Error>>>(
        &self,
        name: Name<'_>,
        copy: &Item,
        change: impl Fn(Condition) -> F,
    ) -> Result<()> {
        let changed = match change(unchanged(copy)).await.map_err(Error::from) {
            Err(error @ Error { kind: Kind::Changed, .. }) => error,
            result => return result.map(drop),
        };
        // An edit of the current version, and the removal of the one above it, give it a new native version.
        let versions = self.versions(name).await?;
        let same = versions.last().filter(|top| copy_id(top) == copy_id(copy)).ok_or(changed)?;
        Ok(change(unchanged(same)).await.map(drop)?)
    }
}

#[async_trait::async_trait]
impl Store for Cluster {
    fn is_cluster(&self) -> bool {
        true
    }

    async fn survey(&self, request: v1::ExportSettingsRequest) -> Result<ExportedSettings> {
        let survey = self.calls.export(request).await.map_err(|error| match Error::from(error) {
            Error { kind, message } if message.contains("h2 protocol error") => {
                kind.because(message + ". An S3 store's URL begins with s3+")
            }
            error => error,
        })?;
        if survey.cluster_id.is_empty() {
            return Err(Kind::Invalid.because("a mirror needs feature level 4: upgrade every node first"));
        }
        Ok(survey)
    }

    async fn buckets(&self) -> Result<Vec<String>> {
        Ok(self.client.buckets().await?.into_iter().map(|bucket| bucket.name).collect())
    }

    async fn sources(&self, _: &[String]) -> Result<BTreeMap<String, String>> {
        Ok(self.survey(Default::default()).await?.mirrors)
    }

    async fn import(&self, request: v1::ImportSettingsRequest) -> Result<ImportedSettings> {
        Ok(self.calls.import_settings(request).await?)
    }

    async fn read_note(&self, name: Name<'_>) -> Result<Option<Note>> {
        let row = match self.notes.get(SYSTEM_BUCKET, &note_key(name), GetOptions::default()).await {
            Err(error) if error.is_not_found() => return Ok(None),
            row => row?,
        };
        Ok(Some(Note {
            body: row.body,
            metadata: row.info.metadata,
            condition: Condition::IfVersion(row.info.version),
            etag: None,
        }))
    }

    async fn write_note(&self, name: Name<'_>, note: Note) -> Result<()> {
        let options =
            PutOptions { metadata: note.metadata, condition: note.condition, ..PutOptions::default() };
        Ok(self.notes.put(SYSTEM_BUCKET, &note_key(name), note.body, options).await.map(drop)?)
    }

    async fn remove_note(&self, name: Name<'_>) -> Result<()> {
        Ok(self.notes.delete(SYSTEM_BUCKET, &note_key(name), DeleteOptions::default()).await.map(drop)?)
    }

    async fn trace(&self, name: Name<'_>) -> Result<Option<Trace>> {
        let (bucket, key) = self.stored(name);
        let Some(wire) = self.calls.trace(bucket.to_owned(), key.to_owned()).await? else { return Ok(None) };
        let latest = match &*wire.revision {
            "" => None,
            revision => Some(Revision {
                version: revision.parse().map_err(|error| Kind::Invalid.because(error))?,
                unix_ms: wire.changed_unix_ms,
                next: wire.next_version_id.parse().map_err(|error| Kind::Invalid.because(error))?,
            }),
        };
        Ok(Some(Trace { latest, remembers_since_unix_ms: wire.remembers_since_unix_ms }))
    }

    async fn create(&self, bucket: &str, config: &str) -> Result<()> {
        if config.is_empty() {
            return Ok(());
        }
        let own = self
            .client
            .buckets()
            .await?
            .into_iter()
            .find(|own| own.name == bucket)
            .map(|own| own.config)
            .unwrap_or_default();
        let [has, needs] = [&own, config].map(|text| parse_bucket_config(text).unwrap_or_default().undo);
        match needs.check_successor(&has) {
            Ok(()) => Ok(()),
            Err(_) if own.is_empty() => Ok(self.client.configure_bucket(bucket, config).await?),
            Err(_) => Err(Kind::Invalid.because(format!(
                "bucket {bucket} would keep less than its source: add `{config}` to its settings"
            ))),
        }
    }

    async fn watch(&self, bucket: &str) -> Result<Option<Changes>> {
        let (starts, scopes): (Vec<_>, Vec<_>) = self.scopes(bucket).into_iter().unzip();
        let messages = self
            .calls
            .watch(v1::WatchRequest { unlisted: (0..scopes.len() as u32).collect(), scopes })
            .await?;
        let changes = messages.map(move |message| {
            let message = message.map_err(|status| Kind::Unavailable.because(status.message()))?;
            if let Some(refusal) = message.error {
                return Err(Kind::Denied.because(refusal.message));
            }
            let start = starts.get(message.scope as usize).copied().unwrap_or_default();
            let present =
                message.present.into_iter().flat_map(|present| present.objects).map(|info| info.key);
            Ok((!message.listing)
                .then(|| present.chain(message.absent).map(|key| [start, &key].concat()).collect()))
        });
        Ok(Some(changes.boxed()))
    }

    async fn is_empty(&self, bucket: &str) -> Result<bool> {
        let request =
            v1::ListVersionsRequest { bucket: bucket.to_owned(), page_size: 1, ..Default::default() };
        Ok(self.calls.list_versions(request).try_next().await?.is_none())
    }

    fn list<'a>(&'a self, bucket: &'a str) -> Listing<'a> {
        let listings = Vec::from_iter(self.scopes(bucket).into_iter().map(|(start, scope)| {
            let versions = self.client.versions_under(&scope.bucket, &scope.prefix);
            versions
                .map_ok(move |version| ([start, &version.info.key].concat(), Item::listed(version)))
                .boxed()
        }));
        stream::iter(listings).flatten().err_into().boxed()
    }

    async fn versions(&self, name: Name<'_>) -> Result<Vec<Item>> {
        let (bucket, key) = self.stored(name);
        let versions: Vec<_> = self.client.versions(bucket, key).try_collect().await?;
        Ok(versions.into_iter().rev().map(Item::listed).collect())
    }

    async fn read<'a>(&'a self, name: Name<'a>, item: &Item) -> Result<(Item, Body<'a>)> {
        let (bucket, key) = self.stored(name);
        // The client sends many of these in one batch.
        if item.current.is_some() && item.size <= BODY_BYTES_MAX as u64 {
            match self
                .client
                .get(bucket, key, GetOptions { if_version: item.current, ..GetOptions::default() })
                .await
                .map_err(Error::from)
            {
                Err(Error { kind: Kind::Changed, .. }) => {}
                object => return Ok((item.clone(), stream::iter([Ok::<Bytes, _>(object?.body)]).boxed())),
            }
        }
        let reading = self.client.read_version(bucket, key, &item.handle, GetOptions::default()).await?;
        Ok((
            Item { id: item.id, ..Item::described(reading.info.clone()) },
            reading.into_stream().err_into().boxed(),
        ))
    }

    async fn room_bytes(&self) -> Result<u64> {
        let (_, status) = self.client.wire_status(None).await?;
        let holders = status.nodes.into_iter().filter(|node| node.reachable && node.replica_of > 0);
        let rooms = holders.filter_map(|node| match node.full {
            true => Some(0),
            false => node.report.map(|report| report.free_bytes.saturating_sub(report.reserve_bytes())),
        });
        Ok(rooms.min().unwrap_or(u64::MAX))
    }

    async fn suspects(&self) -> Result<Suspects> {
        Ok(Suspects::of(&self.client).await?)
    }

    async fn is_readable(&self, name: Name<'_>, copy: &Item) -> Result<bool> {
        Ok(is_readable(&self.client, self.stored(name), &copy.handle).await?)
    }

    async fn write(
        &self,
        name: Name<'_>,
        item: Item,
        body: Body<'_>,
        place: Place<'_>,
        stamp: Stamp,
    ) -> Result<Item> {
        write_version(&self.writer(stamp), self.stored(name), item, body, place).await
    }

    async fn edit(&self, name: Name<'_>, copy: &Item, like: &Item, stamp: Stamp) -> Result<()> {
        let (bucket, key) = self.stored(name);
        let request = v1::VersionRequest {
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            version_id: copy.handle.clone(),
            bypass_governance: like.attribute(Attribute::RETENTION) != copy.attribute(Attribute::RETENTION),
            retention: Some(Lock::of(&like.head.headers).retention.map(Into::into).unwrap_or_default()),
            legal_hold: (like.is_held() != copy.is_held()).then_some(like.is_held()),
            tags: Some(like.attribute(Attribute::TAGS).to_owned()),
            is_public: Some(like.is_public()),
            ..Default::default()
        };
        let calls = MirrorCalls::new(&self.writer(stamp));
        let edit = |condition| {
            let condition = condition_to_wire(condition);
            calls.set_lock(v1::VersionRequest { condition, ..request.clone() })
        };
        self.change_copy(name, copy, edit).await
    }

    /// The source has removed it, which took an administrator there if it was locked. Compliance retention still holds.
    async fn remove(&self, name: Name<'_>, copy: &Item, stamp: Stamp) -> Result<()> {
        if copy.is_held() {
            self.edit(name, copy, &Item::default(), stamp.clone()).await?;
        }
        let (bucket, key) = self.stored(name);
        let writer = self.writer(stamp);
        let purge = |condition| {
            let mut options = VersionOptions::default();
            options.bypass_governance = true;
            options.condition = condition;
            writer.purge(bucket, key, Purge::Version(&copy.handle), options)
        };
        self.change_copy(name, copy, purge).await
    }
}

/// Holds of the version that was listed, and of no later one with its id.
fn unchanged(copy: &Item) -> Condition {
    copy.written.filter(|_| !copy.is_lost).map_or(Condition::IfAbsent, Condition::IfVersion)
}

fn note_key((bucket, kind): Name<'_>) -> String {
    SystemTable::MIRRORS.key(&if bucket.is_empty() { kind.to_owned() } else { format!("{kind}/{bucket}") })
}

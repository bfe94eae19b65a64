//! `set_metadata` and `update`: compare-and-swap loops. Only a failed condition is retried, since it alone proves a lost race.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use holdfast_core::client::{Kind, Transfer};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error as CoreError};
use holdfast_core::head::{HasHead as _, Head};
use holdfast_core::headers::without_attributes;
use holdfast_core::ids::ObjectName;
use holdfast_core::term::Version;
use holdfast_proto::convert::condition_to_wire;
use holdfast_proto::v1;
use holdfast_proto::v1::metadata_client::MetadataClient;

use crate::ambient::random_u64;
use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::get::{GetOptions, Object};
use crate::object::ObjectInfo;
use crate::put::{self, PutOptions};

/// The first pause is about one write on a local network.
const BACKOFF_MS_MIN: u64 = 20;
const BACKOFF_MS_MAX: u64 = 1_000;
/// About 45 s of pauses.
const ATTEMPTS_MAX: u32 = 64;

/// What changes of an object's head. The default keeps all of it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
#[must_use]
pub struct MetadataChange {
    content_type: Option<String>,
    metadata: Option<BTreeMap<String, String>>,
    headers: BTreeMap<String, String>,
    if_version: Option<Version>,
}

impl MetadataChange {
    /// Sets the media type.
    pub fn content_type(self, content_type: impl Into<String>) -> Self {
        Self { content_type: Some(content_type.into()), ..self }
    }

    /// Replaces all of the user's own names and values.
    pub fn metadata(
        self,
        metadata: impl IntoIterator<Item = (impl Into<String>, impl Into<String>)>,
    ) -> Self {
        Self {
            metadata: Some(metadata.into_iter().map(|(name, value)| (name.into(), value.into())).collect()),
            ..self
        }
    }

    /// Sets one [stored header](Client::with_object_headers). An empty value removes it.
    pub fn header(mut self, name: &str, value: impl Into<String>) -> Self {
        self.headers.insert(name.to_ascii_lowercase(), value.into());
        self
    }

    /// Fails with `ConditionFailed` unless the object still has this version.
    pub fn if_version(self, version: Version) -> Self {
        Self { if_version: Some(version), ..self }
    }

    fn applied_to(&self, current: Option<&ObjectInfo>) -> Result<Head, Error> {
        let version = current.map(|info| info.version);
        if self.if_version.is_some() && self.if_version != version {
            return Err(
                CoreError::new(Code::ConditionFailed(version), "the object has another version").into()
            );
        }
        let old = current.map(Head::of).unwrap_or_default();
        let mut headers = without_attributes(old.headers);
        headers.extend(self.headers.clone());
        headers.retain(|_, value| !value.is_empty());
        let content_type = self.content_type.clone().unwrap_or(old.content_type);
        Ok(Head { content_type, metadata: self.metadata.clone().unwrap_or(old.metadata), headers })
    }
}

holdfast_core::has_head!(ObjectInfo);

impl Client {
    /// Changes an object's type, metadata or headers without uploading it again. It gets a new version, and keeps its owner.
    /// Needs the rights to read and replace.
    ///
    /// Errors: `NotFound`, `ConditionFailed`, `Invalid`, and what [`Code`] says of all calls.
    pub async fn set_metadata(
        &self,
        bucket: &str,
        key: &str,
        change: MetadataChange,
    ) -> Result<ObjectInfo, Error> {
        let (partition, mut attempts) = (ObjectName::new(bucket, key)?.partition(), 0);
        loop {
            let info = self.head(bucket, key).await?.info;
            let condition = condition_to_wire(Condition::IfVersion(info.version));
            let message = v1::PutRequest {
                bucket: bucket.to_owned(),
                key: key.to_owned(),
                condition,
                ..Default::default()
            };
            let message = message.with_head(change.applied_to(Some(&info))?);
            let call = Call {
                kind: Kind::Mutation,
                transfer: Transfer::Up(0),
                op_id: Some(self.fresh_op_id()),
                ..Call::read(Some(partition), self.timeout_or(None))
            };
            match drive(self, call, move |attempt| replace(attempt, message.clone())).await.result {
                Ok(info) => return Ok(info),
                Err(error) => self.pause_after_race(error, Some(info.version), &mut attempts).await?,
            }
        }
    }

    /// Replaces an object's body with the result of `updater`, which runs again if another writer came first. It is given
    /// `None` if there is no object, and writes nothing by returning `None`. Returns the head as it is afterwards.
    ///
    /// ```no_run
    /// # async fn example(client: holdfast::Client) -> Result<(), holdfast::Error> {
    /// let append = |current: Option<holdfast::Object>| async move {
    ///     let old = current.map(|object| object.body).unwrap_or_default();
    ///     Ok::<_, holdfast::Error>(Some([&old[..], b"one more line\n"].concat().into()))
    /// };
    /// client.update("notes", "log.txt", Default::default(), append).await?;
    /// # Ok(()) }
    /// ```
    ///
    /// Errors: the updater's, and those of [`Client::get`] and [`Client::put`].
    pub async fn update<E: From<Error>, F: Future<Output = Result<Option<Bytes>, E>>>(
        &self,
        bucket: &str,
        key: &str,
        change: MetadataChange,
        mut updater: impl FnMut(Option<Object>) -> F,
    ) -> Result<Option<ObjectInfo>, E> {
        let mut attempts = 0;
        loop {
            let current = match self.get(bucket, key, GetOptions::default()).await {
                Err(error) if error.is_not_found() => None,
                current => Some(current?),
            };
            let info = current.as_ref().map(|object| object.info.clone());
            let Head { content_type, metadata, headers } = change.applied_to(info.as_ref())?;
            let Some(body) = updater(current).await? else { return Ok(info) };
            let version = info.map(|info| info.version);
            let condition = version.map_or(Condition::IfAbsent, Condition::IfVersion);
            let options = PutOptions { content_type, metadata, condition, ..PutOptions::default() };
            match self.with_object_headers(headers).put(bucket, key, body, options).await {
                Ok(info) => return Ok(Some(info)),
                Err(error) => self.pause_after_race(error, version, &mut attempts).await?,
            }
        }
    }

    /// Returns the error unless another writer has replaced the version that was `read`.
    async fn pause_after_race(
        &self,
        error: Error,
        read: Option<Version>,
        attempts: &mut u32,
    ) -> Result<(), Error> {
        let has_lost =
            error.is_not_found() || matches!(error.code(), Code::ConditionFailed(now) if *now != read);
        *attempts += 1;
        if !has_lost || *attempts == ATTEMPTS_MAX {
            return Err(error);
        }
        let ms = BACKOFF_MS_MAX.min(BACKOFF_MS_MIN << (*attempts - 1).min(8));
        tokio::time::sleep(Duration::from_millis(ms / 2 + random_u64(self.ambient()) % (ms / 2))).await;
        Ok(())
    }
}

async fn replace(attempt: Attempt, message: v1::PutRequest) -> Attempted<ObjectInfo> {
    let op_id = Bytes::copy_from_slice(&attempt.op_id.to_bytes());
    let request = attempt.request(v1::PutRequest { op_id, retry: attempt.retry, ..message });
    put::written(MetadataClient::new(attempt.node.channel).replace(request).await)
}

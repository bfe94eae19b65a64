//! Copying and renaming objects. Their bytes go from node to node.

use std::time::Duration;

use bytes::Bytes;
use holdfast_core::client::{Kind, Transfer};
use holdfast_core::condition::Condition;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{ObjectName, OpId};
use holdfast_core::term::Version;
use holdfast_proto::convert::condition_to_wire;
use holdfast_proto::v1;
use tokio::time::timeout;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::object::ObjectInfo;
use crate::put;

/// Nodes copy at least so fast.
const COPIED_BYTES_PER_MS: u64 = 8 << 10;
/// No node works longer on one request; the next one goes on with the copy.
const REQUEST_MS_MAX: u64 = 60_000;

/// How an object is copied or renamed.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct CopyOptions {
    /// What must hold of the new key.
    pub condition: Condition,
    /// The version that the old key must have; `None`: any.
    pub from_version: Option<Version>,
    /// How long it may take; `None`: the client's usual. Large objects get what they need beyond it.
    pub timeout: Option<Duration>,
    /// As in [`PutOptions::op_id`](crate::PutOptions::op_id).
    pub op_id: Option<OpId>,
}

#[derive(Clone, Copy)]
enum Verb {
    Copy,
    Rename,
}

impl Client {
    /// Writes what the key `from` holds to the key `to` of the same bucket, with its metadata, headers and content type.
    ///
    /// Errors: `NotFound`, `ConditionFailed` (of either key), `Invalid`, and what [`Code`](crate::Code) says of all calls.
    pub async fn copy(
        &self,
        bucket: &str,
        from: &str,
        to: &str,
        options: CopyOptions,
    ) -> Result<ObjectInfo, Error> {
        self.copy_between((bucket, from), (bucket, to), options).await
    }

    /// As [`Self::copy`], from one bucket and key to another. Two buckets need feature level 3.
    pub async fn copy_between(
        &self,
        from: (&str, &str),
        to: (&str, &str),
        options: CopyOptions,
    ) -> Result<ObjectInfo, Error> {
        // For how long it may take. Whether there is anything to copy is the copy's own to say.
        let head = timeout(self.timeout_or(options.timeout).time, self.head(from.0, from.1)).await;
        let size = head.ok().and_then(Result::ok).map_or(0, |head| head.info.size);
        self.copy_sized(Verb::Copy, from, to, options, size).await
    }

    async fn copy_sized(
        &self,
        verb: Verb,
        (from_bucket, from): (&str, &str),
        (bucket, to): (&str, &str),
        options: CopyOptions,
        size: u64,
    ) -> Result<ObjectInfo, Error> {
        let name = ObjectName::new(bucket, to)?;
        let is_foreign = from_bucket != bucket;
        if is_foreign && self.state().router.feature_level() < Some(FeatureLevel::USAGE) {
            let level = Box::pin(self.learn_topology(self.timeout_or(options.timeout))).await;
            level
                .and_then(|level| Ok(level.check_copy_between_buckets()?))
                .map_err(|error| put::unsent(error, options.op_id))?;
        }
        let work_ms = size / COPIED_BYTES_PER_MS;
        let call = Call {
            kind: Kind::Mutation,
            partition: Some(name.partition()),
            chunk: None,
            transfer: Transfer::Up(0),
            work_ms: work_ms.min(REQUEST_MS_MAX),
            timeout: self.timeout_or(options.timeout).max(Duration::from_millis(4 * work_ms)),
            op_id: Some(options.op_id.unwrap_or_else(|| self.fresh_op_id())),
            doubtful: options.op_id.is_some(),
            pinned: options.op_id.is_some(),
        };
        let message = v1::CopyRequest {
            bucket: bucket.to_owned(),
            key: to.to_owned(),
            condition: condition_to_wire(options.condition),
            from_key: if is_foreign { String::new() } else { from.to_owned() },
            from: is_foreign
                .then(|| v1::HeadRequest { bucket: from_bucket.to_owned(), key: from.to_owned() }),
            from_version: options.from_version.map(|version| version.to_text()).unwrap_or_default(),
            ..v1::CopyRequest::default()
        };
        drive(self, call, move |attempt| send(verb, attempt, message.clone())).await.result
    }

    /// Gives an object another key: a node copies it, and deletes what was copied. In between both keys are there, at no
    /// time neither. What somebody else writes to the old key meanwhile stays.
    ///
    /// Errors: those of [`Self::copy`]. After `OutcomeUnknown` both keys may be there, and [`Self::outcome`] speaks of
    /// the copy alone. To repeat it under its op id, [`CopyOptions::from_version`] must say what is to be deleted.
    pub async fn rename(
        &self,
        bucket: &str,
        from: &str,
        to: &str,
        options: CopyOptions,
    ) -> Result<ObjectInfo, Error> {
        self.rename_between((bucket, from), (bucket, to), options).await
    }

    /// As [`Self::rename`], from one bucket and key to another. Two buckets need feature level 3.
    pub async fn rename_between(
        &self,
        from: (&str, &str),
        to: (&str, &str),
        options: CopyOptions,
    ) -> Result<ObjectInfo, Error> {
        if options.op_id.is_some() && options.from_version.is_none() {
            // The copy that took effect may be of an older version than the old key has now.
            let message = "retrying a rename with an op id needs the source version: set from_version";
            return Err(Error::invalid(message.to_owned()));
        }
        let head = self.head(from.0, from.1).await;
        let (version, size) = match (options.from_version, head) {
            (Some(version), head) => (version, head.map_or(0, |head| head.info.size)),
            (None, head) => head.map(|head| (head.info.version, head.info.size))?,
        };
        let options = CopyOptions { from_version: Some(version), ..options };
        self.copy_sized(Verb::Rename, from, to, options, size).await
    }
}

async fn send(verb: Verb, mut attempt: Attempt, mut message: v1::CopyRequest) -> Attempted<ObjectInfo> {
    message.op_id = Bytes::copy_from_slice(&attempt.op_id.to_bytes());
    message.retry = attempt.retry;
    let request = attempt.request(message);
    put::written(match verb {
        Verb::Copy => attempt.node.objects.copy(request).await,
        Verb::Rename => attempt.node.objects.rename(request).await,
    })
}

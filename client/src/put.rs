//! Writing an object.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::stream;
use holdfast_core::client::{Answer, Kind, SMALL_BODY_BYTES, Transfer};
use holdfast_core::condition::Condition;
use holdfast_core::ids::{ObjectName, OpId, UploadId};
use holdfast_core::record::BODY_BYTES_MAX;
use holdfast_proto::convert::condition_to_wire;
use holdfast_proto::v1;
use tonic::{Response, Status};

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::many::PutItem;
use crate::object::ObjectInfo;
use crate::wire;

/// How an object is written. [`Default`] is right for most.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct PutOptions {
    /// Media type; empty: the node guesses it from the key's extension.
    pub content_type: String,
    /// The user's own names and values: names of `a-z 0-9 - _ .`, at most 2048 bytes together.
    pub metadata: BTreeMap<String, String>,
    /// What must hold of the key.
    pub condition: Condition,
    /// How long it may take; `None`: the client's usual.
    pub timeout: Option<Duration>,
    /// To repeat a mutation whose outcome is unknown, under its op id: it takes effect at most once in all. Errors
    /// with `Fenced` when its outcome was settled meanwhile: it did not happen. May end as `OutcomeUnknown` when the
    /// id is older than the 16 that its key remembers, also if it was never sent: on a hot key, a clock that is behind
    /// makes such ids. `None`: a fresh one, and another where that is too old and had no effect.
    pub op_id: Option<OpId>,
    /// Names the upload that brings an object of more than 1 MiB. Another try of the same bytes, to the same key and
    /// under the same id, sends only what is missing; an upload that nobody goes on with is kept for a day. `None`: a
    /// fresh one, which is given up when the put fails.
    pub upload_id: Option<UploadId>,
}

/// Under which op id a put goes out: see [`holdfast_core::client::Spec`].
pub(crate) struct PutOp {
    pub(crate) op_id: OpId,
    pub(crate) doubtful: bool,
    pub(crate) pinned: bool,
}

impl Client {
    /// Writes an object: all of it or nothing. When it returns, a majority of the key's replicas have it on disk.
    ///
    /// Errors: `ConditionFailed`, `Invalid`, `TooLarge`, and what [`Code`](crate::Code) says of all calls.
    pub async fn put(
        &self,
        bucket: &str,
        key: &str,
        body: impl Into<Bytes>,
        mut options: PutOptions,
    ) -> Result<ObjectInfo, Error> {
        let (body, given): (Bytes, _) = (body.into(), options.op_id);
        if self.object_headers.is_some() {
            let begun = tokio::time::Instant::now();
            self.check_object_headers(options.timeout).await.map_err(|error| unsent(error, given))?;
            if body.len() <= BODY_BYTES_MAX {
                options.timeout = Some(self.left(begun, options.timeout).time);
            }
        }
        let single = self.single::<PutItem>();
        if single.is_none()
            && (body.len() as u64) < SMALL_BODY_BYTES
            && self.object_headers.is_none()
            && self.timeout_or(options.timeout).is_stall
        {
            return self
                .coalesced(PutItem { bucket: bucket.to_owned(), key: key.to_owned(), body, options })
                .await?;
        }
        let op_id = given.unwrap_or_else(|| self.fresh_op_id());
        let op = PutOp { op_id, doubtful: given.is_some(), pinned: given.is_some() };
        self.put_op(bucket, key, body, options, op).await
    }

    pub(crate) async fn put_op(
        &self,
        bucket: &str,
        key: &str,
        body: Bytes,
        options: PutOptions,
        op: PutOp,
    ) -> Result<ObjectInfo, Error> {
        let name = ObjectName::new(bucket, key)?;
        if body.len() > BODY_BYTES_MAX {
            let starts = (0..body.len()).step_by(BODY_BYTES_MAX);
            let chunks = starts.map(|start| Ok(body.slice(start..body.len().min(start + BODY_BYTES_MAX))));
            // Boxed: few puts need its room.
            return Box::pin(self.put_chunks(
                &name,
                stream::iter(chunks),
                body.len() as u64,
                options,
                Some(op),
            ))
            .await;
        }
        let call = Call {
            kind: Kind::Mutation,
            partition: Some(name.partition()),
            chunk: None,
            transfer: Transfer::Up(body.len() as u64),
            work_ms: 0,
            timeout: self.timeout_or(options.timeout),
            op_id: Some(op.op_id),
            doubtful: op.doubtful,
            pinned: op.pinned,
        };
        let message = to_wire(self, &name, body, options);
        let send = move |attempt: Attempt| send(attempt, message.clone());
        drive(self, call, send).await.result
    }
}

/// The error of a put that was not sent now. Under an op id that the caller has `given`, it may have been before.
pub(crate) fn unsent(error: Error, given: Option<OpId>) -> Error {
    if given.is_some() { error.in_doubt().with_op_id(given) } else { error }
}

/// The request, but for the op id and `retry`, which each attempt sets. Hashes the body.
pub(crate) fn to_wire(
    client: &Client,
    name: &ObjectName,
    body: Bytes,
    options: PutOptions,
) -> v1::PutRequest {
    v1::PutRequest {
        bucket: name.bucket.as_str().to_owned(),
        key: name.key.as_str().to_owned(),
        op_id: Bytes::new(),
        condition: condition_to_wire(options.condition),
        content_type: options.content_type,
        metadata: options.metadata,
        headers: client.headers_to_store(),
        hash: Bytes::copy_from_slice(blake3::hash(&body).as_bytes()),
        retry: false,
        to_life: None,
        attempt: 0,
        body,
    }
}

async fn send(mut attempt: Attempt, mut message: v1::PutRequest) -> Attempted<ObjectInfo> {
    message.op_id = Bytes::copy_from_slice(&attempt.op_id.to_bytes());
    message.retry = attempt.retry;
    written(attempt.node.objects.put(attempt.request(message)).await)
}

/// What came of an attempt to write an object.
pub(crate) fn written(answer: Result<Response<v1::PutResponse>, Status>) -> Attempted<ObjectInfo> {
    match answer {
        Ok(answer) => match ObjectInfo::from_wire(answer.into_inner().info) {
            Ok(info) => wire::answered(Answer::Ok, info),
            Err(invalid) => wire::senseless(Answer::Lost, &invalid.to_string()),
        },
        Err(status) => wire::failed(&status),
    }
}

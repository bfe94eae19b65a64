//! Operations passed on between nodes: to the wire and back.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::head::HasHead as _;
use holdfast_core::history::History;
use holdfast_core::ids::{ObjectName, OpId, UploadId};
use holdfast_core::record::{Body, Object, Record, State};
use holdfast_core::term::Version;
use holdfast_core::versions::Changed;
use holdfast_proto::convert::{
    condition_from_wire, condition_to_wire, hash_from_slice, info_from_wire, info_to_wire, optional_version,
    upload_from_wire, upload_to_wire,
};
use holdfast_proto::v1;
use holdfast_proto::v1::forward::Operation as Wire;
use holdfast_proto::v1::forward_reply::Result as WireResult;

use crate::mutation::{Deleted, Mutation, NewObject, OutcomeAnswer, Write};
use crate::router::{Done, Operation};

/// What arrived from a peer.
#[allow(clippy::large_enum_variant, reason = "one at a time, on its way to be carried out")]
pub(crate) enum Arrived {
    /// For the key's leader.
    Operation(Operation),
    /// The same, to be answered as a put or a delete.
    Plain(Write),
    /// A linearizable read, for any replica.
    Get { head_only: bool },
}

pub(crate) fn request(
    name: &ObjectName,
    operation: &Operation,
    astray: bool,
    patience: Duration,
    hops: u32,
) -> v1::Forward {
    let bucket = name.bucket.as_str().to_owned();
    let key = name.key.as_str().to_owned();
    let mut head_only = false;
    let operation = match operation {
        Operation::Write(write) => write_to_wire(bucket, key, write, astray),
        Operation::Ack(through) => Wire::Ack(v1::AckEvents { bucket, key, through: Some((*through).into()) }),
        Operation::Inspect => Wire::Inspect(v1::GetRequest { bucket, key, ..v1::GetRequest::default() }),
        Operation::Outcome { op } => {
            Wire::Outcome(v1::OutcomeRequest { bucket, key, op_id: op.to_bytes().to_vec().into() })
        }
        Operation::Resolve { head_only: only } => {
            head_only = *only;
            Wire::Resolve(v1::GetRequest { bucket, key, ..v1::GetRequest::default() })
        }
        Operation::Renew => Wire::Renew(v1::GetRequest { bucket, key, ..v1::GetRequest::default() }),
    };
    v1::Forward { operation: Some(operation), timeout_ms: millis(patience), hops, head_only }
}

/// A plain write goes as the message that every release knows.
fn write_to_wire(bucket: String, key: String, write: &Write, astray: bool) -> Wire {
    let Mutation { op, condition, retry } = write.mutation;
    let (op_id, condition, retry) =
        (op.to_bytes().to_vec().into(), condition_to_wire(condition), retry || astray);
    if !write.is_plain() {
        let request = v1::VersionRequest { bucket, key, op_id, condition, retry, ..Default::default() };
        let notice = write.notice.as_deref().map(Into::into);
        return Wire::Change(Box::new(v1::VersionChange {
            notice,
            ..v1::VersionChange::new(request, &write.change)
        }));
    }
    let Some(mut object) = write.object().map(|object| NewObject::of(object)) else {
        return Wire::Delete(v1::DeleteRequest {
            bucket,
            key,
            op_id,
            condition,
            retry,
            ..Default::default()
        });
    };
    let (head, hash, body) = (object.take_head(), object.hash.to_vec().into(), object.body);
    let Some((upload, size)) = object.upload else {
        let put = v1::PutRequest { bucket, key, op_id, condition, hash, retry, body, ..Default::default() };
        return Wire::Put(put.with_head(head));
    };
    let body = v1::CompleteRequest { upload: upload_to_wire(Some(upload)), size, hash, ..Default::default() };
    Wire::Complete(v1::CompleteRequest { bucket, key, op_id, condition, retry, ..body }.with_head(head))
}

/// A read passed on by a node that holds no replica of the key.
pub(crate) fn get_request(name: &ObjectName, head_only: bool, patience: Duration, hops: u32) -> v1::Forward {
    let get = v1::GetRequest {
        bucket: name.bucket.as_str().to_owned(),
        key: name.key.as_str().to_owned(),
        ..v1::GetRequest::default()
    };
    v1::Forward { operation: Some(Wire::Get(get)), timeout_ms: millis(patience), hops, head_only }
}

fn millis(duration: Duration) -> u32 {
    u32::try_from(duration.as_millis()).unwrap_or(u32::MAX)
}

/// What a peer asks, checked.
pub(crate) fn arrived(forward: v1::Forward) -> Result<(ObjectName, Arrived), Invalid> {
    let head_only = forward.head_only;
    let mutation = |op: &[u8], condition, retry| {
        Ok::<_, Invalid>(Mutation {
            op: OpId::from_slice(op)?,
            condition: condition_from_wire(Option::as_ref(&condition))?,
            retry,
        })
    };
    match forward.operation.ok_or(Invalid::new("a forward without an operation"))? {
        Wire::Put(mut put) => {
            let name = ObjectName::stored(&put.bucket, &put.key)?;
            let object = NewObject::new(put.take_head(), put.body, None, hash_from_slice(&put.hash)?);
            Ok((name, Arrived::Plain(Write::put(mutation(&put.op_id, put.condition, put.retry)?, &object))))
        }
        Wire::Complete(mut complete) => {
            let name = ObjectName::stored(&complete.bucket, &complete.key)?;
            let (upload, hash) = (UploadId::from_slice(&complete.upload)?, hash_from_slice(&complete.hash)?);
            let object = NewObject::new(
                complete.take_head(),
                bytes::Bytes::new(),
                Some((upload, complete.size)),
                hash,
            );
            let mutation = mutation(&complete.op_id, complete.condition, complete.retry)?;
            Ok((name, Arrived::Plain(Write::put(mutation, &object))))
        }
        Wire::Delete(delete) => {
            let name = ObjectName::stored(&delete.bucket, &delete.key)?;
            let mutation = mutation(&delete.op_id, delete.condition, delete.retry)?;
            Ok((name, Arrived::Plain(Write::delete(mutation))))
        }
        Wire::Ack(ack) => {
            let through =
                ack.through.ok_or(Invalid::new("an acknowledgement without a ballot"))?.try_into()?;
            Ok((ObjectName::stored(&ack.bucket, &ack.key)?, Arrived::Operation(Operation::Ack(through))))
        }
        Wire::Change(mut change) => {
            let notice = change.notice.take().map(|notice| notice.try_into().map(Arc::new)).transpose()?;
            let (request, change) = change.checked()?;
            let mutation = mutation(&request.op_id, request.condition, request.retry)?;
            let operation = Operation::Write(Write { mutation, change, notice });
            Ok((ObjectName::stored(&request.bucket, &request.key)?, Arrived::Operation(operation)))
        }
        Wire::Inspect(get) => {
            Ok((ObjectName::stored(&get.bucket, &get.key)?, Arrived::Operation(Operation::Inspect)))
        }
        Wire::Outcome(outcome) => {
            let name = ObjectName::stored(&outcome.bucket, &outcome.key)?;
            Ok((name, Arrived::Operation(Operation::Outcome { op: OpId::from_slice(&outcome.op_id)? })))
        }
        Wire::Resolve(get) => {
            let name = ObjectName::stored(&get.bucket, &get.key)?;
            Ok((name, Arrived::Operation(Operation::Resolve { head_only })))
        }
        Wire::Renew(get) => {
            Ok((ObjectName::stored(&get.bucket, &get.key)?, Arrived::Operation(Operation::Renew)))
        }
        Wire::Get(get) => Ok((ObjectName::stored(&get.bucket, &get.key)?, Arrived::Get { head_only })),
    }
}

/// The answer to [`Arrived::Plain`]. `object`: that of a put.
pub(crate) fn plain_reply(
    name: &ObjectName,
    object: Option<&Object>,
    done: Result<Done, Error>,
    now_unix_ms: impl FnOnce() -> u64,
) -> v1::ForwardReply {
    let result = match object {
        Some(object) => done.and_then(Done::changed).map(|changed| {
            WireResult::Put(v1::PutResponse { info: info(name, &changed.record_of(object, now_unix_ms)) })
        }),
        None => Deleted::of(done.and_then(Done::changed)).map(|it| WireResult::Delete(it.to_wire())),
    };
    v1::ForwardReply { result: Some(result.unwrap_or_else(|error| WireResult::Error((&error).into()))) }
}

/// Any other answer to a peer.
pub(crate) fn reply(name: &ObjectName, done: Result<Done, Error>) -> v1::ForwardReply {
    let result = match done {
        Ok(Done::Record(record)) => {
            let object = record.object();
            WireResult::Get(v1::GetResponse {
                info: info(name, &record),
                upload: upload_to_wire(object.and_then(|object| object.body().upload())),
                body: object.and_then(|object| object.body().inline().cloned()).unwrap_or_default(),
                ..v1::GetResponse::default()
            })
        }

        Ok(Done::Outcome(outcome)) => WireResult::Outcome(outcome_to_wire(outcome)),
        Ok(Done::Renewed) => WireResult::Renewed(v1::Renewed {}),
        Ok(Done::Changed(changed)) => WireResult::Changed(changed.into()),
        Ok(Done::Inspected(record)) => {
            WireResult::Inspected(v1::Inspected { record: record.as_ref().map(Into::into) })
        }

        Err(error) => WireResult::Error((&error).into()),
    };
    v1::ForwardReply { result: Some(result) }
}

/// What a peer's answer means for `operation`.
pub(crate) fn result(
    name: &ObjectName,
    operation: &Operation,
    reply: v1::ForwardReply,
) -> Result<Done, Error> {
    let with_body = matches!(operation, Operation::Resolve { head_only: false });
    match (operation, reply.result) {
        (_, Some(WireResult::Error(error))) => Err(Error::try_from(error)?),
        (Operation::Write(_), Some(WireResult::Put(put))) => {
            let (version, object) = head(name, put.info)?;
            Ok(Done::Changed(Changed::of(version, &object)))
        }
        (Operation::Write(_), Some(WireResult::Delete(delete))) => {
            let version = optional_version(&delete.version)?;
            Deleted { found: delete.deleted, version }.into_written().map(Done::Changed)
        }
        (Operation::Outcome { .. }, Some(WireResult::Outcome(outcome))) => {
            Ok(Done::Outcome(outcome_from_wire(&outcome)?))
        }
        (Operation::Resolve { .. }, Some(WireResult::Get(get))) => get_result(name, with_body, get),
        (Operation::Renew | Operation::Ack(_), Some(WireResult::Renewed(_))) => Ok(Done::Renewed),
        (Operation::Write(_), Some(WireResult::Changed(changed))) => Ok(Done::Changed(changed.try_into()?)),
        (Operation::Inspect, Some(WireResult::Inspected(found))) => {
            Ok(Done::Inspected(found.record.map(Record::try_from).transpose()?))
        }
        _ => Err(Error::new(Code::Internal, "unexpected response type from a peer")),
    }
}

/// What a peer's answer to a passed-on read means.
pub(crate) fn get_result(name: &ObjectName, with_body: bool, get: v1::GetResponse) -> Result<Done, Error> {
    let inline = if with_body { Body::Inline(&get.body) } else { Body::Omitted };
    let body = upload_from_wire(&get.upload)?.map_or(inline, Body::Upload);
    let (version, object) = head(name, get.info)?;
    let state = State::Object(object.with_body(body));
    Ok(Done::Record(Record::new(version, state, History::default())))
}

/// What clients are told of an object.
pub(crate) fn info(name: &ObjectName, record: &Record) -> Option<v1::ObjectInfo> {
    Some(info_to_wire(&name.key, record.version, record.object()?))
}

fn head(name: &ObjectName, info: Option<v1::ObjectInfo>) -> Result<(Version, Object), Invalid> {
    let info = info.ok_or(Invalid::new("a peer answered without the object's head"))?;
    if info.key != name.key.as_str() {
        return Err(Invalid::new("a peer answered for another key"));
    }
    info_from_wire(info)
}

fn outcome_to_wire(outcome: OutcomeAnswer) -> v1::OutcomeResponse {
    use v1::outcome_response::Kind;
    let (kind, version) = match outcome {
        OutcomeAnswer::Committed(version) => (Kind::Committed, version.to_text()),
        OutcomeAnswer::Fenced => (Kind::Fenced, String::new()),
        OutcomeAnswer::Unknown => (Kind::Unknown, String::new()),
    };
    v1::OutcomeResponse { kind: kind.into(), version }
}

fn outcome_from_wire(outcome: &v1::OutcomeResponse) -> Result<OutcomeAnswer, Invalid> {
    use v1::outcome_response::Kind;
    match Kind::try_from(outcome.kind) {
        Ok(Kind::Committed) => Ok(OutcomeAnswer::Committed(outcome.version.parse()?)),
        Ok(Kind::Fenced) => Ok(OutcomeAnswer::Fenced),
        Ok(Kind::Unknown) => Ok(OutcomeAnswer::Unknown),
        Ok(Kind::Unspecified) | Err(_) => Err(Invalid::new("a peer answered an unknown outcome")),
    }
}

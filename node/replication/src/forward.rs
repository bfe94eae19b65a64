//! Operations passed on between nodes: to the wire and back.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::head::{HasHead as _, Head};
use holdfast_core::history::History;
use holdfast_core::ids::{ObjectName, OpId, UploadId};
use holdfast_core::record::{Object, Record, State};
use holdfast_proto::convert::{
    condition_from_wire, condition_to_wire, hash_from_slice, info_from_wire, info_to_wire, optional_version,
    upload_from_wire, upload_to_wire,
};
use holdfast_proto::v1;
use holdfast_proto::v1::forward::Operation as Wire;
use holdfast_proto::v1::forward_reply::Result as WireResult;

use crate::mutation::{Deleted, Mutation, NewObject, OutcomeAnswer};
use crate::router::{Done, Operation};

/// What arrived from a peer.
#[allow(clippy::large_enum_variant, reason = "one at a time, on its way to be carried out")]
pub(crate) enum Arrived {
    /// For the key's leader.
    Operation(Operation),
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
        Operation::Put { op, condition, retry, object } => {
            let (op_id, hash) = (op.to_bytes().to_vec().into(), object.hash.to_vec().into());
            let (condition, retry, head) =
                (condition_to_wire(*condition), *retry || astray, Head::of(object));
            match object.upload {
                Some((upload, size)) => {
                    let upload = upload_to_wire(Some(upload));
                    let complete = v1::CompleteRequest {
                        bucket,
                        key,
                        op_id,
                        condition,
                        hash,
                        retry,
                        upload,
                        size,
                        ..Default::default()
                    };
                    Wire::Complete(complete.with_head(head))
                }
                None => {
                    let body = object.body.clone();
                    Wire::Put(
                        v1::PutRequest {
                            bucket,
                            key,
                            op_id,
                            condition,
                            hash,
                            retry,
                            body,
                            ..Default::default()
                        }
                        .with_head(head),
                    )
                }
            }
        }
        Operation::Delete { op, condition, retry } => Wire::Delete(v1::DeleteRequest {
            bucket,
            key,
            op_id: op.to_bytes().to_vec().into(),
            condition: condition_to_wire(*condition),
            retry: *retry || astray,
            to_life: None,
            attempt: 0,
        }),
        Operation::Change(Mutation { op, condition, retry }, change, notice) => {
            let (op_id, condition) = (op.to_bytes().to_vec().into(), condition_to_wire(*condition));
            let request = v1::VersionRequest {
                bucket,
                key,
                op_id,
                condition,
                retry: *retry || astray,
                ..Default::default()
            };
            let notice = notice.as_deref().map(Into::into);
            Wire::Change(Box::new(v1::VersionChange { notice, ..v1::VersionChange::new(request, change) }))
        }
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
    match forward.operation.ok_or(Invalid::new("a forward without an operation"))? {
        Wire::Put(mut put) => {
            let name = ObjectName::stored(&put.bucket, &put.key)?;
            let object = NewObject::new(put.take_head(), put.body, None, hash_from_slice(&put.hash)?);
            let operation = Operation::Put {
                op: OpId::from_slice(&put.op_id)?,
                condition: condition_from_wire(put.condition.as_ref())?,
                retry: put.retry,
                object,
            };
            Ok((name, Arrived::Operation(operation)))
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
            let operation = Operation::Put {
                op: OpId::from_slice(&complete.op_id)?,
                condition: condition_from_wire(complete.condition.as_ref())?,
                retry: complete.retry,
                object,
            };
            Ok((name, Arrived::Operation(operation)))
        }
        Wire::Delete(delete) => {
            let name = ObjectName::stored(&delete.bucket, &delete.key)?;
            let operation = Operation::Delete {
                op: OpId::from_slice(&delete.op_id)?,
                condition: condition_from_wire(delete.condition.as_ref())?,
                retry: delete.retry,
            };
            Ok((name, Arrived::Operation(operation)))
        }
        Wire::Ack(ack) => {
            let through =
                ack.through.ok_or(Invalid::new("an acknowledgement without a ballot"))?.try_into()?;
            Ok((ObjectName::stored(&ack.bucket, &ack.key)?, Arrived::Operation(Operation::Ack(through))))
        }
        Wire::Change(mut change) => {
            let notice = change.notice.take().map(|notice| notice.try_into().map(Arc::new)).transpose()?;
            let (request, change) = change.checked()?;
            let (op, condition) =
                (OpId::from_slice(&request.op_id)?, condition_from_wire(request.condition.as_ref())?);
            let operation =
                Operation::Change(Mutation { op, condition, retry: request.retry }, change, notice);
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

/// The answer to a peer.
pub(crate) fn reply(name: &ObjectName, put: bool, done: Result<Done, Error>) -> v1::ForwardReply {
    let result = match done {
        Ok(Done::Record(record)) if put => WireResult::Put(v1::PutResponse { info: info(name, &record) }),
        Ok(Done::Record(record)) => {
            let object = record.object();
            WireResult::Get(v1::GetResponse {
                info: info(name, &record),
                upload: upload_to_wire(object.and_then(|object| object.upload)),
                body: object.and_then(|object| object.body.clone()).unwrap_or_default(),
                ..v1::GetResponse::default()
            })
        }
        Ok(Done::Deleted(deleted)) => WireResult::Delete(deleted.to_wire()),
        Ok(Done::Outcome(outcome)) => WireResult::Outcome(outcome_to_wire(outcome)),
        Ok(Done::Renewed) => WireResult::Renewed(v1::Renewed {}),
        Ok(Done::Changed(changed)) => WireResult::Changed((*changed).into()),
        Ok(Done::Inspected(record)) => {
            WireResult::Inspected(v1::Inspected { record: record.as_ref().map(Into::into) })
        }
        Ok(Done::HasVersions) => unreachable!("the router hands it to the reviser"),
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
        (Operation::Put { .. }, Some(WireResult::Put(put))) => {
            Ok(Done::Record(record(name, put.info, None, None)?))
        }
        (Operation::Delete { .. }, Some(WireResult::Delete(delete))) => {
            let version = optional_version(&delete.version)?;
            Ok(Done::Deleted(Deleted { found: delete.deleted, version }))
        }
        (Operation::Outcome { .. }, Some(WireResult::Outcome(outcome))) => {
            Ok(Done::Outcome(outcome_from_wire(&outcome)?))
        }
        (Operation::Resolve { .. }, Some(WireResult::Get(get))) => get_result(name, with_body, get),
        (Operation::Renew | Operation::Ack(_), Some(WireResult::Renewed(_))) => Ok(Done::Renewed),
        (Operation::Change(..), Some(WireResult::Changed(changed))) => {
            Ok(Done::Changed(Box::new(changed.try_into()?)))
        }
        (Operation::Inspect, Some(WireResult::Inspected(found))) => {
            Ok(Done::Inspected(found.record.map(Record::try_from).transpose()?))
        }
        _ => Err(Error::new(Code::Internal, "unexpected response type from a peer")),
    }
}

/// What a peer's answer to a passed-on read means.
pub(crate) fn get_result(name: &ObjectName, with_body: bool, get: v1::GetResponse) -> Result<Done, Error> {
    let upload = upload_from_wire(&get.upload)?;
    let body = (with_body && upload.is_none()).then_some(get.body);
    Ok(Done::Record(record(name, get.info, upload, body)?))
}

/// What clients are told of an object.
pub(crate) fn info(name: &ObjectName, record: &Record) -> Option<v1::ObjectInfo> {
    Some(info_to_wire(&name.key, record.version, record.object()?))
}

fn record(
    name: &ObjectName,
    info: Option<v1::ObjectInfo>,
    upload: Option<UploadId>,
    body: Option<bytes::Bytes>,
) -> Result<Record, Invalid> {
    let info = info.ok_or(Invalid::new("a peer answered without the object's head"))?;
    if info.key != name.key.as_str() {
        return Err(Invalid::new("a peer answered for another key"));
    }
    let (version, object) = info_from_wire(info)?;
    Ok(Record::new(version, State::Object(Object { upload, body, ..object }), History::default()))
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

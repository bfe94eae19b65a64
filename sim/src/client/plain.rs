//! A client by somebody else: it speaks grpc-web itself, sends a request once or twice, and believes what it is told.
//!
//! Holdfast's own clients hide most of what nodes say behind further attempts; here every answer is the last word. What
//! it relies on is the promise of the service's definition: an error other than an unknown outcome, a timeout or an
//! internal one did nothing, and a retry that is refused fences whatever was sent before it.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures_util::FutureExt as _;
use futures_util::future::BoxFuture;
use holdfast::{Code, Condition, Error, OpId, Version};
use holdfast_core::ids::UploadId;
use holdfast_proto::convert::condition_to_wire;
use holdfast_proto::v1;
use prost::Message;
use tokio::time::{sleep, timeout};

use super::{BUCKET, SimClient, TEXT, address, body_of};
use crate::browser::web::Reply;
use crate::history::{Action, Held, OpNumber, Seen};
use crate::played;
use crate::random::Random;

/// A node that does not end a request at its deadline is not waited for longer.
pub(super) const GRACE: Duration = Duration::from_secs(1);

/// One request.
pub(super) struct Ask {
    /// Where to, as an address.
    pub(super) node: String,
    pub(super) op_id: OpId,
    /// It was sent before.
    pub(super) retry: bool,
    /// How long it may take.
    pub(super) limit: Duration,
}

/// What a node said of one request.
#[derive(Clone, PartialEq, Debug)]
pub(super) enum Said {
    /// It took effect.
    Done(Seen),
    /// It did nothing, since the key was not as it had to be.
    Refused(Seen),
    /// The operation never took effect, and never will.
    Fenced,
    /// The request did nothing.
    Nothing,
    /// Nobody knows.
    Unknown,
}

/// Where a request is sent, as an address, and how long it may take; and where a retry of it, how much later.
pub struct Course {
    pub(super) first: (String, Duration),
    pub(super) retry: Option<(Duration, String, Duration)>,
}

impl Course {
    /// One request.
    pub fn once(node: &str, limit: Duration) -> Self {
        Self { first: (address(node), limit), retry: None }
    }

    /// One request, and soon the retry of it to another node.
    pub fn twice(first: &str, second: &str, after: Duration, limit: Duration) -> Self {
        Self { first: (address(first), limit), retry: Some((after, address(second), limit)) }
    }
}

impl SimClient {
    /// Nodes of `random`'s choice, three times in four with a retry.
    pub fn course(&self, mut random: Random) -> Course {
        let mut request = || (random.pick(&self.endpoints), random.log_ms(5, 4_000));
        let (first, second) = (request(), request());
        let retry = (!random.one_in(4)).then(|| (random.log_ms(1, 400), second.0, second.1));
        Course { first, retry }
    }

    /// Writes. The version, if it is known to have taken effect.
    pub async fn put_plain(
        &self,
        key: &str,
        condition: Condition,
        filler: usize,
        course: Course,
    ) -> Option<Version> {
        let (op, text) = self.begin_put(key, condition);
        let put = put_request(key, condition, &text, filler);
        let ask = |ask: Ask| {
            let put = put.clone();
            async move { self.post_put(put, ask).await }.boxed()
        };
        self.send_plain(op, key, course, ask).await
    }

    pub(super) async fn post_put(&self, put: v1::PutRequest, ask: Ask) -> Said {
        let done = |message: Bytes| {
            let info = v1::PutResponse::decode(message).ok()?.info?;
            Some(Said::Done(Seen::Wrote(info.version.parse().ok()?)))
        };
        let op_id = ask.op_id.to_bytes().to_vec().into();
        let message = v1::PutRequest { op_id, retry: ask.retry, ..put }.encode_to_vec();
        self.post_plain("holdfast.v1.Objects/Put", message, ask, done).await
    }

    /// Deletes, as [`Self::put_plain`] writes.
    pub async fn delete_plain(&self, key: &str, condition: Condition, course: Course) {
        let op = self.history.begin(&self.name, key, Action::Delete(condition));
        let encode = |op_id: OpId, retry: bool| {
            let (bucket, key) = (BUCKET.to_owned(), key.to_owned());
            let op_id = op_id.to_bytes().to_vec().into();
            v1::DeleteRequest {
                bucket,
                key,
                op_id,
                condition: condition_to_wire(condition),
                retry,
                to_life: None,
                attempt: 0,
            }
            .encode_to_vec()
        };
        let done = |message: Bytes| {
            let answer = v1::DeleteResponse::decode(message).ok()?;
            let version = Some(answer.version).filter(|text| !text.is_empty()).map(|text| text.parse());
            let version = version.transpose().ok()?;
            Some(match (answer.deleted, version) {
                (true, version) => Said::Done(Seen::Deleted(version?)),
                (false, version) => Said::Refused(Seen::NothingToDelete(version)),
            })
        };
        let ask = |ask: Ask| {
            let message = encode(ask.op_id, ask.retry);
            self.post_plain("holdfast.v1.Objects/Delete", message, ask, done).boxed()
        };
        self.send_plain(op, key, course, ask).await;
    }

    /// Sends the first chunk of an upload through a node. Whether it was taken.
    pub async fn write_chunk(&self, key: &str, upload: UploadId, body: Bytes, node: &str) -> bool {
        let message = v1::WriteChunkRequest {
            bucket: BUCKET.to_owned(),
            key: key.to_owned(),
            upload: upload.to_bytes().to_vec().into(),
            body,
            ..v1::WriteChunkRequest::default()
        };
        self.is_taken("Write", &message.encode_to_vec(), node).await
    }

    /// Has a node make an upload an object of which this would be the body. Whether it did.
    pub async fn complete(&self, key: &str, upload: UploadId, body: &[u8], node: &str) -> bool {
        let message = v1::CompleteRequest {
            bucket: BUCKET.to_owned(),
            key: key.to_owned(),
            op_id: self.client.fresh_op_id().to_bytes().to_vec().into(),
            hash: blake3::hash(body).as_bytes().to_vec().into(),
            upload: upload.to_bytes().to_vec().into(),
            size: body.len() as u64,
            ..v1::CompleteRequest::default()
        };
        self.is_taken("Complete", &message.encode_to_vec(), node).await
    }

    /// Gives an upload up through a node. Whether it has answered.
    pub async fn abort(&self, key: &str, upload: UploadId, node: &str) -> bool {
        let upload = upload.to_bytes().to_vec().into();
        let message = v1::AbortRequest { bucket: BUCKET.to_owned(), key: key.to_owned(), upload };
        self.is_taken("Abort", &message.encode_to_vec(), node).await
    }

    /// Calls a method of `Chunks` once.
    async fn is_taken(&self, method: &str, message: &[u8], node: &str) -> bool {
        played::unrecorded(1);
        let limit_ms = u64::try_from(GRACE.as_millis()).expect("short");
        let post = self.web.post(&address(node), &format!("holdfast.v1.Chunks/{method}"), message, limit_ms);
        matches!(post.await, Some(Reply::Message(_)))
    }

    /// Sends one request, or one and its retry, as `ask` does, and notes what they say.
    pub(super) async fn send_plain<'a>(
        &'a self,
        op: OpNumber,
        key: &str,
        course: Course,
        ask: impl Fn(Ask) -> BoxFuture<'a, Said>,
    ) -> Option<Version> {
        let (op_id, began) = (self.client.fresh_op_id(), self.history.moment());
        let Course { first: (node, limit), retry } = course;
        let first = ask(Ask { node, op_id, retry: false, limit });
        let said = if let Some((wait, node, limit)) = retry {
            let second = async {
                sleep(wait).await;
                ask(Ask { node, op_id, retry: true, limit }).await
            };
            let (first, second) = tokio::join!(first, second);
            if let Said::Refused(found) = &first {
                self.history.add_read(&self.name, key, began, as_read(found));
            }
            agreed(first.clone(), second.clone()).unwrap_or_else(|| {
                panic!(
                    "{} sends {op_id} twice and is told {first:?} and then, of its retry, {second:?}",
                    self.name
                )
            })
        } else {
            first.await
        };
        self.believe(op, key, op_id, said)
    }

    /// Notes the last word about an operation. The version, if it is known to have taken effect.
    pub(super) fn believe(&self, op: OpNumber, key: &str, op_id: OpId, said: Said) -> Option<Version> {
        if matches!(said, Said::Refused(_) | Said::Fenced | Said::Nothing) {
            self.never(key, op_id);
        }
        let seen = match said {
            Said::Done(seen) | Said::Refused(seen) => seen,
            Said::Fenced | Said::Nothing => Seen::Nothing,
            Said::Unknown => Seen::Unknown,
        };
        let version = if let Seen::Wrote(version) = seen { Some(version) } else { None };
        self.history.end(op, seen);
        version
    }

    /// Posts a message; `done` reads the answer of one that went well.
    async fn post_plain(
        &self,
        path: &'static str,
        message: Vec<u8>,
        Ask { node, limit, .. }: Ask,
        done: fn(Bytes) -> Option<Said>,
    ) -> Said {
        let limit_ms = u64::try_from(limit.as_millis()).expect("seconds");
        match timeout(limit + GRACE, self.web.post(&node, path, &message, limit_ms)).await {
            Ok(Some(Reply::Message(message))) => done(message).unwrap_or(Said::Unknown),
            Ok(Some(Reply::Status(status))) => self.said_by(&status),
            Ok(None) | Err(_) => Said::Unknown,
        }
    }

    /// What a call's status says of a mutation.
    pub(super) fn said_by(&self, status: &tonic::Status) -> Said {
        let Some(error) = holdfast::node_error(status) else { return Said::Unknown };
        check_status(status, &error.code);
        let error = &Error::from(error);
        match error.code() {
            Code::OutcomeUnknown | Code::Timeout | Code::Internal => {
                self.note(error);
                Said::Unknown
            }
            Code::Fenced => Said::Fenced,
            Code::ConditionFailed(_) => Said::Refused(self.meaning(error)),
            _ => match self.meaning(error) {
                Seen::Nothing => Said::Nothing,
                seen => unreachable!("only a failed condition is seen as {seen:?}"),
            },
        }
    }
}

/// Without an op id.
pub(super) fn put_request(key: &str, condition: Condition, text: &str, filler: usize) -> v1::PutRequest {
    let body = body_of(text, filler);
    v1::PutRequest {
        bucket: BUCKET.to_owned(),
        key: key.to_owned(),
        condition: condition_to_wire(condition),
        metadata: BTreeMap::from([(TEXT.to_owned(), text.to_owned())]),
        hash: Bytes::copy_from_slice(blake3::hash(&body).as_bytes()),
        body,
        ..v1::PutRequest::default()
    }
}

/// Whoever knows gRPC and not Holdfast goes by the status.
fn check_status(status: &tonic::Status, code: &Code) {
    let right = match code {
        Code::ConditionFailed(_) => tonic::Code::FailedPrecondition,
        Code::OutcomeUnknown => tonic::Code::Unknown,
        Code::Unavailable => tonic::Code::Unavailable,
        Code::Fenced | Code::StaleOpId(_) => tonic::Code::Aborted,
        Code::Unauthenticated => tonic::Code::Unauthenticated,
        Code::Forbidden => tonic::Code::PermissionDenied,
        Code::QuotaExceeded => tonic::Code::ResourceExhausted,
        _ => return,
    };
    assert_eq!(status.code(), right, "the gRPC status of {}", code.name());
}

/// What a refusal says of the key, if nothing else counts.
fn as_read(refused: &Seen) -> Seen {
    match refused {
        Seen::ConditionFailed(Held::Object(version)) => Seen::Found(*version, None),
        Seen::ConditionFailed(Held::Absent(tombstone)) | Seen::NothingToDelete(tombstone) => {
            Seen::Absent(*tombstone)
        }
        other => unreachable!("{other:?} is no refusal"),
    }
}

/// What a request and its retry say together. `None`: they contradict each other.
fn agreed(first: Said, second: Said) -> Option<Said> {
    Some(match (first, second) {
        (Said::Done(first), Said::Done(second)) if first != second => return None,
        (Said::Done(_), Said::Refused(_) | Said::Fenced) | (Said::Fenced, Said::Done(_)) => return None,
        (done @ Said::Done(_), _) | (_, done @ Said::Done(_)) => done,
        (_, refused @ Said::Refused(_)) | (refused @ Said::Refused(_), Said::Nothing) => refused,
        (Said::Fenced, _) | (_, Said::Fenced) => Said::Fenced,
        (Said::Nothing, Said::Nothing) => Said::Nothing,
        _ => Said::Unknown,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_and_its_retry_are_believed_together() {
        let wrote =
            |seq| Said::Done(Seen::Wrote(Version(holdfast_core::term::Ballot { seq, ..Default::default() })));
        let refused = Said::Refused(Seen::NothingToDelete(None));
        assert_eq!(agreed(wrote(1), wrote(2)), None);
        assert_eq!(agreed(wrote(1), refused.clone()), None);
        assert_eq!(agreed(refused.clone(), wrote(1)), Some(wrote(1)));
        // The retry's refusal fences the first, not the other way round.
        assert_eq!(agreed(Said::Unknown, refused.clone()), Some(refused.clone()));
        assert_eq!(agreed(refused.clone(), Said::Unknown), Some(Said::Unknown));
        assert_eq!(agreed(refused.clone(), Said::Nothing), Some(refused));
        assert_eq!(agreed(Said::Nothing, Said::Unknown), Some(Said::Unknown));
    }
}

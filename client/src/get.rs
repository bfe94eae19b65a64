//! Reading an object, or only its head.

use std::ops::Range;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use futures_util::TryStreamExt as _;
use holdfast_core::byte_range::{ByteRange, bytes_wanted};
use holdfast_core::client::{Answer, Transfer};
use holdfast_core::error::{Code, Error as CoreError};
use holdfast_core::ids::{NodeId, ObjectName};
use holdfast_core::term::Version;
use holdfast_proto::v1;
use holdfast_proto::v1::versions_client::VersionsClient;

use crate::client::Client;
use crate::drive::{Attempt, Attempted, Call, drive};
use crate::error::Error;
use crate::large::Large;
use crate::many::GetItem;
use crate::object::{Details, ObjectInfo};
use crate::wire;

/// What [`Client::get`] gives at once, at most.
const GET_BYTES_MAX: u64 = 256 << 20;
/// A large object that is replaced while it is read is read anew so often.
const REPLACED_MAX: u32 = 3;

/// How an object is read.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct GetOptions {
    /// `None`: the whole body. The chunks of 1 MiB that a range touches travel whole, so that they can be verified.
    pub range: Option<ByteRange>,
    /// The object must still have this version, else `ConditionFailed`: with a range, a read goes on where it broke off.
    pub if_version: Option<Version>,
    /// The caller has this version already: if the object still is that, its body is left out.
    pub if_none_match: Option<Version>,
    /// How long it may take; `None`: the client's usual.
    pub timeout: Option<Duration>,
}

impl GetOptions {
    /// Which bytes of this object are wanted. Errors: `ConditionFailed`, `Range`.
    pub(crate) fn bytes_of(&self, info: &ObjectInfo) -> Result<Range<u64>, Error> {
        self.check_version(info)?;
        Ok(bytes_wanted(self.range, info.size)?)
    }

    /// What is wanted of a whole object. Errors as [`Self::bytes_of`].
    pub(crate) fn part_of(&self, whole: Object) -> Result<Object, Error> {
        if whole.not_modified {
            return self.check_version(&whole.info).map(|()| whole);
        }
        let Range { start, end } = self.bytes_of(&whole.info)?;
        let part = &whole.body[start as usize..end as usize];
        // A few bytes must not keep all of the body in memory.
        let is_small = 2 * part.len() < whole.body.len();
        let body = if is_small { Bytes::copy_from_slice(part) } else { whole.body.slice_ref(part) };
        Ok(Object { offset: start, body, ..whole })
    }

    fn check_version(&self, info: &ObjectInfo) -> Result<(), Error> {
        if self.if_version.is_none_or(|version| version == info.version) {
            return Ok(());
        }
        let message = "the object changed: read it again from the start";
        Err(CoreError::new(Code::ConditionFailed(Some(info.version)), message).into())
    }
}

/// An object, or the part of it that was asked for.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Object {
    /// Its head.
    pub info: ObjectInfo,
    /// [`GetOptions::if_none_match`] is still its version: the body was left out.
    pub not_modified: bool,
    /// Where `body` starts within the object.
    pub offset: u64,
    /// The bytes, proved by `info.hash`.
    pub body: Bytes,
}

/// An object's head and where it is.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Head {
    /// The head.
    pub info: ObjectInfo,
    /// The nodes that keep its key, the preferred leader first.
    pub replicas: Vec<NodeId>,
}

/// What a node answers to a get.
pub(crate) enum Got {
    Whole(Object),
    /// Only the head: the bytes come in chunks.
    Large(Large),
}

impl Client {
    /// Reads an object: what the last acknowledged write left.
    ///
    /// Errors: `NotFound`, `Range`, `ConditionFailed`, `Invalid`, `Integrity`, `TooLarge` over 256 MiB (for
    /// [`Client::read`]), and what [`Code`] says of all calls.
    pub async fn get(&self, bucket: &str, key: &str, options: GetOptions) -> Result<Object, Error> {
        let single = self.single::<GetItem>();
        if single.is_none() && options.range.is_none() && self.timeout_or(options.timeout).is_stall {
            let item = GetItem { bucket: bucket.to_owned(), key: key.to_owned(), options };
            if let Ok(Some(settled)) = self.coalesced(item).await {
                return settled;
            }
        }
        self.get_alone(bucket, key, options).await
    }

    pub(crate) async fn get_alone(
        &self,
        bucket: &str,
        key: &str,
        options: GetOptions,
    ) -> Result<Object, Error> {
        let mut tries = REPLACED_MAX;
        loop {
            let large = match self.get_or_large(bucket, key, &options).await? {
                Got::Whole(object) => return Ok(object),
                Got::Large(large) => large,
            };
            match self.get_large(ObjectName::new(bucket, key)?, large, &options).await {
                // It was replaced meanwhile.
                Err(error) if error.is_not_found() && tries > 0 => tries -= 1,
                Err(error) if error.is_not_found() => {
                    let message = "the object was replaced repeatedly during the read";
                    return Err(CoreError::new(Code::Unavailable, message).into());
                }
                got => return got,
            }
        }
    }

    async fn get_large(&self, name: ObjectName, large: Large, options: &GetOptions) -> Result<Object, Error> {
        let range = options.bytes_of(&large.info)?;
        let bytes = range.end - range.start;
        if bytes > GET_BYTES_MAX {
            let message =
                format!("{bytes} bytes are too many for one read: stream the object or read ranges");
            return Err(CoreError::owned(Code::TooLarge(GET_BYTES_MAX), message).into());
        }
        let info = large.info.clone();
        let mut body = BytesMut::with_capacity(usize::try_from(bytes).expect("bounded above"));
        let mut pieces = pin!(self.clone().pieces(name, large, range.clone(), options.timeout));
        while let Some(piece) = pieces.try_next().await? {
            body.extend_from_slice(&piece);
        }
        Ok(Object { info, not_modified: false, offset: range.start, body: body.freeze() })
    }

    /// The object, or only the head of one whose bytes come in chunks.
    pub(crate) async fn get_or_large(
        &self,
        bucket: &str,
        key: &str,
        options: &GetOptions,
    ) -> Result<Got, Error> {
        let call = Call { transfer: Transfer::Down(0), ..self.read_call(bucket, key, options.timeout)? };
        options.range.map(ByteRange::checked).transpose()?;
        let (message, version_id) = (to_wire(bucket, key, options), self.version_id.clone());
        match drive(self, call, move |attempt| send_get(attempt, message.clone(), version_id.clone()))
            .await
            .result?
        {
            Got::Whole(object) => options.part_of(object).map(Got::Whole),
            large @ Got::Large(_) => Ok(large),
        }
    }

    /// Reads an object's head.
    ///
    /// Errors: as [`Client::get`].
    pub async fn head(&self, bucket: &str, key: &str) -> Result<Head, Error> {
        self.details(bucket, key).await.map(|Details { info, replicas, .. }| Head { info, replicas })
    }

    /// As [`Client::head`], with its owner.
    pub async fn details(&self, bucket: &str, key: &str) -> Result<Details, Error> {
        let call = self.read_call(bucket, key, None)?;
        let message = v1::HeadRequest { bucket: bucket.to_owned(), key: key.to_owned() };
        drive(self, call, move |attempt| send_head(attempt, message.clone())).await.result
    }

    fn read_call(&self, bucket: &str, key: &str, timeout: Option<Duration>) -> Result<Call, Error> {
        let partition = ObjectName::new(bucket, key)?.partition();
        Ok(Call::read(Some(partition), self.timeout_or(timeout)))
    }
}

/// Without the range: nothing would prove a part of a body that lies in its record.
pub(crate) fn to_wire(bucket: &str, key: &str, options: &GetOptions) -> v1::GetRequest {
    v1::GetRequest {
        bucket: bucket.to_owned(),
        key: key.to_owned(),
        range: None,
        if_none_match: options.if_none_match.map(|version| version.to_text()).unwrap_or_default(),
    }
}

async fn send_get(
    mut attempt: Attempt,
    message: v1::GetRequest,
    version_id: Option<Arc<str>>,
) -> Attempted<Got> {
    let answer = match version_id {
        None => attempt.node.objects.get(attempt.request(message)).await,
        Some(id) => {
            let v1::GetRequest { bucket, key, range, if_none_match } = message;
            let request = attempt.request(v1::GetVersionRequest {
                bucket,
                key,
                range,
                if_none_match,
                version_id: id.to_string(),
            });
            Box::pin(VersionsClient::new(attempt.node.channel).get(request)).await
        }
    };
    match answer {
        Ok(answer) => {
            let answer = answer.into_inner();
            if answer.upload.is_empty() {
                let Attempted { answer, result } = from_wire(answer);
                return Attempted { answer, result: result.map(Got::Whole) };
            }
            match ObjectInfo::from_wire(answer.info) {
                Ok(info) => wire::answered(Answer::Ok, Got::Large(Large { info, upload: answer.upload })),
                Err(invalid) => wire::senseless(Answer::Damaged, &invalid.to_string()),
            }
        }
        Err(status) => wire::failed(&status),
    }
}

/// A whole object, verified.
pub(crate) fn from_wire(answer: v1::GetResponse) -> Attempted<Object> {
    let info = match ObjectInfo::from_wire(answer.info) {
        Ok(info) => info,
        Err(invalid) => return wire::senseless(Answer::Damaged, &invalid.to_string()),
    };
    let is_whole = || answer.body.len() as u64 == info.size && blake3::hash(&answer.body) == info.hash;
    if !answer.not_modified && !is_whole() {
        let error = CoreError::new(Code::Integrity, "the body does not match the object's BLAKE3");
        return Attempted { answer: Answer::Damaged, result: Err(error.into()) };
    }
    let object = Object { info, not_modified: answer.not_modified, offset: 0, body: answer.body };
    wire::answered(Answer::Ok, object)
}

async fn send_head(mut attempt: Attempt, message: v1::HeadRequest) -> Attempted<Details> {
    let answer = match attempt.node.objects.head(attempt.request(message)).await {
        Ok(answer) => answer.into_inner(),
        Err(status) => return wire::failed(&status),
    };
    match Details::from_wire(answer.info, &answer.replicas) {
        Ok(details) => wire::answered(Answer::Ok, details),
        Err(invalid) => wire::senseless(Answer::Damaged, &invalid.to_string()),
    }
}

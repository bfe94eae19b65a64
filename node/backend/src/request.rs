//! Requests from outside, checked field by field: what leaves this file is in the engine's own types.

use std::collections::BTreeMap;

use bytes::Bytes;
use holdfast_core::byte_range::ByteRange;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::Hash;
use holdfast_core::ids::SYSTEM_BUCKET;

pub use holdfast_core::head::Head;
use holdfast_core::headers::check_headers;
use holdfast_core::ids::{BucketName, ObjectName, OpId, UploadId};
use holdfast_core::listing::{LIST_LIMIT_MAX, Query};
use holdfast_core::record::{
    BODY_BYTES_MAX, CONTENT_TYPE_DEFAULT, Object, Record, check_content_type, check_metadata,
};
use holdfast_core::upload::OBJECT_BYTES_MAX;
use holdfast_proto::convert::condition_from_wire;
use holdfast_proto::v1;
use node_replication::NewObject;

use crate::page_token::decode_page_token;

/// The answer to a URL that names a replaced version.
pub const VERSION_GONE: Error =
    Error::new(Code::NotFound, "the object no longer has this version, and URLs open no old ones");

/// A checked put.
#[derive(Clone, Debug)]
pub struct Put {
    /// What to write to.
    pub name: ObjectName,
    /// `None`: the client sent none, so it cannot retry, and the node makes one.
    pub op: Option<OpId>,
    /// An earlier try with this op id may still be on its way.
    pub retry: bool,
    /// What must hold.
    pub condition: Condition,
    /// What to write.
    pub object: NewObject,
}

impl Put {
    /// Checks a request. Hashes the body.
    pub fn from_wire(request: v1::PutRequest) -> Result<Self, Error> {
        let name = ObjectName::new(&request.bucket, &request.key)?;
        let op = op_id(&request.op_id)?;
        let condition = condition_from_wire(request.condition.as_ref())?;
        let hash = (!request.hash.is_empty()).then_some(&request.hash[..]);
        let head = check_head(&name, request.content_type, request.metadata, request.headers)?;
        let object = new_object(head, request.body, hash)?;
        Ok(Self { name, op, retry: request.retry, condition, object })
    }
}

/// Checks a new object's body against the hash that came with it.
pub fn new_object(head: Head, body: Bytes, hash: Option<&[u8]>) -> Result<NewObject, Error> {
    if body.len() > BODY_BYTES_MAX {
        return Err(body_too_large());
    }
    let hash = check_hash(&body, hash)?;
    Ok(NewObject::new(head, body, None, hash))
}

/// Checks what an object has beside its body. An empty content type is guessed from the key.
pub fn check_head(
    name: &ObjectName,
    mut content_type: String,
    metadata: BTreeMap<String, String>,
    headers: BTreeMap<String, String>,
) -> Result<Head, Invalid> {
    if content_type.is_empty() {
        content_type =
            crate::media_type::guess(name.key.as_str()).unwrap_or_else(|| CONTENT_TYPE_DEFAULT.to_owned());
    }
    check_content_type(&content_type)?;
    check_metadata(&metadata)?;
    check_headers(&headers, FeatureLevel::SUPPORTED)?;
    Ok(Head { content_type, metadata, headers })
}

/// A body that has come in and is no object yet.
#[derive(Clone, Copy, Debug)]
#[allow(missing_docs, reason = "the fields are those of `NewObject`")]
pub struct Uploaded {
    pub upload: UploadId,
    pub size: u64,
    pub hash: Hash,
}

/// An object whose body an upload has brought.
pub fn new_upload(head: Head, Uploaded { upload, size, hash }: Uploaded) -> NewObject {
    NewObject::new(head, Bytes::new(), Some((upload, size)), hash)
}

pub fn unauthenticated(why: impl Into<String>) -> Error {
    Error::owned(Code::Unauthenticated, why.into())
}

pub fn invalid(why: impl Into<String>) -> Error {
    Error::owned(Code::Invalid, why.into())
}

pub fn check_not_reserved(bucket: &BucketName) -> Result<(), Error> {
    if bucket.as_str() == SYSTEM_BUCKET { Err(invalid("this bucket name is reserved")) } else { Ok(()) }
}

/// The refusal of an object over the limit.
pub fn object_too_large() -> Error {
    Error::new(Code::TooLarge(OBJECT_BYTES_MAX), "an object can be at most 100 GiB")
}

/// The refusal of a body over the limit.
fn body_too_large() -> Error {
    Error::owned(
        Code::TooLarge(BODY_BYTES_MAX as u64),
        format!("the body is over the {BODY_BYTES_MAX} bytes of one message: send it in chunks"),
    )
}

/// The body's BLAKE3. Errors when the expected one is not 32 bytes, or differs.
pub fn check_hash(body: &[u8], expected: Option<&[u8]>) -> Result<[u8; 32], Error> {
    if expected.is_some_and(|hash| hash.len() != 32) {
        return Err(Invalid::new("hash must be the 32 bytes of the body's BLAKE3, or empty").into());
    }
    let hash = *blake3::hash(body).as_bytes();
    if expected.is_some_and(|expected| expected != hash) {
        return Err(damaged_body());
    }
    Ok(hash)
}

/// The refusal of a body that is not what its client says.
pub fn damaged_body() -> Error {
    Error::new(
        Code::ChecksumMismatch,
        "the body does not match its BLAKE3: it was corrupted in transit, send it again",
    )
}

/// Checks an op id; `None` when empty.
pub fn op_id(bytes: &[u8]) -> Result<Option<OpId>, Error> {
    if bytes.is_empty() {
        return Ok(None);
    }
    let op = OpId::from_slice(bytes)?;
    if op.unix_ms() > OpId::UNIX_MS_MAX {
        return Err(Invalid::new("the op id is not a UUIDv7: its timestamp is after the year 2200").into());
    }
    Ok(Some(op))
}

/// Checks a range; `None`: the whole body.
pub fn range_from_wire(range: Option<v1::ByteRange>) -> Result<Option<ByteRange>, Invalid> {
    use v1::byte_range::Start;
    let checked = |range: v1::ByteRange| match (range.start, range.last) {
        (Some(Start::First(first)), None) => Ok(ByteRange::From(first)),
        (Some(Start::First(first)), Some(last)) => ByteRange::FromTo(first, last).checked(),
        (Some(Start::Suffix(count)), None) => Ok(ByteRange::Last(count)),
        (Some(Start::Suffix(_)), Some(_)) => Err(Invalid::new("a range has either a suffix or a last byte")),
        (None, _) => Err(Invalid::new("a range needs a first byte or a suffix")),
    };
    range.map(checked).transpose()
}

/// Checks a listing's request. A page size of 0, or one over [`LIST_LIMIT_MAX`], is [`LIST_LIMIT_MAX`].
pub fn list_query(
    bucket: &str,
    prefix: &str,
    delimiter: &str,
    page_token: &str,
    page_size: u32,
) -> Result<Query, Error> {
    let bucket = BucketName::new(bucket)?;
    if prefix.chars().chain(delimiter.chars()).any(char::is_control) {
        return Err(Invalid::new(
            "the prefix or the delimiter contains a control character, which no key can",
        )
        .into());
    }
    let after = match page_token {
        "" => None,
        token => Some(decode_page_token(bucket.as_str(), prefix, delimiter, token)?),
    };
    let limit = match usize::try_from(page_size) {
        Ok(size @ 1..LIST_LIMIT_MAX) => size,
        _ => LIST_LIMIT_MAX,
    };
    let delimiter = (!delimiter.is_empty()).then_some(delimiter);
    Ok(Query::new(bucket, prefix, delimiter, after.as_deref(), limit)?)
}

/// The object of a record that an operation answered. Errors with `NotFound` for a tombstone.
pub fn object_of(record: &Record) -> Result<&Object, Error> {
    record.object().ok_or_else(|| Error::not_found(record.tombstone_version()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn puts_are_checked() {
        let good = v1::PutRequest {
            bucket: "b".to_owned(),
            key: "k".to_owned(),
            body: Bytes::from_static(b"x"),
            ..v1::PutRequest::default()
        };
        let put = Put::from_wire(good.clone()).unwrap();
        assert_eq!((put.op, put.object.content_type.as_str()), (None, CONTENT_TYPE_DEFAULT));
        assert_eq!(put.object.hash, *blake3::hash(b"x").as_bytes());

        let code = |change: &dyn Fn(&mut v1::PutRequest)| {
            let mut request = good.clone();
            change(&mut request);
            Put::from_wire(request).unwrap_err().code
        };
        assert_eq!(code(&|r| r.bucket.clear()), Code::Invalid);
        assert_eq!(code(&|r| r.key = "a/../b".to_owned()), Code::Invalid);
        assert_eq!(code(&|r| r.key = "a\0b".to_owned()), Code::Invalid);
        assert_eq!(code(&|r| r.key = "k".repeat(1025)), Code::Invalid);
        assert_eq!(code(&|r| r.op_id = Bytes::from_static(b"short")), Code::Invalid);
        assert_eq!(code(&|r| r.op_id = Bytes::from_static(&[0xff; 16])), Code::Invalid);
        let unknown = v1::Condition { kind: 7, version: String::new() };
        assert_eq!(code(&|r| r.condition = Some(unknown.clone())), Code::Invalid);
        assert_eq!(code(&|r| r.condition = Some(v1::Condition::default())), Code::Invalid);
        assert_eq!(code(&|r| r.content_type = "a\nb".to_owned()), Code::Invalid);
        assert_eq!(code(&|r| drop(r.metadata.insert("A".to_owned(), String::new()))), Code::Invalid);
        assert_eq!(code(&|r| r.hash = Bytes::from_static(&[0; 31])), Code::Invalid);
        assert_eq!(code(&|r| r.hash = Bytes::from_static(&[0; 32])), Code::ChecksumMismatch);
        let over = Bytes::from(vec![0; BODY_BYTES_MAX + 1]);
        assert_eq!(code(&|r| r.body = over.clone()), Code::TooLarge(BODY_BYTES_MAX as u64));
    }
}

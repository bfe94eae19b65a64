//! Wire messages to core types and back. What comes from outside is checked here, once.

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error, Invalid};
use holdfast_core::hash_tree::Hash;
use holdfast_core::head::{HasHead as _, Head};
use holdfast_core::history::{Effect, History};
use holdfast_core::ids::{NodeId, ObjectKey, OpId, UploadId};
use holdfast_core::record::{Object, Record, State};
use holdfast_core::term::{Ballot, ConfigVersion, Term, Version};
use holdfast_core::versions::{VersionId, Versions};

use crate::v1;

holdfast_core::has_head!(v1::PutRequest, v1::BeginRequest, v1::CompleteRequest, v1::ObjectInfo, v1::Object);

fn id_bytes(bytes: [u8; 16]) -> bytes::Bytes {
    bytes::Bytes::copy_from_slice(&bytes)
}

impl From<Term> for v1::Term {
    fn from(term: Term) -> Self {
        Self { config: term.config.0, round: term.round, node: id_bytes(term.node.to_bytes()) }
    }
}

impl TryFrom<v1::Term> for Term {
    type Error = Invalid;

    fn try_from(term: v1::Term) -> Result<Self, Invalid> {
        Ok(Self {
            config: ConfigVersion(term.config),
            round: term.round,
            node: NodeId::from_slice(&term.node)?,
        })
    }
}

impl From<Ballot> for v1::Ballot {
    fn from(ballot: Ballot) -> Self {
        Self { term: Some(ballot.term.into()), seq: ballot.seq }
    }
}

impl TryFrom<v1::Ballot> for Ballot {
    type Error = Invalid;

    fn try_from(ballot: v1::Ballot) -> Result<Self, Invalid> {
        let term = ballot.term.ok_or(Invalid::new("a ballot without a term"))?.try_into()?;
        Ok(Self { term, seq: ballot.seq })
    }
}

impl From<&History> for v1::History {
    fn from(history: &History) -> Self {
        let entries = history.entries().iter().map(|(op, effect)| {
            let (number, epoch) = match *effect {
                Effect::Added { id: VersionId::Numbered { epoch, number }, .. } => (Some(number), epoch),
                Effect::Added { id: VersionId::Null, .. } => (Some(0), 0),
                _ => (None, 0),
            };
            v1::history::Entry {
                op_id: id_bytes(op.to_bytes()),
                version: effect.version().map(|version| version.0.into()),
                deleted: matches!(effect, Effect::Deleted(_) | Effect::Added { is_marker: true, .. }),
                number,
                epoch,
                revised: matches!(effect, Effect::Revised(_)),
            }
        });
        let floor = match history.floor() {
            OpId(0) => bytes::Bytes::new(),
            floor => id_bytes(floor.to_bytes()),
        };
        Self {
            entries: entries.collect(),
            floor,
            inherited: history.inherited().map(|version| version.0.into()),
        }
    }
}

impl TryFrom<v1::History> for History {
    type Error = Invalid;

    fn try_from(history: v1::History) -> Result<Self, Invalid> {
        let floor =
            if history.floor.is_empty() { OpId::default() } else { OpId::from_slice(&history.floor)? };
        let entries = history.entries.into_iter().map(|entry| {
            let version = entry.version.map(Ballot::try_from).transpose()?.map(Version);
            let effect = match (version, entry.number, entry.epoch) {
                (None, ..) => Effect::Fenced,
                (Some(version), Some(number), epoch) => {
                    let id = if epoch == 0 { VersionId::Null } else { VersionId::Numbered { epoch, number } };
                    Effect::Added { version, id, is_marker: entry.deleted }
                }
                (Some(version), ..) if entry.revised => Effect::Revised(version),
                (Some(version), ..) if entry.deleted => Effect::Deleted(version),
                (Some(version), ..) => Effect::Put(version),
            };
            Ok((OpId::from_slice(&entry.op_id)?, effect))
        });
        let entries: Vec<_> = entries.collect::<Result<_, Invalid>>()?;
        let inherited = history.inherited.map(Ballot::try_from).transpose()?.map(Version);
        Ok(Self::from_parts(entries, floor).with_inherited(inherited))
    }
}

impl From<&Object> for v1::Object {
    fn from(object: &Object) -> Self {
        let wire = Self {
            size: object.size,
            hash: bytes::Bytes::copy_from_slice(&object.hash),
            modified_unix_ms: object.modified_unix_ms,
            upload: upload_to_wire(object.upload),
            inline_body: object.body.clone(),
            ..Self::default()
        };
        wire.with_head(Head::of(object))
    }
}

impl TryFrom<v1::Object> for Object {
    type Error = Invalid;

    fn try_from(mut wire: v1::Object) -> Result<Self, Invalid> {
        let object =
            Self::new(wire.take_head(), wire.size, hash_from_slice(&wire.hash)?, wire.modified_unix_ms);
        Ok(Self { upload: upload_from_wire(&wire.upload)?, body: wire.inline_body, ..object })
    }
}

impl From<&Record> for v1::Record {
    fn from(record: &Record) -> Self {
        let state = match &record.state {
            State::Object(object) => v1::record::State::Object(object.into()),
            State::Tombstone { deleted_unix_ms } => {
                v1::record::State::Tombstone(v1::Tombstone { deleted_unix_ms: *deleted_unix_ms })
            }
        };
        Self {
            version: Some(record.version.0.into()),
            state: Some(state),
            history: Some((&record.history).into()),
            versions: record.versions.as_deref().map(|versions| Box::new(versions.into())),
            outbox: record.outbox.iter().map(|event| (&**event).into()).collect(),
        }
    }
}

impl TryFrom<v1::Record> for Record {
    type Error = Invalid;

    fn try_from(record: v1::Record) -> Result<Self, Invalid> {
        let version = record.version.ok_or(Invalid::new("a record without a version"))?;
        let state = match record.state.ok_or(Invalid::new("a record without a state"))? {
            v1::record::State::Object(wire) => State::Object(wire.try_into()?),
            v1::record::State::Tombstone(tombstone) => {
                State::Tombstone { deleted_unix_ms: tombstone.deleted_unix_ms }
            }
        };
        let history = record.history.map(History::try_from).transpose()?.unwrap_or_default();
        let versions =
            record.versions.map(|versions| Versions::try_from(*versions).map(Box::new)).transpose()?;
        let outbox = record.outbox.into_iter().map(|event| event.try_into().map(std::sync::Arc::new));
        Ok(Self {
            version: Version(version.try_into()?),
            state,
            history,
            versions,
            outbox: outbox.collect::<Result<_, _>>()?,
        })
    }
}

/// An object's head as it is stored: its attributes are among the headers.
pub fn info_to_wire(key: &ObjectKey, version: Version, object: &Object) -> v1::ObjectInfo {
    info_of(key, version, object.clone(), bytes::Bytes::copy_from_slice(&object.hash))
}

/// The same of a listing's objects.
pub fn infos_to_wire(objects: Vec<(ObjectKey, Version, Object)>) -> impl Iterator<Item = v1::ObjectInfo> {
    // In one piece of memory: one for each would be two, once it is shared with the encoder.
    let hashes: Vec<_> = objects.iter().map(|(_, _, object)| object.hash).collect();
    let mut hashes = bytes::Bytes::from(hashes.into_flattened());
    objects
        .into_iter()
        .map(move |(key, version, object)| info_of(&key, version, object, hashes.split_to(size_of::<Hash>())))
}

fn info_of(key: &ObjectKey, version: Version, mut object: Object, hash: bytes::Bytes) -> v1::ObjectInfo {
    let (key, version, Object { size, modified_unix_ms, .. }) =
        (key.as_str().to_owned(), version.to_text(), &object);
    v1::ObjectInfo {
        key,
        version,
        size: *size,
        hash,
        modified_unix_ms: *modified_unix_ms,
        ..v1::ObjectInfo::default()
    }
    .with_head(object.take_head())
}

/// The same back, without a body or an upload.
pub fn info_from_wire(mut info: v1::ObjectInfo) -> Result<(Version, Object), Invalid> {
    let object =
        Object::new(info.take_head(), info.size, hash_from_slice(&info.hash)?, info.modified_unix_ms);
    Ok((info.version.parse()?, object))
}

/// A BLAKE3 hash from the wire. Errors when there are not exactly 32 bytes.
pub fn hash_from_slice(bytes: &[u8]) -> Result<[u8; 32], Invalid> {
    bytes.try_into().map_err(|_| Invalid::new("a BLAKE3 hash must have 32 bytes"))
}

/// An upload's id on the wire, where empty means that there is none.
pub fn upload_to_wire(upload: Option<UploadId>) -> bytes::Bytes {
    upload.map_or_else(bytes::Bytes::new, |upload| id_bytes(upload.to_bytes()))
}

/// The same back.
pub fn upload_from_wire(bytes: &[u8]) -> Result<Option<UploadId>, Invalid> {
    if bytes.is_empty() { Ok(None) } else { UploadId::from_slice(bytes).map(Some) }
}

/// A version from the wire, where empty means that there is none.
pub fn optional_version(text: &str) -> Result<Option<Version>, Invalid> {
    if text.is_empty() { Ok(None) } else { text.parse().map(Some) }
}

/// A condition from the wire (absent: always). An unknown kind is an error, never "always".
pub fn condition_from_wire(condition: Option<&v1::Condition>) -> Result<Condition, Invalid> {
    use v1::condition::Kind;
    let Some(condition) = condition else { return Ok(Condition::Always) };
    match Kind::try_from(condition.kind) {
        Ok(Kind::IfAbsent) => Ok(Condition::IfAbsent),
        Ok(Kind::IfPresent) => Ok(Condition::IfPresent),
        Ok(Kind::IfVersion) => Ok(Condition::IfVersion(condition.version.parse()?)),
        Ok(Kind::Unspecified) | Err(_) => {
            Err(Invalid::new("unknown condition: this node supports if-absent, if-present and if-version"))
        }
    }
}

/// A condition to the wire.
pub fn condition_to_wire(condition: Condition) -> Option<v1::Condition> {
    use v1::condition::Kind;
    let (kind, version) = match condition {
        Condition::Always => return None,
        Condition::IfAbsent => (Kind::IfAbsent, String::new()),
        Condition::IfPresent => (Kind::IfPresent, String::new()),
        Condition::IfVersion(version) => (Kind::IfVersion, version.to_text()),
    };
    Some(v1::Condition { kind: kind.into(), version })
}

impl From<&Error> for v1::ErrorDetail {
    fn from(error: &Error) -> Self {
        let mut detail = Self {
            code: error.code.name().to_owned(),
            message: error.message.clone().into_owned(),
            ..Self::default()
        };
        match &error.code {
            Code::ConditionFailed(Some(version)) => detail.current_version = version.to_text(),
            Code::TooLarge(limit) | Code::Range(limit) => detail.limit = *limit,
            Code::StaleOpId(floor) => detail.op_id_floor = id_bytes(floor.to_bytes()),
            _ => {}
        }
        if let Some(quota) = &error.quota {
            (detail.limit, detail.used) = (quota.limit, Some(quota.used));
        }
        detail.tombstone_version =
            error.tombstone.as_ref().map(|version| version.to_text()).unwrap_or_default();
        detail
    }
}

impl TryFrom<v1::ErrorDetail> for Error {
    type Error = Invalid;

    fn try_from(detail: v1::ErrorDetail) -> Result<Self, Invalid> {
        let code = match detail.code.as_str() {
            "not-found" => Code::NotFound,
            "condition-failed" if detail.current_version.is_empty() => Code::ConditionFailed(None),
            "condition-failed" => Code::ConditionFailed(Some(detail.current_version.parse()?)),
            "invalid" => Code::Invalid,
            "too-large" => Code::TooLarge(detail.limit),
            "checksum-mismatch" => Code::ChecksumMismatch,
            "range" => Code::Range(detail.limit),
            "unavailable" => Code::Unavailable,
            "timeout" => Code::Timeout,
            "outcome-unknown" => Code::OutcomeUnknown,
            "stale-op-id" => Code::StaleOpId(OpId::from_slice(&detail.op_id_floor)?),
            "fenced" => Code::Fenced,
            "unauthenticated" => Code::Unauthenticated,
            "forbidden" => Code::Forbidden,
            "quota-exceeded" => Code::QuotaExceeded,
            "overloaded" => Code::Overloaded,
            "disk-full" => Code::DiskFull,
            "integrity" => Code::Integrity,
            "internal" => Code::Internal,
            _ => return Err(Invalid::new("an error code that this version does not know")),
        };
        let tombstone = optional_version(&detail.tombstone_version)?;
        let error = Self::owned(code, detail.message).with_tombstone(tombstone);
        Ok(match detail.used {
            Some(used) => error.with_quota(detail.limit, used),
            None => error,
        })
    }
}

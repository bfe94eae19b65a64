//! [Versions](holdfast_core::versions) and their changes, to the wire and back.

use std::sync::Arc;

use holdfast_core::error::Invalid;
use holdfast_core::term::{Ballot, Version};
use holdfast_core::versions::{
    Change, Changed, DefaultRetention, Edit, Keep, Numbers, PendingEdit, Relations, Retention, SharedBody,
    Versioning, Versions,
};

use crate::v1;
use crate::v1::version_change::Kind;

impl From<&Versions> for v1::KeptVersions {
    fn from(versions: &Versions) -> Self {
        let Versions {
            epoch,
            next,
            current,
            ref kept,
            null,
            null_stamp,
            revision,
            reshaped,
            ref edit,
            locked,
            ref relations,
        } = *versions;
        let edit = edit.clone().map(|PendingEdit { number, stamp, attributes }| v1::kept_versions::Edit {
            number,
            stamp: Some(stamp.into()),
            attributes,
        });
        let (revision, reshaped) = (Some(revision.into()), Some(reshaped.into()));
        Self {
            epoch,
            next,
            current,
            kept: kept.to_runs(),
            null,
            null_stamp: null_stamp.map(Into::into),
            revision,
            reshaped,
            edit,
            locked,
            open_ended: relations.open_ended.to_runs(),
            shared: relations.shared.iter().flat_map(|body| [body.first, body.end, body.size]).collect(),
            shared_bytes: relations.shared_bytes(&versions.all()),
        }
    }
}

impl TryFrom<v1::KeptVersions> for Versions {
    type Error = Invalid;

    fn try_from(wire: v1::KeptVersions) -> Result<Self, Invalid> {
        let v1::KeptVersions { epoch, next, current, kept, null, revision, reshaped, edit, locked, .. } =
            wire;
        let shared =
            wire.shared.as_chunks().0.iter().map(|&[first, end, size]| SharedBody { first, end, size });
        let relations =
            Relations { open_ended: Numbers::from_runs(&wire.open_ended)?, shared: shared.collect() };
        let edit = edit.map(|v1::kept_versions::Edit { number, stamp, attributes }| {
            Ok::<_, Invalid>(PendingEdit { number, stamp: ballot(stamp)?, attributes })
        });
        let (kept, revision, reshaped) = (Numbers::from_runs(&kept)?, ballot(revision)?, ballot(reshaped)?);
        if next <= current || kept.iter().next_back() >= Some(current) {
            return Err(Invalid::new("version numbers out of order"));
        }
        Ok(Self {
            epoch,
            next,
            current,
            kept,
            null,
            null_stamp: wire.null_stamp.map(|stamp| ballot(Some(stamp))).transpose()?,
            revision,
            reshaped,
            edit: edit.transpose()?,
            locked,
            relations,
        })
    }
}

impl From<Retention> for v1::Retention {
    fn from(retention: Retention) -> Self {
        Self { mode: retention.mode.name().to_owned(), until_unix_ms: retention.until_unix_ms }
    }
}

impl v1::Retention {
    /// `None`: its mode is empty.
    pub fn checked(&self) -> Result<Option<Retention>, Invalid> {
        let mode = (!self.mode.is_empty()).then(|| self.mode.parse()).transpose()?;
        Ok(mode.map(|mode| Retention::new(mode, self.until_unix_ms)))
    }
}

impl v1::VersionRequest {
    /// What it asks of a lock.
    pub fn edit(&self) -> Result<Edit, Invalid> {
        let retention = self.retention.as_ref().map(v1::Retention::checked).transpose()?;
        Ok(Edit {
            tags: self.tags.clone(),
            is_public: self.is_public,
            retention,
            legal_hold: self.legal_hold,
            bypasses_governance: self.bypass_governance,
        })
    }
}

impl v1::VersionChange {
    /// `request` names the key and the operation.
    pub fn new(mut request: v1::VersionRequest, change: &Change) -> Self {
        let keeping = |kind: Kind, keep: &Keep| Self {
            kind: kind.into(),
            versioning: (keep.versioning != Versioning::Off)
                .then_some(keep.versioning == Versioning::Enabled),
            default_retention: keep.retention.map(|it| Retention::new(it.mode, it.duration_ms).into()),
            ..Self::default()
        };
        let numbered = |kind: Kind, seen: &Ballot, numbers: &Numbers| Self {
            kind: kind.into(),
            seen: Some((*seen).into()),
            numbers: numbers.to_runs(),
            ..Self::default()
        };
        let wire = match change {
            Change::Write { object, keep } => {
                Self { object: Some((&**object).into()), ..keeping(Kind::Write, keep) }
            }
            Change::Delete(keep) => keeping(Kind::Delete, keep),
            Change::Remove { id, bypasses_governance } => {
                (request.version_id, request.bypass_governance) = (id.to_string(), *bypasses_governance);
                Self { kind: Kind::Remove.into(), ..Self::default() }
            }
            Change::Trim { seen, numbers } => numbered(Kind::Trim, seen, numbers),
            Change::Revive { seen, number } => numbered(Kind::Revive, seen, &[*number].into_iter().collect()),
            Change::Edit(id, Edit { tags, is_public, retention, legal_hold, bypasses_governance }) => {
                (request.version_id, request.bypass_governance) = (id.to_string(), *bypasses_governance);
                request.retention = retention.map(|retention| retention.map(Into::into).unwrap_or_default());
                request.legal_hold = *legal_hold;
                Self { kind: Kind::Edit.into(), tags: tags.clone(), is_public: *is_public, ..Self::default() }
            }
        };
        Self { request: Some(request), ..wire }
    }

    /// The same back.
    pub fn checked(self) -> Result<(v1::VersionRequest, Change), Invalid> {
        const MALFORMED: Invalid = Invalid::new("a malformed change of versions");
        let (request, numbers) = (self.request.ok_or(MALFORMED)?, Numbers::from_runs(&self.numbers)?);
        let retention = self.default_retention.unwrap_or_default().checked()?;
        let keep = Keep {
            versioning: match self.versioning {
                None => Versioning::Off,
                Some(false) => Versioning::Suspended,
                Some(true) => Versioning::Enabled,
            },
            retention: retention.map(|it| DefaultRetention { mode: it.mode, duration_ms: it.until_unix_ms }),
        };
        let change = match Kind::try_from(self.kind).map_err(|_| MALFORMED)? {
            Kind::Unspecified => return Err(MALFORMED),
            Kind::Write => {
                Change::Write { object: Arc::new(self.object.ok_or(MALFORMED)?.try_into()?), keep }
            }
            Kind::Delete => Change::Delete(keep),
            Kind::Remove => Change::Remove {
                id: request.version_id.parse()?,
                bypasses_governance: request.bypass_governance,
            },
            Kind::Trim => Change::Trim { seen: ballot(self.seen)?, numbers },
            Kind::Revive => {
                Change::Revive { seen: ballot(self.seen)?, number: numbers.nth(0).ok_or(MALFORMED)? }
            }
            Kind::Edit => Change::Edit(
                request.version_id.parse()?,
                Edit { tags: self.tags, is_public: self.is_public, ..request.edit()? },
            ),
        };
        Ok((request, change))
    }
}

impl From<Changed> for v1::VersionChanged {
    fn from(Changed { version, id, modified_unix_ms, removed, unneeded }: Changed) -> Self {
        let (version, version_id) = (Some(version.0.into()), id.to_string());
        Self { version, version_id, modified_unix_ms, removed, unneeded: unneeded.to_runs() }
    }
}

impl TryFrom<v1::VersionChanged> for Changed {
    type Error = Invalid;

    fn try_from(wire: v1::VersionChanged) -> Result<Self, Invalid> {
        let v1::VersionChanged { version, version_id, modified_unix_ms, removed, unneeded } = wire;
        let (version, id) = (Version(ballot(version)?), version_id.parse()?);
        Ok(Self { version, id, modified_unix_ms, removed, unneeded: Numbers::from_runs(&unneeded)? })
    }
}

fn ballot(wire: Option<v1::Ballot>) -> Result<Ballot, Invalid> {
    wire.ok_or(Invalid::new("versions without a ballot"))?.try_into()
}

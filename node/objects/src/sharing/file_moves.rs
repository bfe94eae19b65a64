//! Pairs the files of a renamed folder with their new keys, and checks that each may move.

use std::collections::BTreeMap;

use futures_util::future::{try_join, try_join_all};
use holdfast_core::access::Verb;
use holdfast_core::access::relocation::{File, Files, WITNESSES_MAX};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::usage::{OBJECT_BYTES_MIN, Relocation};
use holdfast_proto::v1;
use node_access::authorizer::{AllowedWrite, Intent};
use node_access::context::RequestContext;
use node_access::delegations::list_files;
use node_backend::request::{invalid, object_of};

use super::cursor::{Cursor, Demand};
use crate::permits::Permits;
use crate::usage::meters::Scope;

/// The files of one rename.
pub(super) struct FileMoves<'a> {
    pub(super) permits: &'a Permits,
    pub(super) context: &'a RequestContext,
    pub(super) bucket: BucketName,
    pub(super) from: &'a str,
    pub(super) to: &'a str,
}

/// A file, and the one that has its new key now.
pub(super) struct Pair {
    source: File,
    target: Option<File>,
}

/// Why a rename cannot go on.
pub(super) struct Obstacle {
    /// The file that is the cause, if one is.
    pub(super) key: Option<String>,
    pub(super) error: Box<Error>,
}

impl From<Error> for Obstacle {
    fn from(error: Error) -> Self {
        Self { key: None, error: error.into() }
    }
}

impl FileMoves<'_> {
    /// Up to `limit` files after `after`, which is advanced. It becomes `None` at the end.
    pub(super) async fn next(&self, after: &mut Option<String>, limit: usize) -> Result<Vec<Pair>, Error> {
        let (source, target) = try_join(
            self.list(self.from, after.as_deref(), limit),
            self.list(self.to, after.as_deref(), limit),
        )
        .await?;
        let last = source.listed.last().map(|file| file.name.clone());
        // Beyond the target's page it is unknown whether a new key is free.
        let known_to = target.listed.last().map(|file| file.name.clone());
        *after = if target.has_more && known_to < last { known_to } else { last.filter(|_| source.has_more) };
        let mut targets =
            BTreeMap::from_iter(target.listed.into_iter().map(|file| (file.name.clone(), file)));
        let passed =
            source.listed.into_iter().take_while(|file| after.as_ref().is_none_or(|end| file.name <= *end));
        Ok(passed.map(|source| Pair { target: targets.remove(&source.name), source }).collect())
    }

    /// As [`Self::next`], for a few files. It reads each new key, since a listing would pass the same tombstones in every step.
    pub(super) async fn next_few(
        &self,
        after: &mut Option<String>,
        limit: usize,
    ) -> Result<Vec<Pair>, Error> {
        let files = self.list(self.from, after.as_deref(), limit).await?;
        *after = files.listed.last().filter(|_| files.has_more).map(|file| file.name.clone());
        try_join_all(files.listed.into_iter().map(|source| self.pair_of(source))).await
    }

    async fn pair_of(&self, source: File) -> Result<Pair, Error> {
        let name = ObjectName::new(self.bucket.as_str(), &[self.to, &source.name].concat())?;
        let record = match self.permits.authorizer.backend.head(name, self.context.deadline).await {
            Err(error) if error.code == Code::NotFound => return Ok(Pair { source, target: None }),
            record => record?,
        };
        let target =
            File { name: source.name.clone(), version: record.version, object: object_of(&record)?.clone() };
        Ok(Pair { source, target: Some(target) })
    }

    pub(super) async fn list(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Files, Error> {
        list_files(
            &*self.permits.authorizer.backend,
            &self.bucket,
            prefix,
            after,
            limit,
            self.context.deadline,
        )
        .await
    }

    /// Errors if the new key holds a different file.
    pub(super) fn move_of(&self, Pair { source, target }: &Pair) -> Result<v1::FileMove, Obstacle> {
        let mut planned = v1::FileMove {
            from: [self.from, &source.name].concat(),
            to: [self.to, &source.name].concat(),
            ..Default::default()
        };
        let Some(target) = target else { return Ok(planned) };
        if !source.has_copy_in(target) {
            let error = Error::new(
                Code::ConditionFailed(Some(target.version)),
                "the new folder has another file of this name",
            );
            return Err(Obstacle { key: Some(planned.to), error: error.into() });
        }
        // The copy is written again. If the source were only deleted, two opposite renames could delete both.
        planned.from_version = source.version.to_text();
        planned.to_version = target.version.to_text();
        Ok(planned)
    }

    /// Errors unless these files may move after those that the cursor has passed.
    pub(super) async fn check(&self, pairs: &[Pair], cursor: &mut Cursor) -> Result<(), Obstacle> {
        let mut added = BTreeMap::from_iter(cursor.demands.drain(..).map(|it| (it.prefix, it.added_bytes)));
        let mut usage = BTreeMap::new();
        for pair in pairs {
            let planned = self.move_of(pair)?;
            let allowed = self
                .check_rights(pair, &planned)
                .await
                .map_err(|error| Obstacle { key: Some(planned.from.clone()), error: error.into() })?;
            let keeps_versions = allowed.settings.policy(self.bucket.as_str()).undo.has_versions();
            let mut quotas =
                Vec::from_iter(allowed.quotas.into_iter().flatten().map(|(limit, length)| (length, limit)));
            quotas.sort_unstable();
            quotas.dedup_by_key(|(length, _)| *length);
            for (length, limit) in quotas {
                let prefix = planned.to.get(..length).unwrap_or_default();
                if !usage.contains_key(prefix) {
                    let total = self
                        .permits
                        .quotas
                        .meters
                        .total(Scope::new(&self.bucket, prefix), self.context.deadline);
                    usage.insert(prefix.to_owned(), total.await?.charged_bytes());
                }
                let size = pair.source.object.size;
                let relocation = Relocation {
                    size,
                    keeps_versions,
                    is_within: planned.from.starts_with(prefix),
                    replaces_copy: pair.target.is_some(),
                };
                let freed = relocation.added_bytes().min(0).unsigned_abs();
                cursor.freed_bytes = cursor.freed_bytes.saturating_add(freed);
                let added = added.entry(prefix.to_owned()).or_default();
                *added = added.saturating_add(relocation.added_bytes());
                let Some(free) = limit.checked_sub(usage[prefix].saturating_add_signed(*added)) else {
                    return Err(self.over_quota(prefix, limit, usage[prefix], keeps_versions).into());
                };
                let is_tight = |free: u64| free / (WITNESSES_MAX as u64) < size.max(OBJECT_BYTES_MIN);
                cursor.moves_singly |= is_tight(free);
                cursor.moves_in_order |=
                    cursor.freed_bytes > 0 && is_tight(free.saturating_sub(cursor.freed_bytes));
            }
        }
        let reached = [self.to, cursor.after.as_deref().unwrap_or_default()].concat();
        added.retain(|prefix, _| reached.starts_with(prefix));
        cursor.demands =
            added.into_iter().map(|(prefix, added_bytes)| Demand { prefix, added_bytes }).collect();
        Ok(())
    }

    /// The checks of `Objects.Rename`. A lock is no obstacle: the locked version stays at the old key.
    async fn check_rights(
        &self,
        Pair { source, target }: &Pair,
        planned: &v1::FileMove,
    ) -> Result<AllowedWrite, Error> {
        let authorizer = &self.permits.authorizer;
        let from = ObjectName::new(self.bucket.as_str(), &planned.from)?;
        let to = ObjectName::new(self.bucket.as_str(), &planned.to)
            .map_err(|why| invalid(format!("the file's new key would be invalid: {why}")))?;
        for verb in [Verb::Read, Verb::Delete] {
            authorizer.reach(self.context, &from, verb).await?.check_covered(
                &from,
                source.version,
                Some(&source.object),
            )?;
        }
        let intent = Intent {
            name: &to,
            condition: target.as_ref().map_or(Condition::IfAbsent, |copy| Condition::IfVersion(copy.version)),
            size: source.object.size,
            content_type: Some(&source.object.content_type),
        };
        let allowed = authorizer.check_write(self.context, intent).await?;
        if let Some(copy) = target {
            allowed.reach.check_covered(&to, copy.version, Some(&copy.object))?;
        }
        Ok(allowed)
    }

    fn over_quota(&self, prefix: &str, limit: u64, used: u64, keeps_versions: bool) -> Error {
        let cause =
            if keeps_versions { ", and the old files would stay in the trash or as versions" } else { "" };
        let message = format!(
            "this rename would exceed the quota of {limit} bytes for {}/{prefix}: {used} are used{cause}",
            self.bucket
        );
        Error::owned(Code::QuotaExceeded, message).with_quota(limit, used)
    }
}

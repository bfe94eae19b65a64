//! Renames folders, and ends their sharing. The nodes decide each step, and this file performs it.

use std::pin::pin;

use futures_util::TryStreamExt as _;
use futures_util::future::join_all;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error as CoreError};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_proto::convert::optional_version;
use holdfast_proto::v1;
use holdfast_proto::v1::folders_client::FoldersClient;

use crate::keyless::call;
use crate::{Client, CopyOptions, Error, Grant, ListOptions, ShareLink};

/// Delays hedging: of two requests that end one grant, only the first reports it.
const STEP_WORK_MS: u64 = 4_000;
const MOVES_AT_ONCE: usize = 8;

/// The grants, invitations and share links that a call has ended.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct EndedSharing {
    /// The grants and invitations that the caller may list.
    pub grants: Vec<Grant>,
    /// The links that the caller may list. Their URLs have no token.
    pub links: Vec<ShareLink>,
    /// How many others have ended.
    pub hidden: u64,
}

/// The options of [`Client::unshare`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct UnshareOptions {
    /// Only tell what would end.
    pub dry_run: bool,
}

/// The result of [`Client::unshare`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Unshared {
    /// The grants and links that have ended.
    pub ended: EndedSharing,
    /// How many can end only once their files are gone, such as the grant that this client uses.
    pub kept: u64,
}

/// The options of [`Client::rename_prefix`].
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct RenamePrefixOptions {
    /// Only check, and tell what would move and end.
    pub dry_run: bool,
}

/// The result of [`Client::rename_prefix`].
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct RenamedPrefix {
    /// The files that this call has moved.
    pub moved: u64,
    /// The files that were written to the old folder meanwhile, counted up to 1,000. Another call moves them.
    pub remaining: u64,
    /// The grants and links that could not move.
    pub ended: EndedSharing,
}

impl UnshareOptions {
    /// Sets whether the call only tells what would end.
    #[must_use]
    pub fn dry_run(self, dry_run: bool) -> Self {
        Self { dry_run }
    }
}

impl RenamePrefixOptions {
    /// Sets whether the call only checks.
    #[must_use]
    pub fn dry_run(self, dry_run: bool) -> Self {
        Self { dry_run }
    }
}

impl Client {
    /// Ends everybody's grants and links under `prefix`, where the caller may delete all their files. [`Client::delete_prefix`]
    /// begins with this. After an error, call it again.
    pub async fn unshare(
        &self,
        bucket: &str,
        prefix: &str,
        options: UnshareOptions,
    ) -> Result<Unshared, Error> {
        let mut request = v1::UnshareRequest {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            dry_run: options.dry_run,
            cursor: String::new(),
        };
        let mut done = Unshared::default();
        loop {
            let step = match call!(self, FoldersClient, unshare, request.clone(), STEP_WORK_MS) {
                Err(error)
                    if *error.code() == Code::Invalid
                        && self.learn_topology(self.timeout_or(None)).await? < FeatureLevel::MERGE =>
                {
                    self.revoke_listed(&request, &mut done).await?;
                    return Ok(done);
                }
                step => step?,
            };
            self.add_ended(bucket, step.ended, &mut done.ended)?;
            done.kept += step.kept;
            request.cursor = step.cursor;
            if request.cursor.is_empty() {
                return Ok(done);
            }
        }
    }

    /// Moves the files under `from` to `to`, with their grants and links. Both end with `/`.
    ///
    /// A node first checks every file, so a refusal changes nothing. The rename is not atomic: after another error each file has at least
    /// one of its names, and the same call continues.
    pub async fn rename_prefix(
        &self,
        bucket: &str,
        from: &str,
        to: &str,
        options: RenamePrefixOptions,
    ) -> Result<RenamedPrefix, Error> {
        let mut request = v1::RenameFolderRequest {
            bucket: bucket.to_owned(),
            from: from.to_owned(),
            to: to.to_owned(),
            dry_run: options.dry_run,
            cursor: String::new(),
        };
        let mut done = RenamedPrefix::default();
        loop {
            let step = call!(self, FoldersClient, rename, request.clone(), STEP_WORK_MS)?;
            if let Some(refusal) = step.refusal {
                let mut error = CoreError::try_from(refusal)?;
                error.message = format!("{bucket}/{}: {}", step.refused_key, error.message).into();
                return Err(error.into());
            }
            for moves in step.moves.chunks(MOVES_AT_ONCE) {
                for moved in join_all(moves.iter().map(|planned| self.move_file(bucket, planned))).await {
                    done.moved += u64::from(moved?);
                }
            }
            self.add_ended(bucket, step.ended, &mut done.ended)?;
            request.cursor = step.cursor;
            if request.cursor.is_empty() {
                let moved = step.total.filter(|_| options.dry_run).unwrap_or(done.moved);
                return Ok(RenamedPrefix { moved, remaining: step.remaining, ..done });
            }
        }
    }

    /// `false`: the file is gone.
    async fn move_file(&self, bucket: &str, planned: &v1::FileMove) -> Result<bool, Error> {
        let options = CopyOptions {
            condition: optional_version(&planned.to_version)?
                .map_or(Condition::IfAbsent, Condition::IfVersion),
            from_version: optional_version(&planned.from_version)?,
            ..CopyOptions::default()
        };
        match self.rename(bucket, &planned.from, &planned.to, options).await {
            Err(error) if error.is_not_found() => Ok(false),
            renamed => renamed.map(|_| true),
        }
    }

    fn add_ended(
        &self,
        bucket: &str,
        more: Option<v1::EndedSharing>,
        ended: &mut EndedSharing,
    ) -> Result<(), Error> {
        let more = more.unwrap_or_default();
        for grant in more.grants {
            ended.grants.push(Grant::from_wire(grant)?);
        }
        ended.links.extend(more.links.into_iter().map(|link| self.link_of(bucket, link)));
        ended.hidden += more.hidden;
        Ok(())
    }

    /// Nodes up to 0.3.0 lack the call, so the client revokes what it may list. Only an empty prefix proves its right to delete.
    async fn revoke_listed(&self, request: &v1::UnshareRequest, done: &mut Unshared) -> Result<(), Error> {
        let v1::UnshareRequest { bucket, prefix, dry_run, .. } = request;
        let links = match if_listable(self.all_shares(bucket, prefix).await)? {
            None => if_listable(self.shares(bucket, prefix).await)?,
            all => all,
        };
        let links = links.unwrap_or_default();
        let grants = if_listable(self.grants(bucket, prefix).await)?.unwrap_or_default();
        let first = ListOptions { prefix: prefix.clone(), page_size: 1, ..ListOptions::default() };
        if !dry_run && pin!(self.list(bucket, first)?.entries()).try_next().await?.is_some() {
            done.kept = (links.len() + grants.len()) as u64;
            return Ok(());
        }
        let ended = &mut done.ended;
        for link in links {
            if *dry_run || self.revoke_share(bucket, &link.id).await? {
                ended.links.push(link);
            }
        }
        for grant in grants {
            if *dry_run || self.revoke_grant(bucket, &grant.id).await? {
                ended.grants.push(grant);
            }
        }
        Ok(())
    }
}

/// `None`: the caller may not make this listing, or the nodes lack it.
fn if_listable<T>(listed: Result<T, Error>) -> Result<Option<T>, Error> {
    match listed {
        Err(error) if matches!(error.code(), Code::Forbidden | Code::Unauthenticated | Code::Invalid) => {
            Ok(None)
        }
        listed => listed.map(Some),
    }
}

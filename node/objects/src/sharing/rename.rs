//! The phases of a folder's rename. The node decides everything, and the client only makes the moves that it is handed.

use holdfast_core::access::Verb;
use holdfast_core::access::relocation::{FILES_HELD_BACK, WITNESSES_MAX};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::limit::Limit;
use holdfast_core::listing::LIST_LIMIT_MAX;
use holdfast_proto::v1;
use node_access::context::RequestContext;
use node_access::delegations::{FolderSharing, Step};
use node_backend::request::invalid;

use super::cursor::{Cursor, Phase};
use super::file_moves::{FileMoves, Obstacle};
use crate::permits::Permits;

const CHECKED_FILES: Limit = Limit::new("files in a check of a rename", 500, 1);
const MOVED_FILES: Limit = Limit::new("files in a step of a rename", WITNESSES_MAX, 1);
const HELD_BACK: Limit = Limit::new("files that a rename moves last", FILES_HELD_BACK, 1);
const EXPOSES: Error = Error::new(
    Code::ConditionFailed(None),
    "a moved grant or share link could open files that it does not open now, such as this: move them away, or \
     revoke it. If an interrupted rename has moved the file, rename the new folder back first",
);

const LEAVES_SHARING: Error = Error::new(
    Code::Forbidden,
    "somebody else's grant or share link in this folder opens no file of yours, so you cannot move it: it stays at the old name \
     until its maker revokes it",
);

/// One request of a rename.
pub(super) struct Rename<'a> {
    files: FileMoves<'a>,
    dry_run: bool,
    cursor: Cursor,
    response: v1::RenameFolderResponse,
}

impl<'a> Rename<'a> {
    /// Errors unless the caller has a rename's verbs on both folders.
    pub(super) async fn open(
        permits: &'a Permits,
        context: &'a RequestContext,
        request: &'a v1::RenameFolderRequest,
    ) -> Result<Self, Error> {
        let v1::RenameFolderRequest { bucket, from, to, dry_run, cursor } = request;
        if !from.ends_with('/') || !to.ends_with('/') {
            return Err(invalid("both folders of a rename must end with /"));
        }
        ObjectName::new(bucket, from).and(ObjectName::new(bucket, to))?;
        if from.starts_with(to) || to.starts_with(from) {
            return Err(invalid(format!("one of {from:?} and {to:?} contains the other")));
        }
        let cursor = Cursor::open(cursor, &[bucket, from, to, &dry_run.to_string()])?;
        let bucket = BucketName::new(bucket)?;
        let needed = [
            (from, Verb::Delete),
            (from, Verb::Read),
            (from, Verb::List),
            (to, Verb::Create),
            (to, Verb::List),
        ];
        for (folder, verb) in needed {
            permits.authorizer.permit(context, &bucket, folder, &[verb]).await?;
        }
        permits.authorizer.check_sharing(&context.principal, &bucket).await?;
        let files = FileMoves { permits, context, bucket, from, to };
        Ok(Self { files, dry_run: *dry_run, cursor, response: Default::default() })
    }

    /// Does one page of the present phase. Answers how many rows of links and grants it has read.
    pub(super) async fn step(&mut self) -> Result<usize, Error> {
        let to = self.files.to;
        let stepped = match self.cursor.phase() {
            Phase::CheckFiles => self.check_files().await.map(|()| 0),
            Phase::CheckSharing if self.dry_run => self.visit_sharing(Step::Announce(to), Phase::Done).await,
            Phase::CheckSharing => self.visit_sharing(Step::Announce(to), Phase::Announce).await,
            Phase::Announce => self.visit_sharing(Step::Announce(to), Phase::MoveMost).await,
            Phase::MoveMost | Phase::MoveRest => self.hand_out_moves().await.map(|()| 0),
            Phase::Finish => self.visit_sharing(Step::Finish(to), Phase::Done).await,
            Phase::Done => Ok(0),
        };
        match stepped {
            // Clients retry a transient error, and renew a token, only if the call itself fails.
            Err(Obstacle { key: Some(key), error })
                if !error.code.retryable() && error.code != Code::Unauthenticated =>
            {
                self.response = v1::RenameFolderResponse {
                    refusal: Some((&*error).into()),
                    refused_key: key,
                    ..Default::default()
                };
                Ok(0)
            }
            stepped => stepped.map_err(|obstacle| *obstacle.error),
        }
    }

    pub(super) fn into_response(mut self) -> v1::RenameFolderResponse {
        if self.response.refusal.is_some() {
            return self.response;
        }
        if !matches!(self.cursor.phase(), Phase::CheckFiles | Phase::CheckSharing) {
            self.response.total = Some(self.cursor.total);
        }
        self.response.remaining = self.cursor.remaining;
        if self.cursor.phase() != Phase::Done {
            self.response.cursor = self.cursor.text();
        }
        self.response
    }

    async fn check_files(&mut self) -> Result<(), Obstacle> {
        let pairs = self.files.next(&mut self.cursor.after, CHECKED_FILES.get()).await?;
        self.files.check(&pairs, &mut self.cursor).await?;
        self.cursor.total = self.cursor.total.saturating_add(pairs.len() as u64);
        if self.cursor.after.is_none() {
            self.cursor.set_phase(Phase::CheckSharing);
        }
        Ok(())
    }

    async fn hand_out_moves(&mut self) -> Result<(), Obstacle> {
        if self.cursor.phase() == Phase::MoveMost && self.cursor.after.is_none() {
            self.hold_back().await?;
        }
        let limit = if self.cursor.moves_singly { 1 } else { MOVED_FILES.get() };
        for pair in self.files.next_few(&mut self.cursor.after, limit).await? {
            let planned = self.files.move_of(&pair).map_err(|mut obstacle| {
                obstacle.error.message +=
                    ", since the rename began: move it away, and repeat the rename to finish it";
                obstacle
            });
            self.response.moves.push(planned?);
        }
        if self.cursor.after.is_none() {
            let has_held_back = self.cursor.phase() == Phase::MoveMost;
            self.cursor.set_phase(if has_held_back { Phase::MoveRest } else { Phase::Finish });
        }
        Ok(())
    }

    /// Leaves the first files for a second pass: see [`FILES_HELD_BACK`].
    async fn hold_back(&mut self) -> Result<(), Error> {
        let mut first = self.files.list(self.files.from, None, HELD_BACK.get()).await?;
        if first.has_more && !self.cursor.moves_in_order {
            self.cursor.after = first.listed.pop().map(|file| file.name);
        } else {
            self.cursor.set_phase(Phase::MoveRest);
        }
        Ok(())
    }

    async fn visit_sharing(&mut self, step: Step<'_>, next: Phase) -> Result<usize, Obstacle> {
        let FileMoves { permits, context, bucket, from, .. } = &self.files;
        let phase = self.cursor.phase();
        if phase == Phase::Finish && self.cursor.sharing.is_none() {
            // Before the page: after that the caller's own grant may have ended, and a retry would be refused.
            self.cursor.remaining = self.files.list(from, None, LIST_LIMIT_MAX).await?.listed.len() as u64;
        }
        let authorizer = &permits.authorizer;
        let settings = authorizer.settings_for(&context.principal, bucket).await?;
        let dry_run = self.dry_run || phase == Phase::CheckSharing;
        let folder = FolderSharing { authorizer, context, settings, bucket, prefix: from, dry_run };
        let report = folder.page(step, self.cursor.sharing.take()).await?;
        if report.exposed.is_some() {
            return Err(Obstacle { key: report.exposed, error: EXPOSES.into() });
        }
        // Once the files have moved, the other rows must still follow them.
        self.cursor.leaves_sharing |= report.kept > 0;
        if self.cursor.leaves_sharing && (phase != Phase::Finish || report.next.is_none()) {
            return Err(Obstacle { key: Some((*from).to_owned()), error: LEAVES_SHARING.into() });
        }
        // The announcement repeats what the check has found.
        self.response.ended = (next != Phase::Announce).then_some(report.ended);
        self.cursor.sharing = report.next;
        if self.cursor.sharing.is_none() {
            self.cursor.set_phase(next);
        }
        Ok(report.rows)
    }
}

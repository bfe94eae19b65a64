//! Ends or moves the delegations under a prefix, one page per request.
//!
//! Each step decides from the rows and the files alone. So a client that repeats or skips a step gains no right.

use std::sync::Arc;

use futures_util::future::{try_join, try_join_all};
use holdfast_core::access::relocation::{Departure, Files, Likeness};
use holdfast_core::access::{Action, Backing, BucketPolicy, Caller, Delegation, Path, Verb};
use holdfast_core::error::Error;
use holdfast_core::ids::{BucketName, ObjectKey};
use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use holdfast_proto::v1;
use node_settings::document::Snapshot;

use super::maker::remake;
use super::pending::{FILES_MAX, PendingMove, Settled, files_at, list_files};
use super::{Row, StoredGrant, StoredLink, Table, index};
use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::signer::check_level_5;

/// The rows of each kind in one step. Each may need two listings.
const STEP_ROWS: Limit = Limit::new("delegations in a step of a folder", 16, 1);
/// Under `owner = true`, the owners of about 5,000 files are checked. The sharing of a larger folder ends after its files.
const OWNER_PAGES_MAX: usize = 40;

/// One caller's view of the delegations under a prefix. The caller may list that prefix.
pub struct FolderSharing<'a> {
    pub authorizer: &'a Authorizer,
    pub context: &'a RequestContext,
    pub settings: Arc<Snapshot>,
    pub bucket: &'a BucketName,
    pub prefix: &'a str,
    /// Nothing is written.
    pub dry_run: bool,
}

/// What happens to each delegation.
#[derive(Clone, Copy)]
pub enum Step<'a> {
    /// It ends, because its files are about to be deleted.
    End,
    /// Its row notes that its files are about to move under this prefix.
    Announce(&'a str),
    /// It follows its files to this prefix, or ends.
    Finish(&'a str),
}

/// The key after which each table's next page begins. `None`: that table is done.
#[derive(Clone, prost::Message)]
pub struct Position {
    #[prost(string, optional, tag = "1")]
    grants: Option<String>,
    #[prost(string, optional, tag = "2")]
    links: Option<String>,
}

/// The result of one page.
#[derive(Default)]
pub struct Report {
    pub ended: v1::EndedSharing,
    /// The delegations that stay, at least until their files are gone.
    pub kept: u64,
    /// The key of a file that a moved delegation would expose. The rename must not go on.
    pub exposed: Option<String>,
    /// The rows that were read.
    pub rows: usize,
    /// `None`: this was the last page.
    pub next: Option<Position>,
}

/// The decision on one row.
enum Verdict {
    Skip,
    Keep,
    /// The delete needs this grant. The note keeps it from opening a later folder, should the client die.
    KeepUntilDeleted(PendingMove),
    Exposes(String),
    Announce(PendingMove),
    Move(PendingMove),
    End,
    /// The announcement has reported this end already.
    EndAsAnnounced,
}

/// The files at a delegation's old and new paths.
struct Sides {
    to: String,
    source: Files,
    target: Files,
    /// The files at the old path may be a later folder's.
    is_suspended: bool,
}

impl FolderSharing<'_> {
    /// Takes the step for one page. Without `at`, that is the first.
    pub async fn page(&self, step: Step<'_>, at: Option<Position>) -> Result<Report, Error> {
        let at = at.unwrap_or(Position { grants: Some(String::new()), links: Some(String::new()) });
        let mut report = Report::default();
        let grants = self.page_of::<StoredGrant>(step, at.grants, &mut report).await?;
        let links = self.page_of::<StoredLink>(step, at.links, &mut report).await?;
        if grants.is_some() || links.is_some() {
            report.next = Some(Position { grants, links });
        } else if let Some(id) = self.own_grant() {
            // Last, because the caller's rights may end with it.
            let table = self.table::<StoredGrant>();
            let visited = self.visit(&table, step, &table.key(id)).await?;
            self.record(visited, &mut report);
        }
        Ok(report)
    }

    async fn page_of<R: Row>(
        &self,
        step: Step<'_>,
        after: Option<String>,
        report: &mut Report,
    ) -> Result<Option<String>, Error> {
        let Some(after) = after else { return Ok(None) };
        let table = self.table::<R>();
        let mut page = index::by_path(&table, self.prefix, &after, STEP_ROWS.get()).await?;
        page.items.retain(|key| Some(index::id_in(key)) != self.own_grant());
        for visited in try_join_all(page.items.iter().map(|key| self.visit(&table, step, key))).await? {
            self.record(visited, report);
        }
        Ok(page.next_after)
    }

    /// Decides on the row that `key` points to, and writes the result.
    async fn visit<R: Row>(
        &self,
        table: &Table<R>,
        step: Step<'_>,
        key: &str,
    ) -> Result<Option<(R, Verdict)>, Error> {
        loop {
            let read = table.read(index::id_in(key)).await?;
            let Some(mut row) = read.row.clone() else { return Ok(None) };
            let is_listed = table.is_listed(&row, key, self.prefix);
            let is_suspended = match self.settle(table, step, &row).await? {
                Settled::Unchanged | Settled::UnderWay => false,
                Settled::Changed(row) => {
                    table.replace(&read, &row).await?;
                    continue;
                }
                Settled::Suspended => true,
            };
            let verdict = match step {
                _ if is_suspended && self.is_moving_in(&row) => Verdict::End,
                _ if !is_listed => return Ok(None),
                Step::End => self.judge_end(table, &row).await?,
                Step::Announce(to) => {
                    let sides = Sides { is_suspended, ..self.sides(table, &row, to).await? };
                    self.judge_announcement(&row, self.announced(&row, step), sides)?
                }
                Step::Finish(to) => {
                    self.judge_finish(&row, self.announced(&row, step), self.sides(table, &row, to).await?)?
                }
            };
            let is_written = match &verdict {
                _ if self.dry_run => true,
                Verdict::Skip | Verdict::Keep | Verdict::Exposes(_) => true,
                Verdict::Announce(pending) => {
                    self.log("rename the folder of", &row, &format!(" to {}", pending.to));
                    row.set_pending(Some(pending.clone()));
                    table.replace(&read, &row).await?
                }
                Verdict::KeepUntilDeleted(pending) => {
                    row.set_pending(Some(pending.clone()));
                    table.replace(&read, &row).await?
                }
                Verdict::Move(pending) => table.replace(&read, &pending.applied_to(row.clone())).await?,
                Verdict::End | Verdict::EndAsAnnounced => {
                    table.end(&row).await?;
                    self.log("revoke", &row, ", with its folder");
                    true
                }
            };
            if is_written {
                return Ok(Some((row, verdict)));
            }
        }
    }

    /// What an earlier announcement has made of the row.
    async fn settle<R: Row>(&self, table: &Table<R>, step: Step<'_>, row: &R) -> Result<Settled<R>, Error> {
        let Some(mut pending) = row.pending().cloned() else { return Ok(Settled::Unchanged) };
        // The last step of that very rename knows more than other readers.
        if matches!(step, Step::Finish(_)) && self.announced(row, step).is_some() {
            return Ok(Settled::Unchanged);
        }
        let mut row = row.clone();
        pending.is_in_use &= self.own_grant() == Some(row.id());
        row.set_pending(Some(pending.clone()));
        let settled = Settled::of(table, &row).await?;
        if !self.is_moving_in(&row) || matches!(settled, Settled::Changed(_)) {
            return Ok(settled);
        }
        let is_suspended = matches!(settled, Settled::Suspended);
        let name = pending.to.strip_prefix(self.prefix);
        let leads_back = |folder| row.path().strip_prefix(folder) == name;
        let next = match step {
            Step::Announce(folder) if leads_back(folder) => {
                if pending.is_returning {
                    return Ok(Settled::Unchanged);
                }
                if is_suspended
                    && pending.newcomer_in(&files_at(table, &row.delegation()?.path).await?).is_some()
                {
                    return Ok(settled);
                }
                pending.is_returning = true;
                Some(pending)
            }
            Step::Finish(folder) if leads_back(folder) && pending.is_returning => None,
            _ if is_suspended => return Ok(settled),
            // Its half-filled target is being deleted or renamed, so a later folder of that name is another one.
            _ => None,
        };
        row.set_pending(next);
        Ok(if self.dry_run { Settled::Unchanged } else { Settled::Changed(row) })
    }

    /// Whether the row is on its way from outside the prefix to files that this call removes.
    fn is_moving_in(&self, row: &impl Row) -> bool {
        let is_removed =
            |to: &str| to.starts_with(self.prefix) && self.right_to(Verb::Delete, to) != Backing::Nothing;
        !row.path().starts_with(self.prefix) && row.pending().is_some_and(|pending| is_removed(&pending.to))
    }

    /// Whether the caller is known to own every file at the path.
    async fn owns_all<R: Row>(&self, table: &Table<R>, path: &Path) -> Result<bool, Error> {
        let mut files = files_at(table, path).await?;
        for _ in 0..OWNER_PAGES_MAX {
            let has_more = std::mem::take(&mut files.has_more);
            let is_owned = files.belong_to(self.context.principal.owner());
            if !is_owned || !has_more {
                return Ok(is_owned);
            }
            let after = files.listed.last().map(|file| &*file.name);
            files =
                list_files(&*table.backend, self.bucket, path.as_str(), after, 2 * FILES_MAX, table.deadline)
                    .await?;
        }
        Ok(false)
    }

    async fn judge_end<R: Row>(&self, table: &Table<R>, row: &R) -> Result<Verdict, Error> {
        let may_end = match self.right_to(Verb::Delete, row.path()) {
            Backing::Nothing if self.may_list(row) => false,
            Backing::Nothing => return Ok(Verdict::Skip),
            Backing::OwnObjects => self.owns_all(table, &row.delegation()?.path).await?,
            Backing::All if self.own_grant() == Some(row.id()) && !self.dry_run => {
                let first =
                    list_files(&*table.backend, self.bucket, self.prefix, None, 1, table.deadline).await?;
                if first.listed.is_empty() {
                    return Ok(Verdict::End);
                }
                let departure =
                    Departure::new(&files_at(table, &row.delegation()?.path).await?, self.now_unix_ms());
                let mut pending = PendingMove::new(String::new(), &departure, None, self.now_unix_ms());
                pending.is_in_use = true;
                return Ok(Verdict::KeepUntilDeleted(pending));
            }
            Backing::All => true,
        };
        Ok(if may_end { Verdict::End } else { Verdict::Keep })
    }

    fn judge_announcement<R: Row>(
        &self,
        row: &R,
        earlier: Option<&PendingMove>,
        sides: Sides,
    ) -> Result<Verdict, Error> {
        let Sides { to, source, target, is_suspended } = sides;
        let resumed = earlier
            .map(PendingMove::departure)
            .filter(|it| it.has_arrived(&source, &target, Likeness::Content));
        sometimes!(resumed.is_some(), "a rename resumes a half-moved delegation");
        let is_at_target = resumed.is_some() || is_suspended && source.listed.is_empty();
        let moved = self.moved(row, &to, if is_at_target { &target } else { &source })?;
        if moved.is_some()
            && resumed.is_none()
            && let Some(file) = source.stranger_in(&target)
        {
            return Ok(Verdict::Exposes(to + &file.name));
        }
        if is_suspended
            && moved.as_ref().and(resumed.as_ref()).is_some()
            && let Some(file) = earlier.and_then(|it| it.newcomer_in(&source))
        {
            return Ok(Verdict::Exposes([row.path(), &file.name].concat()));
        }
        let was_always_empty = source.listed.is_empty()
            && row.pending().is_some_and(|it| it.departure().witnesses.is_empty() && !it.to.is_empty());
        if is_suspended && resumed.is_none() && !was_always_empty {
            return Ok(Verdict::End);
        }
        let departure = resumed.unwrap_or_else(|| Departure::new(&source, self.now_unix_ms()));
        let mut pending = PendingMove::new(to, &departure, moved.as_ref(), self.now_unix_ms());
        pending.is_in_use = self.own_grant() == Some(row.id());
        Ok(Verdict::Announce(pending))
    }

    fn judge_finish<R: Row>(
        &self,
        row: &R,
        announced: Option<&PendingMove>,
        sides: Sides,
    ) -> Result<Verdict, Error> {
        let Sides { to, source, target, .. } = sides;
        let departure = announced.map(PendingMove::departure).unwrap_or_default();
        let has_left = announced.is_some() && departure.has_left(&source);
        if !has_left && !self.may_delete(row, &source) {
            return Ok(Verdict::Skip);
        }
        if announced.is_some_and(|pending| pending.ends) {
            return Ok(Verdict::EndAsAnnounced);
        }
        let has_arrived = departure.has_arrived(&source, &target, Likeness::Name);
        if !has_arrived && !source.listed.is_empty() {
            // Its files were written after the rename had passed them.
            return Ok(Verdict::Skip);
        }
        let is_empty_folder =
            target.listed.is_empty() && row.pending().is_none_or(|it| it.departure().witnesses.is_empty());
        Ok(match self.moved(row, &to, &target)?.filter(|_| has_arrived || is_empty_folder) {
            Some(moved) => Verdict::Move(PendingMove::new(to, &departure, Some(&moved), self.now_unix_ms())),
            None => Verdict::End,
        })
    }

    /// The delegation at `to`, where it would open `files`. `None`: it cannot move there.
    fn moved<R: Row>(&self, row: &R, to: &str, files: &Files) -> Result<Option<Delegation>, Error> {
        let principal = &self.context.principal;
        let remade =
            remake(self.authorizer, &self.settings, principal, row.creator(), &row.delegation()?, to);
        Ok(remade.filter(|moved| {
            // Otherwise a recipient could point a delegation at files that only its maker may reach.
            let is_within_caller =
                files.are_within(moved, moved.held_by(self.policy(), self.caller()), principal.owner());
            let is_within_maker = files.are_within(moved, moved.backing(self.policy()), Some(row.creator()));
            is_within_caller && is_within_maker && ObjectKey::new(to).is_ok()
        }))
    }

    async fn sides<R: Row>(&self, table: &Table<R>, row: &R, folder: &str) -> Result<Sides, Error> {
        check_level_5(self.authorizer, "renaming a folder with grants or share links")?;
        let old = row.delegation()?.path;
        let to = [folder, &row.path()[self.prefix.len()..]].concat();
        let new = Path::new(to.clone(), old.is_folder());
        let (source, target) = try_join(files_at(table, &old), files_at(table, &new)).await?;
        Ok(Sides { to, source, target, is_suspended: false })
    }

    /// The row's pending move, if it belongs to this rename.
    fn announced<'r, R: Row>(&self, row: &'r R, step: Step<'_>) -> Option<&'r PendingMove> {
        let (Step::Announce(folder) | Step::Finish(folder)) = step else { return None };
        let name = row.path().strip_prefix(self.prefix)?;
        row.pending().filter(|pending| pending.to.strip_prefix(folder) == Some(name))
    }

    fn record<R: Row>(&self, visited: Option<(R, Verdict)>, report: &mut Report) {
        report.rows += 1;
        let Some((row, verdict)) = visited else { return };
        match verdict {
            Verdict::Keep | Verdict::KeepUntilDeleted(_) => report.kept += 1,
            Verdict::Exposes(key) => report.exposed = Some(key),
            Verdict::End | Verdict::Announce(PendingMove { ends: true, .. }) => {
                if self.may_list(&row) {
                    row.report_in(&mut report.ended);
                } else {
                    report.ended.hidden += 1;
                }
            }
            Verdict::Skip | Verdict::Announce(_) | Verdict::Move(_) | Verdict::EndAsAnnounced => {}
        }
    }

    fn may_list(&self, row: &impl Row) -> bool {
        self.context.principal.owner() == Some(row.creator())
            || self.own_grant() == Some(row.id())
            || self.right_to(Verb::Grant, row.path()) == Backing::All
    }

    fn may_delete(&self, row: &impl Row, files: &Files) -> bool {
        match self.right_to(Verb::Delete, row.path()) {
            Backing::Nothing => false,
            Backing::OwnObjects => files.belong_to(self.context.principal.owner()),
            Backing::All => true,
        }
    }

    fn right_to(&self, verb: Verb, path: &str) -> Backing {
        Backing::of(self.policy(), self.caller(), &Action::new(self.bucket.as_str(), path, verb))
    }

    /// The id of the grant that the request uses.
    fn own_grant(&self) -> Option<&str> {
        self.context.principal.identity()?.through.as_deref()
    }

    fn table<R: Row>(&self) -> Table<R> {
        Table::new(
            &self.authorizer.backend,
            self.bucket.clone(),
            &self.settings.document,
            self.context.deadline,
        )
    }

    fn policy(&self) -> &BucketPolicy {
        self.settings.policy(self.bucket.as_str())
    }

    fn caller(&self) -> &Caller {
        self.authorizer.caller(self.context)
    }

    fn now_unix_ms(&self) -> u64 {
        self.authorizer.backend.ambient().unix_ms()
    }

    fn log<R: Row>(&self, action: &str, row: &R, detail: &str) {
        let principal = &self.context.principal;
        if principal.account().is_none() || self.authorizer.may_log() {
            let subject = format!("{}: {}/{}{detail}", row.id(), self.bucket, row.path());
            principal.log_action(&format!("{action} {}", R::NOUN), &subject);
        }
    }
}

//! Ends or moves the delegations under a prefix, one page per request.
//!
//! Each step decides from the rows and the files alone. So a client that repeats or skips a step gains no right.

use std::sync::Arc;

use futures_util::future::{try_join, try_join_all};
use holdfast_core::access::relocation::{Departure, Files, Likeness, Move};
use holdfast_core::access::{BucketPolicy, Caller, Delegation, Path};
use holdfast_core::error::Error;
use holdfast_core::ids::{BucketName, ObjectKey};
use holdfast_core::limit::Limit;
use holdfast_core::sometimes;
use holdfast_proto::v1;
use node_settings::document::Snapshot;

use super::control::Control;
use super::maker::remake;
use super::pending::{Found, PendingMove, Settled, files_at, list_files, search};
use super::{Row, StoredGrant, StoredLink, Table, index};
use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::signer::check_level_5;

/// The rows of each kind in one step. Each may need two listings.
const STEP_ROWS: Limit = Limit::new("delegations in a step of a folder", 16, 1);
/// The time that a delete has, once it has ended the grant through which it runs.
const DELETE_MS_MAX: u64 = 3_600_000;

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
    /// The delegations that stay: after a delete at least until their files are gone, and after a rename for good.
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
    /// The delete needs this grant. The note leaves it `list` and `delete`, and keeps it from a later folder, should the client die.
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
    /// If it is suspended: the name of a file at the old path that was not there at the announcement.
    newcomer: Option<String>,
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
            let is_controlled = self.control().covers(table, &row, step).await?;
            let is_moving_in = is_controlled && !row.path().starts_with(self.prefix);
            let is_suspended = match self.settle(table, step, &row, is_moving_in).await? {
                Settled::Unchanged => false,
                Settled::Changed(row) => {
                    table.replace(&read, &row).await?;
                    continue;
                }
                Settled::Suspended => true,
            };
            let verdict = match step {
                _ if is_suspended && is_moving_in => Verdict::End,
                _ if !is_listed => return Ok(None),
                Step::End if is_controlled => self.judge_end(table, &row).await?,
                Step::End if self.control().concerns(&row) => Verdict::Keep,
                Step::End => Verdict::Skip,
                _ if !is_controlled => Verdict::Keep,
                _ if row.pending().is_some_and(PendingMove::is_delete) => Verdict::End,
                Step::Announce(to) => {
                    let mut sides = Sides { is_suspended, ..self.sides(table, &row, to).await? };
                    if is_suspended && let Found::File(name) = newcomer_of(table, &row).await? {
                        sides.newcomer = Some(name);
                    }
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
                    row.expire_by(self.now_unix_ms() + DELETE_MS_MAX);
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

    /// What an earlier announcement has made of the row. `is_moving_in`: it is on its way to files that this call removes.
    async fn settle<R: Row>(
        &self,
        table: &Table<R>,
        step: Step<'_>,
        row: &R,
        is_moving_in: bool,
    ) -> Result<Settled<R>, Error> {
        let Some(mut pending) = row.pending().cloned() else { return Ok(Settled::Unchanged) };
        // The last step of that very rename knows more than other readers.
        if matches!(step, Step::Finish(_)) && self.announced(row, step).is_some() {
            return Ok(Settled::Unchanged);
        }
        let mut row = row.clone();
        pending.is_in_use &= self.own_grant() == Some(row.id());
        row.set_pending(Some(pending.clone()));
        let settled = Settled::of(table, &row).await?;
        if !is_moving_in || matches!(settled, Settled::Changed(_)) {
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
                if is_suspended && !matches!(newcomer_of(table, &row).await?, Found::NoFiles | Found::NoMatch)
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

    async fn judge_end<R: Row>(&self, table: &Table<R>, row: &R) -> Result<Verdict, Error> {
        if self.own_grant() != Some(row.id()) || self.dry_run {
            return Ok(Verdict::End);
        }
        let first = list_files(&*table.backend, self.bucket, self.prefix, None, 1, table.deadline).await?;
        if first.listed.is_empty() {
            return Ok(Verdict::End);
        }
        let departure = Departure::new(&files_at(table, &row.delegation()?.path).await?, self.now_unix_ms());
        let pending = PendingMove::new(String::new(), &departure, None, self.now_unix_ms());
        Ok(Verdict::KeepUntilDeleted(self.signed(row, pending)))
    }

    fn judge_announcement<R: Row>(
        &self,
        row: &R,
        earlier: Option<&PendingMove>,
        sides: Sides,
    ) -> Result<Verdict, Error> {
        let Sides { to, source, target, is_suspended, newcomer } = sides;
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
        if let Some(name) = newcomer.filter(|_| moved.is_some() && resumed.is_some()) {
            return Ok(Verdict::Exposes([row.path(), &name].concat()));
        }
        let was_always_empty =
            source.listed.is_empty() && row.pending().is_some_and(|it| it.departure().witnesses.is_empty());
        if is_suspended && resumed.is_none() && !was_always_empty {
            return Ok(Verdict::End);
        }
        let departure = resumed.unwrap_or_else(|| Departure::new(&source, self.now_unix_ms()));
        let pending = PendingMove::new(to, &departure, moved.as_ref(), self.now_unix_ms());
        Ok(Verdict::Announce(self.signed(row, pending)))
    }

    /// The note as this caller's.
    fn signed(&self, row: &impl Row, mut pending: PendingMove) -> PendingMove {
        pending.is_in_use = self.own_grant() == Some(row.id());
        pending.announcer = self.control().pseudonym();
        pending
    }

    fn judge_finish<R: Row>(
        &self,
        row: &R,
        announced: Option<&PendingMove>,
        sides: Sides,
    ) -> Result<Verdict, Error> {
        let Sides { to, source, target, .. } = sides;
        let departure = announced.map(PendingMove::departure).unwrap_or_default();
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
        let old = row.delegation()?;
        let remade = remake(self.authorizer, &self.settings, principal, row.creator(), &old, to);
        Ok(remade.filter(|new| {
            let asked = Move {
                policy: self.policy(),
                old: &old,
                new,
                maker: row.creator(),
                mover: self.caller(),
                mover_as_owner: principal.owner(),
            };
            asked.is_allowed(files) && ObjectKey::new(to).is_ok()
        }))
    }

    async fn sides<R: Row>(&self, table: &Table<R>, row: &R, folder: &str) -> Result<Sides, Error> {
        check_level_5(self.authorizer, "renaming a folder with grants or share links")?;
        let old = row.delegation()?.path;
        let to = [folder, &row.path()[self.prefix.len()..]].concat();
        let new = Path::new(to.clone(), old.is_folder());
        let (source, target) = try_join(files_at(table, &old), files_at(table, &new)).await?;
        Ok(Sides { to, source, target, is_suspended: false, newcomer: None })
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
                if self.control().may_list(&row) {
                    row.report_in(&mut report.ended);
                } else {
                    report.ended.hidden += 1;
                }
            }
            Verdict::Skip | Verdict::Announce(_) | Verdict::Move(_) | Verdict::EndAsAnnounced => {}
        }
    }

    fn control(&self) -> Control<'_> {
        Control {
            authorizer: self.authorizer,
            context: self.context,
            policy: self.policy(),
            bucket: self.bucket,
            prefix: self.prefix,
        }
    }

    fn own_grant(&self) -> Option<&str> {
        self.control().own_grant()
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

/// Looks for a file at the row's path that was not there when its move was announced.
async fn newcomer_of<R: Row>(table: &Table<R>, row: &R) -> Result<Found, Error> {
    let departure = row.pending().map(PendingMove::departure).unwrap_or_default();
    search(table, &row.delegation()?.path, |files| departure.newcomer_in(files)).await
}

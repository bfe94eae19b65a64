//! Which delegations a call on a folder may end or move: those whose files its caller may all delete.
//!
//! Every step asks this for every row, since a client can skip the steps before it.

use holdfast_core::access::{Action, Backing, BucketPolicy, Path, Verb};
use holdfast_core::error::Error;
use holdfast_core::ids::BucketName;

use super::pending::{FILES_MAX, files_at, list_files};
use super::{Row, Table};
use crate::authorizer::Authorizer;
use crate::context::RequestContext;

/// Under `owner = true`, the owners of about the first 5,000 files decide. That bounds the work of a step.
const OWNER_PAGES_MAX: usize = 40;

/// One caller's rights over the delegations of a prefix.
pub(super) struct Control<'a> {
    pub(super) authorizer: &'a Authorizer,
    pub(super) context: &'a RequestContext,
    pub(super) policy: &'a BucketPolicy,
    pub(super) bucket: &'a BucketName,
    pub(super) prefix: &'a str,
}

/// Whose the files at a path are. Of two paths, the later variant counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Ownership {
    NoFiles,
    Own,
    Foreign,
}

impl<'a> Control<'a> {
    /// Whether the caller may end or move the row, which is under the prefix or on its way there.
    pub(super) async fn covers<R: Row>(&self, table: &Table<R>, row: &R) -> Result<bool, Error> {
        let target = row.pending().filter(|pending| !pending.is_delete()).map(|pending| &*pending.to);
        let paths = || [row.path()].into_iter().chain(target);
        let Some(inside) = paths().find(|path| path.starts_with(self.prefix)) else { return Ok(false) };
        match self.right_to(Verb::Delete, inside) {
            Backing::Nothing => return Ok(false),
            Backing::All => return Ok(true),
            Backing::OwnObjects => {}
        }
        // The caller owned the files then. By now they may have moved, and others may have added theirs.
        if row.pending().is_some_and(|pending| pending.announcer == self.pseudonym()) {
            return Ok(true);
        }
        let is_folder = row.delegation()?.path.is_folder();
        let mut ownership = Ownership::NoFiles;
        for path in paths() {
            ownership = ownership.max(self.ownership(table, &Path::new(path.to_owned(), is_folder)).await?);
        }
        if ownership != Ownership::NoFiles {
            return Ok(ownership == Ownership::Own);
        }
        // Everybody owns all of no files, so the folder around them decides.
        let folder = Path::Folder(self.prefix.to_owned());
        Ok(self.may_list(row) || self.ownership(table, &folder).await? == Ownership::Own)
    }

    /// Whether a delete must tell the caller that the row stays.
    pub(super) fn concerns(&self, row: &impl Row) -> bool {
        self.may_list(row) || self.right_to(Verb::Delete, row.path()) != Backing::Nothing
    }

    /// Whether the caller may see the row, and so revoke it.
    pub(super) fn may_list(&self, row: &impl Row) -> bool {
        self.context.principal.owner() == Some(row.creator())
            || self.own_grant() == Some(row.id())
            || self.right_to(Verb::Grant, row.path()) == Backing::All
    }

    /// The id of the grant that the request uses.
    pub(super) fn own_grant(&self) -> Option<&'a str> {
        self.context.principal.identity()?.through.as_deref()
    }

    pub(super) fn pseudonym(&self) -> u64 {
        self.authorizer.pseudonym(&self.context.principal) as u64
    }

    async fn ownership<R: Row>(&self, table: &Table<R>, path: &Path) -> Result<Ownership, Error> {
        let list = |after: Option<String>| async move {
            let after = after.as_deref();
            list_files(&*table.backend, self.bucket, path.as_str(), after, 2 * FILES_MAX, table.deadline)
                .await
        };
        let is_bucket = path.as_str().is_empty();
        let mut files = if is_bucket { list(None).await? } else { files_at(table, path).await? };
        if files.listed.is_empty() {
            return Ok(Ownership::NoFiles);
        }
        for page in 1.. {
            let has_more = std::mem::take(&mut files.has_more);
            if !files.belong_to(self.context.principal.owner()) {
                return Ok(Ownership::Foreign);
            }
            if !has_more || page == OWNER_PAGES_MAX {
                break;
            }
            files = list(files.listed.pop().map(|file| file.name)).await?;
        }
        Ok(Ownership::Own)
    }

    fn right_to(&self, verb: Verb, path: &str) -> Backing {
        let caller = self.authorizer.caller(self.context);
        Backing::of(self.policy, caller, &Action::new(self.bucket.as_str(), path, verb))
    }
}

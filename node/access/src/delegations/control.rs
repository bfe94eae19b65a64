//! Which delegations a call on a folder may end or move: those whose files its caller may all delete.
//!
//! Every step asks this for every row, since a client can skip the steps before it.

use holdfast_core::access::{Action, Backing, BucketPolicy, Path, Verb};
use holdfast_core::error::Error;
use holdfast_core::ids::BucketName;

use super::pending::{Found, search};
use super::{Row, Step, Table};
use crate::authorizer::Authorizer;
use crate::context::RequestContext;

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
    pub(super) async fn covers<R: Row>(
        &self,
        table: &Table<R>,
        row: &R,
        step: Step<'_>,
    ) -> Result<bool, Error> {
        let target = row.pending().filter(|pending| !pending.is_delete()).map(|pending| &*pending.to);
        let Some(inside) = [row.path()].into_iter().chain(target).find(|path| path.starts_with(self.prefix))
        else {
            return Ok(false);
        };
        match self.right_to(Verb::Delete, inside) {
            Backing::Nothing => return Ok(false),
            Backing::All => return Ok(true),
            Backing::OwnObjects => {}
        }
        // The caller owned the files at the announcement. Since then they have moved, and others may have added theirs.
        let has_announced = row.pending().is_some_and(|pending| pending.announcer == self.pseudonym());
        if has_announced && matches!(step, Step::Finish(_)) {
            return Ok(true);
        }
        let is_folder = row.delegation()?.path.is_folder();
        let path_of = |text: &str| Path::new(text.to_owned(), is_folder);
        let mut ownership = self.ownership(table, &path_of(row.path())).await?;
        let is_empty = ownership == Ownership::NoFiles;
        if has_announced && is_empty {
            return Ok(true);
        }
        if let Some(target) = target.filter(|_| is_empty || inside != row.path()) {
            ownership = ownership.max(self.ownership(table, &path_of(target)).await?);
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

    /// Of a large folder, the first files decide.
    async fn ownership<R: Row>(&self, table: &Table<R>, path: &Path) -> Result<Ownership, Error> {
        let owner = self.context.principal.owner();
        Ok(match search(table, path, |files| files.not_owned_by(owner)).await? {
            Found::NoFiles => Ownership::NoFiles,
            Found::NoMatch | Found::NoMatchSoFar => Ownership::Own,
            Found::File(_) => Ownership::Foreign,
        })
    }

    fn right_to(&self, verb: Verb, path: &str) -> Backing {
        let caller = self.authorizer.caller(self.context);
        Backing::of(self.policy, caller, &Action::new(self.bucket.as_str(), path, verb))
    }
}

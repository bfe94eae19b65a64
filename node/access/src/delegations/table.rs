//! One bucket's rows of one kind, in the registers `TABLE/BUCKET:ID` of the reserved bucket.
//!
//! Only the row gives access. Every change but a revocation is conditional on the version that was read, so none revives a revoked row.

use std::sync::Arc;

use futures_util::future::try_join_all;
use holdfast_core::access::{Delegation, Verb};
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use holdfast_core::limit::Limit;
use holdfast_core::record::Object;
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use node_backend::backend::Backend;
use node_backend::request::{Head, invalid, object_of};
use node_backend::system_rows::row_name;
use node_settings::document::Document;
use tokio::time::Instant;

use super::pending::{PendingMove, Settled};
use super::{index, uploads};
use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::link::LinkToken;

/// Each row of a page costs a quorum read.
pub(super) const PAGE_ROWS_MAX: usize = 100;
pub const PAGE_ROWS: Limit = Limit::new("grants in a page", PAGE_ROWS_MAX, 1);

/// A kind of stored delegation. Its protobuf encoding is its record in a backup.
pub trait Row: prost::Message + Default + Clone {
    const TABLE: SystemTable;
    /// Names the kind in messages.
    const NOUN: &'static str;
    /// The code with which a revoked row is refused.
    const REFUSAL: Code;
    /// The hex digits of an id.
    const ID_DIGITS: usize;
    /// The names of its indexes. The first is by path.
    const INDEXES: &'static [&'static str];
    /// The name of the marker that says that all rows are indexed, if a release wrote them without pointers.
    const INDEX_MARKER: Option<&'static str>;
    /// Whether an id follows from its request. A revocation then leaves an empty register, which a delayed copy of the request meets.
    const HAS_REPEATABLE_ID: bool;
    /// How long the sweep keeps a register after its end.
    const KEPT_MS: u64;

    fn from_register(id: &str, object: &Object) -> Result<Self, prost::DecodeError>;
    fn to_register(&self, bucket: &str) -> (Head, Vec<u8>);
    /// The keys of the pointers to a row, without that of a pending move.
    fn pointers(bucket: &str, id: &str, head: &Head) -> Vec<String>;
    /// The expiry of a row. It is 0 for a revoked one.
    fn ends_unix_ms(head: &Object) -> u64;

    fn id(&self) -> &str;
    fn path(&self) -> &str;
    /// The maker, spelled as an object's owner.
    fn creator(&self) -> &str;
    fn delegation(&self) -> Result<Delegation, Error>;
    fn rights_mut(&mut self) -> &mut LinkToken;
    fn pending(&self) -> Option<&PendingMove>;
    fn set_pending(&mut self, pending: Option<PendingMove>);
    fn set_path(&mut self, path: String);
    /// Brings its expiry forward to this time, unless it is earlier.
    fn expire_by(&mut self, unix_ms: u64);
    /// Whether a backup holds the row.
    fn is_backed_up(&self) -> bool;
    fn report_in(self, ended: &mut v1::EndedSharing);
}

/// Reads and changes rows for one call. The caller checks the rights.
pub struct Table<R> {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) bucket: BucketName,
    pub(crate) deadline: Instant,
    /// Only a mirror changes a standby's rows.
    pub(super) is_standby: bool,
    kind: std::marker::PhantomData<R>,
}

/// The result of a linearizable read.
pub struct Read<R> {
    /// `None`: there is none, or it was revoked. It may have expired.
    pub row: Option<R>,
    /// Holds while the register stays as it was read.
    pub unchanged: Condition,
    /// The row opens nothing until its folder's rename or delete is finished. Only [`Table::get`] finds that out.
    pub is_suspended: bool,
}

impl<R> Read<R> {
    const ABSENT: Self = Self { row: None, unchanged: Condition::IfAbsent, is_suspended: false };
}

/// A part of a listing. It may be empty although more follows.
pub struct Page<T> {
    pub items: Vec<T>,
    /// The register's key after which the next page begins.
    pub next_after: Option<String>,
}

impl<R: Row> Table<R> {
    pub fn new(
        backend: &Arc<dyn Backend>,
        bucket: BucketName,
        settings: &Document,
        deadline: Instant,
    ) -> Self {
        let is_standby = settings.is_standby(bucket.as_str());
        Self { backend: backend.clone(), bucket, deadline, is_standby, kind: std::marker::PhantomData }
    }

    /// The register's key of a row, or with the start of an id the prefix of several.
    pub fn key(&self, id: &str) -> String {
        R::TABLE.key(&format!("{}:{id}", self.bucket))
    }

    /// Reads a row, and first finishes its pending move if its files have moved.
    pub async fn get(&self, id: &str) -> Result<Read<R>, Error> {
        loop {
            let read = self.read(id).await?;
            let Some(row) = read.row.as_ref().filter(|row| row.pending().is_some()) else { return Ok(read) };
            match Box::pin(Settled::of(self, row)).await.map_err(as_unavailable)? {
                Settled::Unchanged => return Ok(read),
                Settled::Suspended => return Ok(Read { is_suspended: true, ..read }),
                Settled::Changed(row) => Box::pin(self.replace(&read, &row)).await.map_err(as_unavailable)?,
            };
        }
    }

    /// Reads a row as it is stored.
    pub async fn read(&self, id: &str) -> Result<Read<R>, Error> {
        if id.len() != R::ID_DIGITS || !id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
            return Err(invalid(format!("not the id of a {}: pass one exactly as it was returned", R::NOUN)));
        }
        let record = match self.backend.get(row_name(&self.key(id))?, self.deadline).await {
            Err(error) if error.code == Code::NotFound => {
                return Ok(Read::ABSENT);
            }
            record => record.map_err(as_unavailable)?,
        };
        let object = object_of(&record)?;
        let row = (object.size > 0).then(|| R::from_register(id, object)).transpose();
        let corrupt = |_| Error::owned(Code::Integrity, format!("the {}'s record is corrupt", R::NOUN));
        Ok(Read {
            row: row.map_err(corrupt)?,
            unchanged: Condition::IfVersion(record.version),
            is_suspended: false,
        })
    }

    /// Writes a new row. `false`: the id is taken.
    pub async fn insert(&self, row: &R) -> Result<bool, Error> {
        index::mark_if_empty(self).await?;
        self.replace(&Read::ABSENT, row).await
    }

    /// Writes a row, after its new pointers. `false`: the register has changed since `old` was read.
    ///
    /// Outdated pointers are left to the sweep, because a concurrent move back may need them.
    pub(crate) async fn replace(&self, old: &Read<R>, row: &R) -> Result<bool, Error> {
        let known = old.row.as_ref().map(|old| self.pointers(old)).unwrap_or_default();
        let mut pointers = self.pointers(row);
        pointers.retain(|key| !known.contains(key));
        try_join_all(pointers.iter().map(|key| self.backend.put_empty_row(key, self.deadline))).await?;
        let (head, body) = self.register_of(row);
        let name = row_name(&self.key(row.id()))?;
        let is_written =
            unless_changed(self.backend.put_row(name, old.unchanged, head, body, self.deadline).await)?;
        if is_written && let Some(old) = &old.row {
            uploads::abort_stranded(self, old, Some(row)).await;
        }
        Ok(is_written)
    }

    /// Revokes a row, whatever has become of it since it was read. This works on a full disk.
    pub async fn end(&self, row: &R) -> Result<(), Error> {
        let key = self.key(row.id());
        if R::HAS_REPEATABLE_ID {
            self.backend.put_empty_row(&key, self.deadline).await?;
        } else {
            self.backend.delete_row(row_name(&key)?, Condition::Always, self.deadline).await?;
        }
        for key in self.pointers(row) {
            // The sweep removes a pointer that is left.
            drop(self.backend.delete_row(row_name(&key)?, Condition::Always, self.deadline).await);
        }
        uploads::abort_stranded(self, row, None).await;
        Ok(())
    }

    /// One page of the unexpired rows whose paths begin with `prefix`.
    pub async fn under(&self, prefix: &str, after: &str) -> Result<Page<R>, Error> {
        let page = index::by_path(self, prefix, after, PAGE_ROWS.get()).await?;
        let reads = try_join_all(page.items.iter().map(|key| self.get(index::id_in(key)))).await?;
        let found = reads.into_iter().zip(&page.items);
        let rows = found.filter_map(|(read, key)| read.row.filter(|row| self.is_listed(row, key, prefix)));
        Ok(Page { items: rows.collect(), next_after: page.next_after })
    }

    /// The unexpired rows under `prefix` whose ids end these keys.
    pub(crate) async fn get_all(&self, keys: &[String], prefix: &str) -> Result<Vec<R>, Error> {
        let reads = try_join_all(keys.iter().map(|key| self.get(index::id_in(key)))).await?;
        Ok(reads
            .into_iter()
            .filter_map(|read| read.row)
            .filter(|row| self.is_live_under(row, prefix))
            .collect())
    }

    /// Whether the caller has the verb `grant` at the row's path, or at the one that it is moving to. This reads no file, so
    /// nothing but the row itself can hold a revocation up.
    pub async fn is_managed_by(
        &self,
        authorizer: &Authorizer,
        context: &RequestContext,
        row: &R,
    ) -> Result<bool, Error> {
        let destination = row.pending().and_then(PendingMove::destination);
        for path in [Some(row.path()), destination].into_iter().flatten() {
            if authorizer.has(context, &self.bucket, path, Verb::Grant).await? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Whether a listing by path shows the row at `key`. A row that moves has several pointers, and only one counts.
    pub(super) fn is_listed(&self, row: &R, key: &str, prefix: &str) -> bool {
        let pointer = index::path_pointer::<R>(self.bucket.as_str(), row.path(), row.id());
        (key == pointer || key == self.key(row.id())) && self.is_live_under(row, prefix)
    }

    pub(super) fn is_live_under(&self, row: &R, prefix: &str) -> bool {
        let has_expired =
            row.delegation().is_ok_and(|it| it.expires_unix_ms <= self.backend.ambient().unix_ms());
        row.path().starts_with(prefix) && !has_expired
    }

    fn register_of(&self, row: &R) -> (Head, Vec<u8>) {
        let (mut head, body) = row.to_register(self.bucket.as_str());
        if let Some(pending) = row.pending() {
            index::note_target(&mut head, &pending.to);
        }
        (head, body)
    }

    fn pointers(&self, row: &R) -> Vec<String> {
        index::pointers::<R>(self.bucket.as_str(), row.id(), &self.register_of(row).0)
    }
}

/// `false`: the write's condition failed.
pub(super) fn unless_changed<T>(written: Result<T, Error>) -> Result<bool, Error> {
    match written {
        Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(false),
        written => written.map(|_| true),
    }
}

/// A row is read before the caller's own operation, which has then certainly not happened.
fn as_unavailable(error: Error) -> Error {
    match error.code {
        Code::Timeout | Code::OutcomeUnknown | Code::DiskFull => Error { code: Code::Unavailable, ..error },
        _ => error,
    }
}

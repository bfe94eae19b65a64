//! A move that a rename has announced in a row. [`holdfast_core::access::relocation`] decides when it happens.

use std::collections::BTreeMap;

use holdfast_core::access::relocation::{Departure, File, Files, Likeness, WITNESSES_MAX, Witness};
use holdfast_core::access::{Delegation, Path};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::listing::Query;
use holdfast_core::sometimes;
use node_backend::backend::Backend;
use node_backend::request::object_of;
use tokio::time::Instant;

use super::table::{Row, Table};

/// The files that are read at each of a delegation's paths: its witnesses, and as many that were added among them.
pub(super) const FILES_MAX: usize = 2 * WITNESSES_MAX;
/// A search of a folder reads about 5,000 files. That bounds the work of a step.
const SEARCH_PAGES_MAX: usize = 40;
/// Each use of a row with a pending move costs a listing. So the move is forgotten if no file has arrived after this time.
const ABANDONED_MS: u64 = 12 * 3_600_000;

#[derive(Clone, prost::Message)]
pub struct PendingMove {
    /// The new path. It is empty if the files are being deleted.
    #[prost(string, tag = "1")]
    pub(super) to: String,
    /// The delegation cannot move, and ends when its files have.
    #[prost(bool, tag = "2")]
    pub(super) ends: bool,
    /// With `rules`, the maker's rights at the new path.
    #[prost(bool, tag = "3")]
    rests_on_rules: bool,
    #[prost(btree_map = "fixed64, uint32", tag = "4")]
    rules: BTreeMap<u64, u32>,
    #[prost(message, repeated, tag = "5")]
    witnesses: Vec<StoredWitness>,
    #[prost(uint64, optional, tag = "6")]
    others_unix_ms: Option<u64>,
    #[prost(uint64, tag = "7")]
    noted_unix_ms: u64,
    /// The rename or delete runs through this grant, so only its last step moves or ends it.
    #[prost(bool, tag = "8")]
    pub(super) is_in_use: bool,
    /// The target is being renamed back, and the last step of that rename cancels this move.
    #[prost(bool, tag = "9")]
    pub(super) is_returning: bool,
    /// The pseudonym of the caller who announced it.
    #[prost(fixed64, tag = "10")]
    pub(super) announcer: u64,
}

/// See [`Witness`].
#[derive(Clone, prost::Message)]
struct StoredWitness {
    #[prost(string, tag = "1")]
    name: String,
    #[prost(fixed64, tag = "2")]
    content: u64,
    #[prost(fixed64, tag = "3")]
    version: u64,
}

/// What a reader makes of a row with a pending move.
pub(super) enum Settled<R> {
    Unchanged,
    Changed(R),
    /// Neither path is known to hold the shared files, so the row opens nothing until a call on its folder decides.
    Suspended,
}

/// The result of a [`search`].
pub(super) enum Found {
    NoFiles,
    /// The name of the first match.
    File(String),
    NoMatch,
    /// The folder has more files than were read, and none of those matches.
    NoMatchSoFar,
}

impl PendingMove {
    /// `moved` is the delegation at its new path, if it can exist there.
    pub(super) fn new(
        to: String,
        departure: &Departure,
        moved: Option<&Delegation>,
        now_unix_ms: u64,
    ) -> Self {
        let mut pending = Self {
            to,
            witnesses: departure
                .witnesses
                .iter()
                .cloned()
                .map(|Witness { name, content, version }| StoredWitness { name, content, version })
                .collect(),
            others_unix_ms: departure.others_unix_ms,
            noted_unix_ms: now_unix_ms,
            ..Self::default()
        };
        pending.ends = moved.is_none();
        if let Some(moved) = moved {
            pending.set_rules(moved);
        }
        pending
    }

    /// The new path, unless the delegation is to end.
    pub fn destination(&self) -> Option<&str> {
        (!self.ends).then_some(&self.to)
    }

    /// Whether the files are being deleted through this grant, which has ended for every other purpose.
    pub(crate) fn is_delete(&self) -> bool {
        self.to.is_empty()
    }

    pub(crate) fn set_rules(&mut self, moved: &Delegation) {
        self.rests_on_rules = moved.rules.is_some();
        self.rules = moved.rules.iter().flatten().map(|(id, length)| (*id, *length as u32)).collect();
    }

    pub(super) fn departure(&self) -> Departure {
        let witnesses = self
            .witnesses
            .iter()
            .cloned()
            .map(|StoredWitness { name, content, version }| Witness { name, content, version });
        Departure { witnesses: witnesses.collect(), others_unix_ms: self.others_unix_ms }
    }

    /// The row after the move.
    pub(super) fn applied_to<R: Row>(&self, mut row: R) -> R {
        row.set_path(self.to.clone());
        row.set_pending(None);
        row.rights_mut().rests_on_rules = self.rests_on_rules;
        row.rights_mut().rules.clone_from(&self.rules);
        row
    }
}

impl<R: Row> Settled<R> {
    pub(super) async fn of(table: &Table<R>, row: &R) -> Result<Self, Error> {
        let Some(pending) = row.pending().filter(|_| !table.is_standby) else { return Ok(Self::Unchanged) };
        let age_ms = table.backend.ambient().unix_ms().saturating_sub(pending.noted_unix_ms);
        let is_abandoned = age_ms > ABANDONED_MS;
        let departure = pending.departure();
        let path = row.delegation()?.path;
        let source = files_at(table, &path).await?;
        let has_left = departure.has_left(&source);
        // The call still needs its own grant, unless the old name is in use again.
        let is_needed = pending.is_in_use && source.listed.is_empty();
        if !is_abandoned && (!has_left || is_needed) {
            return Ok(Self::Unchanged);
        }
        let target = files_at(table, &Path::new(pending.to.clone(), path.is_folder())).await?;
        if !pending.ends && departure.is_complete(&source, &target) {
            sometimes!("a reader finishes the move of a delegation");
            return Ok(Self::Changed(pending.applied_to(row.clone())));
        }
        if has_left && !was_never_begun(table, pending, age_ms).await? {
            sometimes!("a delegation waits for its unfinished rename");
            return Ok(Self::Suspended);
        }
        if is_abandoned && !departure.has_arrived(&source, &target, Likeness::Content) {
            let mut row = row.clone();
            row.set_pending(None);
            return Ok(Self::Changed(row));
        }
        Ok(Self::Unchanged)
    }
}

/// Whether it is certain that no file has moved: none of the witnesses' new keys has an object or a tombstone.
async fn was_never_begun<R: Row>(
    table: &Table<R>,
    pending: &PendingMove,
    age_ms: u64,
) -> Result<bool, Error> {
    if pending.is_delete() || pending.witnesses.is_empty() || age_ms >= table.backend.tombstone_expiry_ms() {
        return Ok(false);
    }
    for witness in &pending.witnesses {
        let Ok(name) = ObjectName::new(table.bucket.as_str(), &[&*pending.to, &witness.name].concat()) else {
            continue;
        };
        match table.backend.head(name, table.deadline).await {
            Err(Error { code: Code::NotFound, tombstone: None, .. }) => {}
            Ok(_) | Err(Error { code: Code::NotFound, .. }) => return Ok(false),
            Err(error) => return Err(error),
        }
    }
    Ok(true)
}

/// Looks through the files at a path. `find` answers the first match of a page.
pub(super) async fn search<R: Row>(
    table: &Table<R>,
    path: &Path,
    find: impl Fn(&Files) -> Option<&File>,
) -> Result<Found, Error> {
    let list = |after: Option<String>| async move {
        list_files(
            &*table.backend,
            &table.bucket,
            path.as_str(),
            after.as_deref(),
            2 * FILES_MAX,
            table.deadline,
        )
        .await
    };
    let is_bucket = path.as_str().is_empty();
    let mut files = if is_bucket { list(None).await? } else { files_at(table, path).await? };
    if files.listed.is_empty() {
        return Ok(Found::NoFiles);
    }
    for _ in 0..SEARCH_PAGES_MAX {
        if let Some(file) = find(&files) {
            return Ok(Found::File(file.name.clone()));
        }
        if !files.has_more {
            return Ok(Found::NoMatch);
        }
        files = list(files.listed.pop().map(|file| file.name)).await?;
    }
    Ok(Found::NoMatchSoFar)
}

/// The file at a path, or the first files in it.
pub(super) async fn files_at<R: Row>(table: &Table<R>, path: &Path) -> Result<Files, Error> {
    let Ok(name) = ObjectName::new(table.bucket.as_str(), path.as_str()) else { return Ok(Files::default()) };
    if path.is_folder() {
        return list_files(&*table.backend, &table.bucket, path.as_str(), None, FILES_MAX, table.deadline)
            .await;
    }
    let record = match table.backend.head(name, table.deadline).await {
        Err(error) if error.code == Code::NotFound => return Ok(Files::default()),
        record => record?,
    };
    let file = File { name: String::new(), version: record.version, object: object_of(&record)?.clone() };
    Ok(Files { listed: vec![file], has_more: false })
}

/// Up to `limit` files under a prefix, after the one with the name `after`. There are fewer only at the end.
pub async fn list_files(
    backend: &dyn Backend,
    bucket: &BucketName,
    prefix: &str,
    after: Option<&str>,
    limit: usize,
    deadline: Instant,
) -> Result<Files, Error> {
    let mut listed = Vec::new();
    let mut after = after.map(|name| [prefix, name].concat());
    if let Some(key) = &mut after {
        // The name may be from a folder with a shorter prefix.
        key.truncate(key.floor_char_boundary(holdfast_core::ids::KEY_BYTES_MAX));
    }
    loop {
        let query = Query::new(bucket.clone(), prefix, None, after.as_deref(), limit - listed.len())?;
        let page = backend.list(query, deadline).await?;
        for (key, version, object) in page.objects {
            listed.push(File { name: key.as_str()[prefix.len()..].to_owned(), version, object });
        }
        after = page.next_after;
        if after.is_none() || listed.len() == limit {
            return Ok(Files { listed, has_more: after.is_some() });
        }
    }
}

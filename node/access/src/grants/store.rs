//! The registers of grants, in the reserved bucket.
//!
//! Only `grants/BUCKET:ID` gives access. An id begins with a pseudonym of its creator, and ends with a hash of its request. A
//! revocation empties the register and leaves it for the sweep, so a delayed copy of that request cannot revive the grant.
//!
//! `grant-pointers/BUCKET:to:RECIPIENT:ID` and `grant-pointers/BUCKET:on:PATH:ID` are empty. They are written before their grant,
//! and listings check each against it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use futures_util::future::try_join_all;
use holdfast_core::access::Recipient;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectKey};
use holdfast_core::record::Object;
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Version;
use node_backend::backend::Backend;
use node_backend::deadline::soon;
use node_backend::request::{Head, invalid, object_of};
use prost::Message as _;
use tokio::time::Instant;

use super::record::StoredGrant;
use crate::share_store::name_of;

pub(super) const ID_DIGITS: usize = 32;
/// Of a path, in a pointer's key. In hex it must fit into 1,024 bytes with the bucket and the id.
const PATH_BYTES_MAX: usize = 400;
/// Revoked grants and orphaned pointers are kept far longer than a client repeats a request.
const KEPT_MS: u64 = 3_600_000;

/// Those of one bucket, for one call.
pub(super) struct GrantStore<'a> {
    pub(super) backend: &'a Arc<dyn Backend>,
    pub(super) bucket: BucketName,
    pub(super) deadline: Instant,
}

impl GrantStore<'_> {
    /// The prefix of the grants whose ids begin so.
    pub(super) fn by_id(&self, start: &str) -> String {
        SystemTable::GRANTS.key(&format!("{}:{start}", self.bucket))
    }

    /// The prefix of the pointers whose paths may begin so.
    pub(super) fn by_path(&self, start: &str) -> String {
        let start = hex::encode(&start.as_bytes()[..start.len().min(PATH_BYTES_MAX)]);
        SystemTable::GRANT_POINTERS.key(&format!("{}:on:{start}", self.bucket))
    }

    pub(super) fn by_recipient(&self, issuer: &str, to: Recipient) -> String {
        let to = holdfast_proto::v1::Recipient::from(to).encode_to_vec();
        let hash = blake3::hash(&[issuer.as_bytes(), b"\0", &to].concat());
        SystemTable::GRANT_POINTERS.key(&format!("{}:to:{}", self.bucket, &hash.to_hex()[..32]))
    }

    /// A linearizable read, with the condition that the register is unchanged. The grant may have expired.
    pub(super) async fn get(&self, id: &str) -> Result<(Option<StoredGrant>, Condition), Error> {
        if id.len() != ID_DIGITS || !id.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f')) {
            return Err(invalid("not the id of a grant: pass one exactly as it was returned"));
        }
        let record = match self.backend.get(name_of(&self.by_id(id))?, self.deadline).await {
            Err(error) if error.code == Code::NotFound => return Ok((None, Condition::IfAbsent)),
            // Nothing was written.
            Err(error) if error.code == Code::Timeout => {
                return Err(Error { code: Code::Unavailable, ..error });
            }
            record => record?,
        };
        let body = object_of(&record)?.body().inline_or_empty();
        let stored = (!body.is_empty()).then(|| StoredGrant::decode(body.as_ref())).transpose();
        Ok((
            stored.map_err(|_| Error::new(Code::Integrity, "the grant's record is corrupt"))?,
            Condition::IfVersion(record.version),
        ))
    }

    /// `false`: the condition failed.
    pub(super) async fn put(&self, stored: &StoredGrant, condition: Condition) -> Result<bool, Error> {
        let pointers = self.pointers(stored);
        try_join_all(pointers.iter().map(|key| put_empty(self.backend, key, self.deadline))).await?;
        let metadata = BTreeMap::from([
            ("ends".into(), stored.ends_unix_ms().to_string()),
            ("pointers".into(), pointers.join(" ")),
        ]);
        let (name, head) = (name_of(&self.by_id(&stored.shown.id))?, Head { metadata, ..Head::default() });
        unless_changed(
            self.backend.put_row(name, condition, head, stored.encode_to_vec(), self.deadline).await,
        )
    }

    pub(super) async fn revoke(&self, stored: &StoredGrant) -> Result<(), Error> {
        put_empty(self.backend, &self.by_id(&stored.shown.id), self.deadline).await?;
        for key in self.pointers(stored) {
            // The sweep removes one that is left.
            drop(self.backend.delete_row(name_of(&key)?, Condition::Always, self.deadline).await);
        }
        Ok(())
    }

    /// The live grants and all registers whose ids begin so.
    pub(super) async fn count(&self, start: &str) -> Result<(usize, usize), Error> {
        let (mut rows, now_unix_ms) =
            (Rows::new(self.backend, self.by_id(start)), self.backend.ambient().unix_ms());
        let (mut live, mut all) = (0, 0);
        while let Some((.., head)) = rows.next().await? {
            (live, all) = (live + usize::from(ends_unix_ms(&head) > now_unix_ms), all + 1);
        }
        Ok((live, all))
    }

    fn pointers(&self, stored: &StoredGrant) -> Vec<String> {
        let to = stored.recipient().map(|to| self.by_recipient(&stored.shown.issuer, to));
        to.into_iter()
            .chain([self.by_path(&stored.shown.path)])
            .map(|start| format!("{start}:{}", stored.shown.id))
            .collect()
    }
}

/// Deletes the grants that have ended and the pointers without a grant, and restores missing pointers. It reads only heads, and
/// holds a short hash of each pointer. Answers how many registers it has left alone.
pub async fn sweep(backend: &Arc<dyn Backend>) -> Result<usize, Error> {
    let before_unix_ms = backend.clock(&SystemTable::GRANTS.name("")?).past_unix_ms.saturating_sub(KEPT_MS);
    let digest = |key: &str| blake3::hash(key.as_bytes()).as_bytes().first_chunk::<8>().copied();
    let [mut pointers, mut grants, mut again] =
        [SystemTable::GRANT_POINTERS, SystemTable::GRANTS, SystemTable::GRANT_POINTERS]
            .map(|table| Rows::new(backend, table.key("")));
    let mut orphans = BTreeSet::new();
    while let Some((key, ..)) = pointers.next().await? {
        orphans.insert(digest(key.as_str()));
    }
    let mut kept = orphans.len();
    while let Some((key, version, head)) = grants.next().await? {
        if ends_unix_ms(&head).max(head.modified_unix_ms) < before_unix_ms {
            remove(backend, key.as_str(), version).await?;
            continue;
        }
        kept += 1;
        for pointer in head.metadata.get("pointers").map_or("", String::as_str).split_whitespace() {
            if !orphans.remove(&digest(pointer)) {
                put_empty(backend, pointer, soon()).await?;
            }
        }
    }
    while !orphans.is_empty()
        && let Some((key, version, head)) = again.next().await?
    {
        if orphans.remove(&digest(key.as_str())) && head.modified_unix_ms < before_unix_ms {
            kept -= usize::from(remove(backend, key.as_str(), version).await?);
        }
    }
    Ok(kept)
}

type Row = (ObjectKey, Version, Object);

/// All rows under a prefix.
struct Rows<'a> {
    backend: &'a Arc<dyn Backend>,
    prefix: String,
    page: std::vec::IntoIter<Row>,
    after: Option<String>,
}

impl<'a> Rows<'a> {
    fn new(backend: &'a Arc<dyn Backend>, prefix: String) -> Self {
        Self { backend, prefix, page: Vec::new().into_iter(), after: Some(String::new()) }
    }

    async fn next(&mut self) -> Result<Option<Row>, Error> {
        while self.page.len() == 0
            && let Some(after) = &self.after
        {
            let page = self.backend.rows(&self.prefix, after, soon()).await?;
            (self.page, self.after) = (page.objects.into_iter(), page.next_after);
        }
        Ok(self.page.next())
    }
}

/// 0 for a revoked grant.
fn ends_unix_ms(head: &Object) -> u64 {
    head.metadata.get("ends").and_then(|ends| ends.parse().ok()).unwrap_or(0)
}

async fn put_empty(backend: &Arc<dyn Backend>, key: &str, deadline: Instant) -> Result<(), Error> {
    backend.put_row(name_of(key)?, Condition::Always, Head::default(), Vec::new(), deadline).await.map(drop)
}

async fn remove(backend: &Arc<dyn Backend>, key: &str, version: Version) -> Result<bool, Error> {
    unless_changed(backend.delete_row(name_of(key)?, Condition::IfVersion(version), soon()).await)
}

fn unless_changed<T>(written: Result<T, Error>) -> Result<bool, Error> {
    match written {
        Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(false),
        written => written.map(|_| true),
    }
}

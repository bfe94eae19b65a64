//! Restore to a time, one page of keys in each call. It is no snapshot: each key changes by itself, by a new version.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};
use holdfast_core::access::Verb;
use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::limit::Limit;
use holdfast_core::listing::Keys;
use holdfast_core::sometimes;
use holdfast_core::versions::{Entry, Rewind, SKEW_MS_MAX};
use holdfast_proto::v1;
use holdfast_proto::v1::rewind_response::Change;
use node_backend::page_token::encode_page_token;
use node_backend::request::{Head, invalid, list_query};
use node_replication::{lost_version, no_such_version};
use tokio::time::Instant;

use super::reader::{Found, Key, Reader};
use super::{Operation, VersionApi, of_bucket};

const PAGE_KEYS: Limit = Limit::new("rewound keys", 256, 2);
/// Each may hold a body of 1 MiB.
const KEYS_AT_ONCE: usize = 4;
/// No further key is begun after this, so that the client sees progress.
const PAGE_TIME: Duration = Duration::from_secs(1);
/// Attempts at a key that others keep writing.
const ATTEMPTS_MAX: u32 = 4;
/// A client's "now" may be this far ahead of the cluster's.
const AHEAD_MS_MAX: u64 = 60_000;

impl VersionApi<'_> {
    /// Answers `Versions.Rewind`. A transient error fails the page, which can be repeated.
    pub async fn rewind(&self, request: v1::RewindRequest) -> Result<v1::RewindResponse, Error> {
        let v1::RewindRequest { bucket, prefix, unix_ms, dry_run, page_token } = request;
        let page_size = self.api.charged_page_size(self.context, PAGE_KEYS.get() as u32);
        let query = list_query(&bucket, &prefix, "", &page_token, page_size)?;
        self.check_listing(&query).await?;
        let (reader, began) = (&self.reader()?, Instant::now());
        self.check_enabled(query.bucket()).await?;
        let began_unix_ms = self.api.backend.clock(&of_bucket(query.bucket())).stamp_unix_ms;
        if unix_ms > began_unix_ms + AHEAD_MS_MAX || unix_ms == 0 {
            return Err(invalid("the time to go back to is missing, or in the future"));
        }
        let (keys, listing) = reader.keys(query.of(Keys::Versioned), self.context.deadline).await?;
        let is_later = |key: &&Key| key.current.object.modified_unix_ms > unix_ms;
        self.api.admit_batch(self.context, keys.iter().filter(is_later).count())?;
        let (count, mut response) = (keys.len(), v1::RewindResponse { began_unix_ms, ..Default::default() });
        // Their own writes must come after that time.
        tokio::time::sleep(Duration::from_millis(2)).await;
        let in_time =
            keys.into_iter().enumerate().take_while(|(at, _)| *at == 0 || began.elapsed() < PAGE_TIME);
        let steps = in_time.map(|(at, key)| async move {
            (at, key.name.key.clone(), self.rewind_key(reader, key, unix_ms, dry_run).await)
        });
        let (mut steps, mut after) =
            (stream::iter(steps).buffered(KEYS_AT_ONCE).boxed(), listing.next_after.clone());
        while let Some((at, key, step)) = steps.next().await {
            after = if at + 1 < count { Some(key.to_string()) } else { listing.next_after.clone() };
            let change = match step {
                Err(error) if error.code.is_transient() => return Err(error),
                Err(error) => Some(Change {
                    action: "fail".to_owned(),
                    error: Some((&error).into()),
                    ..Change::default()
                }),
                Ok(change) => change,
            };
            response.unchanged += u32::from(change.is_none());
            response.changes.extend(change.map(|change| Change { key: key.to_string(), ..change }));
        }
        response.next_page_token =
            after.map(|after| encode_page_token(&bucket, &prefix, "", &after)).unwrap_or_default();
        Ok(response)
    }

    /// `None`: it is as it was.
    async fn rewind_key(
        &self,
        reader: &Reader,
        mut key: Key,
        unix_ms: u64,
        dry_run: bool,
    ) -> Result<Option<Change>, Error> {
        let change = |action: &str, version_id| {
            Some(Change { action: action.to_owned(), version_id, ..Change::default() })
        };
        let (name, deadline) = (&key.name.clone(), self.context.deadline);
        if key.current.object.modified_unix_ms
            > self.api.backend.clock(name).stamp_unix_ms.saturating_add(SKEW_MS_MAX)
        {
            return Err(invalid(
                "a wrong clock has dated this object in the future, so its state at that time is unknown",
            ));
        }
        for _ in 0..ATTEMPTS_MAX {
            let (current, then) = (&key.current, version_at(reader, &key, unix_ms, deadline).await?);
            let condition =
                if current.is_marker() { Condition::IfAbsent } else { Condition::IfVersion(current.version) };
            let done = match Rewind::of(current, then.as_ref(), &key.versions) {
                Rewind::Unchanged => return Ok(None),
                Rewind::Gone => return Ok(change("gone", String::new())),
                Rewind::Delete if dry_run => return Ok(change("delete", String::new())),
                Rewind::Restore(then) if dry_run => return Ok(change("restore", then.id().to_string())),
                Rewind::Delete => {
                    let deleted = self.api.delete(self.context, name.clone(), None, condition, false).await;
                    deleted.map(|_| change("delete", String::new()))
                }
                Rewind::Restore(then) => {
                    let whole = reader
                        .entry(&key, then.number, true, deadline)
                        .await?
                        .entry()
                        .ok_or_else(no_such_version)?;
                    self.reach(name, Verb::Read).await?.check_entry(name, &whole)?;
                    let written = self
                        .write_again(
                            &Operation::new(name.clone()),
                            &whole,
                            condition,
                            Head::of(&whole.object),
                        )
                        .await;
                    written.map(|_| change("restore", then.id().to_string()))
                }
            };
            if !matches!(done, Err(Error { code: Code::ConditionFailed(_), .. })) {
                return done;
            }
            sometimes!("a key changes while it is rewound");
            key = reader.key(name, deadline).await?.ok_or_else(no_such_version)?;
        }
        Err(Error::new(Code::ConditionFailed(None), "other writers keep changing this key"))
    }
}

/// The newest version that is not later than the time, by bisection.
async fn version_at(
    reader: &Reader,
    key: &Key,
    unix_ms: u64,
    deadline: Instant,
) -> Result<Option<Entry>, Error> {
    if key.current.object.modified_unix_ms <= unix_ms {
        return Ok(Some(key.current.clone()));
    }
    let (kept, mut found) = (&key.versions.kept, None);
    let mut left = 0..kept.len();
    while !left.is_empty()
        && let middle = left.start.midpoint(left.end)
        && let Some(number) = kept.nth(middle)
    {
        match reader.entry(key, number, false, deadline).await? {
            Found::Entry(entry) if entry.object.modified_unix_ms <= unix_ms => {
                (found, left.start) = (Some(*entry), middle + 1);
            }
            Found::Entry(_) => left.end = middle,
            Found::Removed => {
                return Err(Error::new(Code::Unavailable, "versions were removed during the rewind: retry"));
            }
            Found::Lost => return Err(lost_version(key.versions.id_of(number))),
        }
    }
    Ok(found)
}

//! The reads of all watches of a node. They share a few turns, so watchers cannot crowd other clients out.

use std::collections::BTreeSet;
use std::sync::Arc;

use futures_util::{StreamExt as _, stream};
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{BucketName, ObjectName};
use holdfast_core::limit::Limit;
use holdfast_core::listing::{Listing, Query};
use holdfast_core::record::State;
use holdfast_core::watch::Entry;
use holdfast_proto::v1::{ListResponse, ObjectInfo, WatchResponse};
use node_access::authorizer::Authorizer;
use node_access::info::{info_for, infos_for};
use node_access::principal::Principal;
use node_access::redact::redact;
use node_backend::deadline::DEADLINE_DEFAULT;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::page_bytes::shorten_page;

/// Heads and pages that a node reads at a time for all watches, and entries for one.
const HEADS_MAX: usize = 64;
const PAGES_MAX: usize = 8;
const ENTRIES_OF_ONE_MAX: Limit = Limit::new("watch reads", 16, 1);

pub(super) struct Reader {
    authorizer: Arc<Authorizer>,
    heads: Semaphore,
    pages: Semaphore,
}

enum Found {
    Object(ObjectInfo),
    Prefix(String),
    Nothing(String),
}

impl Reader {
    pub(super) fn new(authorizer: Arc<Authorizer>) -> Self {
        Self { authorizer, heads: Semaphore::new(HEADS_MAX), pages: Semaphore::new(PAGES_MAX) }
    }

    /// One page of a listing. Sets `next` to the one after it.
    pub(super) async fn page(
        &self,
        principal: &Principal,
        query: &Query,
        next: &mut Option<Query>,
    ) -> Result<WatchResponse, Error> {
        let Listing { mut objects, prefixes, next_after } = self.list(query).await?;
        redact(
            &self.authorizer,
            principal,
            query.bucket(),
            objects.iter_mut().map(|(key, _, object)| (&*key, object)),
        );
        let mut present =
            ListResponse { objects: infos_for(principal, objects), prefixes, ..ListResponse::default() };
        *next = shorten_page(&mut present).or(next_after).map(|after| query.continued(after));
        Ok(WatchResponse { listed: next.is_none(), present: Some(present), ..WatchResponse::default() })
    }

    /// The current state of these entries.
    pub(super) async fn entries(
        &self,
        principal: &Principal,
        bucket: &BucketName,
        entries: BTreeSet<Entry>,
    ) -> Result<WatchResponse, Error> {
        let mut reads = stream::iter(entries)
            .map(|entry| self.read(principal, bucket, entry))
            .buffered(ENTRIES_OF_ONE_MAX.get());
        let (mut present, mut absent) = (ListResponse::default(), Vec::new());
        while let Some(found) = reads.next().await {
            match found? {
                Found::Object(info) => present.objects.push(info),
                Found::Prefix(prefix) => present.prefixes.push(prefix),
                Found::Nothing(name) => absent.push(name),
            }
        }
        Ok(WatchResponse { present: Some(present), absent, ..WatchResponse::default() })
    }

    async fn read(&self, principal: &Principal, bucket: &BucketName, entry: Entry) -> Result<Found, Error> {
        match entry {
            Entry::Key(key) => {
                let _turn = self.heads.acquire().await;
                match self
                    .authorizer
                    .backend
                    .head(
                        ObjectName { bucket: bucket.clone(), key: key.clone() },
                        Instant::now() + DEADLINE_DEFAULT,
                    )
                    .await
                {
                    Ok(mut record) => {
                        if let State::Object(object) = &mut record.state {
                            redact(&self.authorizer, principal, bucket, [(&key, object)]);
                        }
                        Ok(Found::Object(info_for(principal, &key, &record)?))
                    }
                    Err(error) if error.code == Code::NotFound => Ok(Found::Nothing(key.to_string())),
                    Err(error) => Err(error),
                }
            }
            Entry::Prefix(prefix) => {
                let mut query = Query::new(bucket.clone(), &prefix, None, None, 1)?;
                loop {
                    match self.list(&query).await? {
                        page if !page.objects.is_empty() => return Ok(Found::Prefix(prefix)),
                        Listing { next_after: Some(after), .. } => query = query.continued(after),
                        _ => return Ok(Found::Nothing(prefix)),
                    }
                }
            }
        }
    }

    async fn list(&self, query: &Query) -> Result<Listing, Error> {
        let _turn = self.pages.acquire().await;
        self.authorizer.backend.list(query.clone(), Instant::now() + DEADLINE_DEFAULT).await
    }
}

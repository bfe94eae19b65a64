//! One stream. Its linearizable reads of a scope follow one another, so no key goes backwards.

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::access::Verb;
use holdfast_core::error::{Code, Error};
use holdfast_core::limit::Limit;
use holdfast_core::listing::Query;
use holdfast_core::sometimes;
use holdfast_core::watch::{Due, Entry};
use holdfast_proto::v1::{self, WatchResponse};
use node_access::admission::Charge;
use node_access::context::RequestContext;
use node_backend::request::list_query;
use node_replication::Subscription;
use node_settings::data_key::DataKey;
use prost::Message as _;
use tokio::sync::mpsc::Sender;
use tokio::time::{sleep, timeout};

use super::{HEARTBEAT_EVERY, Watches};

/// A client that stops reading leaves a few messages in memory, so they are smaller than a listing's pages.
const PAGE_ENTRIES: Limit = Limit::new("watch page entries", 256, 2);
/// The largest entry: a key, its type, metadata and headers.
const ENTRY_BYTES_MAX: usize = 5 << 10;
/// A stream waits this long for its caller's other streams to be read. Those that stall end sooner.
const MEMORY_WAIT_MAX: Duration = Duration::from_secs(300);
/// The replicas' hints of one write arrive within this time, and then cost one read.
const COALESCE_FOR: Duration = Duration::from_millis(3);
/// Without a quorum for this long, the client is sent to another node.
const UNCOVERED_MAX: Duration = Duration::from_secs(2);
/// All watchers list again at the same events, so each waits a random part of this.
const RELIST_SPREAD_MS: u64 = 1000;

pub(super) struct Session {
    watches: Arc<Watches>,
    context: RequestContext,
    /// The node's data keys when the token was verified.
    data_key: Option<DataKey>,
    subscription: Subscription,
    /// Of the message that is being read, or that the client has not taken yet.
    charge: Arc<Charge>,
    /// In the order of the subscription's.
    scopes: Vec<Scope>,
}

#[derive(Default)]
struct Scope {
    /// Its index in the request.
    number: u32,
    is_refused: bool,
    was_listed: bool,
    /// Its full listings are sent empty.
    is_unlisted: bool,
    /// Of a listing in progress.
    next_page: Option<Query>,
    last_read: Option<Entry>,
}

impl Session {
    /// Also returns the messages for the scopes that are refused.
    pub(super) async fn begin(
        watches: Arc<Watches>,
        context: RequestContext,
        request: v1::WatchRequest,
    ) -> Result<(Self, Vec<WatchResponse>), Error> {
        let data_key = watches.settings.data_key();
        let (mut queries, mut scopes, mut refusals) = (Vec::new(), Vec::new(), Vec::new());
        for (number, scope) in (0..).zip(request.scopes) {
            let allowed = async {
                let query = list_query(
                    &scope.bucket,
                    &scope.prefix,
                    &scope.delimiter,
                    "",
                    PAGE_ENTRIES.get() as u32,
                )?;
                check(&watches, &context, &query).await.map(|()| query)
            };
            match allowed.await {
                Ok(query) => {
                    queries.push(query);
                    scopes.push(Scope {
                        number,
                        is_unlisted: request.unlisted.contains(&number),
                        ..Scope::default()
                    });
                }
                Err(error) => refusals.push(refusal(&context, number, error)?),
            }
        }
        let feed =
            watches.backend.changes().ok_or(Error::new(Code::Invalid, "this node cannot be watched"))?;
        let charge = watches.budget.charge(&context.principal);
        let session =
            Self { subscription: feed.subscribe(queries), charge, watches, context, data_key, scopes };
        if !session.scopes.is_empty() {
            session.check_covered().await?;
        }
        sometimes!("a watch has subscribed");
        Ok((session, refusals))
    }

    /// The scopes take turns, one message each.
    pub(super) async fn run(
        mut self,
        sender: &Sender<Box<Result<WatchResponse, Error>>>,
    ) -> Result<Infallible, Error> {
        while self.scopes.iter().any(|scope| !scope.is_refused) {
            self.check_covered().await?;
            let (mut is_idle, mut has_paused) = (true, false);
            for index in 0..self.scopes.len() {
                // First, so that nothing is read for a client that is not reading.
                let slot = sender
                    .reserve()
                    .await
                    .map_err(|_| Error::new(Code::Unavailable, "the client has gone"))?;
                self.charge.trim(0);
                if let Some(message) = Box::pin(self.next_message(index, &mut has_paused)).await? {
                    self.charge.trim(message.encoded_len());
                    slot.send(Box::new(Ok(message)));
                    is_idle = false;
                }
            }
            if is_idle {
                tokio::select! {
                    biased;
                    () = self.subscription.changed() => sleep(COALESCE_FOR).await,
                    () = self.subscription.until_covered(false) => {}
                    () = sleep(HEARTBEAT_EVERY) => {}
                }
            }
        }
        Err(Error::new(Code::Forbidden, "every scope of this watch was refused"))
    }

    async fn next_message(
        &mut self,
        index: usize,
        has_paused: &mut bool,
    ) -> Result<Option<WatchResponse>, Error> {
        let (scope, query, reader) =
            (&mut self.scopes[index], &self.subscription.scopes()[index], &self.watches.reader);
        if scope.is_refused {
            return Ok(None);
        }
        let reserve = |entries: usize| self.charge.reserve_within(entries * ENTRY_BYTES_MAX, MEMORY_WAIT_MAX);
        let mut message = None;
        if let Some(page) = scope.next_page.take() {
            reserve(PAGE_ENTRIES.get()).await?;
            sometimes!("a watch lists a further page");
            message = Some(reader.page(&self.context.principal, &page, &mut scope.next_page).await?);
        } else if let Some(due) = self.subscription.take(index, scope.last_read.as_ref()) {
            message = Some(match due {
                Due::Entries(entries) => {
                    scope.last_read = entries.last().cloned();
                    sometimes!("a watch reads changed keys");
                    reserve(entries.len()).await?;
                    reader.entries(&self.context.principal, query.bucket(), entries).await?
                }
                Due::Listing if scope.is_unlisted => WatchResponse {
                    listing: true,
                    listed: true,
                    present: Some(v1::ListResponse::default()),
                    ..WatchResponse::default()
                },
                Due::Listing => {
                    if std::mem::replace(&mut scope.was_listed, true) && !std::mem::replace(has_paused, true)
                    {
                        sometimes!("a watch lists again");
                        let mut random = [0; 8];
                        self.watches.backend.ambient().random(&mut random);
                        sleep(Duration::from_millis(u64::from_le_bytes(random) % RELIST_SPREAD_MS)).await;
                    }
                    reserve(PAGE_ENTRIES.get()).await?;
                    WatchResponse {
                        listing: true,
                        ..reader.page(&self.context.principal, query, &mut scope.next_page).await?
                    }
                }
            });
        }
        // After the read, so that nothing written after a revocation is shown.
        if self.watches.settings.data_key() != self.data_key {
            return Err(Error::new(Code::Unavailable, "the data keys have changed: present the token again"));
        }
        let mut checked = check(&self.watches, &self.context, query).await;
        if checked.is_ok() && message.is_some() {
            checked = self.watches.authorizer.confirm_delegation(&self.context.principal).await;
        }
        if let Err(error) = checked {
            scope.is_refused = true;
            return refusal(&self.context, scope.number, error).map(Some);
        }
        Ok(message.map(|message| WatchResponse { scope: scope.number, ..message }))
    }

    async fn check_covered(&self) -> Result<(), Error> {
        let message =
            "too few nodes report their changes to this one: they are unreachable, or run an older version";
        timeout(UNCOVERED_MAX, self.subscription.until_covered(true))
            .await
            .map_err(|_| Error::new(Code::Unavailable, message))
    }
}

async fn check(watches: &Watches, context: &RequestContext, query: &Query) -> Result<(), Error> {
    watches.authorizer.check(context, query.bucket(), query.prefix(), &[Verb::List]).await
}

/// The message that ends one scope. Errors if the whole stream must end.
fn refusal(context: &RequestContext, scope: u32, error: Error) -> Result<WatchResponse, Error> {
    if error.code.retryable() || error.code == Code::Unauthenticated && context.principal.is_authenticated() {
        return Err(error);
    }
    Ok(WatchResponse { scope, error: Some((&error).into()), ..WatchResponse::default() })
}

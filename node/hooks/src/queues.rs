//! Reads and changes the entries of the hooks' [queues](Queue).

use std::sync::Arc;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::events::{Event, EventId, HookId, Queue, Wait};
use holdfast_core::ids::ObjectName;
use holdfast_core::listing::Query;
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Version;
use holdfast_proto::v1;
use node_backend::backend::Backend;
use node_backend::request::{Head, object_of};
use node_replication::EventStore;
use prost::Message as _;
use tokio::time::Instant;

/// For any caller.
#[derive(Clone)]
pub(crate) struct Queues {
    pub(crate) backend: Arc<dyn Backend>,
    pub(crate) events: Arc<EventStore>,
}

/// An entry as it was read.
pub(crate) struct Entry {
    pub(crate) queue: Queue,
    pub(crate) id: EventId,
    pub(crate) version: Version,
    pub(crate) wait: Wait,
    pub(crate) stored: v1::QueuedEvent,
}

impl Queues {
    /// Queues an event for one hook, unless it is there.
    pub(crate) async fn add(
        &self,
        hook: HookId,
        name: &ObjectName,
        event: &Event,
        deadline: Instant,
    ) -> Result<(), Error> {
        let entry = Queue::pending(hook).entry(event.id(name));
        self.events.check_quorum(&entry)?;
        let stored = v1::QueuedEvent {
            bucket: name.bucket.to_string(),
            key: name.key.to_string(),
            event: Some(v1::Event { hooks: Vec::new(), ..event.into() }),
            since_unix_ms: event.unix_ms,
            ..v1::QueuedEvent::default()
        };
        self.put(entry, Condition::IfAbsent, &stored, Wait::default(), deadline).await
    }

    /// Linearizable.
    pub(crate) async fn read(
        &self,
        queue: Queue,
        id: EventId,
        deadline: Instant,
    ) -> Result<Option<Entry>, Error> {
        let Some(record) = self.events.chosen_entry(&queue.entry(id), deadline).await? else {
            return Ok(None);
        };
        let object = object_of(&record)?;
        let stored = v1::QueuedEvent::decode(object.body().inline_or_empty());
        let stored = stored.map_err(|_| Error::new(Code::Integrity, "a queued event is corrupt"))?;
        Ok(Some(Entry { queue, id, version: record.version, wait: Wait::of(&object.metadata), stored }))
    }

    /// Writes a changed entry to a queue of its hook. It enters that before it leaves the other, and leaves only as it was
    /// read, so that two opposite moves cannot lose it.
    pub(crate) async fn save(&self, entry: &Entry, to: Queue, deadline: Instant) -> Result<(), Error> {
        let unchanged = Condition::IfVersion(entry.version);
        let condition = if to == entry.queue { unchanged } else { Condition::Always };
        self.put(to.entry(entry.id), condition, &entry.stored, entry.wait, deadline).await?;
        if to == entry.queue {
            return Ok(());
        }
        unless_overtaken(self.backend.delete_row(entry.queue.entry(entry.id), unchanged, deadline).await)
    }

    /// Whether it was there.
    pub(crate) async fn remove(&self, queue: Queue, id: EventId, deadline: Instant) -> Result<bool, Error> {
        self.backend.delete_row(queue.entry(id), Condition::Always, deadline).await
    }

    /// Up to `limit` ids from `from` on, and where the next page begins. Some may have left the queue.
    pub(crate) async fn page(
        &self,
        queue: Queue,
        from: EventId,
        limit: usize,
        deadline: Instant,
    ) -> Result<(Vec<EventId>, Option<EventId>), Error> {
        let (mut ids, gap) = self.events.scheduled(queue, from, limit).await?;
        let Some(gap) = gap.filter(|_| ids.len() < limit) else {
            let next = ids.get(limit - 1).map(|last| last.next());
            return Ok((ids, next));
        };
        let ObjectName { bucket, key: after } = queue.entry(EventId(gap.0.saturating_sub(1)));
        let query = Query::new(bucket, &queue.prefix(), None, Some(after.as_str()), limit - ids.len())?;
        let (listing, id_of) =
            (self.backend.list(query, deadline).await?, |key: &str| Some(Queue::of_key(key)?.1));
        ids.extend(listing.objects.iter().filter_map(|(key, ..)| id_of(key.as_str())));
        Ok((ids, listing.next_after.as_deref().and_then(id_of).map(EventId::next)))
    }

    /// `None`: it is not known by the deadline.
    pub(crate) async fn count(&self, queue: Queue, deadline: Instant) -> Option<u64> {
        let usage = self.backend.usage()?;
        Some(usage.total(&SystemTable::bucket(), &queue.prefix(), deadline).await.ok()?.0.usage.objects)
    }

    async fn put(
        &self,
        name: ObjectName,
        condition: Condition,
        stored: &v1::QueuedEvent,
        wait: Wait,
        deadline: Instant,
    ) -> Result<(), Error> {
        let head = Head { metadata: wait.to_metadata(), ..Head::default() };
        unless_overtaken(self.backend.put_row(name, condition, head, stored.encode_to_vec(), deadline).await)
    }
}

impl Entry {
    pub(crate) fn into_delivery(self) -> v1::Delivery {
        let v1::QueuedEvent { bucket, key, event, since_unix_ms, attempts, last_answer } = self.stored;
        let v1::Event { kind, unix_ms: event_unix_ms, .. } = event.unwrap_or_default();
        let due_unix_ms = since_unix_ms.max(self.wait.since_unix_ms.saturating_add(self.wait.ms));
        let next_attempt_unix_ms = if self.queue.is_failed { 0 } else { due_unix_ms };
        v1::Delivery {
            id: self.id.to_string(),
            kind,
            bucket,
            key,
            event_unix_ms,
            attempts,
            last_answer,
            next_attempt_unix_ms,
        }
    }
}

/// A failed condition means that another node, or an operator, has dealt with the entry.
fn unless_overtaken<T>(written: Result<T, Error>) -> Result<(), Error> {
    match written {
        Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(()),
        written => written.map(drop),
    }
}

//! Soft quotas. A node counts a prefix by listing it, and adds its own writes until it counts again.
//!
//! Writes through other nodes are missed until then, so the overshoot is the write rate times the interval.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use holdfast_core::listing::{LIST_LIMIT_MAX, Query};
use node_env::tasks;
use quick_cache::sync::Cache;
use tokio::sync::watch;
use tokio::time::{Instant, timeout_at};

use crate::backend::Backend;
use crate::context::DEADLINE_DEFAULT;

/// A prefix that is written to is counted this often, or less if counting would take over 1 part in [`REST_FACTOR`].
const COUNT_EVERY: Duration = Duration::from_secs(2);
const REST_FACTOR: u32 = 20;
/// A write waits for a count up to this long after its start, then goes by the part that is known.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Smaller objects count as this much, so that a quota also bounds their number.
const OBJECT_BYTES_MIN: u64 = 1024;
const PREFIXES_MAX: usize = 10_000;

/// The usage of the prefixes that have a quota and were written to lately.
pub(crate) struct Quotas {
    backend: Arc<dyn Backend>,
    usage: Cache<(BucketName, String), watch::Sender<Usage>>,
}

#[derive(Clone, Copy, Default)]
struct Usage {
    listed: u64,
    /// Of writes that are in flight here.
    reserved: u64,
    /// Written here since the latest finished count began.
    admitted: u64,
    /// When that count ended, and how long it took.
    counted: Option<(Instant, Duration)>,
    counting_since: Option<Instant>,
}

/// Room for one write in flight, given back when dropped.
pub(crate) struct Reservation {
    usage: watch::Sender<Usage>,
    size: u64,
}

impl Reservation {
    /// The object was written.
    pub(crate) fn commit(self) {
        self.usage.send_modify(|usage| usage.admitted += self.size);
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.usage.send_modify(|usage| usage.reserved -= self.size);
    }
}

impl Quotas {
    pub(crate) fn new(backend: Arc<dyn Backend>) -> Self {
        Self { backend, usage: super::new_cache(PREFIXES_MAX) }
    }

    /// Errors unless an object of `size` fits under `prefix`. `reserves`: it is about to be written, and counts from now.
    pub(crate) async fn check(
        &self,
        bucket: &BucketName,
        prefix: &str,
        limit: u64,
        size: u64,
        reserves: bool,
    ) -> Result<Option<Reservation>, Error> {
        let size = size.max(OBJECT_BYTES_MIN);
        let fits =
            |usage: &Usage| (usage.listed + usage.admitted + usage.reserved).saturating_add(size) <= limit;
        let key = (bucket.clone(), prefix.to_owned());
        let cell = self.usage.get_or_insert_with(&key, || Ok::<_, Error>(watch::Sender::default()))?;
        let starts_count = cell.send_if_modified(|usage| {
            // A refusal should not rest on objects that were just deleted.
            let is_old = |(at, took): (Instant, Duration)| match fits(usage) {
                true => at.elapsed() >= COUNT_EVERY.max(REST_FACTOR * took),
                false => REST_FACTOR * took <= at.elapsed() + WAIT_MAX,
            };
            let is_due = usage.counting_since.is_none() && usage.counted.is_none_or(is_old);
            if is_due {
                usage.counting_since = Some(Instant::now());
            }
            is_due
        });
        if starts_count {
            tasks::spawn(count(self.backend.clone(), key, cell.clone()));
        }
        let usage = *cell.borrow();
        if let Some(since) =
            usage.counting_since.filter(|_| starts_count || usage.counted.is_none() || !fits(&usage))
        {
            drop(
                timeout_at(
                    since + WAIT_MAX,
                    cell.subscribe().wait_for(|usage| usage.counting_since.is_none()),
                )
                .await,
            );
        }
        let is_admitted = cell.send_if_modified(|usage| {
            let fits = fits(usage);
            usage.reserved += if fits && reserves { size } else { 0 };
            fits
        });
        if is_admitted {
            return Ok(reserves.then(|| Reservation { usage: cell, size }));
        }
        Err(Error::owned(
            Code::QuotaExceeded,
            format!("{size} more bytes would exceed the quota of {limit} bytes for {bucket}/{prefix}"),
        ))
    }
}

async fn count(
    backend: Arc<dyn Backend>,
    (bucket, prefix): (BucketName, String),
    cell: watch::Sender<Usage>,
) {
    let (began, admitted_before) = (Instant::now(), cell.borrow().admitted);
    let listed = async {
        let (mut bytes, mut after) = (0, None);
        loop {
            let query = Query::new(bucket.clone(), &prefix, None, after.as_deref(), LIST_LIMIT_MAX)?;
            let page = backend.list(query, Instant::now() + DEADLINE_DEFAULT).await?;
            bytes += page.objects.iter().map(|(_, _, object)| object.size.max(OBJECT_BYTES_MIN)).sum::<u64>();
            after = page.next_after;
            if after.is_none() {
                return Ok::<_, Error>(bytes);
            }
            cell.send_modify(|usage| usage.listed = usage.listed.max(bytes));
        }
    };
    let listed = listed.await;
    cell.send_modify(|usage| {
        if let Ok(listed) = listed {
            (usage.listed, usage.admitted, usage.counted) =
                (listed, usage.admitted - admitted_before, Some((Instant::now(), began.elapsed())));
        }
        usage.counting_since = None;
    });
}

//! Keeps a mirror's writes from landing in an S3 bucket after its promotion. The store itself keeps no writer out.
//!
//! Each read of the bucket's marker gives a lease. When that runs out, a write is aborted and its signature expires. A promotion
//! changes the marker, and then waits until every lease has ended. No time of one clock is compared with another's.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use parking_lot::Mutex;
use rusty_s3::Method;
use tokio::time::{Instant, sleep, timeout};

use super::STATE_KEY;
use super::http::{Endpoint, header, if_there};
use crate::error::{Error, Kind, Result};

/// Leaves a renewal 8 s on a link that uploads saturate.
pub(super) const LEASE: Duration = Duration::from_secs(10);
/// The time in which a store finishes a write that it has accepted.
pub(super) const LANDING: Duration = Duration::from_secs(2);
const RENEW_EVERY: Duration = Duration::from_secs(2);
const POLL_EVERY: Duration = Duration::from_millis(50);

/// The marker of one bucket, and this run's lease on it.
pub(super) struct Fence {
    endpoint: Arc<Endpoint>,
    bucket: String,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// The marker that this run has written, or else the first that it has read.
    expected: Option<String>,
    /// The marker has changed since.
    is_lost: bool,
    /// When the latest read began.
    asked_at: Option<Instant>,
    /// When the latest read began that found the expected marker.
    leased_at: Option<Instant>,
    /// The time of that read by the store's clock.
    leased_date: Option<SystemTime>,
}

impl Fence {
    pub(super) fn new(endpoint: Arc<Endpoint>, bucket: &str) -> Arc<Self> {
        Arc::new(Self { endpoint, bucket: bucket.to_owned(), state: Mutex::default() })
    }

    /// Reads the marker, which renews or ends the lease.
    pub(super) async fn read(&self) -> Result<Option<String>> {
        let began = Some(Instant::now());
        self.state.lock().asked_at = began;
        let expected = self.state.lock().expected.clone();
        let answer =
            if_there(self.endpoint.call(Method::Get, (&self.bucket, STATE_KEY)).urgent().send().await)?;
        let marker = answer.as_ref().map(|answer| String::from_utf8_lossy(answer.body()).into_owned());
        let mut state = self.state.lock();
        if state.expected.is_none() {
            state.expected.clone_from(&marker);
        }
        if marker != state.expected {
            // The read may be from before this run's own write.
            state.is_lost |= expected == state.expected;
        } else if began > state.leased_at {
            state.leased_at = began;
            state.leased_date =
                answer.and_then(|answer| httpdate::parse_http_date(header(&answer, "date")).ok());
        }
        Ok(marker)
    }

    pub(super) async fn write(&self, marker: String) -> Result<()> {
        self.endpoint.call(Method::Put, (&self.bucket, STATE_KEY)).body(marker.clone()).send().await?;
        *self.state.lock() = State { expected: Some(marker), ..State::default() };
        Ok(())
    }

    /// When the lease began, by the store's clock.
    pub(super) fn leased_date(&self) -> Option<SystemTime> {
        self.state.lock().leased_date
    }

    /// Runs `write` for as long as the marker is known to be unchanged.
    pub(super) async fn within_lease<T>(
        self: &Arc<Self>,
        write: impl Future<Output = Result<T>>,
    ) -> Result<T> {
        let expired = || {
            Kind::Unavailable
                .because(format!("a write was aborted, because {STATE_KEY} could not be read in time"))
        };
        let called = Instant::now();
        while self.renew()?.is_none_or(|leased_at| leased_at + RENEW_EVERY < called) {
            if called.elapsed() >= LEASE {
                return Err(expired());
            }
            sleep(POLL_EVERY).await;
        }
        let renewals = async {
            while self.renew()?.is_some_and(|leased_at| leased_at.elapsed() < LEASE) {
                sleep(POLL_EVERY).await;
            }
            Err(expired())
        };
        tokio::select! {
            biased;
            lost = renewals => lost,
            written = write => written,
        }
    }

    /// Begins a read if one is due, although an earlier one may still run. Answers when the present lease began.
    fn renew(self: &Arc<Self>) -> Result<Option<Instant>> {
        let mut state = self.state.lock();
        if state.is_lost {
            return Err(Error::promoted(&self.bucket));
        }
        if state.asked_at.is_none_or(|asked_at| asked_at.elapsed() >= RENEW_EVERY) {
            state.asked_at = Some(Instant::now());
            let fence = self.clone();
            tokio::spawn(async move { timeout(LEASE, fence.read()).await });
        }
        Ok(state.leased_at)
    }
}

//! The row that holds a bucket's minimum epoch. Mirrors take their epochs from it, and a promotion closes it so that none of them writes.

use std::time::Duration;

use holdfast::Condition;
use holdfast_core::mirror::{Epoch, Fence};

use crate::error::{Error, Kind, Result};
use crate::ledger::ATTEMPTS_MAX;
use crate::run::survey_target;
use crate::store::{Note, Store};

/// In the row's metadata: when a promotion has closed it, by the target's clock.
const CLOSED: &str = "closed";
/// How long a promotion that has failed may hold mirrors back. It outlasts every attempt at its last request.
const PROMOTION_MS_MAX: u64 = 2 * 60 * 1000;
pub(crate) const PROMOTION_HAS_BEGUN: &str =
    "a promotion of its bucket has begun: if that has failed, try again in two minutes";

#[derive(Clone, Copy)]
pub(crate) struct EpochRow<'a> {
    pub(crate) target: &'a dyn Store,
    pub(crate) bucket: &'a str,
}

/// The rows that one promotion has closed.
#[derive(Default)]
pub(crate) struct Closed<'a>(Vec<ClosedRow<'a>>);

struct ClosedRow<'a> {
    row: EpochRow<'a>,
    /// What the promotion has left there.
    fence: Fence,
    /// The mark of another promotion, which may still be running.
    earlier: Option<String>,
}

impl<'a> EpochRow<'a> {
    /// Changes the fence by compare-and-swap. Answers the old and the new one, if `change` had a new one. Errors while the row is closed.
    pub(crate) async fn update(
        self,
        change: impl Fn(Fence) -> Option<Fence>,
    ) -> Result<Option<(Fence, Fence)>> {
        for _ in 0..ATTEMPTS_MAX {
            let note = self.read().await?;
            let old = Fence::from_metadata(&note.metadata);
            let Some(new) = change(old) else { return Ok(None) };
            if self.shows_closed(&note).await? {
                return Err(Kind::Unavailable.because(PROMOTION_HAS_BEGUN).at_target());
            }
            if self.replace(Note { metadata: new.to_metadata(), ..note }).await? {
                return Ok(Some((old, new)));
            }
        }
        Err(contended())
    }

    pub(crate) async fn is_closed(self) -> Result<bool> {
        self.shows_closed(&self.read().await?).await
    }

    /// For a bucket that is no standby: a promotion that was killed after its last request has left its mark.
    pub(crate) async fn remove_mark(self) -> Result<()> {
        let mut note = self.read().await?;
        if note.metadata.remove(CLOSED).is_some() {
            self.replace(note).await?;
        }
        Ok(())
    }

    /// Raises the minimum to an epoch that no mirror can take.
    async fn close(self) -> Result<ClosedRow<'a>> {
        let now_unix_ms = self.now_unix_ms().await?;
        for _ in 0..ATTEMPTS_MAX {
            let mut note = self.read().await?;
            let earlier = note.metadata.remove(CLOSED);
            let fence = Fence::from_metadata(&note.metadata).raised(now_unix_ms);
            let mut metadata = fence.to_metadata();
            metadata.insert(CLOSED.to_owned(), now_unix_ms.to_string());
            if self.replace(Note { metadata, ..note }).await? {
                return Ok(ClosedRow { row: self, fence, earlier });
            }
        }
        Err(contended())
    }

    async fn shows_closed(self, note: &Note) -> Result<bool> {
        match note.metadata.get(CLOSED).and_then(|text| text.parse().ok()) {
            Some(closed_unix_ms) => Ok(may_be_promoting(closed_unix_ms, self.now_unix_ms().await?)),
            None => Ok(false),
        }
    }

    async fn read(self) -> Result<Note> {
        let note = self.target.read_note((self.bucket, Epoch::ROW)).await.map_err(Error::at_target)?;
        Ok(note.unwrap_or(Note { condition: Condition::IfAbsent, ..Note::default() }))
    }

    /// `false`: the row has changed since it was read.
    async fn replace(self, note: Note) -> Result<bool> {
        match self.target.write_note((self.bucket, Epoch::ROW), note).await {
            Err(error) if error.kind == Kind::Changed => Ok(false),
            written => written.map(|()| true).map_err(Error::at_target),
        }
    }

    async fn now_unix_ms(self) -> Result<u64> {
        Ok(survey_target(self.target, String::new()).await?.now_unix_ms)
    }
}

impl<'a> Closed<'a> {
    /// When this returns, the buckets refuse every write of a mirror that has epochs. An S3 target has none.
    pub(crate) async fn close(target: &'a dyn Store, buckets: &'a [String]) -> Result<Self> {
        let mut closed = Self::default();
        if !target.is_cluster() {
            return Ok(closed);
        }
        for bucket in buckets {
            closed.0.push(EpochRow { target, bucket }.close().await?);
        }
        tokio::time::sleep(Duration::from_millis(Epoch::CACHED_MS)).await;
        Ok(closed)
    }

    /// A row that this cannot reopen does so by itself, after [`PROMOTION_MS_MAX`].
    pub(crate) async fn reopen(self) {
        for row in self.0 {
            if row.reopen().await.is_err() {
                return;
            }
        }
    }
}

impl ClosedRow<'_> {
    /// Leaves the row as it is if another promotion has closed it since.
    async fn reopen(self) -> Result<()> {
        let note = self.row.read().await?;
        if Fence::from_metadata(&note.metadata) == self.fence {
            let mut metadata = self.fence.to_metadata();
            metadata.extend(self.earlier.map(|mark| (CLOSED.to_owned(), mark)));
            self.row.replace(Note { metadata, ..note }).await?;
        }
        Ok(())
    }
}

/// Takes both times by the target's clock.
pub(crate) fn may_be_promoting(began_unix_ms: u64, now_unix_ms: u64) -> bool {
    now_unix_ms < began_unix_ms.saturating_add(PROMOTION_MS_MAX)
}

fn contended() -> Error {
    Kind::Unavailable.because("other mirrors keep raising its epoch").at_target()
}

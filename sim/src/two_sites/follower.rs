//! A mirror that runs beside the primary's users, also across a snapshot, and is killed at some point.

use std::sync::Arc;
use std::time::Duration;

use node_mirror::{Error, Kind, Mirror, Options};
use tokio::task::JoinHandle;
use tokio::time::sleep;

use super::commands::{Output, Printer, store};
use super::operator::SETTLED_AFTER;
use super::site::Stored;
use super::{Checked, History, ensure, unexpected};
use crate::random::Random;

/// By then, a follower of an idle source has reconnected and stored all its state.
pub(super) const IDLE_AFTER: Duration = Duration::from_secs(3);
const EDITS: [&str; 8] = ["put", "put", "delete", "purge", "undelete", "bucket", "share", "user"];

pub(super) struct Follower {
    mirror: Arc<Mirror>,
    task: JoinHandle<Error>,
    /// The target's versions at its start.
    before: Vec<Stored>,
}

impl History {
    /// Starts none if the sides do not belong together.
    pub(super) async fn start_follower(&mut self, random: &mut Random) -> Checked {
        let before = self.sites[1].objects().await?;
        let printer = Box::new(Printer::default());
        let options =
            Options { follows: true, max_deletes: random.pick(&[None, Some(0)]), ..Options::default() };
        let mirror = match Mirror::begin(self.sites.each_ref().map(store), options, printer).await {
            Err(error) => return ensure(error.kind == Kind::Conflict, "stuck", || error.message),
            Ok(mirror) => Arc::new(mirror),
        };
        let running = mirror.clone();
        let task = tokio::spawn(async move {
            let Err(error) = running.follow().await;
            error
        });
        self.follower = Some(Follower { mirror, task, before });
        Ok(())
    }

    /// Makes some edits at the primary, and kills the follower at most `wait_ms_max` later.
    pub(super) async fn end_follower(&mut self, wait_ms_max: u64, random: &mut Random) -> Checked {
        let Some(Follower { mirror, task, before }) = self.follower.take() else { return Ok(()) };
        for _ in 0..=random.below(6) {
            self.edit(0, random.pick(&EDITS), random).await?;
        }
        sleep(random.log_ms(1, wait_ms_max)).await;
        task.abort();
        match task.await {
            Ok(error) => return Err(unexpected(error.message)),
            Err(ended) => ensure(ended.is_cancelled(), "stuck", || ended.to_string())?,
        }
        ensure(self.may_diverge || !mirror.status().is_diverged, "stuck", || {
            "a follower has stopped without cause".to_owned()
        })?;
        sleep(SETTLED_AFTER).await;
        self.check_losses(&before, &self.sites[1].objects().await?, &Output::default()).await?;
        self.record.check_withdrawals(&self.sites[1]).await
    }
}

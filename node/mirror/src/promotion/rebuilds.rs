//! Lets a running mirror finish the key that it is rebuilding, which the promotion's fence would cut off.

use std::collections::BTreeMap;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::Promotion;
use crate::error::Result;
use crate::ledger::Rebuilding;
use crate::rebuild::ABANDONED_AFTER;
use crate::run::survey_target;

const POLL_EVERY: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum NewRebuilds {
    Allow,
    Refuse,
}

impl Promotion<'_> {
    /// Waits until no mirror rebuilds a key of these buckets. Answers a sentence about the keys whose rebuild was interrupted.
    pub(super) async fn wait_for_rebuilds(
        &self,
        buckets: &[String],
        new: NewRebuilds,
    ) -> Result<Option<String>> {
        if !self.target.is_cluster() {
            return Ok(None);
        }
        let mut known = BTreeMap::new();
        let mut changed_at = Instant::now();
        loop {
            let found = self.read_rebuilds(buckets, new).await?;
            if found.is_empty() {
                return Ok(None);
            }
            let names = Vec::from_iter(found.keys().map(|name| name.escape_debug().to_string())).join(", ");
            if known.is_empty() {
                self.observer
                    .on_notice(&format!("waiting to see whether a mirror finishes rebuilding {names}"));
            }
            if found != known {
                known = found;
                changed_at = Instant::now();
            } else if changed_at.elapsed() >= ABANDONED_AFTER {
                return Ok(Some(format!(
                    "a mirror has not finished rebuilding {names}, which may lack versions or show an older one"
                )));
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// The heartbeats of each key that is being rebuilt, by `BUCKET/KEY`.
    async fn read_rebuilds(&self, buckets: &[String], new: NewRebuilds) -> Result<BTreeMap<String, u64>> {
        let now_unix_ms = survey_target(self.target, String::new()).await?.now_unix_ms;
        let refuse = |record: &mut Rebuilding| record.promoting_unix_ms = Some(now_unix_ms);
        let mut found = BTreeMap::new();
        for bucket in buckets {
            let Rebuilding { key, heartbeats, .. } = match new {
                NewRebuilds::Allow => self.ledger(bucket).read().await?,
                NewRebuilds::Refuse => self.ledger(bucket).update(refuse).await?,
            };
            found.extend(key.map(|key| (format!("{bucket}/{key}"), heartbeats)));
        }
        Ok(found)
    }
}

//! A target bucket with a history of its own, as in a failback: which of its writes never crossed, and what it has withdrawn.
//!
//! Where the records do not tell, a write counts as never crossed, and so is listed.

use std::collections::BTreeSet;
use std::future::ready;
use std::sync::Arc;

use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _};
use holdfast::Version;
use holdfast_core::mirror::Trace;
use holdfast_proto::v1::{ExportSettingsRequest, ExportedSettings, MarkRequest};

use crate::error::{Error, Result};
use crate::item::Item;
use crate::ledger::{Ledger, Past, Rebuilding};
use crate::mark::continues;
use crate::report::Change;
use crate::run::{Pair, Run};
use crate::sharing::{ROW, Shared, is_live};
use crate::sides::{Effect, Sides};

const ROWS_AT_ONCE: usize = 32;

#[derive(Clone)]
pub(crate) struct Takeover {
    run: Arc<Run>,
    pair: Pair,
    /// The source was promoted from this target.
    pub(crate) is_failback: bool,
    /// What the source had received from the target by then.
    sent: Option<Past>,
    /// When that was. It also counts if the target went back in time, since it may have revoked a link afterwards.
    parted_unix_ms: Option<u64>,
    /// What the target has received from the source, before a drill or a rollback.
    received: Option<Past>,
    /// When the target last had all of a source, which may be this one under an earlier id.
    synced_unix_ms: Option<u64>,
    /// The key that lacks versions at the source, because that was promoted with `--accept-loss`.
    unfinished: Option<String>,
}

impl Takeover {
    /// `own` is the target's survey.
    pub(crate) async fn examine(
        run: &Arc<Run>,
        pair: &Pair,
        own: &ExportedSettings,
        received: Option<Past>,
    ) -> Result<Self> {
        let synced_unix_ms = Ledger { store: &*run.target, bucket: &pair.to }.synced_unix_ms().await?;
        let mut takeover = Self {
            run: run.clone(),
            pair: pair.clone(),
            is_failback: false,
            sent: None,
            parted_unix_ms: None,
            received,
            synced_unix_ms,
            unfinished: None,
        };
        if !(run.target.is_cluster() && run.source.is_cluster()) {
            return Ok(takeover);
        }
        let at_source = Ledger { store: &*run.source, bucket: &pair.from };
        takeover.unfinished = at_source.read::<Rebuilding>().await.map_err(Error::at_source)?.key;
        let Some(sent) = at_source.past(&own.cluster_id).await.map_err(Error::at_source)? else {
            return Ok(takeover);
        };
        let request = ExportSettingsRequest {
            known_version: own.version.clone(),
            mark: Some(MarkRequest {
                reader: sent.standing.reader.clone(),
                bucket: pair.from.clone(),
                ..Default::default()
            }),
            ..Default::default()
        };
        let mark = run.target.survey(request).await.map_err(Error::at_target)?.mark;
        takeover.is_failback = true;
        // A copy has its date from the target's clock, which may be ahead of the source's.
        takeover.parted_unix_ms = sent.standing.promoted_unix_ms.max(sent.horizon.unix_ms);
        // A target that went back in time has used its versions twice, and lacks what it never deleted.
        takeover.sent =
            Some(sent).filter(|sent| mark.is_some_and(|mark| continues(mark, sent.standing.mark)));
        Ok(takeover)
    }

    /// The target was a standby, and has no record of what it has received. So it may have deleted any file that it lacks.
    pub(crate) fn assume_synced(&mut self) {
        self.synced_unix_ms = Some(u64::MAX);
    }

    /// The source's links and grants that the target has revoked. It has done so for all that are `known`.
    pub(crate) async fn revoked(&self, known: &BTreeSet<String>) -> Result<BTreeSet<String>> {
        let rows =
            Sides::list(&self.run, &self.pair).try_take_while(|(key, _)| ready(Ok(key.starts_with(ROW))));
        let checks = rows.boxed().map_ok(|(key, sides)| self.if_revoked(key, sides, known).boxed());
        let revoked = checks.try_buffer_unordered(ROWS_AT_ONCE).try_filter_map(|key| ready(Ok(key))).boxed();
        revoked.try_collect().await
    }

    async fn if_revoked(
        &self,
        key: String,
        sides: Sides,
        known: &BTreeSet<String>,
    ) -> Result<Option<String>> {
        let Some(item) = sides.source.last().filter(|item| is_live(&key, item)) else { return Ok(None) };
        let is_revoked = match sides.target.last() {
            Some(own) if !is_live(&key, own) => true,
            Some(own) if own.blake3.is_some() && own.blake3 == item.blake3 => false,
            Some(own) => {
                let theirs = Shared::read(&*self.run.source, (&self.pair.from, &key), item)
                    .await
                    .map_err(Error::at_source)?;
                let ours = Shared::read(&*self.run.target, (&self.pair.to, &key), own)
                    .await
                    .map_err(Error::at_target)?;
                ours.was_lowered_from(&theirs)
            }
            None if known.contains(&key) => true,
            None => {
                let name = (&*self.pair.from, &*key);
                let created_unix_ms = Shared::read(&*self.run.source, name, item)
                    .await
                    .map_err(Error::at_source)?
                    .created_unix_ms;
                match self.trace(&key).await? {
                    Some(trace) if trace.latest.is_some() => true,
                    Some(trace) if trace.remembers_deletes_after(created_unix_ms) => false,
                    _ => self.once_had(&key, item, created_unix_ms),
                }
            }
        };
        Ok(is_revoked.then_some(key))
    }

    /// Whether the source has lost a key since its promotion, without deleting it. The target then has the only copy.
    pub(crate) async fn was_lost(&self, key: &str) -> Result<bool> {
        let Some(since_unix_ms) = self.sent.as_ref().and_then(|sent| sent.standing.promoted_unix_ms) else {
            return Ok(false);
        };
        let trace = self.run.source.trace((&self.pair.from, key)).await.map_err(Error::at_source)?;
        Ok(trace.is_some_and(|trace| trace.latest.is_none() && trace.remembers_deletes_after(since_unix_ms)))
    }

    /// What the target remembers of a key.
    pub(crate) async fn trace(&self, key: &str) -> Result<Option<Trace>> {
        self.run.target.trace((&self.pair.to, key)).await.map_err(Error::at_target)
    }

    /// Says whether a change discards a write that never crossed, or brings back a deleted file. `trace` is the target's.
    pub(crate) fn remark(
        &self,
        change: &mut Change<'_>,
        key: &str,
        sides: &Sides,
        effect: Effect<'_>,
        trace: Option<Trace>,
    ) {
        let has_crossed = |version: Option<Version>| {
            let known = self.sent.as_ref().zip(version);
            known.is_some_and(|(sent, version)| sent.has_crossed(&self.pair.to, key, version))
        };
        let latest = trace.and_then(|trace| trace.latest);
        let is_untouched = has_crossed(latest.map(|latest| latest.version));
        change.never_crossed = match effect {
            Effect::Removes { old } | Effect::Overwrites { old, .. } if change.sharing && old.size == 0 => {
                false
            }
            Effect::Removes { .. } if self.unfinished.as_deref() == Some(key) => true,
            // The lock of an old version changes without that version.
            Effect::Removes { old } | Effect::Overwrites { old, .. } => {
                !has_crossed(old.written) || old.lock().is_set() && !is_untouched
            }
            Effect::Edits { .. } => !is_untouched,
            Effect::Adds { .. } | Effect::Moves => false,
        };
        let is_visible = sides.source.last().is_some_and(|item| !item.is_marker());
        change.returns = match effect {
            _ if change.sharing => false,
            Effect::Removes { old } | Effect::Overwrites { old, .. } => {
                old.is_marker() && change.never_crossed && is_visible
            }
            Effect::Adds { new } if new.is_marker() => false,
            Effect::Adds { new } => match (latest, trace) {
                (Some(latest), _) if sides.target.is_empty() && latest.unix_ms >= new.modified_unix_ms => {
                    true
                }
                (None, Some(trace)) if trace.remembers_deletes_after(new.modified_unix_ms) => false,
                _ => !is_untouched && self.once_had(key, new, new.modified_unix_ms),
            },
            Effect::Edits { .. } | Effect::Moves => false,
        };
    }

    /// Whether the target has had this version of the source: it has received it, or the source had it before its promotion.
    fn once_had(&self, key: &str, item: &Item, created_unix_ms: u64) -> bool {
        let received = self.received.as_ref().zip(item.written);
        received.is_some_and(|(past, version)| past.has_crossed(&self.pair.from, key, version))
            || Some(created_unix_ms) <= self.parted_unix_ms.max(self.synced_unix_ms)
    }
}

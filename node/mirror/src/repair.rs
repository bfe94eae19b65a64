//! Copies again the versions that the target lists as equal to the source's, but cannot read.

use std::future::ready;

use futures_util::stream::{self, BoxStream};
use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast_core::mirror::{Likeness, Removals, plan};

use crate::error::{Error, Kind, Result};
use crate::key::{Mode, Syncer};
use crate::readable::Suspects;
use crate::sides::Sides;

const KEYS_AT_ONCE: usize = 16;

impl Syncer {
    /// Returns whether the target can read all suspects of this bucket now. Each that it cannot read is reported.
    pub(crate) async fn repair(&self, suspects: &Suspects) -> Result<bool> {
        let keys: BoxStream<'_, Result<String>> = match suspects {
            Suspects::All => Sides::list(&self.run, &self.pair).map_ok(|(key, _)| key).boxed(),
            Suspects::Named(names) => {
                let start = format!("{}/", self.pair.to);
                let keys = names.iter().filter_map(|name| name.strip_prefix(&start));
                stream::iter(Vec::from_iter(keys.map(|key| Ok(key.to_owned())))).boxed()
            }
        };
        let outcomes = keys.map_ok(|key| self.repair_or_report(key)).try_buffer_unordered(KEYS_AT_ONCE);
        outcomes.try_fold(true, |all, is_readable| ready(Ok(all && is_readable))).await
    }

    async fn repair_or_report(&self, key: String) -> Result<bool> {
        match self.repair_key(&key).await {
            Err(error) if !error.kind.stops_run() => {
                self.counts.lock().failures += 1;
                self.run.observer.on_failure(&error.about(format_args!("{}/{key}", self.pair.to)).message);
                Ok(false)
            }
            outcome => outcome,
        }
    }

    async fn repair_key(&self, key: &str) -> Result<bool> {
        let permit = self.late_writes.permit();
        let sides = Sides::read(&self.run, &self.pair, key).await?;
        let mut unreadable = Vec::new();
        for (at, copy) in
            sides.target.iter().enumerate().filter(|(_, copy)| !copy.is_marker() && !copy.is_lost)
        {
            let _memory = self.run.admit(copy.size).await;
            if !self.run.target.is_readable((&self.pair.to, key), copy).await.map_err(Error::at_target)? {
                unreadable.push(at);
            }
        }
        if unreadable.is_empty() {
            return Ok(true);
        }
        let not_repaired =
            |error: Error| error.about("it is unreadable at the target, and was not copied again");
        // The steps bypass the guard, so they must lose nothing.
        if sides.differ() {
            return Err(not_repaired(Kind::Changed.because("the two sides have different versions of it")));
        }
        let source = Vec::from_iter(sides.source.iter().map(|item| item.id));
        let target = Vec::from_iter(sides.target.iter().map(|copy| copy.id()));
        let likeness = |from: usize, at: usize| match unreadable.contains(&at) {
            true => Likeness::Other,
            false => sides.source[from].likeness(&sides.target[at]),
        };
        let steps = plan(&source, &target, likeness, Removals::AsNeeded);
        if sides.source.iter().any(|item| item.is_hidden || item.is_archived || item.is_lost) {
            return Err(not_repaired(
                Kind::Invalid.because("the source cannot give all versions of its key"),
            ));
        }
        crate::key::check_possible(&sides, &steps).map_err(not_repaired)?;
        let is_dry_run = self.run.options.dry_run;
        if !is_dry_run && !self.rewrite(key, &sides, &steps, &permit).await.map_err(not_repaired)? {
            // Some versions may have been removed already.
            self.sync(key, None, Mode::Copy).await?;
            return Err(Kind::Changed.because("it changed at the target during its repair: repeat the pass"));
        }
        self.counts.lock().copied += unreadable.len() as u64;
        let verdict = if is_dry_run { "would be" } else { "was" };
        let notice =
            format!("{}/{key} is unreadable at the target, and {verdict} copied again", self.pair.to);
        self.run.observer.on_notice(&notice);
        Ok(!is_dry_run)
    }
}

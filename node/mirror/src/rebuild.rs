//! Purges versions at the target and adds them again, which is the only way to change a key's history below its top.
//!
//! Meanwhile the target lacks those versions. So every body is spooled first, and the writes need neither the source nor the pass.
//! If they are interrupted all the same, the record [`Rebuilding`] tells a promotion.

use std::collections::{BTreeSet, VecDeque};
use std::fmt;
use std::sync::Arc;

use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::mirror::{Removals, Step};
use tokio::sync::{Mutex, Semaphore, oneshot};
use tokio_util::sync::CancellationToken;

use crate::error::{Error, Kind, Result};
use crate::item::Item;
use crate::key::Syncer;
use crate::ledger::{Ledger, Rebuilding};
use crate::run::{Run, survey_target};
use crate::sides::Sides;
use crate::spool::{Spool, SpoolWriter};
use crate::store::{Name, Place};

/// Each has its own spool.
const REBUILDS_MAX: u32 = 4;
/// How long a promotion that was killed keeps rebuilds from beginning.
const PROMOTION_MS_MAX: u64 = 60 * 60 * 1000;

/// The rebuilds of one run.
pub(crate) struct Rebuilds {
    turns: Arc<Semaphore>,
    /// Held while a record is changed, so that they do not compete for it.
    recording: Mutex<()>,
    /// The keys, as `BUCKET/KEY`, whose writes have failed. The cause may last, so no other key is purged until they are complete.
    failed: parking_lot::Mutex<BTreeSet<String>>,
    /// Ends them with their mirror, as if its process had ended.
    pub(crate) ended: CancellationToken,
}

/// The writes for one key.
struct Rebuild {
    run: Arc<Run>,
    bucket: String,
    key: String,
    writes: VecDeque<Write>,
    spool: Spool,
}

enum Write {
    Remove(Item),
    /// Its body is the spool's next `pieces`.
    Append {
        item: Item,
        pieces: usize,
    },
}

impl Default for Rebuilds {
    fn default() -> Self {
        Self {
            turns: Arc::new(Semaphore::new(REBUILDS_MAX as usize)),
            recording: Mutex::default(),
            failed: Default::default(),
            ended: CancellationToken::new(),
        }
    }
}

impl Rebuilds {
    /// Waits for those that have outlasted their callers.
    pub(crate) async fn finish(&self, on_waiting: impl FnOnce()) {
        if self.turns.available_permits() < REBUILDS_MAX as usize {
            on_waiting();
            drop(self.turns.acquire_many(REBUILDS_MAX).await);
        }
        self.failed.lock().clear();
    }

    /// The target lacks no version of this key.
    pub(crate) fn on_complete(&self, (bucket, key): Name<'_>) {
        let mut failed = self.failed.lock();
        if !failed.is_empty() {
            failed.remove(&format!("{bucket}/{key}"));
        }
    }

    fn check_others_are_complete(&self, (bucket, key): Name<'_>) -> Result<()> {
        let failed = self.failed.lock();
        match failed.first().filter(|_| !failed.contains(&format!("{bucket}/{key}"))) {
            Some(other) => Err(Kind::Invalid
                .because(format!("its history is not rebuilt until that of {other} is complete"))),
            None => Ok(()),
        }
    }
}

impl Syncer {
    /// Takes these removals and appends. The target is unchanged if the source fails. `false`: the target has refused a version.
    pub(crate) async fn rebuild(&self, key: &str, sides: &Sides, steps: &[Step]) -> Result<bool> {
        let turn = self.run.rebuilds.turns.clone().acquire_owned().await;
        self.run.rebuilds.check_others_are_complete((&self.pair.to, key))?;
        let mut rebuild = self.prepare_rebuild(key, sides, steps).await?;
        rebuild.check_room().await?;
        // The source may have changed while it was read.
        self.progress.cover().await?;
        self.progress.follow_config().await?;
        self.progress.on_changing();
        // The loss of the source ends a pass, and so drops this future. The task goes on.
        let (sender, receiver) = oneshot::channel();
        tokio::spawn(self.run.rebuilds.ended.clone().run_until_cancelled_owned(async move {
            let _turn = turn;
            if let Err(Err(error)) = sender.send(rebuild.carry_out().await) {
                let Rebuild { run, bucket, key, .. } = rebuild;
                run.observer.on_failure(&error.about(format_args!("{bucket}/{key}")).message);
            }
        }));
        let is_done = receiver.await.expect("the task answers")?;
        self.progress.on_changing();
        if is_done {
            let written = steps.iter().filter_map(|step| match *step {
                Step::Append { from } => sides.source[from].written,
                _ => None,
            });
            written.for_each(|version| self.progress.on_crossed(key, version));
        }
        Ok(is_done)
    }

    /// Takes the keys that lack no version any more out of the record of interrupted rebuilds.
    pub(crate) async fn review_rebuilds(&self) -> Result<()> {
        if !self.run.target.is_cluster() {
            return Ok(());
        }
        let ledger = Ledger { store: &*self.run.target, bucket: &self.pair.to };
        for key in ledger.read::<Rebuilding>().await?.keys {
            let steps = Sides::read(&self.run, &self.pair, &key).await?.steps(Removals::AsNeeded);
            if !steps.iter().any(|step| matches!(step, Step::Append { .. })) {
                record_ended(&self.run, (&self.pair.to, &key)).await?;
            }
        }
        Ok(())
    }

    async fn prepare_rebuild(&self, key: &str, sides: &Sides, steps: &[Step]) -> Result<Rebuild> {
        // The versions that go for good go first, so that the limit on deletes cannot hold the rest of an interrupted rebuild.
        let mut steps = steps.to_vec();
        let removals = steps.iter().take_while(|step| matches!(step, Step::Remove { .. })).count();
        steps[..removals].sort_by_key(|step| matches!(step, Step::Remove { returns: true, .. }));
        let mut spool = SpoolWriter::default();
        let mut writes = VecDeque::new();
        for step in steps {
            writes.push_back(match step {
                Step::Remove { at, .. } => Write::Remove(sides.target[at].clone()),
                Step::Append { from } => self.spool_version(key, &sides.source[from], &mut spool).await?,
                Step::Replace { .. } | Step::Edit { .. } => {
                    unreachable!("a plan has these before its removals")
                }
            });
        }
        Ok(Rebuild {
            run: self.run.clone(),
            bucket: self.pair.to.clone(),
            key: key.to_owned(),
            writes,
            spool: spool.finish().await.map_err(spool_error)?,
        })
    }

    async fn spool_version(&self, key: &str, item: &Item, spool: &mut SpoolWriter) -> Result<Write> {
        let mut pieces = 0;
        if item.is_marker() {
            return Ok(Write::Append { item: item.clone(), pieces });
        }
        let _memory = self.run.admit(item.size).await;
        let (item, body) =
            self.run.source.read((&self.pair.from, key), item).await.map_err(Error::at_source)?;
        self.migration.on_read(&item);
        let mut body = self.run.paced(body, item.size);
        while let Some(piece) = body.try_next().await.map_err(Error::at_source)? {
            self.counts.lock().copied_bytes += piece.len() as u64;
            spool.push(&piece).await.map_err(spool_error)?;
            pieces += 1;
        }
        Ok(Write::Append { item, pieces })
    }
}

impl Rebuild {
    /// A full target would take the purges, and refuse the rest.
    async fn check_room(&self) -> Result<()> {
        let appended = self.writes.iter().map(|write| match write {
            Write::Append { item, .. } => item.size,
            Write::Remove(_) => 0,
        });
        let needed_bytes: u64 = appended.sum();
        if self.run.target.room_bytes().await.map_err(Error::at_target)? > needed_bytes {
            return Ok(());
        }
        Err(Kind::Invalid.because(format!(
            "its history must be rebuilt, and a disk of the target has no room for those {needed_bytes} bytes: add space"
        )))
    }

    async fn carry_out(&mut self) -> Result<bool> {
        record_begun(&self.run, (&self.bucket, &self.key)).await?;
        let is_done = self.write().await.map_err(|error| {
            self.run.rebuilds.failed.lock().insert(format!("{}/{}", self.bucket, self.key));
            error.at_target().about("the target may lack some of its versions until the next pass")
        })?;
        if is_done {
            record_ended(&self.run, (&self.bucket, &self.key)).await?;
        }
        Ok(is_done)
    }

    async fn write(&mut self) -> Result<bool> {
        let name = (&*self.bucket, &*self.key);
        let target = &self.run.target;
        // `None` after a removal, which may have changed the key's current version.
        let mut versions = None;
        while let Some(write) = self.writes.pop_front() {
            let known = versions.take();
            let (item, pieces) = match write {
                Write::Remove(copy) => {
                    target.remove(name, &copy).await?;
                    continue;
                }
                Write::Append { item, pieces } => (item, pieces),
            };
            let mut known = match known {
                Some(known) => known,
                None => target.versions(name).await?,
            };
            let body = stream::try_unfold((&mut self.spool, pieces), async |(spool, left)| match left {
                0 => Ok(None),
                _ => Ok(Some((spool.pop().await.map_err(spool_error)?, (spool, left - 1)))),
            });
            // An upload that it resumed might bring a corrupt file back.
            let place = Place { versions: &known, replaces: false, resumes: false };
            match target.write(name, item, body.boxed(), place).await {
                Err(Error { kind: Kind::Changed, .. }) => return Ok(false),
                copy => known.push(copy?),
            }
            versions = Some(known);
        }
        Ok(true)
    }
}

/// Errors if a promotion has begun.
async fn record_begun(run: &Run, (bucket, key): Name<'_>) -> Result<()> {
    let now_unix_ms = survey_target(&*run.target, String::new()).await?.now_unix_ms;
    let is_promoting = |record: &Rebuilding| {
        record.promoting_unix_ms.is_some_and(|began| now_unix_ms < began + PROMOTION_MS_MAX)
    };
    let add = |record: &mut Rebuilding| {
        if !is_promoting(record) {
            record.keys.insert(key.to_owned());
        }
    };
    let _alone = run.rebuilds.recording.lock().await;
    if is_promoting(&Ledger { store: &*run.target, bucket }.update(add).await?) {
        return Err(Kind::Invalid.because(
            "its history must be rebuilt, and a promotion of its bucket has begun: if that was interrupted, repeat it or wait an hour",
        ));
    }
    Ok(())
}

async fn record_ended(run: &Run, (bucket, key): Name<'_>) -> Result<()> {
    run.rebuilds.on_complete((bucket, key));
    let remove = |record: &mut Rebuilding| {
        record.keys.remove(key);
    };
    let _alone = run.rebuilds.recording.lock().await;
    Ledger { store: &*run.target, bucket }.update(remove).await.map(drop)
}

fn spool_error(error: impl fmt::Display) -> Error {
    Kind::Invalid.because(format!(
        "cannot keep its versions in a temporary file in {}: {error}. Set TMPDIR to a directory with room for them",
        std::env::temp_dir().display()
    ))
}

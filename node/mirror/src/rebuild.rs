//! Purges versions at the target and adds them again, which is the only way to change a key's history below its top.
//!
//! Meanwhile the target lacks those versions. So every body is spooled first, and the writes need neither the source nor the pass.
//! If they are interrupted all the same, the record [`Rebuilding`] tells a promotion.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::{FutureExt as _, StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use holdfast_core::mirror::Step;
use tokio::sync::{Mutex, OwnedMutexGuard, oneshot};
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::epochs::{PROMOTION_HAS_BEGUN, may_be_promoting};
use crate::error::{Error, Kind, Result};
use crate::item::Item;
use crate::key::Syncer;
use crate::late_writes::{LateWrites, Permit};
use crate::ledger::{Ledger, Rebuilding, Standing};
use crate::run::{Pair, Run, survey_target};
use crate::sides::{Effect, Sides};
use crate::spool::{Piece, Spool, SpoolWriter};
use crate::store::{Name, Place};

const HEARTBEAT_EVERY: Duration = Duration::from_secs(1);
/// A rebuild without a heartbeat for this long was interrupted.
pub(crate) const ABANDONED_AFTER: Duration = Duration::from_secs(12);
/// For what the mirror writes meanwhile, and has written since the nodes last reported their free space.
const SPARE_BYTES: u64 = 256 << 20;

/// The rebuilds of one run.
#[derive(Default)]
pub(crate) struct Rebuilds {
    /// They run one at a time, so that an interruption affects only one key.
    turn: Arc<Mutex<()>>,
    /// Ends them with their mirror, as if its process had ended.
    pub(crate) ended: CancellationToken,
}

/// The writes for one key, which no longer need the source. No other rebuild begins while this one exists.
pub(crate) struct Rebuild {
    /// The steps of the plan, without those for versions that the source has purged since its listing.
    pub(crate) steps: Vec<Step>,
    _turn: OwnedMutexGuard<()>,
    run: Arc<Run>,
    pair: Pair,
    key: String,
    /// The versions that the key is to have.
    source: Vec<Item>,
    late_writes: Arc<LateWrites>,
    permit: Arc<Permit>,
    writes: VecDeque<Write>,
    spool: Spool,
}

enum Write {
    Remove(Item),
    Append { item: Item, pieces: Vec<Piece> },
}

impl Rebuilds {
    /// Waits for one that has outlasted its caller.
    pub(crate) async fn finish(&self, on_waiting: impl FnOnce()) {
        if self.turn.try_lock().is_err() {
            on_waiting();
            drop(self.turn.lock().await);
        }
    }
}

impl Syncer {
    /// Carries a prepared rebuild out. `false`: the target has refused a version.
    pub(crate) async fn rebuild(&self, sides: &Sides, mut rebuild: Rebuild) -> Result<bool> {
        let key = rebuild.key.clone();
        let written = Vec::from_iter(rebuild.steps.iter().filter_map(|step| match *step {
            Step::Append { from } => sides.source[from].written,
            _ => None,
        }));
        self.progress.on_changing();
        // The loss of the source ends a pass, and so drops this future. The task goes on.
        let (sender, receiver) = oneshot::channel();
        tokio::spawn(self.run.rebuilds.ended.clone().run_until_cancelled_owned(async move {
            if let Err(Err(error)) = sender.send(rebuild.carry_out().await) {
                let Rebuild { run, pair, key, .. } = &rebuild;
                run.observer.on_failure(&error.about(format_args!("{}/{key}", pair.to)).message);
            }
        }));
        let is_done = receiver.await.expect("the task answers");
        self.progress.on_changing();
        let is_done = is_done?;
        if is_done {
            written.into_iter().for_each(|version| self.progress.on_crossed(&key, version));
        }
        Ok(is_done)
    }

    /// Lets `complete` sync the key of an interrupted rebuild, and forgets that rebuild if it answers `true`.
    /// Answers whether a rebuild is still recorded, and so may change its key after a listing.
    pub(crate) async fn resume_rebuild<F: Future<Output = Result<bool>>>(
        &self,
        on_recorded: impl FnOnce(),
        complete: impl FnOnce(String) -> F,
    ) -> Result<bool> {
        if !self.run.target.is_cluster() {
            return Ok(false);
        }
        let ledger = Ledger { store: &*self.run.target, bucket: &self.pair.to };
        let Rebuilding { key: Some(key), heartbeats, .. } = ledger.read().await? else { return Ok(false) };
        on_recorded();
        let is_abandoned = |record: &Rebuilding| record.key.is_some() && record.heartbeats == heartbeats;
        sleep(ABANDONED_AFTER).await;
        let record = ledger.read().await?;
        if !is_abandoned(&record) {
            return Ok(record.key.is_some());
        }
        // It may have been another mirror's, which has ended after this comparison began.
        self.late_writes.fence().await?;
        if !complete(key).await? {
            return Ok(true);
        }
        let forget = |record: &mut Rebuilding| {
            if is_abandoned(record) {
                record.key = None;
            }
        };
        Ok(ledger.update(forget).await?.key.is_some())
    }

    /// Reads the versions for these removals and appends, and changes nothing at the target.
    pub(crate) async fn prepare_rebuild(
        &self,
        key: &str,
        sides: &Sides,
        steps: &[Step],
        permit: &Arc<Permit>,
    ) -> Result<Rebuild> {
        let turn = self.run.rebuilds.turn.clone().lock_owned().await;
        // The versions that go for good go first, so that the limit on deletes cannot hold the rest of an interrupted rebuild.
        let mut steps = steps.to_vec();
        let removals = steps.iter().take_while(|step| matches!(step, Step::Remove { .. })).count();
        steps[..removals].sort_by_key(|step| matches!(step, Step::Remove { returns: true, .. }));
        let mut spool = SpoolWriter::default();
        // A busy writer may soon purge the current version, and no older one may stand in for it. So that one is read first.
        let current = sides.source.len().saturating_sub(1);
        let mut current_write = None;
        if steps.contains(&Step::Append { from: current }) {
            current_write = Some(self.spool_version(key, sides, current, &mut spool).await?);
        }
        let mut writes = VecDeque::new();
        let mut taken = Vec::new();
        for step in steps {
            let write = match step {
                Step::Remove { at, .. } => Write::Remove(sides.target[at].clone()),
                Step::Append { from } if from == current => {
                    current_write.take().expect("a plan adds a version once")
                }
                Step::Append { from } => match self.spool_version(key, sides, from, &mut spool).await {
                    // The source has purged it since. If the target has it too, the guard must first decide on that loss.
                    Err(Error { kind: Kind::Changed, .. })
                        if matches!(sides.effect(step), Effect::Adds { .. }) =>
                    {
                        continue;
                    }
                    write => write?,
                },
                Step::Replace { .. } | Step::Edit { .. } => {
                    unreachable!("a plan has these before its removals")
                }
            };
            writes.push_back(write);
            taken.push(step);
        }
        let rebuild = Rebuild {
            steps: taken,
            _turn: turn,
            run: self.run.clone(),
            pair: self.pair.clone(),
            key: key.to_owned(),
            source: sides.source.clone(),
            late_writes: self.late_writes.clone(),
            permit: permit.clone(),
            writes,
            spool: spool.finish().await.map_err(spool_error)?,
        };
        rebuild.check_room().await?;
        // The source may have changed while it was read.
        self.progress.cover().await?;
        self.progress.follow_config().await?;
        Ok(rebuild)
    }

    async fn spool_version(
        &self,
        key: &str,
        sides: &Sides,
        from: usize,
        spool: &mut SpoolWriter,
    ) -> Result<Write> {
        let item = &sides.source[from];
        let mut pieces = Vec::new();
        if item.is_marker() {
            return Ok(Write::Append { item: item.clone(), pieces });
        }
        let _memory = self.run.admit(item.size).await;
        let (item, body) = self.read_version(key, sides, from).await?;
        self.migration.on_read(&item);
        let mut body = self.run.paced(body, item.size);
        while let Some(bytes) = body.try_next().await.map_err(Error::at_source)? {
            self.counts.lock().copied_bytes += bytes.len() as u64;
            pieces.push(spool.push(&bytes).await.map_err(spool_error)?);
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
        let needed_bytes = appended.sum::<u64>() + SPARE_BYTES;
        if self.run.target.room_bytes().await.map_err(Error::at_target)? > needed_bytes {
            return Ok(());
        }
        Err(Kind::Invalid.because(format!(
            "its history must be rebuilt, and a disk of the target has no room for that: it needs {needed_bytes} free bytes above its reserve"
        )))
    }

    async fn carry_out(&mut self) -> Result<bool> {
        let run = self.run.clone();
        let bucket = self.pair.to.clone();
        let key = self.key.clone();
        let ledger = Ledger { store: &*run.target, bucket: &bucket };
        if ledger.read::<Rebuilding>().await?.key.as_ref() == Some(&key) {
            self.late_writes.fence().await?;
        }
        let id = record_begun(&run, (&bucket, &key)).await?;
        let written = tokio::select! {
            biased;
            written = self.write_while_recorded(id) => written,
            never = send_heartbeats(ledger, &key) => match never {},
        };
        let is_done = written
            .map_err(|error| error.about("the target may lack some of its versions until the next pass"))?;
        if is_done {
            // Another mirror may have begun its own rebuild of the key since the last write.
            let end = |record: &mut Rebuilding| {
                if record.key.as_ref() == Some(&key) && [id, 0].contains(&record.id) {
                    record.key = None;
                }
            };
            ledger.update(end).await?;
        }
        Ok(is_done)
    }

    /// Another mirror's fence does not stop writes that have begun, because the spool may hold the only copy of a purged version.
    /// That mirror takes nothing for synced while the record is there, so they end once it is no longer this rebuild's.
    async fn write_while_recorded(&mut self, id: u64) -> Result<bool> {
        let permit = self.permit.clone();
        let run = self.run.clone();
        let pair = self.pair.clone();
        let key = self.key.clone();
        let source = std::mem::take(&mut self.source);
        let has_written = AtomicBool::new(false);
        let is_own = |record: &Rebuilding| record.key.is_some() && record.id == id;
        let recheck = || async {
            let ledger = Ledger { store: &*run.target, bucket: &pair.to };
            // This makes the other mirror compare again, and so look at the record.
            ledger.update(|standing: &mut Standing| standing.saves += 1).await?;
            // As a heartbeat, so that the other mirror cannot remove the record afterwards without another fence.
            let claim = |record: &mut Rebuilding| record.heartbeats += u64::from(is_own(record));
            if !is_own(&ledger.update(claim).await?) {
                return Err(Kind::Changed.because("another mirror has taken over its rebuild"));
            }
            if has_written.load(Ordering::Relaxed) {
                return Ok(());
            }
            Sides::check_source(&run, &pair, &key, &source).boxed().await
        };
        permit.during(self.write(&has_written).map_err(Error::at_target), recheck).await
    }

    async fn write(&mut self, has_written: &AtomicBool) -> Result<bool> {
        let name = (&*self.pair.to, &*self.key);
        let target = &self.run.target;
        // `None` after a removal, which may have changed the key's current version.
        let mut versions = None;
        while let Some(write) = self.writes.pop_front() {
            let known = versions.take();
            let (item, pieces) = match write {
                Write::Remove(copy) => {
                    target.remove(name, &copy, self.permit.stamp()).await?;
                    has_written.store(true, Ordering::Relaxed);
                    continue;
                }
                Write::Append { item, pieces } => (item, pieces),
            };
            let mut known = match known {
                Some(known) => known,
                None => target.versions(name).await?,
            };
            let unread = (&mut self.spool, pieces.into_iter());
            let body = stream::try_unfold(unread, async |(spool, mut pieces)| {
                let Some(piece) = pieces.next() else { return Ok(None) };
                let bytes = spool.read(piece).await.map_err(spool_error)?;
                Ok(Some((bytes, (spool, pieces))))
            });
            // An upload that it resumed might bring a corrupt file back.
            let place = Place { versions: &known, replaces: false, resumes: false };
            match target.write(name, item, body.boxed(), place, self.permit.stamp()).await {
                Err(Error { kind: Kind::Changed, .. }) => return Ok(false),
                copy => known.push(copy?),
            }
            versions = Some(known);
        }
        Ok(true)
    }
}

/// Answers the rebuild's id. Errors if a promotion has begun, or if another key is unfinished: what has interrupted that one may last.
async fn record_begun(run: &Run, (bucket, key): Name<'_>) -> Result<u64> {
    let now_unix_ms = survey_target(&*run.target, String::new()).await?.now_unix_ms;
    let obstacle = |record: &Rebuilding| {
        if record.promoting_unix_ms.is_some_and(|began| may_be_promoting(began, now_unix_ms)) {
            return Some(PROMOTION_HAS_BEGUN.to_owned());
        }
        let other = record.key.as_ref().filter(|other| *other != key)?;
        Some(format!("that of {bucket}/{other} is unfinished: the next pass completes that one first"))
    };
    let begin = |record: &mut Rebuilding| {
        if obstacle(record).is_none() {
            beat(record, key);
            record.id = record.heartbeats;
        }
    };
    let record = Ledger { store: &*run.target, bucket }.update(begin).await?;
    match obstacle(&record) {
        Some(why) => Err(Kind::Invalid.because(format!("its history must be rebuilt, and {why}"))),
        None => Ok(record.id),
    }
}

async fn send_heartbeats(ledger: Ledger<'_>, key: &str) -> Infallible {
    loop {
        sleep(HEARTBEAT_EVERY).await;
        // If the target is down, the rebuild's own writes report that.
        drop(ledger.update(|record| beat(record, key)).await);
    }
}

/// Also records the key again, if another mirror has taken a stalled rebuild for an interrupted one.
fn beat(record: &mut Rebuilding, key: &str) {
    if record.key.is_none() {
        record.key = Some(key.to_owned());
        record.id = 0;
    }
    record.heartbeats += 1;
}

fn spool_error(error: impl fmt::Display) -> Error {
    Kind::Invalid.because(format!(
        "cannot keep its versions in a temporary file in {}: {error}. Set TMPDIR to a directory with room for them",
        std::env::temp_dir().display()
    ))
}

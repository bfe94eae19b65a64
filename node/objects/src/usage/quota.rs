//! Admits a write under a quota. The decisions are [`holdfast_core::usage::Meter`]'s.
//!
//! Far from the limit this costs a cache lookup. Near it a write waits for fresh totals, and only if it does not fit as a
//! whole does it read what it replaces.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::record::Object;
use holdfast_core::sometimes;
use holdfast_core::usage::{Demand, Meter, OBJECT_BYTES_MIN, Stage, Usage, Verdict};
use holdfast_core::versions::{VersionId, Versioning};
use node_access::authorizer::Intent;
use node_access::reach::Reach;
use node_backend::backend::Backend;
use tokio::time::{Instant, sleep, timeout_at};

use super::meters::{Cell, Meters, Scope};
use super::rivals::Rivals;

/// How often a write looks again whether other uploads have given way, and the pause between. Then its client retries.
const YIELD_LOOKS_MAX: u32 = 5;
const YIELD_PAUSE: Duration = Duration::from_millis(100);
const UNSURE_LOOKS_MAX: u32 = 3;

/// The quotas of one node.
pub(crate) struct Quotas {
    backend: Arc<dyn Backend>,
    pub(crate) meters: Meters,
}

/// What a write adds to the usage. The size in its [`Intent`] is that of its object or part, as far as it is known.
#[derive(Clone, Copy)]
pub(crate) struct Growth<'a> {
    pub(crate) step: Step,
    /// The upload that may have some of its bytes already.
    pub(crate) upload: Option<UploadId>,
    /// Where it is stored, if it is a part of a multipart upload.
    pub(crate) part: Option<&'a ObjectName>,
    /// The source of a rename.
    pub(crate) moved: Option<&'a ObjectName>,
    /// Which objects it may replace. `None`: all.
    pub(crate) reach: Option<&'a Reach>,
    /// What is kept as an old version frees nothing.
    pub(crate) versioning: Versioning,
    /// It has the large body of the version that it replaces, which counts once.
    pub(crate) shares_body: bool,
}

/// Which step of a write is admitted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// None: the caller asks before it sends the body.
    Announce,
    /// All bytes at once.
    Body,
    Chunk {
        index: u64,
        bytes: u64,
    },
    /// Its upload, or its parts, become the object.
    Commit,
}

/// Room for one write in flight. After it is dropped the write still counts, until totals include it.
pub(crate) struct Reservation {
    cell: Cell,
    bytes: u64,
}

/// What the unfinished uploads mean for a write that does not fit.
enum Room {
    /// It is an announcement, and passes: its chunks will make room.
    Granted,
    /// Enough of them give way.
    Coming,
    /// The totals have bytes that the listing lacks. They are multipart parts, or were freed a moment ago.
    Unsure(Error),
    Refused(Error),
}

impl From<Step> for Growth<'_> {
    fn from(step: Step) -> Self {
        Self {
            step,
            upload: None,
            part: None,
            moved: None,
            reach: None,
            versioning: Versioning::Off,
            shares_body: false,
        }
    }
}

impl Quotas {
    pub(crate) fn new(backend: Arc<dyn Backend>, cells: Arc<super::meters::Cells>) -> Self {
        Self { meters: Meters::new(backend.clone(), cells), backend }
    }

    /// Errors unless the write fits under `prefix`.
    pub(crate) async fn admit(
        &self,
        (prefix, limit): (&str, u64),
        intent: Intent<'_>,
        growth: Growth<'_>,
        deadline: Instant,
    ) -> Result<Reservation, Error> {
        let intent = Intent { size: if growth.shares_body { 0 } else { intent.size }, ..intent };
        let scope = Scope::with_part(&intent.name.bucket, prefix, growth.part);
        let (cell, size) = (self.meters.cell(&scope), intent.size.max(OBJECT_BYTES_MIN));
        let bytes = match growth.step {
            Step::Announce => 0,
            Step::Chunk { bytes, .. } => bytes,
            Step::Body | Step::Commit => size,
        };
        let adds = if growth.step == Step::Announce { intent.size } else { bytes };
        if self.meters.is_recent(&cell)
            && let Some(reservation) =
                Reservation::new(&cell, bytes, |meter| meter.is_within_share(limit, adds, size))
        {
            return Ok(reservation);
        }
        Box::pin(self.admit_afresh(&cell, (prefix, limit), (intent, growth), adds, deadline)).await
    }

    async fn admit_afresh(
        &self,
        cell: &Cell,
        (prefix, limit): (&str, u64),
        (intent, growth): (Intent<'_>, Growth<'_>),
        adds: u64,
        deadline: Instant,
    ) -> Result<Reservation, Error> {
        let stage = match growth.step {
            _ if growth.part.is_some() => Stage::Upload,
            Step::Chunk { .. } => Stage::Upload,
            Step::Announce | Step::Body => Stage::Put,
            Step::Commit => Stage::Commit,
        };
        let size = intent.size.max(OBJECT_BYTES_MIN);
        let bytes = if growth.step == Step::Announce { 0 } else { adds };
        let gross = Demand { stage, size, adds, replaces: 0, moves: 0 };
        let decide = |demand: Demand| {
            let mut verdict = Verdict::Refuse;
            // An upload takes its space beside the object that it will replace.
            let freed = if stage == Stage::Upload { 0 } else { demand.replaces };
            let reservation = Reservation::new(cell, bytes.saturating_sub(freed), |meter| {
                verdict = meter.judge(limit, demand);
                verdict == Verdict::Admit || verdict == Verdict::Wait && growth.step == Step::Announce
            });
            reservation.ok_or(verdict)
        };
        let mut looks = 0;
        loop {
            let is_fresh = self.meters.refresh_for_write(cell, deadline).await?;
            if let Ok(reservation) = decide(gross) {
                return Ok(reservation);
            }
            let mut net = self.net(gross, prefix, intent, growth, deadline).await?;
            if cell.state.borrow().meter.judge(limit, net) == Verdict::Refuse {
                net.adds = net.adds.saturating_sub(self.held_bytes(intent, growth, deadline).await?);
            }
            match decide(net) {
                Ok(reservation) => return Ok(reservation),
                Err(Verdict::Refuse) => {
                    match self.make_room(cell, (prefix, limit), (intent.name, growth), net, deadline).await {
                        Room::Granted => return Ok(Reservation { cell: cell.clone(), bytes: 0 }),
                        Room::Coming => sleep(YIELD_PAUSE).await,
                        Room::Unsure(_) if looks < UNSURE_LOOKS_MAX => {}
                        Room::Unsure(refusal) | Room::Refused(refusal) => return Err(refusal),
                    }
                    looks += 1;
                    if looks > YIELD_LOOKS_MAX {
                        return Err(Error::new(
                            Code::Overloaded,
                            "other uploads fill this quota for now: retry",
                        ));
                    }
                    continue;
                }
                Err(_) => sometimes!("a write waits for others that may fill its quota"),
            }
            let mut changes = cell.state.subscribe();
            let ended = changes
                .wait_for(|state| state.meter.ended() > 0 || state.meter.judge(limit, net) != Verdict::Wait);
            if !is_fresh || timeout_at(deadline, ended).await.is_err() {
                return Err(Error::new(Code::Overloaded, "writes in flight may fill this quota: retry"));
            }
        }
    }

    /// Aborts abandoned uploads, if that helps.
    async fn make_room(
        &self,
        cell: &Cell,
        (prefix, limit): (&str, u64),
        (name, growth): (&ObjectName, Growth<'_>),
        demand: Demand,
        deadline: Instant,
    ) -> Room {
        let (meter, backend) = (cell.state.borrow().meter, &self.backend);
        let fits = |gone| meter.without_uploads(gone).judge(limit, demand) != Verdict::Refuse;
        let rivals = match meter.totals().upload_bytes {
            0 => Rivals::default(),
            _ => Rivals::list(backend, (name, prefix), growth, deadline).await,
        };
        let is_announced = growth.step == Step::Announce;
        let gone =
            rivals.abandoned_bytes() + if is_announced { rivals.own_bytes } else { rivals.yielding_bytes };
        if !fits(gone) {
            let own_bytes = if is_announced { 0 } else { rivals.own_bytes };
            let refusal = refusal(meter.without_uploads(own_bytes).totals(), name, (prefix, limit));
            let unlisted = meter.totals().upload_bytes.saturating_sub(rivals.listed_bytes);
            return if fits(gone + unlisted) { Room::Unsure(refusal) } else { Room::Refused(refusal) };
        }
        if is_announced {
            return Room::Granted;
        }
        sometimes!("unfinished uploads give way to a write");
        rivals.evict(backend, fits, deadline).await;
        Room::Coming
    }

    /// With what the write replaces.
    async fn net(
        &self,
        gross: Demand,
        prefix: &str,
        intent: Intent<'_>,
        growth: Growth<'_>,
        deadline: Instant,
    ) -> Result<Demand, Error> {
        let (mut net, replaced) = (gross, (intent.condition != Condition::IfAbsent).then_some(intent.name));
        for name in replaced.into_iter().chain(growth.part) {
            let versioning = if name == intent.name { growth.versioning } else { Versioning::Off };
            net.replaces += self.charged_bytes(name, growth.reach, versioning, deadline).await?;
        }
        if growth.versioning == Versioning::Off
            && growth.moved.is_some_and(|from| from.key.as_str().starts_with(prefix))
        {
            net.moves = gross.size;
        }
        Ok(net)
    }

    /// What an earlier attempt has brought of the write's bytes, and the totals include.
    async fn held_bytes(
        &self,
        intent: Intent<'_>,
        growth: Growth<'_>,
        deadline: Instant,
    ) -> Result<u64, Error> {
        let Some(upload) = growth.upload else { return Ok(0) };
        let held =
            self.backend.uploaded(growth.part.unwrap_or(intent.name).clone(), upload, deadline).await?;
        let chunks = match growth.step {
            Step::Chunk { index, .. } => u64::from(held.iter().any(|range| range.contains(&index))),
            _ => held.iter().map(|range| range.end - range.start).sum(),
        };
        Ok(chunks * CHUNK_BYTES)
    }

    async fn charged_bytes(
        &self,
        name: &ObjectName,
        reach: Option<&Reach>,
        versioning: Versioning,
        deadline: Instant,
    ) -> Result<u64, Error> {
        let is_freed =
            |object: &&Object| versioning != Versioning::Enabled && VersionId::of(object) == VersionId::Null;
        match self.backend.head(name.clone(), deadline).await {
            Ok(record) if reach.is_some_and(|reach| !reach.covers(&record)) => Ok(0),
            Ok(record) => {
                Ok(record.object().filter(is_freed).map_or(0, |object| object.size.max(OBJECT_BYTES_MIN)))
            }
            Err(error) if error.code == Code::NotFound => Ok(0),
            Err(error) => Err(error),
        }
    }
}

impl Reservation {
    fn new(cell: &Cell, bytes: u64, admits: impl FnOnce(&Meter) -> bool) -> Option<Self> {
        let mut is_admitted = false;
        cell.state.send_if_modified(|state| {
            is_admitted = admits(&state.meter);
            state.meter.on_admitted(if is_admitted { bytes } else { 0 });
            false
        });
        is_admitted.then(|| Self { cell: cell.clone(), bytes })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.cell.state.send_modify(|state| state.meter.on_ended(self.bytes));
    }
}

fn refusal(usage: Usage, name: &ObjectName, (prefix, limit): (&str, u64)) -> Error {
    let used = usage.charged_bytes();
    let unfinished = match usage.upload_bytes {
        0 => String::new(),
        bytes => format!(", {bytes} of them by unfinished uploads"),
    };
    let kept = match usage.versions {
        0 => String::new(),
        count => format!(", including {count} old versions and delete markers until they are purged"),
    };
    let message = format!(
        "this write would exceed the quota of {limit} bytes for {}/{prefix}: {used} are used{unfinished}{kept}",
        name.bucket
    );
    Error::owned(Code::QuotaExceeded, message).with_quota(limit, used)
}

//! Opening a data folder: whose it is, what is checkpointed, what the log adds, and then the writer.

use std::io;
use std::sync::Arc;

use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::register::{Lost, Purge};
use holdfast_core::sometimes;
use holdfast_core::term::Term;
use node_env::{Disk, Env};

use super::ballast::Ballast;
use super::error::OpenError;
use super::format::{FORMAT, FORMAT_SUMMED};
use super::identity::Identity;
use super::shared::{Published, Shared, count};
use super::{StoreOptions, secured, witnessed};
use crate::store::index::base::{Base, Meta};
use crate::store::index::base_files::{BASE_FILE, BaseFiles};
use crate::store::index::checkpoint::{Checkpointer, OnDamage};
use crate::store::index::memtable::{Entry, Memtable};
use crate::store::index::released::Row;
use crate::store::index::tally::{Counted, Tally};
use crate::store::index::{elsewhere, rebuild};
use crate::store::repair::mend::{begin_anew, mend};
use crate::store::repair::{lost, unmended};
use crate::store::wal::frame::{SEGMENT_HEADER_BYTES, WAL_FORMAT};
use crate::store::wal::log::{WAL_FOLDER, Wal, WalError, segment_path, segments};
use crate::store::wal::replay::{Replayed, replay};
use crate::store::wal::segments::Kind;

/// The log's first segment.
const SEGMENT_FIRST: u64 = 1;
/// In one start. A disk that damages so many new files is treated like one that has no room for them.
const MENDS_MAX: usize = 3;

/// An open data folder. Nothing runs on it yet.
pub(super) struct Opened {
    pub(super) node: NodeId,
    pub(super) shared: Arc<Shared>,
    pub(super) wal: Wal,
    pub(super) checkpointer: Checkpointer,
    pub(super) ballast: Ballast,
}

/// Opens the folder. Blocks.
pub(super) fn open(env: &Env, options: &StoreOptions) -> Result<Opened, OpenError> {
    let ballast = Ballast::new(Arc::clone(&env.disk), options);
    let env = &Env { disk: Arc::new(ballast.clone()), ..env.clone() };
    let disk = &*env.disk;
    let claim = disk.lock().map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => OpenError::InUse,
        _ => OpenError::Io(error),
    })?;
    let identity = match Identity::read(disk)? {
        Some(identity) if identity.cluster == options.cluster => upgraded(disk, identity)?,
        Some(Identity { cluster, .. }) => {
            return Err(OpenError::OtherCluster { found: cluster, asked: options.cluster.clone() });
        }
        None => first_start(env, options)?,
    };
    let placed = elsewhere::place(
        &env.disk,
        identity.node,
        options.index_dir.as_deref(),
        options.index_dirs.as_deref(),
    )?;
    let claim = Box::new((claim, placed.claim));
    let env = &Env { disk: placed.disk, ..env.clone() };
    let disk = &*env.disk;
    rebuild::recover(disk)?;
    let mut lost = lost::read(disk)?;
    let open_base = || -> Result<(Base, Meta), OpenError> {
        let base = Base::open(Arc::clone(&env.disk), BaseFiles::IN_USE, options)?;
        let meta = base.meta()?.ok_or_else(|| OpenError::Damaged(format!("{BASE_FILE} is empty")))?;
        // Another device can go back in time by itself.
        if placed.was_elsewhere && !is_log_complete(disk, meta.wal_first)? {
            return Err(OpenError::Damaged(format!("{BASE_FILE} is older than the data directory")));
        }
        Ok((base, meta))
    };
    let mut mends = options.mend || unmended::is_noted(disk)?;
    let heals = mends || options.mend_after.is_some();
    let mut is_salvaged = false;
    let logs = segments(disk)?;
    // A crash may have undone the retirement of any earlier one.
    let last_run = logs.chunk_by(|log, next| log + 1 == *next).next_back();
    let (mut base, mut meta) = match (open_base(), last_run.and_then(<[u64]>::first)) {
        (Err(OpenError::Damaged(why)), Some(wal_first)) if heals => {
            secured::check_mark(disk, options)?;
            tracing::error!(
                why,
                "the checkpointed records are unreadable: they will be repaired from other replicas"
            );
            count(&options.integrity_errors, 1);
            begin_anew(&env.disk, options, identity.node, *wal_first)?;
            unmended::forget(disk)?;
            lost = lost::read(disk)?;
            // The damage has gone with the old file: to mend the new one would only take room that may not be there.
            mends = false;
            is_salvaged = true;
            open_base()?
        }
        (opened, _) => opened?,
    };
    secured::check(disk, &meta, options)?;
    let mut mend_after = options.mend_after;
    let mut on_damage = OnDamage::Fail;
    // Else it was counted when it was met.
    count(&options.integrity_errors, u64::from(meta.is_damaged && !mends));
    let mut is_damaged = mends || meta.is_damaged;
    for _ in 0..MENDS_MAX {
        if !is_damaged || !mend(&env.disk, options, &base, &meta, lost.clone())? {
            break;
        }
        is_salvaged = true;
        drop(base);
        unmended::forget(disk)?;
        lost = lost::read(disk)?;
        (base, meta) = open_base()?;
        // The new file is on the same disk. Promises that cannot be read there must not count as none.
        is_damaged = meta.is_damaged;
    }
    if is_damaged {
        if meta.lost_promises {
            sometimes!("a node that has lost its promises has no room to mend them");
            lost = Some(lost.unwrap_or_default().and_promises());
        }
        // Whoever ended the store because of the damage would meet it again at the next start, and so on.
        (mend_after, on_damage) = (None, OnDamage::Keep);
    }
    if meta.node != identity.node {
        return Err(OpenError::Damaged(format!(
            "{BASE_FILE} belongs to node {}, but the data directory to node {}",
            meta.node, identity.node
        )));
    }
    let Replayed { mut facts, segment, end, sequence, abandoned, missing_table, frames } =
        replay(disk, meta.wal_first)?;
    if let Some(abandoned) = abandoned {
        disk.remove(&segment_path(abandoned))?;
    }
    if let Some(table) = missing_table {
        // Durable with the rest of the segment, below.
        disk.open(&segment_path(segment.number), false)?.write_at(end - table.len() as u64, &table)?;
    }
    let newest = segment.format == WAL_FORMAT;
    let mut wal = Wal::resume(env, options.fsync, segment, end, sequence)?;
    if !newest {
        wal.rotate(env).map_err(no_segment)?;
    }
    sometimes!(
        segments(disk)?.first().is_some_and(|first| *first < meta.wal_first),
        "a crash came between a checkpoint and the removal of the log before it"
    );

    tracing::info!(node = %identity.node, frames, "the store is open");

    let mut promised = vec![Term::ZERO; usize::from(Partition::COUNT)].into_boxed_slice();
    let later = facts.promises.iter().map(|(partition, term)| (*partition, *term));
    for (partition, term) in meta.promised.into_iter().chain(later) {
        let known = &mut promised[partition.index()];
        *known = term.max(*known);
    }
    let mut purged = vec![Purge::default(); usize::from(Partition::COUNT)].into_boxed_slice();
    let later = facts.purges.iter().map(|(partition, purge)| (*partition, *purge));
    for (partition, purge) in meta.purged.into_iter().chain(later) {
        let known = &mut purged[partition.index()];
        *known = known.and(purge);
    }
    let snapshot = Arc::new(base.snapshot()?);
    let mut tallies = match meta.tallies {
        Some(tallies) => tallies,
        None if on_damage == OnDamage::Fail => base.count_tallies(Some(meta.wal_first))?,
        None => {
            // Where they stood may be damaged. A checkpoint would go on from what is there, so there is none.
            on_damage = OnDamage::Kept;
            match base.count_tallies(None) {
                Err(OpenError::Damaged(_)) => unknown_tallies(identity.node),
                counted => counted?,
            }
        }
    };
    for (key, held) in &facts.records {
        // A damaged head makes the digest wrong: then the others' differ, and a leader learns each key.
        let old = snapshot.find(key).ok().flatten();
        facts.released_bytes += old.as_ref().map_or(0, Entry::logged_bytes);
        facts
            .released
            .extend(old.as_ref().and_then(|old| old.released_by(key, held)).map(|id| (id, Row::Add)));
        let old = old.and_then(|old| Counted::of(key, &old.head));
        let new = held.as_ref().and_then(|entry| Counted::of(key, &entry.head));
        tallies[Partition::of_name(key).index()].replace(base.digest_key(), key, old, new);
    }
    let memtable = Memtable::new(facts);
    // Pages that legacy bodies have left are of no use to new bodies.
    let given_back =
        if snapshot.legacy_bodies().is_ok_and(|left| left.unwrap_or(0) > 0) { 0 } else { meta.given_back };
    let published = Published {
        memtable,
        base: snapshot,
        replaced: Vec::new(),
        promised,
        purged,
        tallies,
        digest_key: options.digest_key,
        lost: lost.map(Arc::new),
    };
    let options = StoreOptions { mend_after, ..options.clone() };
    let mut shared = Shared::new(published, claim, env, identity.node, given_back, &options);
    shared.is_salvaged = is_salvaged;
    let shared = Arc::new(shared);
    // The compactor deletes those that nothing references.
    for checkpointed in logs.into_iter().filter(|log| *log < meta.wal_first) {
        shared.bodies.segments.retire(checkpointed, true);
    }
    for segment in Kind::Suspect.list(disk)? {
        shared.bodies.damage.suspect(segment);
    }
    if on_damage != OnDamage::Fail {
        shared.on_damage("there was no free space to repair them");
    }
    secured::mark(disk, &options);
    ballast.refill();
    shared.look_for_room();
    witnessed::opened(&shared, identity.node);
    let checkpointer =
        Checkpointer::new(base, Arc::clone(&env.disk), Arc::clone(&shared), on_damage, meta.wal_first);
    Ok(Opened { node: identity.node, shared, wal, checkpointer, ballast })
}

/// Whether the log has every segment from `first` to its end.
fn is_log_complete(disk: &dyn Disk, first: u64) -> io::Result<bool> {
    Ok(segments(disk)?
        .into_iter()
        .filter(|number| *number >= first)
        .zip(first..)
        .all(|(is, wanted)| is == wanted))
}

/// Digests that are no other replica's, so that keys are compared. Those of only the records that can be read might be
/// the digests of a replica that has missed the rest.
fn unknown_tallies(node: NodeId) -> Box<[Tally]> {
    let everything = Lost::everything();
    let unknown = |partition| {
        let mut tally = Tally::default();
        everything.mark(node, partition, &mut tally.digest);
        tally
    };
    Partition::all().map(unknown).collect()
}

/// Makes a new node's folder. The identity is written last: without it nothing here was ever spoken of.
fn first_start(env: &Env, options: &StoreOptions) -> Result<Identity, OpenError> {
    let disk = &*env.disk;
    check_unused(env, options)?;
    for number in segments(disk)? {
        disk.remove(&segment_path(number))?;
    }
    let (used, new) = (BaseFiles::IN_USE, BaseFiles::NEW);
    used.remove(disk)?;
    new.remove(disk)?;
    let mut id = [0; 16];
    env.ambient.random(&mut id);
    let node = NodeId(u128::from_be_bytes(id));
    new.create(disk)?;
    let base = Base::open(Arc::clone(&env.disk), new, options)?;
    base.initialise(node, SEGMENT_FIRST)?;
    drop(base);
    // Wherever the one is, the other must be.
    disk.rename(new.sums, used.sums)?;
    disk.sync_dir("")?;
    disk.rename(new.base, used.base)?;
    disk.create_dir(WAL_FOLDER)?;
    disk.sync_dir("")?;
    Wal::create(env, options.fsync, SEGMENT_FIRST, 1).map_err(no_segment)?;
    let identity =
        Identity { format: FORMAT, cluster: options.cluster.clone(), node, level: FeatureLevel::FIRST };
    identity.write(disk)?;
    Ok(identity)
}

/// Brings a folder to the newest format. The identity is written last, so that an interrupted upgrade is made again.
fn upgraded(disk: &dyn Disk, identity: Identity) -> Result<Identity, OpenError> {
    if identity.format >= FORMAT {
        return Ok(identity);
    }
    tracing::info!(from = identity.format, to = FORMAT, "upgrading the data directory to a newer format");
    if identity.format < FORMAT_SUMMED {
        BaseFiles::IN_USE.add_sums(disk)?;
    }
    let identity = Identity { format: FORMAT, ..identity };
    identity.write(disk)?;
    Ok(identity)
}

fn no_segment(error: WalError) -> OpenError {
    match error {
        WalError::Full => OpenError::Io(io::ErrorKind::StorageFull.into()),
        WalError::Failed(why) => OpenError::Io(io::Error::other(why)),
    }
}

/// A folder without an identity is either new, or left by a first start that did not end, or lost its identity. The
/// last must not be taken for the others: that would forget what the node promised and accepted.
fn check_unused(env: &Env, options: &StoreOptions) -> Result<(), OpenError> {
    let disk = &*env.disk;
    let lost = || OpenError::Damaged("the file identity is missing, but there are records".to_owned());
    for number in segments(disk)? {
        let len = disk.open(&segment_path(number), false)?.len()?;
        if number > SEGMENT_FIRST || len > SEGMENT_HEADER_BYTES as u64 {
            return Err(lost());
        }
    }
    if !Kind::Bodies.list(disk)?.is_empty() {
        return Err(lost());
    }
    let files = BaseFiles::IN_USE;
    match disk.open(files.base, false) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Ok(()),
        file => drop(file?),
    }
    match disk.open(files.sums, false) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => files.add_sums(disk)?,
        file => drop(file?),
    }
    // It got its name only once it was whole.
    let base = Base::open(Arc::clone(&env.disk), BaseFiles::IN_USE, options)?;
    let unused = base.is_unused()?;
    sometimes!(unused, "a first start that a crash interrupted is made again");
    if !unused {
        return Err(lost());
    }
    tracing::info!("repeating an interrupted initialization of the data directory");
    Ok(())
}

//! Deletes old generations, and then the bodies that no generation references. It writes no file, so it works on a full disk.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::num::NonZeroUsize;
use std::ops::RangeInclusive;
use std::time::{Duration, SystemTime};

use blake3::Hash;

use crate::bodies::Bodies;
use crate::error::{At as _, Error, if_there};
use crate::folder::{Folder, names_in, unix_ms};
use crate::generation::{Generation, Summary, names};
use crate::later::Settings;
use crate::scope::Scope;
use crate::timeline::Timeline;

/// Hashes that one pass over the manifests collects: with their duplicates, 32 MiB.
const MARKS_MAX: usize = 2 << 20;
/// Smaller generations halve in ordinary use.
const COLLAPSE_OBJECTS_MIN: u64 = 10;
/// With monthly backups, the newest generation that goes is at most a month beyond its age.
const OVERDUE_MAX: Duration = Duration::from_secs(62 * 86_400);
/// Ends the name of a generation that is being deleted, and so is none any more.
const DELETED: &str = ".deleted";

/// Which generations stay. Each scope counts separately, and keeps its newest. The default keeps all.
#[derive(Clone, Debug, Default)]
pub struct Retention {
    /// This many of the newest.
    pub count: Option<NonZeroUsize>,
    /// And those of this age or less.
    pub within: Option<Duration>,
    /// The name of one that goes in any case, even if it is damaged.
    pub remove: Option<String>,
    /// Also those that hold far more than any that stays.
    pub allows_shrink: bool,
    /// Also those on both sides of a rollback or a replacement of the cluster.
    pub accepts_rollback: bool,
}

/// What was deleted.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Pruned {
    /// Their names.
    pub generations: Vec<String>,
    /// Files of bodies.
    pub bodies: u64,
    /// Their bytes.
    pub bytes: u64,
    /// Sentences for people.
    pub warnings: Vec<String>,
}

/// Prunes the generations within `scope`, in a folder that is open for writing. It deletes nothing if the manifest of one that
/// stays is damaged: its bodies would be taken for unreferenced.
pub fn prune(folder: &Folder, scope: &Scope, retention: &Retention) -> Result<Pruned, Error> {
    folder.exclude_readers()?;
    let mut pruned = Pruned::default();
    if let Some(name) = &retention.remove {
        pruned.generations = names(folder, Some(name))?;
        if breaks(folder)?.iter().any(|[before, _]| before == name) {
            pruned.warnings.push(format!(
                "the cluster may have gone back in time after generation {name}: restores no longer know of the access that it had withdrawn"
            ));
        }
        // At once, or two damaged generations would protect each other.
        delete(folder, &pruned.generations)?;
    }
    let (kept, expired) =
        sort_out(folder, scope, retention, &mut pruned.warnings).map_err(|error| match error {
            Error::Damaged { file, what } => {
                let what = format!(
                    "{what}. No bodies were pruned; --prune --generation NAME deletes a damaged generation"
                );
                Error::Damaged { file, what }
            }
            other => other,
        })?;
    delete(folder, &expired)?;
    pruned.generations.extend(expired);
    let partial = folder.partial_path();
    if_there(fs::remove_dir_all(&partial)).at(&partial)?;
    sweep(&Bodies::of(folder), &kept, MARKS_MAX, &mut pruned)?;
    Ok(pruned)
}

/// Those that stay, and the names of the others.
fn sort_out(
    folder: &Folder,
    scope: &Scope,
    retention: &Retention,
    warnings: &mut Vec<String>,
) -> Result<(Vec<Generation>, Vec<String>), Error> {
    let Retention { count, within, .. } = retention;
    let (mut kept, mut expired, mut newer) = (Vec::new(), Vec::new(), BTreeMap::<_, usize>::new());
    let beside_breaks = BTreeSet::from_iter(breaks(folder)?.into_iter().flatten());
    for name in folder.generations()?.into_iter().rev() {
        let generation = Generation::open(folder, &name)?;
        let age = Duration::from_millis(
            unix_ms(SystemTime::now()).saturating_sub(generation.summary.started_unix_ms),
        );
        // An empty one, or one with another data key, may be of a lost cluster's replacement that is not restored yet.
        let series =
            (generation.summary.scope.clone(), generation.summary.objects == 0, generation.data_key_id());
        let newer = newer.entry(series).or_default();
        let is_retained =
            *newer < count.map_or(1, NonZeroUsize::get) || within.is_some_and(|within| age <= within);
        // One that lacks objects does not stand in for a complete one.
        *newer += usize::from(generation.summary.failed == 0);
        if is_retained || count.is_none() && within.is_none() || !scope.covers(&generation.summary.scope) {
            generation.check_manifest()?;
            kept.push(generation);
        } else if beside_breaks.contains(&name) && !retention.accepts_rollback {
            warnings.push(format!(
                "generation {name} stays, because the cluster may have gone back in time or been replaced next to it. Once the cluster \
                 has all objects and withdrawals from before that, add --accept-rollback"
            ));
            generation.check_manifest()?;
            kept.push(generation);
        } else {
            if !retention.allows_shrink {
                check_no_collapse(folder, &generation, &kept)?;
                if count.is_none()
                    && expired.is_empty()
                    && within.is_some_and(|within| age.saturating_sub(within) > OVERDUE_MAX)
                {
                    let why = format!(
                        "was not pruned: by this machine's clock, no backup ran for months after {name}. If the clock is right, add --allow-shrink"
                    );
                    return Err(Error::Refused { folder: folder.root().to_owned(), why });
                }
            }
            expired.push(name);
        }
    }
    Ok((kept, expired))
}

/// The names on both sides of each break, in each scope. The first may hold the only copy of an object or a withdrawal, and the
/// second shows a restore which settings have outlasted the break.
fn breaks(folder: &Folder) -> Result<Vec<[String; 2]>, Error> {
    let mut timelines = BTreeMap::<_, Timeline<(String, Option<Settings>)>>::new();
    // A damaged generation is taken to have its predecessor's data key, or else the first that is known.
    let mut data_key_id =
        folder.generations()?.iter().find_map(|name| Generation::open(folder, name).ok()?.data_key_id());
    for name in folder.generations()? {
        let generation = Generation::open(folder, &name).ok();
        let settings = generation.as_ref().and_then(|it| Settings::parse(&it.settings().ok()?).ok());
        data_key_id = settings.as_ref().map(|it| it.first_data_key_id().to_owned()).or(data_key_id);
        let summary = generation.map(|it| it.summary).unwrap_or_default();
        let timeline = timelines.entry((summary.scope.clone(), data_key_id.clone())).or_default();
        let previous = timeline.last().and_then(|(_, settings)| settings.as_ref());
        if settings.as_ref().zip(previous).is_some_and(|(new, old)| new.lacks_revocation_of(old)) {
            timeline.cut();
        }
        timeline.push(summary.era(), (name, settings));
    }
    Ok(timelines
        .values()
        .flat_map(Timeline::breaks)
        .map(|at| [at.before.0.clone(), at.after.0.clone()])
        .collect())
}

/// After a mass deletion, scheduled backups would otherwise prune every generation that could undo it.
fn check_no_collapse(folder: &Folder, old: &Generation, kept: &[Generation]) -> Result<(), Error> {
    let Summary { ref scope, objects, bytes, .. } = old.summary;
    let mut successors = kept.iter().map(|kept| &kept.summary).filter(|kept| kept.scope == *scope);
    if objects < COLLAPSE_OBJECTS_MIN
        || successors.any(|kept| 2 * kept.objects >= objects && kept.bytes >= bytes / 10)
    {
        return Ok(());
    }
    let why = format!(
        "was not pruned: generation {} has {objects} objects and {bytes} bytes, far more than any that would stay. If that is intended, add --allow-shrink",
        old.name
    );
    Err(Error::Refused { folder: folder.root().to_owned(), why })
}

/// Durably: a generation must not return after a crash, without its bodies.
fn delete(folder: &Folder, names: &[String]) -> Result<(), Error> {
    let generations = folder.generations_path();
    for name in names {
        fs::rename(generations.join(name), generations.join(format!("{name}{DELETED}"))).at(&generations)?;
    }
    if_there(fs::File::open(&generations).and_then(|folder| folder.sync_all())).at(&generations)?;
    let mut deleted = names_in(&generations)?.into_iter().filter(|name| name.ends_with(DELETED));
    deleted.try_for_each(|name| fs::remove_dir_all(generations.join(name)).at(&generations))
}

/// A hash's first eight bytes. A collision only keeps a body.
fn mark_of(hash: &Hash) -> u64 {
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer"))
}

/// In passes over ranges of hashes, each with at most `marks_max` referenced ones.
fn sweep(bodies: &Bodies, kept: &[Generation], marks_max: usize, pruned: &mut Pruned) -> Result<(), Error> {
    let mut from = Some(0);
    while let Some(first) = from {
        let (range, marks) = mark(kept, first, marks_max)?;
        for shard in
            (range.start().to_be_bytes()[0]..=range.end().to_be_bytes()[0]).map(|first| bodies.shard(first))
        {
            for file in if_there(fs::read_dir(&shard)).at(&shard)?.into_iter().flatten() {
                let file = file.at(&shard)?;
                let mark = Hash::from_hex(file.file_name().as_encoded_bytes()).map(|hash| mark_of(&hash));
                if mark.is_ok_and(|mark| range.contains(&mark) && marks.binary_search(&mark).is_err()) {
                    pruned.bytes += file.metadata().at(&shard)?.len();
                    pruned.bodies += 1;
                    fs::remove_file(file.path()).at(&shard)?;
                }
            }
        }
        from = range.end().checked_add(1);
    }
    Ok(())
}

/// A range that begins at `first`, and all referenced marks in it, sorted.
fn mark(kept: &[Generation], first: u64, marks_max: usize) -> Result<(RangeInclusive<u64>, Vec<u64>), Error> {
    let (mut marks, mut last) = (Vec::new(), u64::MAX);
    let settle = |marks: &mut Vec<u64>, last: &mut u64| {
        marks.sort_unstable();
        marks.dedup();
        if marks.len() > marks_max {
            marks.truncate(marks_max);
            *last = marks[marks_max - 1];
        }
    };
    for generation in kept {
        for entry in generation.entries()? {
            marks.extend(Some(mark_of(&entry?.blake3)).filter(|mark| (first..=last).contains(mark)));
            if marks.len() >= 2 * marks_max {
                settle(&mut marks, &mut last);
            }
        }
    }
    settle(&mut marks, &mut last);
    Ok((first..=last, marks))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::generation::Draft;
    use crate::manifest::Entry;

    #[test]
    fn many_passes_delete_exactly_the_unreferenced_bodies() {
        let root = tempfile::tempdir().unwrap();
        let folder = Folder::open_to_write(root.path(), true).unwrap();
        let (bodies, mut draft) = (Bodies::of(&folder), Draft::begin(&folder, &Scope::default()).unwrap());
        let hash_of = |number: u32| blake3::hash(&number.to_be_bytes());
        for number in 0..300_u32 {
            let new = folder.partial_path().join("new");
            fs::write(&new, number.to_be_bytes()).unwrap();
            bodies.adopt(&new, &hash_of(number)).unwrap();
            // Every third is referenced, by three keys.
            let json = serde_json::json!({
                "bucket": "b", "key": number.to_string(), "size": 4, "blake3": hash_of(number / 3 * 3).to_string(),
                "content_type": "", "modified_unix_ms": 0,
            });
            draft.add(&serde_json::from_str::<Entry>(&json.to_string()).unwrap()).unwrap();
        }
        let mut pruned = Pruned::default();
        sweep(&bodies, &[draft.commit("{}").unwrap()], 7, &mut pruned).unwrap();
        assert_eq!((pruned.bodies, pruned.bytes), (200, 800));
        assert!((0..300).all(|number| bodies.path(&hash_of(number)).exists() == (number % 3 == 0)));
    }
}

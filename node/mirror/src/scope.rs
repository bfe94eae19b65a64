//! Which buckets a run covers. Without names, those are the source's, and all that the target has from it or has given to it:
//! a deleted bucket must not live on at the other site.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::TryStreamExt as _;

use crate::error::{Error, Kind, Result};
use crate::ledger::{Filled, Ledger, Standing};
use crate::run::{Pair, Run};
use crate::settings::Saved;

/// Each takes a stream of one connection.
pub(crate) const BUCKETS_MAX: usize = 200;

/// `is_start`: also search the target, which a running mirror need not repeat.
pub(crate) async fn wanted_pairs(run: &Run, is_start: bool) -> Result<Vec<Pair>> {
    let mut pairs = run.options.buckets.clone();
    // An S3 key may lack the right to list buckets.
    if pairs.is_empty() || run.source.is_cluster() {
        let mut names = BTreeSet::from_iter(run.source.buckets().await.map_err(Error::at_source)?);
        let sources = sources(run, &pairs).await?;
        let is_missing = |pair: &Pair, names: &BTreeSet<String>| {
            !names.contains(&pair.from) && !sources.contains_key(&pair.to)
        };
        let searches = is_start && (pairs.is_empty() || pairs.iter().any(|pair| is_missing(pair, &names)));
        if searches {
            let gone = match run.source.is_cluster() && run.target.is_cluster() {
                true => gone_at_source(run, &names, &sources).await?,
                false => orphaned_copies(run, &names).await?,
            };
            let is_crowded = names.len() + gone.len() > BUCKETS_MAX;
            for bucket in gone {
                // The emptied standby of a deleted bucket has nothing left to follow.
                let may_be_spent = is_crowded && sources.get(&bucket) == Some(&run.source_id());
                if !may_be_spent
                    || run.target.list(&bucket).try_next().await.map_err(Error::at_target)?.is_some()
                {
                    names.insert(bucket);
                }
            }
        }
        if let Some(pair) = pairs.iter().find(|pair| is_missing(pair, &names)) {
            return Err(no_bucket(pair));
        }
        if pairs.is_empty() {
            pairs.extend(names.into_iter().map(|name| Pair { from: name.clone(), to: name }));
        }
    } else if is_start {
        check_named(run, &pairs).await?;
    }
    if pairs.len() > BUCKETS_MAX {
        return Err(Kind::Invalid.because("one mirror takes at most 200 buckets: run several, with --bucket"));
    }
    Ok(pairs)
}

/// What the target records about at least these buckets.
pub(crate) async fn sources(run: &Run, pairs: &[Pair]) -> Result<BTreeMap<String, String>> {
    let names = Vec::from_iter(pairs.iter().map(|pair| pair.to.clone()));
    run.target.sources(&names).await.map_err(Error::at_target)
}

/// Errors if an S3 source lacks a named bucket, unless it has deleted that since the mirror began.
async fn check_named(run: &Run, pairs: &[Pair]) -> Result<()> {
    let sources = sources(run, pairs).await?;
    for pair in pairs.iter().filter(|pair| sources.get(&pair.to) != Some(&run.source_of(pair))) {
        if run.source.lacks_bucket(&pair.from).await.map_err(Error::at_source)? {
            return Err(no_bucket(pair));
        }
    }
    Ok(())
}

fn no_bucket(pair: &Pair) -> Error {
    Kind::Invalid.because(format!("the source has no bucket {}", pair.from))
}

/// With S3 on a side: the target's copies of buckets that the source has deleted, also those promoted in a rehearsal. `names` are those that it lists.
async fn orphaned_copies(run: &Run, names: &BTreeSet<String>) -> Result<Vec<String>> {
    let mut gone = Vec::new();
    for bucket in unless_refused(run.target.buckets().await)? {
        if names.contains(&bucket) {
            continue;
        }
        let sources = unless_refused(run.target.sources(std::slice::from_ref(&bucket)).await)?;
        let source = match sources.get(&bucket) {
            Some(id) if id.is_empty() && run.target.is_cluster() => {
                Some(Ledger { store: &*run.target, bucket: &bucket }.read::<Standing>().await?.source)
            }
            id => id.cloned(),
        };
        if source == Some(run.source_id())
            && (run.source.is_cluster()
                || run.source.lacks_bucket(&bucket).await.map_err(Error::at_source)?)
        {
            gone.push(bucket);
        }
    }
    Ok(gone)
}

/// An S3 target's access key may lack the right to list buckets, or to read those of other apps.
fn unless_refused<T: Default>(answer: Result<T>) -> Result<T> {
    match answer {
        Err(error) if error.kind == Kind::Unavailable => Err(error.at_target()),
        answer => Ok(answer.unwrap_or_default()),
    }
}

/// The target's buckets that the source has deleted or lost. `names` are those that it has.
async fn gone_at_source(
    run: &Run,
    names: &BTreeSet<String>,
    sources: &BTreeMap<String, String>,
) -> Result<Vec<String>> {
    let mut own_ids = BTreeSet::from([run.source_id()]);
    for id in BTreeSet::from_iter(sources.values()) {
        // Restored data folders have a new id.
        let is_cluster = !id.is_empty() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        if is_cluster && !own_ids.contains(id) && Saved::read(&*run.target, id).await?.is_replaced_in(run) {
            own_ids.insert(id.clone());
        }
    }
    let mut gone = Vec::new();
    for bucket in run.target.buckets().await.map_err(Error::at_target)? {
        let is_gone = match sources.get(&bucket).filter(|id| !id.is_empty()) {
            _ if names.contains(&bucket) => false,
            Some(id) => own_ids.contains(id),
            None => {
                let standing: Standing = Ledger { store: &*run.target, bucket: &bucket }.read().await?;
                let was_promoted = sources.contains_key(&bucket) && own_ids.contains(&standing.source);
                was_promoted || was_standby_at_source(run, &bucket).await.map_err(Error::at_source)?
            }
        };
        gone.extend(is_gone.then_some(bucket));
    }
    Ok(gone)
}

/// Its source of that time does not count: the target may have a new id by now, and version 0.3.0 has recorded none.
async fn was_standby_at_source(run: &Run, bucket: &str) -> Result<bool> {
    Ok(Ledger { store: &*run.source, bucket }.read::<Filled>().await?.0.is_some())
}

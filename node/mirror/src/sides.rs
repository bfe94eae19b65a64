//! One key on both sides, and what each step towards equality takes from the target.

use std::pin::Pin;

use futures_util::stream::{self, BoxStream, Peekable};
use futures_util::{StreamExt as _, TryStreamExt as _};
use holdfast_core::attribute::Attribute;
use holdfast_core::mirror::{Likeness, Removals, Step, plan};
use holdfast_core::versions::{Lock, Retention, RetentionMode, VersionId};

use crate::error::{Error, Kind, Result};
use crate::item::Item;
use crate::run::{Pair, Run, Skip, unix_ms};
use crate::store::Listing;

/// A key's versions, oldest first.
pub(crate) struct Sides {
    pub(crate) source: Vec<Item>,
    pub(crate) target: Vec<Item>,
    /// Neither side has some version any more.
    pub(crate) has_loss: bool,
    /// The source's object has a lock, which the operator leaves behind.
    pub(crate) skips_lock: bool,
    /// An S3 target retains its copy beyond the source's retention, which the mirror never shortens there.
    pub(crate) is_retained_longer: bool,
}

/// What a step amounts to once the whole plan is done. `old` is the target's version, and `new` the source's.
#[derive(Clone, Copy)]
pub(crate) enum Effect<'a> {
    Adds {
        new: &'a Item,
    },
    Overwrites {
        old: &'a Item,
        new: &'a Item,
    },
    Edits {
        old: &'a Item,
        new: &'a Item,
    },
    Removes {
        old: &'a Item,
    },
    /// It removes a version or adds it again, to change their order.
    Moves,
}

impl<'a> Effect<'a> {
    /// The version that this effect deletes, with or without a delete marker in its place.
    pub(crate) fn as_delete(self) -> Option<&'a Item> {
        match self {
            Self::Removes { old } => Some(old),
            Self::Overwrites { old, new } if new.is_marker() => Some(old),
            _ => None,
        }
    }
}

impl Sides {
    /// The target first: what it has and the source then lacks was removed there.
    pub(crate) async fn read(run: &Run, pair: &Pair, key: &str) -> Result<Self> {
        let target = run.target.versions((&pair.to, key)).await.map_err(Error::at_target)?;
        let source = run.source.versions((&pair.from, key)).await.map_err(Error::at_source)?;
        Ok(Self::new(run, source, target))
    }

    /// Reads the key at the target again, and keeps the source's versions as they were read.
    pub(crate) async fn reread_target(&self, run: &Run, pair: &Pair, key: &str) -> Result<Self> {
        let target = run.target.versions((&pair.to, key)).await.map_err(Error::at_target)?;
        Ok(Self { source: self.source.clone(), target, ..*self })
    }

    /// Errors unless the source still has these versions of the key.
    pub(crate) async fn check_source(run: &Run, pair: &Pair, key: &str, versions: &[Item]) -> Result<()> {
        if Self::read(run, pair, key).await?.source == versions {
            return Ok(());
        }
        Err(Kind::Changed.because("it has changed at the source, and another mirror works on its bucket"))
    }

    /// Every key of either side, in order. It ends after an error.
    pub(crate) fn list<'a>(run: &'a Run, pair: &'a Pair) -> BoxStream<'a, Result<(String, Self)>> {
        let source = run.source.list(&pair.from).map_err(Error::at_source).boxed().peekable();
        let target = run.target.list(&pair.to).map_err(Error::at_target).boxed().peekable();
        let keys = stream::try_unfold([source, target], move |mut listings| async move {
            let next = next_key(&mut listings).await?;
            Ok(next.map(|(key, [source, target])| ((key, Self::new(run, source, target)), listings)))
        });
        keys.boxed()
    }

    fn new(run: &Run, mut source: Vec<Item>, target: Vec<Item>) -> Self {
        if !run.target.is_cluster() {
            let current = source.pop().filter(|item| !item.is_marker());
            source = Vec::from_iter(current.map(|item| Item { id: Some(VersionId::Null), ..item }));
        }
        let lost = source.extract_if(.., |item| item.is_lost && target.iter().all(|copy| copy.id != item.id));
        let mut sides =
            Self { has_loss: lost.count() > 0, skips_lock: false, is_retained_longer: false, source, target };
        if !run.target.is_cluster() {
            sides.align_locks(run.options.skips.contains(&Skip::Locks));
        } else if let Some(hidden) = sides.source.pop_if(|item| item.is_hidden) {
            sides.keep_history_below(hidden);
        }
        sides
    }

    /// Lets a copy in S3 differ from its original only in a lock that it lacks, or a legal hold that was released. The store's own
    /// default may keep it longer, and its other objects are replaced or hidden whatever their locks.
    fn align_locks(&mut self, skips_locks: bool) {
        let now_unix_ms = unix_ms();
        if let Some(item) = self.source.first_mut() {
            let lock = item.lock_in_force(now_unix_ms);
            self.skips_lock = skips_locks && lock.is_set();
            lock.set(&mut item.head.headers);
        }
        let Some(copy) = self.target.first_mut() else { return };
        let mut lock = copy.lock_in_force(now_unix_ms);
        Lock::default().set(&mut copy.head.headers);
        let is_original = |item: &&Item| item.is_described && item.likeness(copy) == Likeness::Same;
        let Some(item) = self.source.first().filter(is_original).filter(|_| !skips_locks) else { return };
        let is_covered = |wanted: Retention| {
            lock.retention.is_some_and(|own| {
                own.until_unix_ms >= wanted.until_unix_ms
                    && (own.mode == wanted.mode || own.mode == RetentionMode::Compliance)
            })
        };
        if item.lock().retention.is_none_or(is_covered) {
            // S3 keeps whole seconds.
            let end_s = |retention: Option<Retention>| retention.map(|it| it.until_unix_ms.div_ceil(1000));
            self.is_retained_longer = end_s(lock.retention) > end_s(item.lock().retention);
            lock.retention = item.lock().retention;
        }
        take_editable(copy, item);
        lock.set(&mut copy.head.headers);
        copy.is_described = true;
    }

    /// Only the current version of a hidden key is known, so the target keeps those that it has.
    fn keep_history_below(&mut self, hidden: Item) {
        self.source = Vec::from_iter(self.target.iter().map(|copy| Item { is_hidden: true, ..copy.clone() }));
        if hidden.is_marker() && self.source.last().is_none_or(Item::is_marker) {
            return;
        }
        let is_same = |top: &&mut Item| {
            top.attribute(Attribute::ETAG) == hidden.attribute(Attribute::ETAG)
                && top.modified_unix_ms / 1000 >= hidden.modified_unix_ms / 1000
                && !hidden.has_other_head(top)
        };
        match self.source.last_mut().filter(is_same) {
            Some(top) if hidden.is_described => take_editable(top, &hidden),
            Some(_) => {}
            None => {
                self.source.retain(|item| item.id != hidden.id);
                self.source.push(hidden);
            }
        }
    }

    /// Leaves out the archived versions that the target lacks. If the current one is among them, the key stays as it is: an older
    /// one must not be served in its place. `None`: there are none. Otherwise it tells whether that is so.
    pub(crate) fn skip_archived(&mut self) -> Option<bool> {
        let is_missing = |item: &Item| {
            item.is_archived && self.target.iter().all(|copy| item.likeness(copy) == Likeness::Other)
        };
        let is_current = self.source.last().is_some_and(is_missing);
        let skipped = self.source.extract_if(.., |item| is_missing(item)).count();
        if is_current {
            self.source.clear();
            self.target.clear();
        }
        (skipped > 0).then_some(is_current)
    }

    pub(crate) fn differ(&self) -> bool {
        let is_in_doubt = self.source.iter().chain(&self.target).any(|item| item.is_in_doubt);
        self.has_loss || is_in_doubt || !self.steps(Removals::AsNeeded).is_empty()
    }

    /// Whether the listings suffice. If they are outdated, the read or the write of this one object fails.
    pub(crate) fn is_new_object(&self) -> bool {
        let is_plain = |item: &Item| !item.is_marker() && !item.is_archived && !item.is_in_doubt;
        self.target.is_empty() && matches!(&self.source[..], [only] if is_plain(only))
    }

    /// Whether the target is no closer to the source than in an `earlier` read. The source may change all the time, and so may the
    /// target's null version and the attributes of its other versions.
    pub(crate) fn is_stuck_since(&self, earlier: &Self) -> bool {
        let has_same_ids = self.target.iter().map(Item::id).eq(earlier.target.iter().map(Item::id));
        let is_lacking = |item: &Item| {
            matches!(item.id, Some(VersionId::Numbered { .. }))
                && self.target.iter().all(|copy| copy.id != item.id)
        };
        self.target == earlier.target || has_same_ids && self.source.iter().any(is_lacking)
    }

    /// Whether the source's current object is an older write than this version of the target.
    pub(crate) fn goes_back_from(&self, copy: &Item) -> bool {
        self.source.last().is_some_and(|top| !top.is_marker() && top.modified_unix_ms < copy.modified_unix_ms)
    }

    pub(crate) fn steps(&self, removals: Removals) -> Vec<Step> {
        let source = Vec::from_iter(self.source.iter().map(|item| item.id));
        let target = Vec::from_iter(self.target.iter().map(|item| item.id.unwrap_or_default()));
        plan(&source, &target, |from, at| self.source[from].likeness(&self.target[at]), removals)
    }

    pub(crate) fn effect(&self, step: Step) -> Effect<'_> {
        let Self { source, target, .. } = self;
        match step {
            Step::Append { from }
                if target.iter().any(|copy| source[from].likeness(copy) != Likeness::Other) =>
            {
                Effect::Moves
            }
            Step::Append { from } => Effect::Adds { new: &source[from] },
            Step::Replace { from, at } => Effect::Overwrites { old: &target[at], new: &source[from] },
            Step::Edit { from, at } => Effect::Edits { old: &target[at], new: &source[from] },
            Step::Remove { at, returns: false } => Effect::Removes { old: &target[at] },
            Step::Remove { at, returns: true } => {
                let edited = source.iter().find(|item| item.likeness(&target[at]) == Likeness::Edited);
                edited.map_or(Effect::Moves, |new| Effect::Edits { old: &target[at], new })
            }
        }
    }
}

fn take_editable(item: &mut Item, from: &Item) {
    for attribute in Attribute::EDITABLE {
        attribute.set(&mut item.head.headers, attribute.of(&from.head.headers));
    }
}

/// The lowest key of two listings, with its versions in each, oldest first.
async fn next_key(listings: &mut [Peekable<Listing<'_>>; 2]) -> Result<Option<(String, [Vec<Item>; 2])>> {
    let mut keys = Vec::new();
    for listing in &mut *listings {
        if let Some(next) = Pin::new(listing).peek().await {
            keys.push(next.as_ref().map_err(Error::clone)?.0.clone());
        }
    }
    let (Some(key), mut sides) = (keys.into_iter().min(), [Vec::new(), Vec::new()]) else { return Ok(None) };
    for (listing, versions) in listings.iter_mut().zip(&mut sides) {
        while let Some(next) =
            Pin::new(&mut *listing).next_if(|next| !next.as_ref().is_ok_and(|next| next.0 != key)).await
        {
            versions.push(next?.1);
        }
        versions.reverse();
    }
    Ok(Some((key, sides)))
}

//! Which deletes a mirror holds in one bucket, and what a promotion does if it applies them.
//!
//! The target stores them as a log, in which a version's latest look counts, whichever mirror has saved last. Every look at a key with
//! held deletes confirms or ends them, whether or not its sync then succeeds. So a comparison that has listed every key can drop the
//! log before its start, and a delete that was last seen before that start is unconfirmed: the source may have the version again.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

/// Tells a version of the target from the key's others, and from a later write with the same version id.
pub type CopyId = u64;

/// A version of the target that the source no longer has.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct HeldDelete {
    /// What the source has in its place.
    pub successor: Successor,
    /// The version that would be current after the key's held deletes, although the source has replaced or deleted it.
    pub outdated: Option<CopyId>,
}

/// What has overwritten a version at the source. Only a null version can be overwritten.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub enum Successor {
    /// The version was purged, or the source has it.
    Nothing,
    /// It was deleted while versioning was suspended.
    Marker,
    /// The key was written again, perhaps by a restore. A promotion keeps the copy, but must not publish it without asking.
    Object,
}

/// One key on both sides, oldest version first.
#[derive(Clone, Debug, Default)]
pub struct KeyView {
    /// Whether each version of the source is a delete marker.
    pub source_markers: Vec<bool>,
    /// The versions of the target.
    pub target: Vec<CopyView>,
}

/// One version of the target.
#[derive(Clone, Copy, Debug)]
pub struct CopyView {
    /// Its name in the log.
    pub id: CopyId,
    /// Whether it is a delete marker.
    pub is_marker: bool,
    /// Its index among the source's versions, if the source has it.
    pub original: Option<usize>,
    /// What the source has in its place.
    pub successor: Successor,
}

/// One read of a key, or its entry in a listing.
#[derive(Clone, Copy, Debug)]
pub struct Look<'a> {
    /// When the read or the listing began.
    pub unix_ms: u64,
    /// The versions whose deletes the mirror holds from now on.
    pub holds: &'a [CopyId],
}

/// An entry of the log, without its key.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Logged {
    /// The version that it is about.
    pub copy: CopyId,
    /// The time of the look that it is from.
    pub seen_unix_ms: u64,
    /// `None`: the delete is no longer held.
    pub delete: Option<HeldDelete>,
}

/// Finds the entries of a log that count. `K` stands for a key.
#[derive(Debug, Default)]
pub struct HeldReplay<K> {
    index: HeldIndex<K>,
    /// When each of the other versions was last seen.
    ended: BTreeMap<(K, CopyId), u64>,
}

impl<K: Copy + Ord> HeldReplay<K> {
    /// Takes in the log's next entry.
    pub fn add(&mut self, key: K, Logged { copy, seen_unix_ms, delete }: Logged) {
        let name = (key, copy);
        let held_unix_ms = self.index.entries.get(&name).map(|entry| entry.seen_unix_ms);
        if held_unix_ms.max(self.ended.get(&name).copied()) > Some(seen_unix_ms) {
            return;
        }
        if let Some(delete) = delete {
            self.ended.remove(&name);
            self.index.entries.insert(name, Entry { delete, seen_unix_ms, is_recent: false });
        } else {
            self.index.entries.remove(&name);
            self.ended.insert(name, seen_unix_ms);
        }
        self.index.latest_unix_ms = self.index.latest_unix_ms.max(seen_unix_ms);
    }

    /// The log has ended.
    pub fn finish(self) -> HeldIndex<K> {
        self.index
    }
}

/// The deletes that are held according to the log. `K` stands for a key.
#[derive(Clone, Debug, Default)]
pub struct HeldIndex<K> {
    entries: BTreeMap<(K, CopyId), Entry>,
    latest_unix_ms: u64,
    comparing_unix_ms: u64,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    delete: HeldDelete,
    seen_unix_ms: u64,
    /// It was logged since the running comparison began.
    is_recent: bool,
}

impl<K: Copy + Ord> HeldIndex<K> {
    /// The time of the latest look in the log that this index was replayed from.
    pub fn latest_unix_ms(&self) -> u64 {
        self.latest_unix_ms
    }

    /// A comparison begins, later than [`Self::latest_unix_ms`].
    pub fn on_comparing(&mut self, unix_ms: u64) {
        self.comparing_unix_ms = unix_ms;
    }

    /// Whether no delete is held.
    pub fn is_empty(&self) -> bool {
        self.entries.is_empty()
    }

    /// Whether a delete of this key is held.
    pub fn has(&self, key: K) -> bool {
        self.entries_of(key).next().is_some()
    }

    /// Whether the target still has a deleted object, because the write that has followed the delete has not crossed.
    pub fn has_overwritten(&self) -> bool {
        self.entries.values().any(|entry| entry.delete.successor == Successor::Object)
    }

    /// Whether any key has [`Self::unconfirmed`] deletes.
    pub fn has_unconfirmed(&self, checked_unix_ms: u64) -> bool {
        self.entries.values().any(|entry| entry.is_unconfirmed(checked_unix_ms))
    }

    /// The held deletes of a key that were last seen before a mirror has checked the whole bucket.
    pub fn unconfirmed(&self, key: K, checked_unix_ms: u64) -> Vec<CopyId> {
        let entries = self.entries_of(key).filter(|(_, entry)| entry.is_unconfirmed(checked_unix_ms));
        entries.map(|(copy, _)| copy).collect()
    }

    /// Takes out the held deletes of a key.
    pub fn take(&mut self, key: K) -> BTreeMap<CopyId, HeldDelete> {
        let taken = self.entries.extract_if((key, CopyId::MIN)..=(key, CopyId::MAX), |_, _| true);
        taken.map(|((_, copy), entry)| (copy, entry.delete)).collect()
    }

    /// A listing has the key, but does not tell its versions. Answers the entries that keep its held deletes as they are.
    pub fn on_unreadable(&mut self, key: K) -> Vec<Logged> {
        let entries = self.entries.range_mut((key, CopyId::MIN)..=(key, CopyId::MAX));
        let earlier = entries.filter_map(|((_, copy), entry)| {
            let was_recent = core::mem::replace(&mut entry.is_recent, true);
            (!was_recent).then_some(entry.logged(*copy))
        });
        earlier.collect()
    }

    /// Brings the held deletes of a key up to date, and answers the entries to log for that. A look that is older than they
    /// are changes nothing.
    pub fn on_seen(&mut self, key: K, view: &KeyView, look: Look<'_>) -> Vec<Logged> {
        let before = BTreeMap::from_iter(self.entries_of(key));
        if before.values().any(|entry| entry.seen_unix_ms > look.unix_ms) {
            return Vec::new();
        }
        let mut added = look.holds.to_vec();
        added.sort_unstable();
        let is_held = |copy: &CopyView| {
            let is_named = before.contains_key(&copy.id) || added.binary_search(&copy.id).is_ok();
            let is_overwritten_marker = copy.is_marker && copy.successor == Successor::Object;
            is_named && copy.original.is_none() && !is_overwritten_marker
        };
        let outdated = view.outdated_after(|copy| is_held(copy) && copy.successor != Successor::Object);
        let seen_unix_ms = look.unix_ms;
        let mut log = Vec::new();
        self.take(key);
        for copy in view.target.iter().filter(|copy| is_held(copy)) {
            let delete = HeldDelete { successor: copy.successor, outdated };
            let entry = Entry { delete, seen_unix_ms, is_recent: true };
            let logged = before.get(&copy.id).filter(|old| {
                old.is_recent && old.delete == delete && old.seen_unix_ms >= self.comparing_unix_ms
            });
            self.entries.insert((key, copy.id), *logged.unwrap_or(&entry));
            log.extend(logged.is_none().then(|| entry.logged(copy.id)));
        }
        let ended = before.into_keys().filter(|copy| !self.entries.contains_key(&(key, *copy)));
        ended.map(|copy| Logged { copy, seen_unix_ms, delete: None }).chain(log).collect()
    }

    /// The comparison has listed every key, and the log before its start is dropped.
    pub fn on_compared(&mut self) {
        self.entries.retain(|_, entry| entry.is_recent);
    }

    fn entries_of(&self, key: K) -> impl Iterator<Item = (CopyId, Entry)> {
        let entries = self.entries.range((key, CopyId::MIN)..=(key, CopyId::MAX));
        entries.map(|((_, copy), entry)| (*copy, *entry))
    }
}

impl Entry {
    fn logged(&self, copy: CopyId) -> Logged {
        Logged { copy, seen_unix_ms: self.seen_unix_ms, delete: Some(self.delete) }
    }

    /// An entry that makes a promotion neither delete nor hide anything needs no confirmation.
    fn is_unconfirmed(&self, checked_unix_ms: u64) -> bool {
        let has_effect = self.delete.successor != Successor::Object || self.delete.outdated.is_some();
        has_effect && self.seen_unix_ms < checked_unix_ms
    }
}

impl KeyView {
    /// The object that would be current after these deletes, if they bring it back although the source has a newer version, or if
    /// the source has deleted it. An object that is current already, and was only overwritten, is ordinary lag.
    fn outdated_after(&self, is_deleted: impl Fn(&CopyView) -> bool) -> Option<CopyId> {
        let at =
            self.target.iter().rposition(|copy| !is_deleted(copy) || copy.successor == Successor::Marker)?;
        let remaining = &self.target[at];
        if remaining.is_marker || is_deleted(remaining) {
            return None;
        }
        let last_crossed = self.target[..=at].iter().rev().find_map(|copy| copy.original);
        let later = &self.source_markers[last_crossed.map_or(0, |from| from + 1)..];
        let is_current_at_source = remaining.original.is_some() && later.is_empty();
        let returns = at + 1 < self.target.len();
        (!is_current_at_source && (returns || later.contains(&true))).then_some(remaining.id)
    }
}

/// Whether a promotion must add a delete marker before it applies the `held` deletes to a key with these `versions`, oldest first.
pub fn needs_marker(versions: &[CopyId], held: &BTreeMap<CopyId, HeldDelete>) -> bool {
    let remaining = versions
        .iter()
        .rfind(|copy| held.get(copy).is_none_or(|delete| delete.successor != Successor::Nothing));
    let mut deletes = versions.iter().filter_map(|copy| held.get(copy));
    remaining.is_some_and(|copy| deletes.any(|delete| delete.outdated == Some(*copy)))
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: u8 = 0;

    /// A history is a text with a letter for each version, in upper case if it is a delete marker.
    fn view(source: &str, target: &str) -> KeyView {
        let copy = |letter: char| CopyView {
            id: letter.into(),
            is_marker: letter.is_uppercase(),
            original: source.find(letter),
            successor: Successor::Nothing,
        };
        KeyView {
            source_markers: source.chars().map(char::is_uppercase).collect(),
            target: target.chars().map(copy).collect(),
        }
    }

    fn ids(history: &str) -> Vec<CopyId> {
        history.chars().map(CopyId::from).collect()
    }

    fn read(holds: &[CopyId]) -> Look<'_> {
        Look { unix_ms: 0, holds }
    }

    fn held(source: &str, target: &str) -> HeldIndex<u8> {
        let mut index = HeldIndex::default();
        index.on_seen(KEY, &view(source, target), read(&ids(target)));
        index
    }

    /// The object that a promotion serves after it has applied the held deletes.
    fn served(mut index: HeldIndex<u8>, target: &str) -> Option<char> {
        let held = index.take(KEY);
        let stays = |letter: &char| {
            held.get(&CopyId::from(*letter)).is_none_or(|it| it.successor == Successor::Object)
        };
        let current = target.chars().rfind(stays);
        current.filter(|letter| letter.is_lowercase() && !needs_marker(&ids(target), &held))
    }

    fn histories(letters: &str) -> impl Iterator<Item = alloc::string::String> {
        (0..1 << letters.len()).map(move |chosen: u32| {
            letters.char_indices().filter(|(at, _)| chosen & 1 << at != 0).map(|(_, letter)| letter).collect()
        })
    }

    #[test]
    fn a_promotion_serves_the_current_object_of_a_side_or_nothing() {
        for (source, target) in
            histories("abCdEf").flat_map(|a| histories("abCdEf").map(move |b| (a.clone(), b)))
        {
            let mut index = held(&source, &target);
            let served = served(index.clone(), &target);
            let deleted = index.take(KEY);
            let case = alloc::format!("source {source}, target {target}");
            assert!(source.chars().all(|letter| !deleted.contains_key(&letter.into())), "{case}");
            let current = source.chars().last().filter(|letter| letter.is_lowercase());
            let has_current = current.is_some_and(|letter| target.contains(letter));
            let is_live = |letter: &char| {
                source.split_once(*letter).is_some_and(|(_, later)| later.chars().all(char::is_lowercase))
            };
            if has_current {
                assert_eq!(served, current, "{case}");
            } else if !deleted.is_empty() {
                assert_eq!(
                    served,
                    target.chars().last().filter(char::is_ascii_lowercase).filter(is_live),
                    "{case}"
                );
            }
        }
    }

    #[test]
    fn a_version_that_was_copied_since_the_last_look_is_not_hidden() {
        assert_eq!(served(held("ac", "ab"), "ab"), None);
        assert_eq!(served(held("ac", "ab"), "abc"), Some('c'));
    }

    #[test]
    fn a_delete_that_leaves_a_marker_needs_no_other() {
        let mut view = view("aB", "ab");
        view.target[1].successor = Successor::Marker;
        let mut index = HeldIndex::default();
        let log = index.on_seen(KEY, &view, read(&ids("b")));
        let delete = Some(HeldDelete { successor: Successor::Marker, outdated: None });
        assert_eq!(log, [Logged { copy: 'b'.into(), seen_unix_ms: 0, delete }]);
        assert!(!needs_marker(&ids("ab"), &index.take(KEY)));
    }

    #[test]
    fn an_object_that_the_source_has_written_again_is_remembered_and_kept() {
        let mut index = held("", "a");
        let mut view = view("b", "a");
        view.target[0].successor = Successor::Object;
        assert!(!index.has_overwritten());
        index.on_seen(KEY, &view, read(&[]));
        assert!(index.has_overwritten());
        assert_eq!(served(index.clone(), "a"), Some('a'));

        view.source_markers.push(true);
        index.on_seen(KEY, &view, read(&[]));
        assert_eq!(served(index, "a"), None);
    }

    #[test]
    fn a_look_holds_nothing_new_and_ends_what_the_target_lacks() {
        let mut index = held("b", "ab");
        index.on_seen(KEY, &view("", "ab"), read(&[]));
        assert_eq!(Vec::from_iter(index.clone().take(KEY).into_keys()), ids("a"));
        let ended = Logged { copy: 'a'.into(), seen_unix_ms: 0, delete: None };
        assert_eq!(index.on_seen(KEY, &view("ab", "b"), read(&[])), [ended]);
        assert!(index.is_empty());
    }

    fn replayed(log: &[Logged]) -> HeldIndex<u8> {
        let mut replay = HeldReplay::default();
        log.iter().for_each(|logged| replay.add(KEY, *logged));
        replay.finish()
    }

    /// What a mirror logs that reads the one object at this time, and holds its delete if the source has lost it.
    fn sync(index: &mut HeldIndex<u8>, unix_ms: u64, is_lost: bool) -> Vec<Logged> {
        index.on_seen(KEY, &view(if is_lost { "" } else { "a" }, "a"), Look { unix_ms, holds: &ids("a") })
    }

    #[test]
    fn the_latest_look_counts_whichever_mirror_saves_last() {
        let mut index = HeldIndex::default();
        let lost = sync(&mut index, 1, true)[0];
        let returned = sync(&mut index, 2, false)[0];
        let lost_again = sync(&mut index, 3, true)[0];
        assert!(replayed(&[returned, lost]).is_empty());
        for log in [[lost, lost_again, returned], [lost_again, returned, lost], [returned, lost_again, lost]]
        {
            assert!(replayed(&log).has(KEY));
            assert!(!replayed(&log).has_unconfirmed(3));
        }
    }

    #[test]
    fn a_delete_from_before_a_comparison_is_unconfirmed_until_it_is_seen_again() {
        let mut log = sync(&mut HeldIndex::default(), 1, true);
        let mut index = replayed(&log);
        index.on_comparing(2);
        log.extend(index.on_unreadable(KEY));
        assert_eq!(replayed(&log).unconfirmed(KEY, 2), ids("a"));

        log.extend(sync(&mut index, 3, true));
        assert!(!replayed(&log).has_unconfirmed(2));
        assert_eq!(sync(&mut index, 4, true), []);
    }

    /// A mirror of one object, which its source loses and gets back.
    #[derive(Clone, Default)]
    struct Mirror {
        index: HeldIndex<u8>,
        log: Vec<Logged>,
        unix_ms: u64,
        is_lost: bool,
        /// The length of the log at the start of the running comparison.
        comparing_from: Option<usize>,
        /// What that comparison's listing shows, with whether the key was read since.
        listed: Option<(bool, bool)>,
        is_listed: bool,
        must_be_held: bool,
        /// The start of the last complete comparison that could read the key.
        checked_unix_ms: u64,
        is_readable: bool,
    }

    impl Mirror {
        fn see(&mut self, is_lost: bool, look: Look<'_>) {
            let view = view(if is_lost { "" } else { "a" }, "a");
            self.log.extend(self.index.on_seen(KEY, &view, look));
        }

        /// `None`: the step is not possible now.
        fn after(&self, step: u8) -> Option<Self> {
            let unix_ms = self.unix_ms + 1;
            let mut next = Self { unix_ms, ..self.clone() };
            match step {
                0 => next.is_lost = !self.is_lost,
                // A sync that holds the delete, and one that fails.
                1 | 2 => {
                    next.see(self.is_lost, Look { unix_ms, holds: &ids(if step == 1 { "a" } else { "" }) });
                    next.must_be_held = self.is_lost && (step == 1 || self.must_be_held);
                    next.listed = self.listed.map(|(is_lost, _)| (is_lost, true));
                }
                3 => {
                    next.index = replayed(&self.log);
                    next.index.on_comparing(unix_ms);
                    next.comparing_from = Some(self.log.len());
                    next.listed = Some((self.is_lost, false));
                    next.is_listed = false;
                }
                4 => {
                    let (is_lost, was_read_since) = next.listed.take()?;
                    next.see(is_lost, Look { unix_ms: self.index.comparing_unix_ms, holds: &[] });
                    next.must_be_held &= is_lost || was_read_since;
                    next.is_listed = true;
                    next.is_readable = true;
                }
                5 => {
                    next.listed.take()?;
                    next.log.extend(next.index.on_unreadable(KEY));
                    next.is_listed = true;
                    next.is_readable = false;
                }
                _ => {
                    next.log.drain(..next.comparing_from.take().filter(|_| self.is_listed)?);
                    next.index.on_compared();
                    if self.is_readable {
                        next.checked_unix_ms = self.index.comparing_unix_ms;
                    }
                }
            }
            Some(next)
        }

        fn explore(&self, steps: u32) {
            let stored = replayed(&self.log);
            assert_eq!(stored.has(KEY), self.must_be_held);
            assert_eq!(self.index.has(KEY), self.must_be_held);
            assert!(!stored.has_unconfirmed(self.checked_unix_ms));
            if let Some(steps) = steps.checked_sub(1) {
                (0..7).filter_map(|step| self.after(step)).for_each(|next| next.explore(steps));
            }
        }
    }

    #[test]
    fn the_log_follows_the_latest_look_through_every_order_of_syncs_and_comparisons() {
        Mirror::default().explore(8);
    }
}

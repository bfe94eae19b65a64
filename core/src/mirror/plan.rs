//! The steps that make a key's versions equal to its source's. Versions can be removed anywhere, but added only on top.

use alloc::vec::Vec;

use crate::versions::VersionId;

/// How a version of the target relates to one of the source.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Likeness {
    /// It is another write.
    Other,
    /// It is the same write with other tags, another lock or another ACL.
    Edited,
    /// It is an exact copy.
    Same,
}

/// One write to the target. `from` is an index into the source's versions, and `at` into the target's.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "the fields are described above")]
pub enum Step {
    /// Adds a version on top.
    Append { from: usize },
    /// Overwrites the current version, whose id is `null`.
    Replace { from: usize, at: usize },
    /// Sets a version's tags, lock and ACL.
    Edit { from: usize, at: usize },
    /// Purges a version. With `returns` a later step adds it again.
    Remove { at: usize, returns: bool },
}

/// Which versions of the target a plan may remove.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Removals {
    /// None, and it edits none, as in a restore. It adds only versions that continue the target's history.
    Off,
    /// The versions that the source lacks, or that are in the way.
    AsNeeded,
    /// All, because the key has refused an id: it never gives a number twice.
    Rebuild,
}

/// Both sides are oldest first. A source's id is `None` if the target is to give one.
///
/// Removals come as late as they can, so the key is not absent meanwhile, and oldest first, so none revives a deleted object.
pub fn plan(
    source: &[Option<VersionId>],
    target: &[VersionId],
    likeness: impl Fn(usize, usize) -> Likeness,
    removals: Removals,
) -> Vec<Step> {
    if removals == Removals::Off {
        let after = |top| (0..source.len()).rfind(|from| likeness(*from, top) != Likeness::Other);
        let first =
            target.len().checked_sub(1).map_or(0, |top| after(top).map_or(source.len(), |from| from + 1));
        return (first..source.len()).map(|from| Step::Append { from }).collect();
    }
    let (mut steps, mut extra, mut kept) = (Vec::new(), Vec::new(), 0);
    for at in 0..target.len() {
        match (kept < source.len()).then(|| likeness(kept, at)) {
            None | Some(Likeness::Other) => extra.push(at),
            Some(found) => {
                steps.extend((found == Likeness::Edited).then_some(Step::Edit { from: kept, at }));
                kept += 1;
            }
        }
    }
    let next = source[kept..].iter().flatten().find_map(numbered);
    let is_blocked = next
        .zip(target.iter().rev().find_map(numbered))
        .is_some_and(|(new, old)| new.0 != old.0 || new.1 <= old.1);
    let remove = |at, kept| Step::Remove {
        at,
        returns: (kept..source.len()).any(|from| likeness(from, at) != Likeness::Other),
    };
    if is_blocked || removals == Removals::Rebuild && kept < source.len() {
        return (0..target.len())
            .map(|at| remove(at, 0))
            .chain((0..source.len()).map(|from| Step::Append { from }))
            .collect();
    }
    for (from, id) in source.iter().enumerate().skip(kept) {
        // A key has one null version.
        let old =
            extra.extract_if(.., |at| *id == Some(VersionId::Null) && target[*at] == VersionId::Null).next();
        match old {
            Some(at) if from == kept && at + 1 == target.len() => steps.push(Step::Replace { from, at }),
            _ => steps.extend(old.map(|at| remove(at, kept)).into_iter().chain([Step::Append { from }])),
        }
    }
    steps.extend(extra.into_iter().map(|at| remove(at, kept)));
    steps
}

/// The index of the first removal, if these steps purge a version before they add it again. From there on they must not depend
/// on the source: if that died in between, the version would be lost on both sides.
pub fn rebuild_start(steps: &[Step]) -> Option<usize> {
    let last_append = steps.iter().rposition(|step| matches!(step, Step::Append { .. }))?;
    let before = &steps[..last_append];
    let is_rebuild = before.iter().any(|step| matches!(step, Step::Remove { returns: true, .. }));
    before.iter().position(|step| matches!(step, Step::Remove { .. })).filter(|_| is_rebuild)
}

/// Takes out of a restore's `appended` versions those that would hide the target's current object: the delete markers. If the saved
/// history ends in a marker, it takes all, because the objects below that must not become current.
pub fn take_hiding(appended: &mut Vec<usize>, is_marker: impl Fn(usize) -> bool) -> Vec<usize> {
    let ends_deleted = appended.last().is_some_and(|last| is_marker(*last));
    appended.extract_if(.., |from| ends_deleted || is_marker(*from)).collect()
}

fn numbered(id: &VersionId) -> Option<(u64, u64)> {
    match *id {
        VersionId::Null => None,
        VersionId::Numbered { epoch, number } => Some((epoch, number)),
    }
}

#[cfg(test)]
mod tests {
    use super::Step::{Append, Edit, Remove, Replace};
    use super::*;

    /// A version is its number, with 0 for `null`, and a letter for its body, in upper case if it is tagged.
    fn steps_with(removals: Removals, source: &str, target: &str) -> Vec<Step> {
        let [source, target] = [source, target].map(|text| Vec::from_iter(text.split_whitespace()));
        let id = |text: &&str| match text[..1].parse().unwrap() {
            0 => VersionId::Null,
            number => VersionId::Numbered { epoch: 1, number },
        };
        let likeness = |from: usize, at: usize| match source[from].eq_ignore_ascii_case(target[at]) {
            true if source[from] == target[at] => Likeness::Same,
            true => Likeness::Edited,
            false => Likeness::Other,
        };
        plan(
            &Vec::from_iter(source.iter().map(id).map(Some)),
            &Vec::from_iter(target.iter().map(id)),
            likeness,
            removals,
        )
    }

    #[test]
    fn without_removals_it_only_continues_the_history() {
        let steps = |source, target| steps_with(Removals::Off, source, target);
        assert_eq!(steps("1a 2b", ""), [Append { from: 0 }, Append { from: 1 }]);
        assert_eq!(steps("1a 2b 3c", "2B"), [Append { from: 2 }]);
        assert_eq!(steps("1a 2b", "1a 2c"), []);
    }

    #[test]
    fn a_rebuild_starts_at_its_first_removal() {
        let start = |source, target| rebuild_start(&steps_with(Removals::AsNeeded, source, target));
        assert_eq!(start("1a 2c", "1a 2b"), Some(0));
        assert_eq!(start("2b 3d", "1a 2b 3c"), Some(0));
        assert_eq!(start("1b 0a", "0a"), Some(1));
        assert_eq!(start("1b", "1a"), None);
        assert_eq!(start("2b 3c", "1a 2b"), None);
    }

    #[test]
    fn a_restore_puts_no_marker_over_a_current_object() {
        let mut appended = Vec::from([1, 2, 3]);
        assert_eq!(take_hiding(&mut appended, |from| from == 2), [2]);
        assert_eq!(take_hiding(&mut appended, |from| from == 3), [1, 3]);
        assert_eq!(appended, []);
    }

    #[test]
    fn each_difference_takes_the_fewest_steps_in_a_safe_order() {
        let steps = |source, target| steps_with(Removals::AsNeeded, source, target);
        let gone = |at| Remove { at, returns: false };
        assert_eq!(steps("0a 1b", "0a 1b"), []);
        assert_eq!(steps("0b", "0a"), [Replace { from: 0, at: 0 }]);
        assert_eq!(steps("2B 3c", "1a 2b"), [Edit { from: 0, at: 1 }, Append { from: 1 }, gone(0)]);
        assert_eq!(steps("", "1a 2b"), [gone(0), gone(1)]);
        assert_eq!(steps("1b 0c", "0a"), [Append { from: 0 }, gone(0), Append { from: 1 }]);
        assert_eq!(
            steps("1a 2c", "1a 2b"),
            [Remove { at: 0, returns: true }, gone(1), Append { from: 0 }, Append { from: 1 }]
        );
    }
}

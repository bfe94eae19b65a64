//! The steps between a key and its side registers, under every interleaving of two writers and a collector.
//!
//! Each register is linearizable, as the other modules show, so one request is one atomic step here. A writer may stop at any
//! step, and both may be leaders: that covers crashes and deposed leaders. After every step, the versions that a reader would find
//! must equal a plain list to which each change was applied when it was decided.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::attribute::Attribute;
use holdfast_core::condition::Condition;
use holdfast_core::head::Head;
use holdfast_core::ids::OpId;
use holdfast_core::record::{Object, Record};
use holdfast_core::register::decide::{Current, Decision, decide};
use holdfast_core::register::{Answer, Attempt, ChangeRequest, Request};
use holdfast_core::term::{Ballot, Version};
use holdfast_core::versions::{
    Change, Clock, Edit, Entry, Keep, Lock, Needs, Prepared, Save, UNIX_MS_MIN, VersionId, Versioning,
    Versions, is_garbage,
};

/// A mistake that the check must find.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Mutant {
    None,
    SkipsRevision,
    IgnoresStamp,
    SwapsReads,
}

/// What a caller asks for. An index counts from the newest version, at the time of asking.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Wish {
    Put(Versioning),
    Delete,
    Remove(usize),
    Tag(usize),
    Hold(usize),
    Undelete,
    PurgeAll,
}

const PUT: Wish = Wish::Put(Versioning::Enabled);
const NULL_PUT: Wish = Wish::Put(Versioning::Suspended);

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Step {
    Begin,
    Ask(Change, Option<Prepared>),
    /// With the copy that an earlier edit is applied to, once that is read.
    Save(Change, Needs, Option<Object>),
    Read(Change, Needs),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Writer {
    op: u8,
    wishes: Vec<Wish>,
    step: Step,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
enum Collector {
    Idle,
    HasCopy(u64, Record),
    HasKey(u64, Option<Record>),
    Deletes(u64, Version),
    Done,
}

/// One version as its users see it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Seen {
    id: VersionId,
    body: Option<Bytes>,
    tags: Option<String>,
    is_held: bool,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct World {
    mutant: Mutant,
    key: Option<Record>,
    sides: BTreeMap<u64, Record>,
    seq: u64,
    writers: Vec<Writer>,
    collector: Collector,
    /// The oldest first.
    model: Vec<Seen>,
}

impl World {
    fn after(mutant: Mutant, wishes: &[Wish]) -> Self {
        let writers = vec![Writer { op: 1, wishes: wishes.to_vec(), step: Step::Begin }];
        let mut world = Self {
            mutant,
            key: None,
            sides: BTreeMap::new(),
            seq: 0,
            writers,
            collector: Collector::Idle,
            model: Vec::new(),
        };
        while !world.writers[0].wishes.is_empty() {
            world.write(0).unwrap();
        }
        world
    }

    /// `None`: the key's own register.
    fn request(&mut self, side: Option<u64>, request: &Request) -> Answer {
        let record = side.map_or(self.key.as_ref(), |number| self.sides.get(&number));
        let ballot = Ballot { seq: self.seq + 1, ..Ballot::ZERO };
        let (record, answer) = match decide(Current { record, forgotten: OpId::default() }, request, ballot) {
            Decision::Apply(record, answer) => (Record::clone(&record), answer),
            Decision::WhenChosen(answer) | Decision::Now(answer) => return answer,
        };
        self.seq += 1;
        match side {
            Some(number) => drop(self.sides.insert(number, record)),
            None => self.key = Some(record),
        }
        answer
    }

    fn copy(&self, number: u64) -> Option<Object> {
        self.sides.get(&number)?.object().cloned()
    }

    fn save(&mut self, number: u64, copy: Object) {
        if self.mutant == Mutant::IgnoresStamp {
            self.sides.remove(&number);
        }
        assert_eq!(self.request(Some(number), &Request::Save(Arc::new(copy))), Answer::Saved);
    }

    fn change_for(&self, wish: Wish, op: u8) -> Option<Change> {
        let id = |at: usize| Some(self.model.iter().rev().nth(at)?.id);
        let (versions, keep) =
            (self.key.as_ref().and_then(Versions::of), |versioning| Keep { versioning, retention: None });
        Some(match wish {
            Wish::Put(versioning) => {
                let object =
                    Object { body: Some(vec![op].into()), ..Object::new(Head::default(), 1, [op; 32], 0) };
                Change::Write { object: Arc::new(object), keep: keep(versioning) }
            }
            Wish::Delete => Change::Delete(keep(Versioning::Enabled)),
            Wish::Remove(at) => Change::Remove { id: id(at)?, bypasses_governance: false },
            Wish::Tag(at) => {
                Change::Edit(id(at)?, Edit { tags: Some(format!("op\t{op}\n")), ..Edit::default() })
            }
            Wish::Hold(at) => Change::Edit(id(at)?, Edit { legal_hold: Some(true), ..Edit::default() }),
            Wish::Undelete => {
                let (versions, object) = (versions?, self.model.iter().rfind(|seen| seen.body.is_some())?);
                Change::Revive {
                    seen: versions.revision,
                    number: versions.number_of(object.id).filter(|number| *number != versions.current)?,
                }
            }
            Wish::PurgeAll if self.model.iter().any(|seen| seen.is_held) => return None,
            Wish::PurgeAll => {
                versions.map(|versions| Change::Trim { seen: versions.revision, numbers: versions.all() })?
            }
        })
    }

    fn write(&mut self, at: usize) -> Result<(), String> {
        let Writer { op, wishes, step } = self.writers[at].clone();
        let next = match step {
            Step::Begin => self.change_for(wishes[0], op).map(|change| Step::Ask(change, None)),
            Step::Ask(change, prepared) => self.ask(op, change, prepared)?,
            Step::Save(change, needs, copy) => Some(match (needs.save.clone(), copy) {
                (Some(Save::Edit(edit)), None) if let Some(copy) = self.copy(edit.number) => {
                    Step::Save(change, needs, Some(copy))
                }
                (Some(Save::Edit(edit)), Some(copy)) => {
                    let (entry, stamp) = Entry::edited(edit.number, copy, Some(&edit)).unwrap();
                    self.save(edit.number, entry.into_copy(stamp));
                    Step::Read(change, needs)
                }
                (Some(Save::Current(entry)), _) => {
                    self.save(entry.number, Entry::clone(&entry).into_copy(needs.revision));
                    Step::Read(change, needs)
                }
                _ => Step::Read(change, needs),
            }),
            Step::Read(change, Needs { revision, read, .. }) => Some(Step::Ask(
                change,
                Some(Prepared { revision, copy: read.and_then(|number| self.copy(number)).map(Arc::new) }),
            )),
        };
        self.writers[at] = match next {
            Some(step) => Writer { op, wishes, step },
            None => Writer { op: op + 1, wishes: wishes[1..].to_vec(), step: Step::Begin },
        };
        Ok(())
    }

    /// `None`: the change has ended.
    fn ask(
        &mut self,
        op: u8,
        change: Change,
        mut prepared: Option<Prepared>,
    ) -> Result<Option<Step>, String> {
        let before = self.key.as_ref().and_then(Versions::of).map(|versions| versions.into_owned());
        if let (Mutant::SkipsRevision, Some(prepared), Some(before)) = (self.mutant, &mut prepared, &before) {
            prepared.revision = before.revision;
        }
        let clock = Clock { stamp_unix_ms: UNIX_MS_MIN, past_unix_ms: UNIX_MS_MIN };
        let request = ChangeRequest {
            level: holdfast_core::feature_level::FeatureLevel::SUPPORTED,
            notice: None,
            op: op_id(op),
            attempt: Attempt::Only,
            condition: Condition::Always,
            change: change.clone(),
            clock,
            prepared,
        };
        let id = match self.request(None, &Request::Change(Box::new(request))) {
            Answer::Needs(needs) => return Ok(Some(Step::Save(change, *needs, None))),
            Answer::Changed(changed) => changed.id,
            Answer::NotChanged(holdfast_core::versions::Refusal::Lost(id)) => {
                return Err(format!("{id} is lost"));
            }
            _ => return Ok(None),
        };
        let held = self.model.iter().filter(|seen| seen.is_held).count();
        let number = |id| before.as_ref().and_then(|before| before.number_of(id)).unwrap();
        match change {
            Change::Write { .. } | Change::Delete(_) => {
                let body = matches!(change, Change::Write { .. }).then(|| vec![op].into());
                self.model.retain(|seen| seen.id != VersionId::Null || id != VersionId::Null);
                self.model.push(Seen { id, body, tags: None, is_held: false });
            }
            Change::Remove { id, .. } => self.model.retain(|seen| seen.id != id),
            Change::Trim { numbers, .. } => {
                let newest = self.model.last().unwrap().id;
                let has_newer = self.model.iter().any(|seen| !numbers.contains(number(seen.id)));
                self.model
                    .retain(|seen| !numbers.contains(number(seen.id)) || has_newer && seen.id == newest);
            }
            Change::Revive { number: revived, .. } => {
                self.model.retain(|seen| number(seen.id) <= revived || seen.body.is_some());
            }
            Change::Edit(id, edit) => {
                let seen = self.model.iter_mut().find(|seen| seen.id == id).unwrap();
                (seen.tags, seen.is_held) =
                    (edit.tags.or(seen.tags.take()), edit.legal_hold.unwrap_or(seen.is_held));
            }
        }
        if self.model.iter().filter(|seen| seen.is_held).count() < held {
            Err("a held version was removed".to_owned())
        } else {
            Ok(None)
        }
    }

    /// Its possible next states.
    fn collect(&mut self) -> Vec<Collector> {
        let judge = |number, copy: Option<&Record>, key: Option<&Record>| {
            let garbage = copy.filter(|copy| copy.object().is_some_and(|copy| is_garbage(number, copy, key)));
            vec![garbage.map_or(Collector::Done, |copy| Collector::Deletes(number, copy.version))]
        };
        match self.collector.clone() {
            Collector::Idle if self.mutant == Mutant::SwapsReads => {
                (0..4).map(|number| Collector::HasKey(number, self.key.clone())).collect()
            }
            Collector::Idle => {
                self.sides.iter().map(|(number, copy)| Collector::HasCopy(*number, copy.clone())).collect()
            }
            Collector::HasCopy(number, copy) => judge(number, Some(&copy), self.key.as_ref()),
            Collector::HasKey(number, key) => judge(number, self.sides.get(&number), key.as_ref()),
            Collector::Deletes(number, version) => {
                let delete = Request::Delete {
                    op: op_id(200),
                    attempt: Attempt::Only,
                    condition: Condition::IfVersion(version),
                    unix_ms: UNIX_MS_MIN,
                };
                self.request(Some(number), &delete);
                vec![Collector::Done]
            }
            Collector::Done => Vec::new(),
        }
    }

    fn check(&self) -> Result<(), String> {
        let (versions, current) =
            self.key.as_ref().and_then(|key| Versions::of(key).zip(Entry::current(key))).unzip();
        let kept = versions.iter().flat_map(|versions| {
            versions.kept.iter().map(|number| Entry::of_copy(versions, number, self.copy(number)?))
        });
        let seen = |entry: Entry| Seen {
            id: entry.id(),
            tags: Attribute::TAGS.of(&entry.object.headers).map(str::to_owned),
            is_held: Lock::of(&entry.object.headers).legal_hold == Some(true),
            body: entry.object.body.clone().filter(|_| !entry.is_marker()),
        };
        let found: Option<Vec<_>> = kept.chain(current.map(Some)).map(|entry| entry.map(seen)).collect();
        if found.as_ref() == Some(&self.model) {
            Ok(())
        } else {
            Err(format!("a reader finds {found:?} instead of {:?}", self.model))
        }
    }

    /// The number of states.
    fn explore(self) -> Result<usize, String> {
        let (mut seen, mut open) = (BTreeSet::new(), vec![self]);
        while let Some(world) = open.pop() {
            if !seen.insert(fingerprint(&world)) {
                continue;
            }
            world.check()?;
            for at in (0..world.writers.len()).filter(|at| !world.writers[*at].wishes.is_empty()) {
                let mut next = world.clone();
                next.write(at)?;
                open.push(next);
            }
            let mut next = world;
            open.extend(next.collect().into_iter().map(|collector| Self { collector, ..next.clone() }));
        }
        Ok(seen.len())
    }
}

fn fingerprint(world: &World) -> u64 {
    use std::hash::BuildHasher as _;
    std::hash::BuildHasherDefault::<std::hash::DefaultHasher>::new().hash_one(world)
}

fn op_id(op: u8) -> OpId {
    let mut bytes = [0; 16];
    bytes[15] = op;
    OpId::from_slice(&bytes).unwrap()
}

/// One writer has one wish and the other two, from each of a few histories.
fn explore_all(mutant: Mutant) -> Result<usize, String> {
    use Wish::{Delete, Hold, PurgeAll, Remove, Tag, Undelete};
    let histories: [&[Wish]; 4] =
        [&[NULL_PUT], &[NULL_PUT, PUT, Delete], &[PUT, PUT, PUT, Tag(2)], &[PUT, PUT, Remove(0)]];
    let wishes = [PUT, NULL_PUT, Delete, Remove(0), Remove(1), Tag(0), Tag(1), Hold(1), Undelete, PurgeAll];
    let pairs = [
        [PUT, PUT],
        [Remove(0), PUT],
        [Tag(0), PUT],
        [Tag(1), Remove(0)],
        [Hold(1), Tag(2)],
        [Hold(0), NULL_PUT],
        [PurgeAll, PUT],
        [Undelete, Delete],
    ];
    let mut states = 0;
    for (history, wish, pair) in histories
        .iter()
        .flat_map(|history| wishes.iter().flat_map(move |wish| pairs.map(|pair| (history, wish, pair))))
    {
        let writers = [(20, vec![*wish]), (40, pair.to_vec())].map(|(op, wishes)| Writer {
            op,
            wishes,
            step: Step::Begin,
        });
        let world = World { writers: writers.into(), ..World::after(mutant, history) };
        states +=
            world.explore().map_err(|why| format!("after {history:?}, {wish:?} beside {pair:?}: {why}"))?;
    }
    Ok(states)
}

#[test]
fn no_interleaving_loses_or_alters_a_version() {
    let states = explore_all(Mutant::None).unwrap();
    assert!(states > 50_000, "only {states} states");
}

#[test]
fn writes_with_stale_settings_replace_no_version() {
    let stale = Wish::Put(Versioning::Off);
    assert_eq!(World::after(Mutant::None, &[PUT, stale, stale]).model.len(), 3);
    assert_eq!(World::after(Mutant::None, &[PUT, NULL_PUT, NULL_PUT]).model.len(), 2);
}

#[test]
fn the_check_finds_each_mistake() {
    for mutant in [Mutant::SkipsRevision, Mutant::IgnoresStamp, Mutant::SwapsReads] {
        assert!(explore_all(mutant).is_err(), "{mutant:?} survives");
    }
}

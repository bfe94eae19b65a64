//! Which requests record, keep and remove events, and that a schedule loses no key.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::events::{EventKind, HookId, Notice, Schedule};
use holdfast_core::head::Head;
use holdfast_core::ids::OpId;
use holdfast_core::record::{Object, Record};
use holdfast_core::register::decide::{Current, Decision, decide};
use holdfast_core::register::{Answer, Attempt, ChangeRequest, Request};
use holdfast_core::term::{Ballot, Version};
use holdfast_core::versions::{Change, Clock, Edit, Keep, VersionId};
use proptest::prelude::*;

#[derive(Default)]
struct Key {
    record: Option<Arc<Record>>,
    seq: u64,
}

impl Key {
    fn ask(&mut self, request: &Request) -> Answer {
        self.seq += 1;
        match decide(
            Current { record: self.record.as_deref(), forgotten: OpId(0) },
            request,
            ballot(self.seq),
        ) {
            Decision::Apply(record, answer) => {
                self.record = Some(record);
                answer
            }
            Decision::WhenChosen(answer) | Decision::Now(answer) => answer,
        }
    }

    fn events(&self) -> Vec<(u64, EventKind)> {
        self.record
            .iter()
            .flat_map(|record| &record.outbox)
            .map(|event| (event.ballot.seq, event.kind))
            .collect()
    }
}

fn ballot(seq: u64) -> Ballot {
    Ballot { seq, ..Ballot::ZERO }
}

fn object() -> Arc<Object> {
    Arc::new(Object { body: Some(Bytes::new()), ..Object::new(Head::default(), 0, [0; 32], 0) })
}

fn hooked(op: u128, condition: Condition, change: Change) -> Request {
    let wanted = EventKind::ALL.map(|kind| (HookId(1), kind)).into();
    let notice = Some(Arc::new(Notice { actor: "root".into(), is_expiry: false, wanted }));
    let (op, attempt, clock) = (OpId(op), Attempt::Again, Clock::default());
    Request::Change(Box::new(ChangeRequest {
        op,
        level: holdfast_core::feature_level::FeatureLevel::SUPPORTED,
        attempt,
        condition,
        change,
        clock,
        prepared: None,
        notice,
    }))
}

fn put(op: u128, condition: Condition) -> Request {
    hooked(op, condition, Change::Write { object: object(), keep: Keep::default() })
}

#[test]
fn only_a_hooked_change_of_the_object_records_an_event_and_nothing_else_drops_one() {
    let (mut key, attempt, condition) = (Key::default(), Attempt::Again, Condition::Always);
    for request in [
        put(1, condition),
        put(2, condition),
        put(2, condition),
        put(3, Condition::IfAbsent),
        hooked(4, condition, Change::Edit(VersionId::Null, Edit::default())),
        Request::Outcome { op: OpId(5), unix_ms: 0 },
        put(5, condition),
        Request::Renew { unix_ms: 0 },
        Request::Delete { op: OpId(6), attempt, condition, unix_ms: 0 },
        hooked(7, condition, Change::Delete(Keep::default())),
        Request::Put { op: OpId(8), attempt, condition, object: object() },
        hooked(9, condition, Change::Delete(Keep::default())),
    ] {
        key.ask(&request);
    }
    assert_eq!(key.events(), [(1, EventKind::Created), (2, EventKind::Replaced), (12, EventKind::Deleted)]);
    assert_eq!(key.record.unwrap().versions, None);
}

#[test]
fn a_full_outbox_takes_the_same_write_after_an_acknowledgement() {
    let mut key = Key::default();
    (1..=32).for_each(|op| drop(key.ask(&put(op, Condition::Always))));
    let full = Record::clone(key.record.as_ref().unwrap());
    assert_eq!(key.ask(&put(33, Condition::Always)), Answer::OutboxFull);

    let outdated = Box::new((Version(ballot(31)), Bytes::from_static(b"an older body")));
    key.ask(&Request::Ack { through: ballot(31), body: Some(outdated) });
    assert_eq!(key.record.as_deref(), Some(&Record { outbox: full.outbox[31..].to_vec(), ..full }));
    key.ask(&put(33, Condition::Always));
    assert_eq!(key.events(), [(32, EventKind::Replaced), (35, EventKind::Replaced)]);
}

proptest! {
    #[test]
    fn a_small_schedule_gets_to_every_key_on_the_disk(steps in prop::collection::vec((0..8u8, 0..40u8, 0..30u64), 0..300)) {
        let (mut schedule, mut disk, mut running) = (Schedule::new(8), BTreeMap::new(), Vec::new());
        let calm = [4, 5, 7].into_iter().cycle().take(3000).map(|step| (step, 0, 0));
        for (now, (step, key, wait)) in (1..).zip(steps.into_iter().chain(calm)) {
            match step {
                0..3 => {
                    disk.insert(key, (ballot(now), now + wait));
                    schedule.on_stored(key, ballot(now), now + wait, now);
                }
                3 => schedule.on_cleared(&key, Ballot::ZERO),
                4 => running.extend(schedule.take(now)),
                5 | 6 if !running.is_empty() => {
                    let task = running.swap_remove(usize::from(key) % running.len());
                    disk.retain(|key, (ballot, _)| step == 6 || (*key, *ballot) != (task.key, task.ballot));
                    schedule.on_done(task, (step == 6).then_some(now + wait));
                }
                _ => if let Some(from) = schedule.next_page(now) {
                    let mut rest = disk.range(from.unwrap_or(0)..);
                    rest.by_ref().take(2).for_each(|(key, (ballot, due))| schedule.on_found(*key, *ballot, *due));
                    schedule.on_page(rest.next().map(|(key, _)| *key));
                },
            }
            prop_assert!(schedule.keys().count() <= 8);
            prop_assert_eq!(BTreeSet::from_iter(running.iter().map(|task| task.key)).len(), running.len());
        }
        prop_assert!(disk.is_empty() && schedule.is_empty(), "{:?}", disk);
    }
}

//! What the store answers, and that it shows only what is durable; on the real disk with threads, and in place.

use std::sync::Arc;
use std::time::Duration;

use crate::crash_disk::{SimDisk, env, new_disk};
use crate::store_fixture::{
    accept, assert_holds, ballot, digest, install, name, object, options, record, stored, term, tombstone,
};
use holdfast_core::history::{Effect, History};
use holdfast_core::ids::{OpId, Partition};
use holdfast_core::record::{Record, State};
use holdfast_core::register::{Digest, Purge};
use holdfast_core::term::{Ballot, ConfigVersion, Term, Version};
use node_env::{Blocking, real};
use node_storage::store::{ReplicaAnswer, ReplicaOp, ScanStart, Store, StoreError, StoreOptions};

async fn in_memory(blocking: Blocking) -> (SimDisk, Store) {
    let disk = new_disk(1);
    let store = Store::open(&env(&disk, 1, blocking), options()).await.unwrap();
    (disk, store)
}

#[tokio::test]
async fn a_replica_keeps_the_rules() {
    let (_disk, store) = in_memory(Blocking::InPlace).await;
    let partition = name("k").partition();
    let prepare = |round| ReplicaOp::Prepare { partition, term: term(round) };
    let learn = |round| ReplicaOp::Learn { name: name("k"), term: term(round), with_body: true };
    let holds = |at| ReplicaAnswer::Learned(Some((at, Arc::new(record(&name("k"), at)))));
    let apply = async |operation| store.apply(operation).await.unwrap();

    let promised = |round| ReplicaAnswer::Promised {
        term: term(round),
        holds: store.digest(partition),
        purged: Purge::default(),
    };

    assert_eq!(store.promised(partition), Term::ZERO);
    assert_eq!(apply(prepare(2)).await, promised(2));
    assert_eq!(store.promised(partition), term(2));
    assert_eq!(apply(prepare(2)).await, promised(2));
    assert_eq!(apply(prepare(1)).await, promised(2));
    assert_eq!(apply(learn(1)).await, ReplicaAnswer::Refused(term(2)));
    assert_eq!(apply(learn(3)).await, ReplicaAnswer::Learned(None));
    assert_eq!(store.promised(partition), term(3));
    assert_eq!(apply(accept("k", ballot(2, 1))).await, ReplicaAnswer::Refused(term(3)));
    assert_eq!(apply(accept("k", ballot(4, 2))).await, ReplicaAnswer::Stored);
    assert_eq!(store.promised(partition), term(4));
    assert_eq!(apply(accept("k", ballot(4, 1))).await, ReplicaAnswer::Superseded(ballot(4, 2)));
    assert_eq!(apply(accept("k", ballot(4, 2))).await, ReplicaAnswer::Stored);
    assert_eq!(apply(learn(4)).await, holds(ballot(4, 2)));
    // Known to be chosen: stored whatever is promised, unless something newer is there.
    assert_eq!(apply(prepare(9)).await, promised(9));
    assert_eq!(apply(install("k", ballot(5, 1))).await, ReplicaAnswer::Stored);
    assert_eq!(store.promised(partition), term(9));
    assert_holds(&store, "k", ballot(5, 1));
    assert_eq!(apply(install("k", ballot(3, 1))).await, ReplicaAnswer::Stored);
    assert_holds(&store, "k", ballot(5, 1));
    // Other partitions know nothing of it.
    let other = Partition::all().find(|other| *other != partition).unwrap();
    assert_eq!(store.promised(other), Term::ZERO);
}

#[tokio::test]
async fn operations_of_one_batch_see_each_other() {
    let (_disk, store) = in_memory(Blocking::InPlace).await;
    let commits = store.stats().commits;
    let partition = name("k").partition();
    let answers = store
        .apply_all(vec![
            accept("k", ballot(2, 1)),
            ReplicaOp::Learn { name: name("k"), term: term(3), with_body: false },
            accept("k", ballot(2, 2)),
            ReplicaOp::Prepare { partition, term: term(4) },
            accept("k", ballot(4, 1)),
        ])
        .await;
    let head = record(&name("k"), ballot(2, 1)).head();
    let expected = [
        ReplicaAnswer::Stored,
        ReplicaAnswer::Learned(Some((ballot(2, 1), Arc::new(head)))),
        ReplicaAnswer::Refused(term(3)),
        // What was accepted before it in the same batch counts, what comes after it does not.
        ReplicaAnswer::Promised {
            term: term(4),
            holds: digest([("k", ballot(2, 1))]),
            purged: Purge::default(),
        },
        ReplicaAnswer::Stored,
    ];
    assert_eq!(answers.into_iter().collect::<Result<Vec<_>, _>>().unwrap(), expected);
    assert_holds(&store, "k", ballot(4, 1));
    assert_eq!(store.digest(partition), digest([("k", ballot(4, 1))]));
    assert_eq!(store.stats().commits, commits + 1);
}

/// The delete with this id, of a key of which nothing else is known.
fn deleted(key: &str, ballot: Ballot, op: u128) -> ReplicaOp {
    let history = History::from_parts([(OpId(op), Effect::Deleted(Version(ballot)))], OpId::default());
    let state = State::Tombstone { deleted_unix_ms: 0 };
    let record = Record { version: Version(ballot), state, history, versions: None, outbox: Vec::new() };
    ReplicaOp::Accept { name: name(key), ballot, record: record.into() }
}

#[tokio::test]
async fn old_tombstones_go_and_what_was_before_them_does_not_come_back() {
    let (disk, store) = in_memory(Blocking::InPlace).await;
    let partition = name("k").partition();
    stored(&store, deleted("k", ballot(2, 1), 5)).await;
    let purge = |round, forgotten| Purge { term: term(round), forgotten: OpId(forgotten) };
    let go = async |purge| {
        let tombstones = vec![(name("k"), ballot(2, 1))];
        let operation = ReplicaOp::Purge { partition, purge, tombstones };
        store.apply(operation).await.unwrap()
    };
    let is_there = || store.read(&name("k"), false).unwrap().is_some();

    // Not in the term that it is of, and not in one that is not promised.
    assert_eq!((go(purge(2, 5)).await, is_there()), (ReplicaAnswer::Stored, true));
    assert_eq!((go(purge(3, 5)).await, is_there()), (ReplicaAnswer::Refused(term(2)), true));
    store.apply(ReplicaOp::Prepare { partition, term: term(3) }).await.unwrap();
    assert_eq!((go(purge(3, 5)).await, is_there()), (ReplicaAnswer::Stored, false));
    assert_eq!((store.digest(partition), store.purged(partition)), (Digest::default(), purge(3, 5)));

    let older = install("k", ballot(1, 1));
    assert_eq!(store.apply(older.clone()).await.unwrap(), ReplicaAnswer::Refused(term(3)));
    assert_eq!(store.apply(accept("k", ballot(1, 1))).await.unwrap(), ReplicaAnswer::Refused(term(3)));
    // Nor after a start, from the log or from a checkpoint.
    for _ in 0..2 {
        store.close().await.unwrap();
        let store = Store::open(&env(&disk, 1, Blocking::InPlace), options()).await.unwrap();
        assert_eq!(store.purged(partition), purge(3, 5));
        assert_eq!(store.apply(older.clone()).await.unwrap(), ReplicaAnswer::Refused(term(3)));
        store.close().await.unwrap();
    }
}

#[tokio::test]
async fn a_record_without_its_bytes_is_refused() {
    let (_disk, store) = in_memory(Blocking::InPlace).await;
    let whole = object(ballot(1, 1), vec![1; 10]);
    let mut short = whole.clone();
    if let State::Object(object) = &mut short.state {
        object.size = 11;
    }
    for wrong in [whole.head(), short] {
        let accept = ReplicaOp::Accept { name: name("k"), ballot: ballot(1, 1), record: wrong.into() };
        assert!(matches!(store.apply(accept).await, Err(StoreError::NotWhole(_))));
    }
    assert_eq!(store.read(&name("k"), true).unwrap(), None);
    assert_eq!(store.promised(name("k").partition()), Term::ZERO);
}

#[tokio::test]
async fn nothing_is_visible_before_its_sync() {
    // In place, the writer is a task: until this one yields, nothing was synced.
    let (_disk, store) = in_memory(Blocking::InPlace).await;
    let (sender, receiver) = tokio::sync::oneshot::channel();
    store.submit(vec![accept("k", ballot(1, 1))], move |answers| sender.send(answers).unwrap()).await;
    assert_eq!(store.read(&name("k"), true).unwrap(), None);
    assert_eq!(store.promised(name("k").partition()), Term::ZERO);
    assert_eq!(receiver.await.unwrap(), [Ok(ReplicaAnswer::Stored)]);
    assert_holds(&store, "k", ballot(1, 1));
}

/// redb's pages are powers of two, and a value shares its page with its key.
#[tokio::test(start_paused = true)]
async fn a_body_of_a_round_size_takes_hardly_more_than_its_bytes() {
    const BODIES: u64 = 64;
    let (disk, store) = in_memory(Blocking::InPlace).await;
    // Those that are written over have other ends, or none.
    for (round, size) in (1..).zip([64 << 10, 4096, (64 << 10) + 100, 100, 70_000, 50_000, 64 << 10]) {
        let each = || (1..=BODIES).map(|seq| (name(&seq.to_string()), ballot(round, seq)));
        let body = |ballot: Ballot| object(ballot, vec![ballot.seq as u8; size]);
        for (name, ballot) in each() {
            stored(&store, ReplicaOp::Accept { name, ballot, record: body(ballot).into() }).await;
        }
        tokio::time::sleep(options().checkpoint_quiet * 2).await;
        assert_eq!(store.stats().pending_log_bytes, 0);
        for (name, ballot) in each() {
            assert_eq!(store.read(&name, true).unwrap(), Some((ballot, body(ballot))), "{size} bytes");
        }
        if round == 1 {
            let sums = disk.contents()["heads.sums"][512..].to_vec();
            let blocks = sums.chunks(8).filter(|sum| **sum != [0; 8]).count();
            assert!(blocks * 4096 < BODIES as usize * size * 5 / 4, "{blocks} blocks");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_listing_merges_memory_and_disk() {
    let (_disk, store) = in_memory(Blocking::InPlace).await;
    let keys: Vec<String> =
        (0..30).flat_map(|n| [format!("a/{n:02}"), format!("b/{n:02}/x"), format!("b/{n:02}/y")]).collect();
    // Some checkpointed, some rewritten since, some only in memory.
    for (at, key) in keys.iter().enumerate().filter(|(at, _)| at % 3 != 0) {
        stored(&store, accept(key, ballot(1, at as u64 + 1))).await;
    }
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(store.stats().pending_log_bytes, 0);
    for (at, key) in keys.iter().enumerate().filter(|(at, _)| at % 3 != 1) {
        stored(&store, accept(key, ballot(2, at as u64 + 1))).await;
    }
    let mut expected: Vec<_> = keys
        .iter()
        .enumerate()
        .map(|(at, key)| (key.clone(), ballot(if at % 3 == 1 { 1 } else { 2 }, at as u64 + 1)))
        .collect();
    expected.sort();
    let bucket = name("k").bucket;
    let scan = |prefix: &str, start: ScanStart<'_>, limit: usize| {
        let page = store.scan(&bucket, prefix, start, limit).unwrap();
        let entries: Vec<_> = page
            .entries
            .into_iter()
            .map(|entry| {
                let stored = record(&name(entry.key.as_str()), entry.ballot).head();
                assert_eq!(entry.record, Record { history: History::default(), ..stored });
                (entry.key.as_str().to_owned(), entry.ballot)
            })
            .collect();
        (entries, page.complete)
    };
    assert_eq!(scan("", ScanStart::First, 1000), (expected.clone(), true));
    for limit in [1, 7, 89, 90] {
        let (mut all, mut after) = (Vec::new(), None::<String>);
        loop {
            let (entries, complete) =
                scan("", after.as_deref().map_or(ScanStart::First, ScanStart::After), limit);
            assert!(entries.len() <= limit);
            after = entries.last().map(|entry| entry.0.clone());
            all.extend(entries);
            if complete {
                break;
            }
        }
        assert_eq!(all, expected, "limit {limit}");
    }
    let of = |prefix: &str| {
        expected.iter().filter(|entry| entry.0.starts_with(prefix)).cloned().collect::<Vec<_>>()
    };
    assert_eq!(scan("b/1", ScanStart::First, 1000), (of("b/1"), true));
    assert_eq!(scan("b/", ScanStart::Past("b/07/"), 1).0[0].0, "b/08/x");
    assert_eq!(scan("b/", ScanStart::After("a/05"), 1).0[0].0, "b/00/x");
    assert_eq!(scan("a/", ScanStart::After("b/05/x"), 9), (Vec::new(), true));
    assert_eq!(scan("zz", ScanStart::First, 9), (Vec::new(), true));
    let other = holdfast_core::ids::BucketName::new("buckes").unwrap();
    assert!(store.scan(&other, "", ScanStart::First, 9).unwrap().entries.is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn many_askers_on_the_real_disk() {
    let folder = tempfile::tempdir().unwrap();
    let env = real::env(folder.path().to_owned()).unwrap();
    let options = || StoreOptions { checkpoint_log_bytes: 64 << 10, ..options() };
    let store = Store::open(&env, options()).await.unwrap();
    let node = store.node_id();
    let askers: Vec<_> = (0..16)
        .map(|asker| {
            let store = store.clone();
            tokio::spawn(async move {
                for round in 1..=40 {
                    let key = format!("{asker}/{}", round % 5);
                    stored(&store, accept(&key, ballot(1, round))).await;
                    assert_holds(&store, &key, ballot(1, round));
                }
            })
        })
        .collect();
    for asker in askers {
        asker.await.unwrap();
    }
    let stats = store.stats();
    assert_eq!(stats.operations, 640);
    assert!(stats.commits < 640, "operations share commits");
    assert!(stats.checkpoints > 0, "{stats:?}");
    store.close().await.unwrap();
    assert_eq!(store.apply(accept("k", ballot(1, 1))).await, Err(StoreError::Closed));
    assert_eq!(store.read(&name("k"), true), Err(StoreError::Closed));

    let store = Store::open(&env, options()).await.unwrap();
    assert_eq!(store.node_id(), node);
    assert_eq!(store.stats().pending_log_bytes, 0, "closing left a checkpoint");
    for asker in 0..16 {
        (36..=40).for_each(|round| assert_holds(&store, &format!("{asker}/{}", round % 5), ballot(1, round)));
    }
    store.close().await.unwrap();
}

#[tokio::test]
async fn a_full_queue_refuses_who_does_not_wait() {
    let (_disk, store) = in_memory(Blocking::InPlace).await;
    let (sender, mut receiver) = tokio::sync::mpsc::unbounded_channel();
    let mut refused = 0;
    // Until this task yields, the writer does not run.
    for seq in 1..=64 {
        let sender = sender.clone();
        let record = object(ballot(1, seq), vec![1; 1 << 20]).into();
        let accept = ReplicaOp::Accept { name: name("k"), ballot: ballot(1, seq), record };
        store.try_submit(vec![accept], move |answers| sender.send(answers).unwrap());
    }
    while refused < 33 {
        let answers = receiver.recv().await.unwrap();
        refused += usize::from(answers == [Err(StoreError::Overloaded)]);
    }
    let answers = receiver.recv().await.unwrap();
    assert_eq!(answers, [Ok(ReplicaAnswer::Stored)]);
}

/// Keys of a partition that has moved away: gone from reads, listings and digests, at once and after a checkpoint and a
/// start.
#[tokio::test(start_paused = true)]
async fn what_is_forgotten_is_gone_and_may_come_again() {
    let (disk, store) = in_memory(Blocking::InPlace).await;
    let keys: Vec<String> = (0..40).map(|key| format!("k{key:02}")).collect();
    for key in &keys {
        stored(&store, accept(key, ballot(1, 1))).await;
    }
    tokio::time::sleep(options().checkpoint_quiet * 2).await;
    stored(&store, accept("k39", ballot(1, 2))).await;
    let config = term(1).config;
    let forget = |key: &str, seq| ReplicaOp::Forget { name: name(key), ballot: ballot(1, seq), config };
    for key in &keys[..39] {
        stored(&store, forget(key, 1)).await;
    }
    stored(&store, forget("k39", 1)).await;
    stored(&store, forget("never written", 1)).await;
    // Who has promised a later config votes again.
    let older = ConfigVersion(config.0 - 1);
    stored(&store, ReplicaOp::Forget { name: name("k39"), ballot: ballot(1, 2), config: older }).await;
    let check = |store: &Store| {
        assert_eq!(store.read(&name("k00"), true).unwrap(), None);
        assert_holds(store, "k39", ballot(1, 2));
        let bucket = name("k").bucket;
        let page = store.scan(&bucket, "", ScanStart::First, 1).unwrap();
        let found: Vec<_> = page.entries.iter().map(|entry| entry.key.as_str()).collect();
        assert_eq!((found, page.complete), (vec!["k39"], true), "what is forgotten takes no place in a page");
        for partition in Partition::all() {
            let held = (name("k39").partition() == partition).then_some(("k39", ballot(1, 2)));
            assert_eq!(store.digest(partition), digest(held));
        }
    };
    check(&store);
    tokio::time::sleep(options().checkpoint_quiet * 2).await;
    check(&store);
    stored(&store, accept("k39", ballot(1, 3))).await;
    stored(&store, forget("k39", 3)).await;
    stored(&store, install("k39", ballot(1, 2))).await;
    check(&store);
    store.close().await.unwrap();
    let store = Store::open(&env(&disk, 2, Blocking::InPlace), options()).await.unwrap();
    check(&store);
}

/// Equal pages were sent whole, since none was ever said to end where the asker's did.
#[tokio::test(start_paused = true)]
async fn a_full_page_of_ballots_that_ends_where_it_was_asked_to_is_complete() {
    let (_disk, store) = in_memory(Blocking::InPlace).await;
    let deleted = |key| {
        let record = Arc::new(tombstone(ballot(1, 1)));
        ReplicaOp::Accept { name: name(&format!("k{key:04}")), ballot: ballot(1, 1), record }
    };
    assert!(store.apply_all((0..5000).map(deleted).collect()).await.iter().all(Result::is_ok));
    let all = Partition::all().collect();
    let own = store.ballots(&all, &[], None, false).unwrap();
    let until = own.reached.expect("there are more than a page has");
    let theirs = store.ballots(&all, &[], Some(&until), false).unwrap();
    assert!(theirs.entries == own.entries && theirs.reached.is_none());
    let further = store.ballots(&all, &[], Some(b"bucket\0k4999"), false).unwrap();
    assert_eq!(further.reached, Some(until));
}

#[tokio::test]
async fn acknowledging_an_event_logs_no_second_body_and_survives_restarts() {
    use holdfast_core::events::{Event, EventKind};

    let (disk, options) = (new_disk(1), || StoreOptions { checkpoint_log_bytes: 1 << 20, ..options() });
    let open = async || Store::open(&env(&disk, 1, Blocking::InPlace), options()).await.unwrap();
    let (store, plain) = (open().await, object(ballot(1, 1), vec![7; 100_000]));
    let event = Event {
        ballot: ballot(1, 1),
        kind: EventKind::Created,
        unix_ms: 1,
        actor: "root".into(),
        object: plain.head().object().unwrap().clone(),
        version: plain.version,
        hooks: Vec::new(),
    };
    let accept =
        |seq, record| ReplicaOp::Accept { name: name("k"), ballot: ballot(1, seq), record: Arc::new(record) };
    stored(&store, accept(1, Record { outbox: vec![Arc::new(event)], ..plain.clone() })).await;
    assert_eq!(store.outboxes(None, 10).unwrap().entries, [(name("k"), ballot(1, 1))]);
    stored(&store, accept(2, plain.clone())).await;
    assert!(store.stats().log_bytes < 120_000, "{:?}", store.stats());

    let check = |store: &Store| {
        assert_eq!(store.read(&name("k"), true).unwrap(), Some((ballot(1, 2), plain.clone())));
        assert_eq!(store.outboxes(None, 10).unwrap().entries, []);
    };
    check(&store);
    disk.power_loss();
    drop(store);
    for _replayed_then_checkpointed in 0..2 {
        let store = open().await;
        check(&store);
        store.close().await.unwrap();
    }
}

#[tokio::test]
async fn acknowledging_an_event_brings_no_body_to_a_full_replica() {
    let disk = new_disk(1);
    disk.set_capacity(Some(1 << 30));
    let options = StoreOptions { reserve_bytes: 1 << 40, ..options() };
    let store = Store::open(&env(&disk, 1, Blocking::InPlace), options).await.unwrap();
    let mut record = object(ballot(1, 1), vec![7; 1000]);
    let added = Effect::Added {
        version: record.version,
        id: holdfast_core::versions::VersionId::Null,
        is_marker: false,
    };
    record.history = History::from_parts([(OpId(1), added)], OpId::default());
    let accept = |ballot| ReplicaOp::Accept { name: name("k"), ballot, record: Arc::new(record.clone()) };
    for put_then_acknowledgement in [1, 2] {
        assert!(matches!(
            store.apply(accept(ballot(1, put_then_acknowledgement))).await,
            Err(StoreError::DiskFull)
        ));
    }
    stored(&store, accept(ballot(2, 1))).await;
}

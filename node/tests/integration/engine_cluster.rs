//! Three engines in one process, on loopback, with the real store, peers and embedded registry.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::engines::{Cluster, LONG, Periods, cluster, cluster_with, member_in, mutation, ready, soon};
use crate::slow_disk::{Reads, Slow};
use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::error::Code;
use holdfast_core::ids::{BucketName, ObjectName, OpId, Partition};
use holdfast_core::listing::Query;
use holdfast_proto::v1;
use holdfast_proto::v1::objects_server::Objects as _;
use node::engine::{Engine, Mutation, NewObject, OutcomeAnswer};
use node::env::{Env, real};
use node::metrics::Metrics;
use node::service::ObjectsService;
use node::store::StoreOptions;
use tempfile::TempDir;
use tokio::time::{Instant, sleep};

fn object(body: &str) -> NewObject {
    NewObject {
        content_type: "text/plain".to_owned(),
        metadata: BTreeMap::new(),
        headers: BTreeMap::new(),
        body: Bytes::copy_from_slice(body.as_bytes()),
        upload: None,
        hash: *blake3::hash(body.as_bytes()).as_bytes(),
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_node_serves_every_verb() {
    let cluster = cluster(3).await;
    let [a, b, c] = [0, 1, 2].map(|at| &cluster.members[at].engine);
    for key in 0..30_u32 {
        let name = ObjectName::new("bucket", &format!("key-{key:02}")).unwrap();
        let op = 1000 + u128::from(key) * 10;
        let absent = mutation(op, Condition::IfAbsent);
        let first = a.put(name.clone(), absent, object("one"), soon()).await.unwrap();
        let read = b.get(name.clone(), soon()).await.unwrap();
        assert_eq!(read.version, first.version);
        assert_eq!(read.object().unwrap().body.as_deref(), Some(b"one".as_slice()));
        // The same op id again, elsewhere, even though the condition would fail now.
        let again = c.put(name.clone(), absent, object("one"), soon()).await.unwrap();
        assert_eq!(again.version, first.version);
        let other = mutation(op + 1, Condition::IfAbsent);
        let refused = b.put(name.clone(), other, object("two"), soon()).await.unwrap_err();
        assert_eq!(refused.code, Code::ConditionFailed(Some(first.version)));
        let swap = mutation(op + 2, Condition::IfVersion(first.version));
        let second = c.put(name.clone(), swap, object("three"), soon()).await.unwrap();
        assert!(second.version > first.version);
        assert_eq!(a.head(name.clone(), soon()).await.unwrap().version, second.version);
        let outcome = b.outcome(name.clone(), OpId(op), soon()).await.unwrap();
        assert_eq!(outcome, OutcomeAnswer::Committed(first.version));
        assert_eq!(c.outcome(name.clone(), OpId(op + 5), soon()).await.unwrap(), OutcomeAnswer::Fenced);
        let fenced = mutation(op + 5, Condition::Always);
        let refused = a.put(name.clone(), fenced, object("no"), soon()).await.unwrap_err();
        assert_eq!(refused.code, Code::Fenced);
        if key % 3 == 0 {
            let deleted = b.delete(name.clone(), mutation(op + 6, Condition::Always), soon()).await.unwrap();
            assert!(deleted.found && deleted.version > Some(second.version));
            let nothing = a.delete(name.clone(), mutation(op + 7, Condition::Always), soon()).await.unwrap();
            assert!(!nothing.found && nothing.version == deleted.version);
            let gone = c.get(name.clone(), soon()).await.unwrap_err();
            assert_eq!((gone.code, gone.tombstone.as_deref().copied()), (Code::NotFound, deleted.version));
            let swap = mutation(op + 8, Condition::IfVersion(second.version));
            let refused = a.put(name, swap, object("late"), soon()).await.unwrap_err();
            assert_eq!(
                (refused.code, refused.tombstone.as_deref().copied()),
                (Code::ConditionFailed(None), deleted.version)
            );
        }
    }
    let expected: Vec<_> = (0..30).filter(|key| key % 3 != 0).map(|key| format!("key-{key:02}")).collect();
    for engine in [a, b, c] {
        let query = Query::new(BucketName::new("bucket").unwrap(), "key-", None, None, 1000).unwrap();
        let listing = engine.list(query, soon()).await.unwrap();
        let keys: Vec<_> = listing.objects.iter().map(|(key, ..)| key.as_str().to_owned()).collect();
        assert_eq!(keys, expected);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn nothing_is_kept_of_what_was_deleted_long_ago() {
    const KEYS: u128 = 60;
    let cluster = cluster_with(3, Periods { upload_expiry: Duration::from_secs(1), ..LONG }).await;
    let [a, b, c] = [0, 1, 2].map(|at| &cluster.members[at].engine);
    let name = |key: u128| ObjectName::new("bucket", &format!("key-{key:02}")).unwrap();
    let always = |op| mutation(op, Condition::Always);
    for key in 0..KEYS {
        // Each later than those before: a partition's tombstones may have gone already.
        a.put(name(key), always(1000 + 2 * key), object("one"), soon()).await.unwrap();
        if key % 10 != 0 {
            assert!(b.delete(name(key), always(1001 + 2 * key), soon()).await.unwrap().found);
        }
    }
    let all = Partition::all().collect();
    let kept = |store: &node::store::Store| store.ballots(&all, &[], None, false).unwrap().entries.len();
    let only_objects = || cluster.members.iter().all(|member| kept(&member.store) == 6);
    crate::engines::until("the tombstones go everywhere", only_objects).await;

    // Whoever tries a put from before again is not told that it did nothing, and it does nothing.
    let again = Mutation { retry: true, ..always(1002) };
    let refused = c.put(name(1), again, object("one"), soon()).await.unwrap_err();
    assert!(matches!(refused.code, Code::StaleOpId(floor) if floor >= OpId(1003)), "{refused}");
    assert_eq!(a.outcome(name(1), OpId(1002), soon()).await.unwrap(), OutcomeAnswer::Unknown);
    assert_eq!(b.get(name(1), soon()).await.unwrap_err().code, Code::NotFound);
    let new = c.put(name(1), always(3000), object("two"), soon()).await.unwrap();
    assert_eq!(a.get(name(1), soon()).await.unwrap().version, new.version);
    assert_eq!(b.get(name(10), soon()).await.unwrap().object().unwrap().size, 3);
}

/// While many read large objects from a disk that takes its time, each read was begun anew every 45 ms and none came to
/// its end. Found in review.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reads_wait_for_the_only_copy() {
    const READERS: u32 = 300;
    let (folder, registry) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let env = real::env(folder.path().to_owned()).unwrap();
    let reads = Reads::quick();
    let env = Env { disk: Arc::new(Slow { disk: env.disk.clone(), reads: reads.clone() }), ..env };
    let options = StoreOptions { cache_bytes: 1 << 20, checkpoint_log_bytes: 1, ..StoreOptions::new("test") };
    let alone = member_in(env, options, folder, &registry, 1).await;
    ready(std::slice::from_ref(&alone)).await;
    let body = "large".repeat(20_000);
    let name = |number: u32| ObjectName::new("bucket", &format!("key-{}", number % 30)).unwrap();
    for number in 0..30 {
        let put = mutation(1000 + u128::from(number), Condition::Always);
        alone.engine.put(name(number), put, object(&body), soon()).await.unwrap();
    }
    reads.slow.store(true, Ordering::Relaxed);
    let readers: Vec<_> = (0..READERS)
        .map(|number| {
            let (engine, name) = (alone.engine.clone(), name(number));
            tokio::spawn(async move { engine.get(name, soon()).await.map(|record| record.version) })
        })
        .collect();
    for reader in readers {
        reader.await.unwrap().unwrap();
    }
}

/// Until the first node says that no partition moves and that this is how many each node holds, in the order of their
/// ids.
async fn until_held(cluster: &Cluster, shares: &[u32]) {
    let deadline = Instant::now() + Duration::from_secs(60);
    loop {
        let mut waiting = None;
        // The one that is asked next may not have heard yet.
        for member in &cluster.members {
            let status = member.engine.status(false).await;
            let held: Vec<u32> = status.nodes.iter().map(|node| node.replica_of).collect();
            if status.partitions.is_none_or(|counts| counts.moving > 0) || held != shares {
                waiting = Some((status.partitions, held));
            }
        }
        let Some(waiting) = waiting else { return };
        assert!(Instant::now() < deadline, "partitions do not arrive: {waiting:?}");
        sleep(Duration::from_millis(100)).await;
    }
}

/// A node joins, and another one is drained, while keys are written and read.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn partitions_move_to_a_new_node_and_away_from_a_drained_one() {
    let mut cluster = cluster(3).await;
    let name = |key: u32| ObjectName::new("bucket", &format!("key-{key:04}")).unwrap();
    let put = async |engine: &Engine, key: u32, op: u128, body: &str| {
        engine.put(name(key), mutation(op, Condition::Always), object(body), soon()).await.unwrap();
    };
    for key in 0..500 {
        put(&cluster.members[0].engine, key, 1 + u128::from(key), "before").await;
    }
    cluster.join().await;
    let (members, mut op) = (&cluster.members, 10_000);
    while members[0].engine.status(false).await.partitions.unwrap().moving == 0 {
        sleep(Duration::from_millis(50)).await;
    }
    for key in 0..100 {
        op += 1;
        put(&members[key as usize % 4].engine, key, op, "meanwhile").await;
    }
    until_held(&cluster, &[768; 4]).await;
    let drained = members[1].engine.node_id().to_string();
    let change = |drain: &[&str], dry_run| v1::ChangeLayoutRequest {
        drain: drain.iter().map(ToString::to_string).collect(),
        dry_run,
        ..v1::ChangeLayoutRequest::default()
    };
    let engine = &members[2].engine;
    let planned = engine.change_layout(change(&[&drained], true)).await.unwrap();
    assert_eq!((planned.moving, planned.copies), (768, 768));
    assert_eq!(
        engine.status(false).await.partitions.unwrap().moving,
        0,
        "nothing moves for a look at the plan"
    );
    let all: Vec<String> = members.iter().map(|member| member.engine.node_id().to_string()).collect();
    let all: Vec<&str> = all.iter().map(String::as_str).collect();
    for nonsense in [change(&all, false), change(&["5"], false), change(&[&"0".repeat(32)], false)] {
        assert_eq!(engine.change_layout(nonsense).await.unwrap_err().code, Code::Invalid);
    }
    engine.change_layout(change(&[&drained], false)).await.unwrap();
    let mut ids: Vec<String> = members.iter().map(|member| member.engine.node_id().to_string()).collect();
    ids.sort_unstable();
    let shares: Vec<u32> = ids.iter().map(|id| if *id == drained { 0 } else { 1024 }).collect();
    until_held(&cluster, &shares).await;
    for key in 0..500 {
        let wanted = if key < 100 { "meanwhile" } else { "before" };
        let read = members[key as usize % 4].engine.get(name(key), soon()).await.unwrap();
        assert_eq!(read.object().unwrap().body.as_deref(), Some(wanted.as_bytes()), "{key}");
    }
    // Also the node that keeps nothing tells who leads.
    let leads = async |engine: &Engine| -> Vec<u32> {
        engine.status(false).await.nodes.iter().map(|node| node.leads).collect()
    };
    let deadline = Instant::now() + Duration::from_secs(60);
    // A leader that has missed its successor's prepare counts an idle partition as its own until the next write.
    let is_shared = |leads: Vec<u32>| {
        leads.iter().zip(&shares).all(|(leads, held)| (*leads == 0) == (*held == 0))
            && leads.iter().sum::<u32>() >= 1024
    };
    while !is_shared(leads(&members[1].engine).await) {
        assert!(Instant::now() < deadline, "{:?}", leads(&members[1].engine).await);
        sleep(Duration::from_millis(100)).await;
    }
}

/// What a node said before it stopped is old news when it is back: `node cluster wait` would return too early, and the
/// next node be stopped.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_that_has_missed_writes_is_not_whole_as_soon_as_it_is_back() {
    let mut cluster = cluster(3).await;
    let folder = cluster.stop(2).await;
    for key in 0..500 {
        let name = ObjectName::new("bucket", &format!("key-{key:04}")).unwrap();
        let put = mutation(1 + key, Condition::Always);
        cluster.members[0].engine.put(name, put, object("missed"), soon()).await.unwrap();
    }
    cluster.start_again(folder, 0).await;
    let members = &cluster.members;
    let deadline = Instant::now() + Duration::from_secs(60);
    while !crate::engines::whole(&members[0].engine).await {
        assert!(Instant::now() < deadline, "it does not get what it has missed");
        sleep(Duration::from_millis(5)).await;
    }
    assert!(members[0].store.digests() == members[2].store.digests());
}

/// A node without room does not fetch the same records again and again, but learns what was deleted: that gives room.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_node_without_room_gets_tombstones_and_rests() {
    let mut cluster = cluster(3).await;
    let name = |key: u128| ObjectName::new("bucket", &format!("key-{key:04}")).unwrap();
    for key in 0..100 {
        let put = mutation(1 + key, Condition::Always);
        cluster.members[0].engine.put(name(key), put, object("old"), soon()).await.unwrap();
    }
    let folder = cluster.stop(2).await;
    let engine = &cluster.members[0].engine;
    for key in 0..100 {
        engine.delete(name(key), mutation(1_000 + key, Condition::Always), soon()).await.unwrap();
    }
    for key in 100..600 {
        engine.put(name(key), mutation(1_000 + key, Condition::Always), object("new"), soon()).await.unwrap();
    }
    cluster.start_again(folder, 1 << 60).await;
    let store = &cluster.members[2].store;
    let is_gone =
        |key| store.read(&name(key), false).unwrap().is_some_and(|(_, held)| held.object().is_none());
    crate::engines::until("tombstones come", || (0..100).all(is_gone)).await;
    crate::engines::until("a record is refused", || store.stats().disk_full > 0).await;
    sleep(Duration::from_secs(5)).await;
    let refused = store.stats().disk_full;
    assert!((1..=200).contains(&refused), "{refused} records were fetched in vain");
}

/// Two of three have lost the same records, and nobody can tell what these were. Each try to get them back
/// deposes leaders: there are ever fewer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn who_cannot_get_back_what_is_lost_tries_it_less_and_less() {
    let mut cluster = cluster(3).await;
    for key in 0..600 {
        let name = ObjectName::new("bucket", &format!("key-{key:04}")).unwrap();
        let put = mutation(1 + key, Condition::Always);
        cluster.members[0].engine.put(name, put, object("lost"), soon()).await.unwrap();
    }
    let folders = [cluster.stop(2).await, cluster.stop(1).await];
    for folder in folders {
        let file = folder.path().join("heads.redb");
        let mut bytes = std::fs::read(&file).unwrap();
        for block in bytes.chunks_mut(4096).filter(|block| block.windows(4).any(|text| text == b"key-")) {
            block[2000] ^= 0b11;
        }
        std::fs::write(&file, bytes).unwrap();
        cluster.start_again(folder, 0).await;
    }
    let [first, others @ ..] = &cluster.members[..] else { unreachable!() };
    assert!(others.iter().all(|member| member.store.lost().is_some()));
    let promised =
        || Partition::all().map(|partition| first.store.promised(partition).round).collect::<Vec<_>>();
    sleep(Duration::from_secs(8)).await;
    let before = promised();
    sleep(Duration::from_secs(8)).await;
    let deposed: u64 = before.iter().zip(promised()).map(|(before, now)| now - before).sum();
    // Each of the two tries once or twice in that time. Twice a second it would be 32,000.
    assert!(deposed < 10_000, "{deposed} leaders were deposed in 8 s");
}

/// A client hedges a copy, the second try overtakes the first, and the original is replaced between the two.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_copy_is_told_as_it_is_whichever_try_has_made_it() {
    let cluster = cluster(3).await;
    let engine = &cluster.members[0].engine;
    let ambient = real::env(cluster.members[0].folder().to_owned()).unwrap().ambient;
    let service = ObjectsService::new(engine.clone(), ambient, Metrics::new());
    let name = |key| ObjectName::new("bucket", key).unwrap();
    let copy = async |retry| {
        let (bucket, from_key, key) = ("bucket".to_owned(), "old".to_owned(), "new".to_owned());
        let op_id = Bytes::copy_from_slice(&OpId(1 << 80).to_bytes());
        let request = v1::CopyRequest { bucket, from_key, key, op_id, retry, ..v1::CopyRequest::default() };
        service.copy(tonic::Request::new(request)).await.unwrap().into_inner().info.unwrap()
    };
    engine.put(name("old"), mutation(1, Condition::Always), object("first"), soon()).await.unwrap();
    let second = copy(true).await;
    engine.put(name("old"), mutation(2, Condition::Always), object("second"), soon()).await.unwrap();
    assert_eq!(copy(false).await, second);
    assert_eq!(second.hash, object("first").hash[..]);
}

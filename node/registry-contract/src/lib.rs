//! The contract: every function takes two handles on one empty registry, as two processes would have them.

#![allow(missing_docs, clippy::unwrap_used, reason = "tests, named by what they check")]

mod faulty;
mod store;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use futures_util::StreamExt as _;
use holdfast_core::ids::{NodeId, Partition};
use holdfast_core::placement::{Layout, Member, PartitionLayout};
use holdfast_core::term::ConfigVersion;
use node_cluster::registry::store::{Change, RegistryStore, Revision, StoreError, Swap, WATCH_HEARTBEAT};
use node_cluster::registry::{
    Keys, LayoutWrite, NodeEntry, Registry, RegistryTiming, RegistryView, encode_layout,
};
use tokio::time::{Instant, sleep, timeout};

use crate::faulty::{Faults, Faulty};

pub use store::*;

/// Two handles on one registry.
#[derive(Clone)]
pub struct Pair {
    pub one: Arc<dyn RegistryStore>,
    pub two: Arc<dyn RegistryStore>,
}

/// One test per promise, for a backend. `$start` makes a registry: `(guard, Pair)`.
#[macro_export]
macro_rules! contract_suite {
    ($start:path: $($promise:ident)*) => {$(
        #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
        async fn $promise() {
            let (_guard, pair) = $start().await;
            $crate::$promise(pair).await;
        }
    )*};
    ($start:path) => {
        $crate::contract_suite! { $start:
            a_swap_names_its_predecessor
            a_lease_takes_its_keys_with_it
            a_key_under_a_new_lease_outlives_the_old_one
            a_key_written_without_a_lease_outlives_its_old_one
            what_expired_while_nobody_watched_is_told_later
            a_watch_tells_everything_in_order
            a_watch_never_goes_quiet
            registered_nodes_are_seen_and_expire
            a_lost_registration_comes_back
            a_registration_that_does_not_get_through_is_tried_soon
            who_knows_a_layout_registers_where_there_is_one
            one_of_many_creators_wins
            no_increment_is_lost
            a_lost_answer_is_settled
            a_bad_layout_leaves_the_last_good_one_in_force
            a_lost_revocation_is_sent_again
            what_watches_miss_is_found
            a_watch_that_is_not_opened_is_no_outage
            a_hung_registry_is_noticed_and_nobody_removed
        }
    };
}

pub const CLUSTER: &str = "contract";
const PREFIX: &str = "/holdfast/contract/";

/// On a real clock, leases last as long as in production, so that a stalled machine does not end one.
pub fn timing() -> RegistryTiming {
    let real = RegistryTiming::default();
    if IS_SIMULATED.load(Ordering::Relaxed) {
        RegistryTiming { lease_ttl: Duration::from_secs(2), ..real }
    } else {
        real
    }
}

pub fn registry(store: &Arc<dyn RegistryStore>) -> Registry {
    Registry::start(store.clone(), CLUSTER, timing()).unwrap()
}

pub fn node(zone: &str) -> NodeEntry {
    NodeEntry {
        full: false,
        is_encrypted: false,
        data_keys: Vec::new(),
        features: holdfast_core::feature_level::FeatureLevel::SUPPORTED,
        client_url: "http://127.0.0.1:7070".into(),
        peer_address: "127.0.0.1:7170".into(),
        zone: zone.into(),
        capacity: 1 << 30,
        software_version: "0.1.0".into(),
        started_unix_ms: 1_700_000_000_000,
        process_started_unix_ms: 1_700_000_000_000,
    }
}

pub fn layout(version: u64, zone: &str) -> Layout {
    let ids = [NodeId(1 << 120), NodeId(2 << 120), NodeId(3 << 120)];
    let place = |_| PartitionLayout::new(ConfigVersion(version), ids.to_vec());
    Layout {
        cluster: 5,
        version,
        replication: 3,
        code: None,
        paused: false,
        queued: BTreeMap::new(),
        nodes: ids.map(|id| (id, Member { zone: zone.into(), capacity: 1, leaving: None })).into(),
        partitions: Partition::all().map(place).collect(),
    }
}

/// Waits for a view that is as it should be. Answers it and how long that took.
pub async fn see(
    registry: &Registry,
    what: &str,
    limit: Duration,
    wanted: impl FnMut(&Arc<RegistryView>) -> bool,
) -> (Arc<RegistryView>, Duration) {
    let (mut views, limit) = (registry.view(), allowed(limit));
    let began = Instant::now();
    let seen = timeout(limit, views.wait_for(wanted)).await.map(|view| view.unwrap().clone());
    match seen {
        Ok(view) => (view, began.elapsed()),
        Err(_) => panic!("{what}: not within {limit:?}, the view is {:?}", short(&registry.view().borrow())),
    }
}

static IS_SIMULATED: AtomicBool = AtomicBool::new(false);

/// Makes the time limits of this process exact. On a real clock they only end a hang, since the machine may stall.
pub fn on_a_simulated_clock() {
    IS_SIMULATED.store(true, Ordering::Relaxed);
}

fn allowed(limit: Duration) -> Duration {
    if IS_SIMULATED.load(Ordering::Relaxed) { limit } else { limit + Duration::from_secs(60) }
}

fn short(view: &RegistryView) -> String {
    let layout = view.layout.as_ref().map(|(layout, revision)| (layout.version, *revision));
    format!("connected {}, nodes {:?}, layout {layout:?}", view.connected, view.nodes.keys())
}

pub const SOON: Duration = Duration::from_secs(5);

async fn created(registry: &Registry, layout: &Layout) -> Revision {
    match registry.create_layout(layout).await.unwrap() {
        LayoutWrite::Done(revision) => revision,
        conflict @ LayoutWrite::Conflict(_) => panic!("{conflict:?}"),
    }
}

pub async fn registered_nodes_are_seen_and_expire(pair: Pair) {
    let (one, two) = (registry(&pair.one), registry(&pair.two));
    let (a, b) = (NodeId(0xa), NodeId(0xb));
    let first = one.register(a, &node("a")).unwrap();
    let second = two.register(b, &node("b")).unwrap();
    for registry in [&one, &two] {
        let (view, _) = see(registry, "both nodes", SOON, |view| view.nodes.len() == 2).await;
        assert_eq!(view.nodes[&a], node("a"));
        assert!(view.connected && view.layout.is_none());
    }
    second.deregister().await;
    see(&one, "b left", Duration::from_secs(1), |view| !view.nodes.contains_key(&b)).await;
    // Longer than a lease: it is kept alive.
    sleep(timing().lease_ttl + Duration::from_secs(1)).await;
    assert!(two.view().borrow().nodes.contains_key(&a));
    drop(first);
    see(&two, "a expired", Duration::from_secs(10), |view| view.nodes.is_empty()).await;
}

pub async fn a_lost_registration_comes_back(pair: Pair) {
    let (one, two) = (registry(&pair.one), registry(&pair.two));
    let id = NodeId(0xa);
    let key = Keys::new(CLUSTER).unwrap().node(id);
    let registration = one.register(id, &node("a")).unwrap();
    see(&two, "registered", SOON, |view| view.nodes.contains_key(&id)).await;
    let lease = pair.two.get(&key).await.unwrap().unwrap().lease.unwrap();
    pair.two.revoke_lease(lease).await.unwrap();
    see(&two, "gone", SOON, |view| !view.nodes.contains_key(&id)).await;
    see(&two, "registered after a lost lease", SOON, |view| view.nodes.contains_key(&id)).await;
    pair.two.put(&key, "{}", None).await.unwrap();
    see(&two, "spoilt", SOON, |view| !view.nodes.contains_key(&id)).await;
    see(&two, "registered after it was spoilt", SOON, |view| view.nodes.contains_key(&id)).await;
    registration.deregister().await;
    assert_eq!(pair.two.get(&key).await.unwrap(), None);
}

/// Its lease is there by then, and keeping that alive is not enough.
pub async fn a_registration_that_does_not_get_through_is_tried_soon(pair: Pair) {
    let faults = Arc::new(Faults::default());
    let faulty: Arc<dyn RegistryStore> = Arc::new(Faulty { inner: pair.one.clone(), faults: faults.clone() });
    let patient = RegistryTiming { lease_ttl: Duration::from_secs(60), ..timing() };
    let one = Registry::start(faulty, CLUSTER, patient).unwrap();
    let two = registry(&pair.two);
    faults.puts_lost.store(2, Ordering::SeqCst);
    let registration = one.register(NodeId(0xa), &node("a")).unwrap();
    see(&two, "the node", SOON, |view| view.nodes.len() == 1).await;
    registration.deregister().await;
}

pub async fn who_knows_a_layout_registers_where_there_is_one(pair: Pair) {
    let (one, two) = (registry(&pair.one), registry(&pair.two));
    let key = Keys::new(CLUSTER).unwrap().node(NodeId(0xa));
    let registration = one.register(NodeId(0xa), &node("a")).unwrap();
    see(&two, "the new node", SOON, |view| view.nodes.len() == 1).await;
    // It learns a layout, and the registry loses everything.
    one.on_layout_known();
    let lease = pair.two.get(&key).await.unwrap().unwrap().lease.unwrap();
    pair.two.revoke_lease(lease).await.unwrap();
    let until = Instant::now() + Duration::from_secs(4);
    while Instant::now() < until {
        assert_eq!(pair.two.get(&key).await.unwrap(), None, "it registered next to no layout");
        sleep(Duration::from_millis(100)).await;
    }
    created(&two, &layout(1, "a")).await;
    see(&two, "the node", SOON, |view| view.nodes.len() == 1).await;
    registration.deregister().await;
}

pub async fn one_of_many_creators_wins(pair: Pair) {
    let (one, two) = (registry(&pair.one), registry(&pair.two));
    assert_eq!(one.layout().await, Ok(None));
    let tasks: Vec<_> = (0..8)
        .map(|n| {
            let registry = if n % 2 == 0 { one.clone() } else { two.clone() };
            tokio::spawn(async move { registry.create_layout(&layout(1, &format!("zone{n}"))).await })
        })
        .collect();
    let mut winners = Vec::new();
    let mut seen = Vec::new();
    for (n, task) in tasks.into_iter().enumerate() {
        match task.await.unwrap().unwrap() {
            LayoutWrite::Done(revision) => winners.push((layout(1, &format!("zone{n}")), revision)),
            LayoutWrite::Conflict(now) => seen.push(now.unwrap()),
        }
    }
    assert_eq!((winners.len(), seen.len()), (1, 7));
    let (won, revision) = winners.remove(0);
    assert!(seen.iter().all(|(layout, at)| **layout == won && *at == revision));
    for registry in [&one, &two] {
        let (view, _) = see(registry, "the layout", SOON, |view| view.layout.is_some()).await;
        assert_eq!(view.layout, Some((Arc::new(won.clone()), revision)));
    }
}

pub async fn no_increment_is_lost(pair: Pair) {
    let (one, two) = (registry(&pair.one), registry(&pair.two));
    created(&one, &layout(1, "a")).await;
    let count = |registry: Registry| async move {
        for _ in 0..12 {
            loop {
                let (now, revision) = registry.layout().await.unwrap().unwrap();
                let next = layout(now.version + 1, "a");
                if let LayoutWrite::Done(_) = registry.replace_layout(revision, &next).await.unwrap() {
                    break;
                }
            }
        }
    };
    tokio::join!(count(one.clone()), count(two.clone()), count(one.clone()));
    assert_eq!(two.layout().await.unwrap().unwrap().0.version, 37);
    see(&one, "the last layout", SOON, |view| view.layout.as_ref().is_some_and(|(l, _)| l.version == 37))
        .await;
}

pub async fn a_lost_answer_is_settled(pair: Pair) {
    let faults = Arc::new(Faults::default());
    let faulty: Arc<dyn RegistryStore> = Arc::new(Faulty { inner: pair.one.clone(), faults: faults.clone() });
    let (one, two) = (registry(&faulty), registry(&pair.two));
    // Made, but nobody said so.
    faults.swap_answers_lost.store(1, Ordering::SeqCst);
    let first = created(&one, &layout(1, "a")).await;
    assert_eq!(two.layout().await.unwrap().unwrap().1, first);
    // Never arrived, twice.
    faults.swaps_lost.store(2, Ordering::SeqCst);
    let LayoutWrite::Done(second) = one.replace_layout(first, &layout(2, "a")).await.unwrap() else {
        panic!()
    };
    assert_eq!(two.layout().await.unwrap(), Some((Arc::new(layout(2, "a")), second)));
    // Somebody else's was made meanwhile.
    faults.swaps_lost.store(1, Ordering::SeqCst);
    let LayoutWrite::Done(third) = two.replace_layout(second, &layout(3, "b")).await.unwrap() else {
        panic!()
    };
    let lost = one.replace_layout(second, &layout(3, "a")).await.unwrap();
    assert_eq!(lost, LayoutWrite::Conflict(Some((Arc::new(layout(3, "b")), third))));
    assert_eq!(two.layout().await.unwrap().unwrap().1, third);
}

pub async fn a_bad_layout_leaves_the_last_good_one_in_force(pair: Pair) {
    let registry = registry(&pair.one);
    let key = Keys::new(CLUSTER).unwrap().layout();
    let version = |view: &Arc<RegistryView>| view.layout.as_ref().map(|(layout, _)| layout.version);
    created(&registry, &layout(5, "a")).await;
    see(&registry, "version 5", SOON, |view| version(view) == Some(5)).await;
    let id = NodeId(0xa);
    let older = encode_layout(&layout(4, "a")).unwrap();
    let twin = encode_layout(&layout(5, "other")).unwrap();
    for bad in ["{}".to_string(), "no JSON".into(), older, twin] {
        pair.two.put(&key, &bad, None).await.unwrap();
        // A change that comes later is seen, so the bad one was too.
        let registration = registry.register(id, &node("a")).unwrap();
        let (view, _) = see(&registry, "the node", SOON, |view| view.nodes.contains_key(&id)).await;
        assert_eq!(version(&view), Some(5));
        registration.deregister().await;
        see(&registry, "no node", SOON, |view| view.nodes.is_empty()).await;
    }
    assert!(registry.replace_layout(Revision(1), &layout(0, "a")).await.is_err());
    pair.two.put(&key, &encode_layout(&layout(6, "b")).unwrap(), None).await.unwrap();
    see(&registry, "version 6", SOON, |view| version(view) == Some(6)).await;
}

/// As after a restart of the registry, when the connection from before ends with the first call on it.
pub async fn a_lost_revocation_is_sent_again(pair: Pair) {
    let faults = Arc::new(Faults::default());
    let faulty: Arc<dyn RegistryStore> = Arc::new(Faulty { inner: pair.one.clone(), faults: faults.clone() });
    let patient = RegistryTiming { lease_ttl: Duration::from_secs(60), ..timing() };
    let one = Registry::start(faulty, CLUSTER, patient).unwrap();
    let two = registry(&pair.two);
    let id = NodeId(0xa);
    let registration = one.register(id, &node("a")).unwrap();
    see(&two, "the node", SOON, |view| view.nodes.contains_key(&id)).await;
    faults.revocations_lost.store(1, Ordering::SeqCst);
    registration.deregister().await;
    see(&two, "no node", SOON, |view| view.nodes.is_empty()).await;
}

pub async fn what_watches_miss_is_found(pair: Pair) {
    let faults = Arc::new(Faults::default());
    let faulty: Arc<dyn RegistryStore> = Arc::new(Faulty { inner: pair.one.clone(), faults: faults.clone() });
    let patient = RegistryTiming { resync: Duration::from_secs(2), ..timing() };
    let one = Registry::start(faulty, CLUSTER, patient).unwrap();
    let two = registry(&pair.two);
    let id = NodeId(0xa);
    // Deletions that a watch never tells are found by listing again.
    let registration = two.register(id, &node("a")).unwrap();
    see(&one, "the node", SOON, |view| view.nodes.contains_key(&id)).await;
    faults.deletions_lost.store(true, Ordering::SeqCst);
    registration.deregister().await;
    see(&one, "the lost deletion", SOON, |view| view.nodes.is_empty()).await;
    // Watches that break are taken up again, and that is no outage.
    let opened = faults.watches.load(Ordering::SeqCst);
    faults.watches_ended.store(3, Ordering::SeqCst);
    let mut views = one.view();
    let watching = tokio::spawn(async move {
        while views.changed().await.is_ok() {
            assert!(views.borrow().connected, "a broken watch was taken for an outage");
        }
    });
    let registration = two.register(id, &node("b")).unwrap();
    see(&one, "the node", SOON, |view| view.nodes.contains_key(&id)).await;
    let deadline = Instant::now() + allowed(SOON);
    while faults.watches.load(Ordering::SeqCst) < opened + 3 {
        assert!(Instant::now() < deadline, "the watch was not opened again");
        sleep(Duration::from_millis(20)).await;
    }
    registration.deregister().await;
    drop(one);
    watching.await.unwrap();
}

/// As when the member that was listed hangs before it is asked for the watch.
pub async fn a_watch_that_is_not_opened_is_no_outage(pair: Pair) {
    let faults = Arc::new(Faults::default());
    faults.watches_lost.store(1, Ordering::SeqCst);
    let one = registry(&(Arc::new(Faulty { inner: pair.one.clone(), faults: faults.clone() }) as _));
    see(&one, "the listing", SOON, |view| view.connected).await;
    let opened = async {
        let mut views = one.view();
        while faults.watches.load(Ordering::SeqCst) == 0 {
            let _ = timeout(Duration::from_millis(5), views.changed()).await;
            assert!(views.borrow().connected, "one lost answer was taken for an outage");
        }
    };
    timeout(allowed(SOON), opened).await.expect("the watch is opened");
}

pub async fn a_hung_registry_is_noticed_and_nobody_removed(pair: Pair) {
    let faults = Arc::new(Faults::default());
    let faulty: Arc<dyn RegistryStore> = Arc::new(Faulty { inner: pair.one.clone(), faults: faults.clone() });
    let (one, two) = (registry(&faulty), registry(&pair.two));
    let (a, b) = (NodeId(0xa), NodeId(0xb));
    let first = one.register(a, &node("a")).unwrap();
    let second = two.register(b, &node("b")).unwrap();
    created(&two, &layout(1, "a")).await;
    see(&one, "all", SOON, |view| view.nodes.len() == 2 && view.layout.is_some()).await;
    let before = one.view().borrow().clone();
    faults.hung.store(true, Ordering::SeqCst);
    let (view, _) = see(&one, "the outage", Duration::from_secs(15), |view| !view.connected).await;
    assert_eq!((&view.nodes, &view.layout), (&before.nodes, &before.layout));
    // Meanwhile the lease of the one that hangs runs out, and the other one leaves for good.
    see(&two, "a expired", Duration::from_secs(10), |view| !view.nodes.contains_key(&a)).await;
    second.deregister().await;
    assert_eq!(one.view().borrow().nodes.len(), 2);
    faults.hung.store(false, Ordering::SeqCst);
    see(&one, "the end of the outage", SOON, |view| view.connected).await;
    assert!(one.view().borrow().nodes.contains_key(&a), "a node was dropped at once after an outage");
    see(&two, "a registered again", SOON, |view| view.nodes.contains_key(&a)).await;
    see(&one, "b gone after the grace", SOON, |view| !view.nodes.contains_key(&b)).await;
    assert!(one.view().borrow().nodes.contains_key(&a));
    first.deregister().await;
}

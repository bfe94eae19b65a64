//! Under partitions, crashes and rebalancing, a watch shows only committed states, no key goes backwards, and the view
//! equals the store once writes stop: also while a minority is still down.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Condition, Entry, LayoutChange, ListOptions, PutOptions, WatchOptions};
use parking_lot::Mutex;
use sim::client::BUCKET;
use sim::disk::Latency;
use sim::trace::Trace;
use sim::{Job, Mode, Random, World, WorldOptions, isolate, scenario};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);
/// A dead stream is noticed after 25 s, and the last hint may come from anti-entropy.
const CONVERGES_WITHIN: Duration = Duration::from_secs(100);

#[derive(Clone)]
struct View {
    options: WatchOptions,
    entries: Arc<Mutex<Option<Vec<Entry>>>>,
}

#[test]
fn under_faults_and_rebalancing() {
    isolate::sweep(concat!(module_path!(), "::under_faults_and_rebalancing"), 0..6, 1, faults);
}

fn faults(seed: u64, trace: Trace) {
    let mut random = Random::new(seed, "watch");

    let options =
        WorldOptions { nodes: 4 + random.index(2), disk_latency: Some(Latency::ORDINARY), ..streaming() };
    let mut world = World::new(seed, &options, trace);
    world.wait_whole();
    let mut views = vec![
        watch(&mut world, "c1", "", "", Duration::ZERO),
        watch(&mut world, "c2", "d", "/", random.log_ms(1, 2000)),
    ];
    for round in 0..3 {
        let writers = [0, 1].map(|writer| write(&mut world, random.fork(&format!("{round} {writer}"))));
        world.run_for(random.log_ms(10, 1500));
        views.push(watch(&mut world, "c1", &format!("d{round}/"), "", Duration::ZERO));
        let has_quorum = strike(&mut world, &mut random, round);
        world.run_for(random.log_ms(100, 8000));
        if !has_quorum || random.one_in(2) {
            world.heal_all();
        }
        writers.into_iter().for_each(|writer| world.wait(writer));
        converge(&mut world, &views, CONVERGES_WITHIN);
        world.heal_all();
        world.run_for(2 * SECOND);
    }
    world.finish();
}

/// Returns whether a majority of every partition can still serve.
fn strike(world: &mut World, random: &mut Random, round: usize) -> bool {
    let nodes = world.nodes();
    let victim = random.pick(&nodes);
    if round == 1 {
        let drain = vec![random.pick(&Vec::from_iter(world.layout().unwrap().nodes.keys().copied()))];

        world.call("c0", async |client| {
            client.raw().change_layout(&LayoutChange { drain, ..LayoutChange::default() }).await.unwrap()
        });
    }
    match random.index(7) {
        0 => world.kill(&victim),
        1 => world.power_loss(&victim),
        2 => world.freeze(&victim),
        3 => world.isolate(&victim, &["c1", "c2"]),
        4 => world.ask_to_stop(&victim),
        5 => {
            world.isolate("c1", &[]);
            return false;
        }
        _ => {
            nodes.iter().filter(|node| **node != victim).for_each(|node| world.kill(node));
            return false;
        }
    }
    true
}

scenario!(a_write_whose_hints_are_all_lost_is_found_by_a_new_listing, streaming(), |world| {
    world.wait_whole();
    world.isolate("c1", &["n0"]);
    let views = [watch(world, "c1", "", "", Duration::ZERO)];
    converge(world, &views, 5 * SECOND);
    world.isolate("n0", &["c1"]);
    world.call("c0", async |client| client.put("key", Condition::Always, 0).await.unwrap());
    for node in ["n1", "n2"] {
        world.kill(node);
        world.restart(node);
    }
    world.rejoin("n0");
    // Without a read, which would repair the replica and so make a hint.
    world.run_for(3 * SECOND);
    assert_eq!(views[0].entries.lock().as_ref().unwrap().len(), 1);
});

scenario!(a_watcher_that_does_not_read_is_resynchronized, streaming(), |world| {
    world.wait_whole();
    world.call("c0", async |client| {
        let mut watcher = client.raw().watch("other", WatchOptions::default()).unwrap();
        assert_eq!(watcher.next().await.unwrap(), []);
        // Several times what its backlog holds.
        for number in 0..500 {
            client.raw().put("other", &format!("{number:01000}"), "", PutOptions::default()).await.unwrap();
        }
        while watcher.entries().len() < 500 {
            tokio::time::timeout(5 * SECOND, watcher.next()).await.unwrap().unwrap();
        }
    });
});

/// The direct mode delivers a response only once it has ended.
fn streaming() -> WorldOptions {
    WorldOptions { mode: Mode::Wire, clients: 3, ..WorldOptions::default() }
}

/// Watches for ever, with a pause after each batch.
fn watch(world: &mut World, client: &str, prefix: &str, delimiter: &str, pause: Duration) -> View {
    let view = View {
        options: WatchOptions { prefix: prefix.into(), delimiter: delimiter.into() },
        entries: Arc::default(),
    };
    let (View { options, entries }, began) = (view.clone(), world.history().moment());
    world.spawn::<(), _>(client, async move |client| {
        let (mut watcher, mut newest) = (client.raw().watch(BUCKET, options).unwrap(), BTreeMap::new());
        loop {
            match client.watched(&mut watcher, began, &mut newest).await {
                Ok(()) => *entries.lock() = Some(watcher.entries().values().cloned().collect()),
                Err(error) => assert!(error.code().retryable() && entries.lock().is_none(), "{error}"),
            }
            sleep(pause).await;
        }
    });
    view
}

fn write(world: &mut World, mut random: Random) -> Job<()> {
    world.spawn("c0", async move |client| {
        let until = Instant::now() + random.log_ms(500, 5000);
        while Instant::now() < until {
            let key = format!("d{}{}", random.index(6), random.pick(&["", "/a", "/b"]));
            if random.percent(40) {
                drop(client.delete(&key, Condition::Always).await);
            } else {
                drop(client.put(&key, Condition::Always, 0).await);
            }
            sleep(random.log_ms(1, 200)).await;
        }
    })
}

fn converge(world: &mut World, views: &[View], within: Duration) {
    let limit = world.now() + within;
    for view in views {
        loop {
            let WatchOptions { prefix, delimiter } = view.options.clone();
            let options = ListOptions { prefix, delimiter, ..ListOptions::default() };
            let listed = world.call("c0", async |client| {
                client.raw().list(BUCKET, options).unwrap().entries().try_collect::<Vec<_>>().await.ok()
            });
            let shown = view.entries.lock().clone();
            if listed.is_some() && shown == listed {
                break;
            }
            assert!(world.now() < limit, "{:?} shows {shown:?}, and the store has {listed:?}", view.options);
            world.run_for(SECOND);
        }
    }
}

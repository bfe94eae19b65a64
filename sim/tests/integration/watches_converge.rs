//! A watch lists again when its hints are lost. Other faults are in the random plans.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use holdfast::{Condition, Entry, ListOptions, PutOptions, WatchOptions};
use parking_lot::Mutex;
use sim::client::BUCKET;
use sim::{Mode, World, WorldOptions, scenario};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

#[derive(Clone)]
struct View {
    options: WatchOptions,
    entries: Arc<Mutex<Option<Vec<Entry>>>>,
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

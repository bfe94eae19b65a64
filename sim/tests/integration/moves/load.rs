//! Clients that work while partitions move: all of them on the same few keys, and each on new keys of its own. None of
//! their operations may fail.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use holdfast::{Code, Condition, Version};
use parking_lot::Mutex;
use sim::{Job, Random, SimClient, World};
use tokio::time::sleep;

/// Few, so that writers meet.
pub(super) const SHARED_KEYS: [&str; 4] = ["shared-0", "shared-1", "shared-2", "shared-3"];
/// Workers begin at multiples of this, so that several are at one key at the same moment.
const BEAT: Duration = Duration::from_millis(100);
/// Of so many beats a worker uses one: while something happens, and while minutes are waited for.
const BUSY_ONE_IN: u64 = 2;
const CALM_ONE_IN: u64 = 100;

pub(super) struct Load {
    state: Arc<Mutex<State>>,
    workers: Vec<Job<()>>,
}

#[derive(Default)]
struct State {
    is_calm: bool,
    is_over: bool,
    /// The keys that were written once, as that was acknowledged.
    written: BTreeMap<String, Version>,
}

impl Load {
    pub(super) fn begin(world: &mut World, workers_per_client: usize) -> Self {
        let state = Arc::new(Mutex::new(State::default()));
        let mut workers = Vec::new();
        for client in world.clients() {
            for number in 0..workers_per_client {
                let (name, state) = (format!("{client}-{number}"), state.clone());
                workers.push(world.spawn(&client, move |client| work(client, name, state)));
            }
        }
        Self { state, workers }
    }

    pub(super) fn set_calm(&self, is_calm: bool) {
        self.state.lock().is_calm = is_calm;
    }

    /// Answers the keys that were written once.
    pub(super) fn end(self, world: &mut World) -> BTreeMap<String, Version> {
        self.state.lock().is_over = true;
        self.workers.into_iter().for_each(|worker| world.wait(worker));
        std::mem::take(&mut self.state.lock().written)
    }
}

async fn work(client: SimClient, name: String, state: Arc<Mutex<State>>) {
    let mut random = client.random(&name);
    for number in 0_u64.. {
        let into_beat = u64::try_from(sim::hooks::now().as_millis() % BEAT.as_millis()).unwrap();
        sleep(BEAT - Duration::from_millis(into_beat)).await;
        if state.lock().is_over {
            return;
        }
        if !random.one_in(if state.lock().is_calm { CALM_ONE_IN } else { BUSY_ONE_IN }) {
            continue;
        }
        if random.one_in(8) {
            let key = format!("new-{name}-{number}");
            let version = client.put(&key, Condition::IfAbsent, 200).await.expect("no put fails");
            state.lock().written.insert(key, version);
        } else {
            contend(&client, &mut random).await;
        }
    }
}

async fn contend(client: &SimClient, random: &mut Random) {
    let key = random.pick(&SHARED_KEYS);
    match random.below(8) {
        0..3 => drop(client.put(key, Condition::Always, 200).await.expect("no put fails")),
        3..5 => drop(client.get(key).await.expect("no get fails")),
        5 => drop(client.delete_plainly(key, Condition::Always).await.expect("no delete fails")),
        _ => {
            let seen = client.head(key).await.expect("no head fails");
            let put = client.put(key, seen.map_or(Condition::IfAbsent, Condition::IfVersion), 200).await;
            if let Err(error) = put {
                assert!(matches!(error.code(), Code::ConditionFailed(_)), "a conditional put fails: {error}");
            }
        }
    }
}

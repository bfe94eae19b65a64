//! How long planning takes: for 1,000 nodes, where the limit is one second, and for the few of a simulated cluster.

#![allow(clippy::disallowed_methods, reason = "a measurement needs a clock; core itself has none")]

use std::collections::BTreeMap;
use std::hint::black_box;
use std::time::{Duration, Instant};

use holdfast_core::ids::NodeId;
use holdfast_core::placement::{Leaving, Member, WAVE_DEFAULT, first_layout, next_layout};

/// What the planner promises for 1,000 nodes.
const LIMIT_MS: u32 = 1_000;

/// Each plan is repeated for so long: many ticks of the scheduler, which counts the processor's time.
const REPEAT_FOR: Duration = Duration::from_millis(200);

/// Nodes whose capacities differ by up to four times.
fn nodes(count: u64, zones: u64) -> BTreeMap<NodeId, Member> {
    let member = |at: u64| Member {
        zone: (at % zones).to_string(),
        capacity: 500 + at * 7_919 % 1_500,
        leaving: None,
    };
    (0..count).map(|at| (NodeId(at.into()), member(at))).collect()
}

/// How long this thread has run, where Linux tells: on a busy machine that is less than has passed.
fn processor_time() -> Option<Duration> {
    let counters = std::fs::read_to_string("/proc/thread-self/schedstat").ok()?;
    counters.split(' ').next()?.parse().ok().map(Duration::from_nanos)
}

fn measure<T>(name: &str, plan: impl Fn() -> T) {
    let (began, used_before) = (Instant::now(), processor_time());
    let used = || Some(processor_time()? - used_before?).filter(|used| !used.is_zero());
    let mut rounds = 0;
    while rounds == 0 || used().unwrap_or_else(|| began.elapsed()) < REPEAT_FOR {
        black_box(plan());
        rounds += 1;
    }
    let ms_each = |all: Duration| all.as_secs_f64() * 1e3 / f64::from(rounds);
    let (processor, passed) = (used().map_or(f64::NAN, ms_each), ms_each(began.elapsed()));
    println!("  {name:<22}{processor:>8.2} ms of processor,{passed:>8.2} ms passed (limit {LIMIT_MS} ms)");
}

fn main() {
    for (count, zones) in [(1_000, 1), (1_000, 10), (1_000, 1_000), (4, 1), (6, 3), (10, 5)] {
        println!("{count} nodes in {zones} zones, 3 replicas");
        let all = nodes(count, zones);
        let first = || first_layout(&all, 3).expect("there are enough nodes");
        measure("first layout", first);
        let layout = first();
        let with_one = |change: fn(&mut Member)| {
            let mut nodes = all.clone();
            nodes.values_mut().take(1).for_each(change);
            nodes
        };
        for (name, nodes, replication) in [
            ("no change", all.clone(), 3),
            ("one joins", nodes(count + 1, zones), 3),
            ("one leaves", nodes(count - 1, zones), 3),
            ("a quarter leaves", nodes(count - count / 4, zones), 3),
            ("one changes its zone", with_one(|member| member.zone = 1.to_string()), 3),
            ("one grows", with_one(|member| member.capacity *= 2), 3),
            ("2 replicas", all.clone(), 2),
            ("4 replicas", all.clone(), 4),
        ] {
            measure(name, || next_layout(&layout, &nodes, replication, |_| true).expect("there are enough"));
        }
        let moving = next_layout(&layout, &nodes(count + count.div_ceil(10), zones), 3, |_| true)
            .expect("there are enough");
        let moving = moving.in_waves(&layout, WAVE_DEFAULT, |_| true, |_| false);
        let mut fewer = moving.nodes.clone();
        fewer.values_mut().take(1).for_each(|member| member.leaving = Some(Leaving::Drained));
        measure("a drain in a move", || next_layout(&moving, &fewer, 3, |_| true).expect("there are enough"));
    }
}

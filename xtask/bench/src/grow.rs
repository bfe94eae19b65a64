//! Three nodes become four, six and three again while clients put and get: what that costs the clients, how much is
//! copied, how even the nodes end, and how long the plan said that it would take.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

use clap::Args;
use hdrhistogram::Histogram;
use holdfast::{Client, ClusterStatus, GetOptions, LayoutChange, NodeReport, PutOptions};
use holdfast_tests::cluster::{Cluster, RegistryKind};
use tokio::task::{JoinSet, block_in_place};
use tokio::time::sleep;

use crate::Failure;
use crate::bars::Bar;
use crate::many_keys::{BUCKET, body, fill, key};

const COPIES: u32 = 3;
/// New nodes wait until they are told: the plan is to be seen first.
const FLAGS: [&str; 4] = ["--join-delay-s", "86400", "--worker-threads", "1"];
/// Each client writes so many keys of its own over and over, with bodies of so many bytes.
const CLIENT_KEYS: u32 = 8;
const CLIENT_BYTES: usize = 1024;
/// Before each step, to compare with. Of a shorter time the percentile differs by half from run to run on a shared machine.
const CALM: Duration = Duration::from_secs(30);
/// Before that: what the step before has left to be checkpointed and given up is no part of it.
const REST: Duration = Duration::from_secs(6);
const ASK_EVERY: Duration = Duration::from_millis(250);
/// Reports are kept for a moment.
const REPORTS_FRESH_AFTER: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(900);
const P99_GROWTH_MAX: f64 = 1.5;
const MOVEMENT_MAX: f64 = 1.1;
const IMBALANCE_MAX: f64 = 0.05;

/// What `holdfast-bench grow` takes.
#[derive(Args)]
pub(crate) struct GrowArguments {
    /// The node's binary, built in release
    #[arg(long)]
    node_binary: PathBuf,
    /// Folder for the servers' data, on the disk to be measured
    #[arg(long)]
    data: PathBuf,
    /// Objects stored before rebalancing
    #[arg(long, default_value_t = 30_000, value_parser = clap::value_parser!(u32).range(1..))]
    keys: u32,
    /// Size of each object
    #[arg(long, default_value_t = 4096, value_parser = clap::value_parser!(u32).range(1..=1 << 20))]
    bytes: u32,
    /// Concurrent loops of puts and gets
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u32).range(0..=1024))]
    clients: u32,
}

/// Measures, and says which bars are met. An operation that fails, or reads something wrong, ends it.
pub(crate) fn run(arguments: &GrowArguments) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    runtime.block_on(measure(arguments))
}

async fn measure(arguments: &GrowArguments) -> Result<(), Failure> {
    let GrowArguments { node_binary, data, keys, bytes, clients } = arguments;
    let mut cluster = Cluster::start_in(node_binary, data, COPIES, RegistryKind::ThreeEtcds, &FLAGS)?;
    let client = Client::connect(cluster.urls())?;
    fill(&client, 0..*keys, *bytes as usize).await?;
    let load = Arc::new(Load {
        client: client.clone(),
        still: (*keys, *bytes as usize),
        took: Mutex::new(Histogram::new(3)?),
        stop: AtomicBool::new(false),
    });
    let mut loops = JoinSet::new();
    for number in 0..*clients {
        loops.spawn(load.clone().work(number));
    }
    let written =
        f64::from(*keys) * f64::from(*bytes) + f64::from(clients * CLIENT_KEYS) * CLIENT_BYTES as f64;
    for (from, to) in [(3, 4), (4, 6), (6, 3)] {
        let step = step(&mut cluster, &load, (from, to), written);
        tokio::select! {
            bars = step => bars?.iter().for_each(Bar::print),
            Some(ended) = loops.join_next() => return ended?,
        }
    }
    load.stop.store(true, Ordering::Relaxed);
    while let Some(ended) = loops.join_next().await {
        ended??;
    }
    for mut drained in cluster.nodes.drain(COPIES as usize..) {
        drained.kill()?;
    }
    for number in 0..*keys {
        load.read(&key(number), number, *bytes as usize).await?;
    }
    println!("met  no operation has failed, and every object is read back from the last three nodes");
    Ok(())
}

/// `written`: the bytes of all bodies, once.
async fn step(
    cluster: &mut Cluster,
    load: &Load,
    (from, to): (u32, u32),
    written: f64,
) -> Result<Vec<Bar>, Failure> {
    let client = &load.client;
    block_in_place(|| (from..to).try_for_each(|_| cluster.add()).and_then(|()| cluster.wait_ready()))?;
    let before = settled(client, from, true).await?;
    sleep(REST).await;
    load.take();
    sleep(CALM).await;
    let calm = load.take();

    let leaving: Vec<_> = cluster.urls().into_iter().skip(to as usize).collect();
    let drain =
        before.nodes.iter().filter(|node| leaving.contains(&node.client_url)).map(|node| node.node_id);
    let began = Instant::now();
    let plan =
        client.change_layout(&LayoutChange { drain: drain.collect(), ..LayoutChange::default() }).await?;
    settled(client, to, false).await?;
    let (moving, took) = (load.take(), began.elapsed());
    settled(client, to, true).await?;
    println!(
        "{from} nodes become {to} in {took:.1?}; estimated {:.1?} to {:.1?}. Operations/s: {:.0} \
         before, {:.0} during rebalancing; max latency {:.0} and {:.0} ms",
        plan.time_idle,
        plan.time_busy,
        calm.len() as f64 / CALM.as_secs_f64(),
        moving.len() as f64 / took.as_secs_f64(),
        calm.max() as f64 / 1e3,
        moving.max() as f64 / 1e3,
    );

    sleep(REPORTS_FRESH_AFTER).await;
    let after = client.cluster_status().await?;
    let copied = |status| Ok::<u64, Failure>(reports(status)?.iter().map(|report| report.copied_bytes).sum());
    // Those that come take their share, those that go give theirs away: nothing else has to move.
    let least = written * f64::from(COPIES * from.abs_diff(to)) / f64::from(from.max(to));
    let movement = (copied(&after)? - copied(&before)?) as f64 / least;
    let holders = after.nodes.iter().filter(|node| node.replica_of > 0).filter_map(|node| node.report);
    let held: Vec<f64> = holders.map(|report| report.bytes as f64).collect();
    let share = held.iter().sum::<f64>() / f64::from(to);
    let imbalance = held.iter().map(|held| (held / share - 1.0).abs()).fold(0.0, f64::max);
    let mut bars = vec![
        Bar {
            asked: format!(
                "bytes copied: at most {MOVEMENT_MAX} times the least possible, {:.0} MB",
                least / 1e6
            ),
            measured: format!("{movement:.3} times"),
            met: movement <= MOVEMENT_MAX,
        },
        Bar {
            asked: format!("bytes that a node holds: within {:.0} % of its share", 100.0 * IMBALANCE_MAX),
            measured: format!("{:.1} %", 100.0 * imbalance),
            met: imbalance <= IMBALANCE_MAX,
        },
    ];
    if !calm.is_empty() {
        let [calm, moving] = [calm, moving].map(|took| took.value_at_quantile(0.99) as f64 / 1e3);
        bars.push(Bar {
            asked: format!("p99: at most {P99_GROWTH_MAX} times the baseline, {calm:.1} ms"),
            measured: format!("{moving:.1} ms, {:.2} times", moving / calm),
            met: moving <= P99_GROWTH_MAX * calm,
        });
    }
    Ok(bars)
}

fn reports(status: &ClusterStatus) -> Result<Vec<NodeReport>, Failure> {
    let reports = status.nodes.iter().map(|node| node.report);
    Ok(reports.collect::<Option<_>>().ok_or("a node reports no status")?)
}

/// Waits until nothing moves any more, and so many nodes hold everything. `is_compared`: until all have reported, and
/// the census says so.
async fn settled(client: &Client, nodes: u32, is_compared: bool) -> Result<ClusterStatus, Failure> {
    let began = Instant::now();
    while began.elapsed() < PATIENCE {
        let status = client.cluster_status().await?;
        let holders = status.nodes.iter().filter(|node| node.replica_of > 0).count();
        let counts = status.partitions;
        let is_whole = counts.whole == counts.total && reports(&status).is_ok();
        if holders == nodes as usize && counts.moving == 0 && (is_whole || !is_compared) {
            return Ok(status);
        }
        sleep(ASK_EVERY).await;
    }
    Err(format!("rebalancing to {nodes} nodes did not finish").into())
}

/// Closed loops: a put of an own key, a get of it, a get of an object that was there before.
struct Load {
    client: Client,
    /// How many of those there are, and how large.
    still: (u32, usize),
    /// Microseconds.
    took: Mutex<Histogram<u64>>,
    stop: AtomicBool,
}

impl Load {
    async fn work(self: Arc<Self>, client: u32) -> Result<(), Failure> {
        let (keys, bytes) = self.still;
        for turn in (0..u32::MAX).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            let own = format!("client/{client}/{}", turn % CLIENT_KEYS);
            let still = (turn ^ client << 20).wrapping_mul(0x85eb_ca6b) % keys;
            let began = Instant::now();
            self.client.put(BUCKET, &own, body(turn, CLIENT_BYTES), PutOptions::default()).await?;
            self.note(began)?;
            self.read(&own, turn, CLIENT_BYTES).await?;
            self.read(&key(still), still, bytes).await?;
        }
        Ok(())
    }

    /// It must have the body of this number.
    async fn read(&self, key: &str, number: u32, bytes: usize) -> Result<(), Failure> {
        let began = Instant::now();
        let found = self.client.get(BUCKET, key, GetOptions::default()).await?;
        self.note(began)?;
        if found.body == body(number, bytes) {
            Ok(())
        } else {
            Err(format!("{key} is not what was written").into())
        }
    }

    fn note(&self, began: Instant) -> Result<(), Failure> {
        let micros = u64::try_from(began.elapsed().as_micros())?;
        Ok(self.took.lock().expect("nobody panics with it").record(micros)?)
    }

    /// What operations took since this was asked last.
    fn take(&self) -> Histogram<u64> {
        let mut took = self.took.lock().expect("nobody panics with it");
        let taken = took.clone();
        took.reset();
        taken
    }
}

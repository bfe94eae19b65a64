//! Many small objects on one node: what they cost when there are a thousand times as many, how fast they are listed,
//! and how soon a killed node serves them again.

use std::fs::File;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{fs, process};

use bytes::Bytes;
use clap::Args;
use hdrhistogram::Histogram;
use holdfast::{Client, GetOptions, ListOptions, PutItem, PutOptions};
use holdfast_tests::http;
use holdfast_tests::node::{Node, NodeOptions, Registry};
use tokio::task::{JoinSet, spawn_blocking};
use tokio::time::{sleep, sleep_until};

use crate::bars::Bar;
use crate::large::median;
use crate::{Failure, usage};

pub(crate) const BUCKET: &str = "many";
const BODY_BYTES: usize = 1024;
/// What operations take when there are so few is what they are compared with.
const FEW: u32 = 10_000;
/// Operations that each figure is made of, and how many are under way.
const OPERATIONS: u32 = 40_000;
const IN_FLIGHT: u32 = 16;
/// How many objects one call brings, and how many calls are under way.
const BATCH: usize = 500;
const BATCH_BYTES: usize = 2 << 20;
const BATCHES: usize = 8;
const PAGE: u32 = 10_000;
/// Thousands are under way at a time, and the machine may be busy: what it takes to fill is no figure of its own.
const FILLED_WITHIN: Duration = Duration::from_secs(60);
/// What the disk reads at a time.
const BLOCK_BYTES: usize = 4096;
const P99_GROWTH_MAX: f64 = 1.5;
const RESTART_MAX: Duration = Duration::from_secs(5);
const LISTED_PER_S_MIN: f64 = 200_000.0;
/// A restart that takes longer has failed, and so has a node that is not at rest by then.
const PATIENCE: Duration = Duration::from_secs(120);

/// What `holdfast-bench many-keys` takes.
#[derive(Args)]
pub(crate) struct ManyKeysArguments {
    /// The node's binary, built in release
    #[arg(long)]
    node_binary: PathBuf,
    /// Folder for the servers' data, on the disk to be measured
    #[arg(long)]
    data: PathBuf,
    /// Total number of objects
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(i64::from(FEW) + 1..))]
    keys: u32,
    /// Rounds, each of which measures a node with few objects, and then the one with many
    #[arg(long, default_value_t = 5, value_parser = clap::value_parser!(u32).range(1..=100))]
    rounds: u32,
    /// Operations started per second on each node. Without it the load is closed-loop
    #[arg(long, value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    rate: Option<u32>,
    /// Keep the objects on disk for the next run with the same count
    #[arg(long)]
    keep: bool,
}

/// Measures everything and says which bars are met.
pub(crate) fn run(arguments: &ManyKeysArguments) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    runtime.block_on(measure(arguments))
}

/// A node on its own with the first `keys` objects, and what each round has measured there.
struct Filled {
    node: Node,
    client: Client,
    keys: u32,
    /// From the start of one operation to that of the next. `None`: as fast as they go.
    interval: Option<Duration>,
    /// 99 of 100 operations took at most so long, in ms.
    put_p99: Vec<f64>,
    /// While the node still checkpoints those puts, and when it has.
    busy_get_p99: Vec<f64>,
    get_p99: Vec<f64>,
}

/// The many's file of records. An operation among the few that also reads one block of it, anywhere, shows what the machine
/// allows a store that needs no more than that: the limit beside the bars.
#[derive(Clone)]
struct Records(Arc<File>);

impl Records {
    async fn read_a_block(self, number: u32) -> Result<(), Failure> {
        let read = move || {
            let blocks = self.0.metadata()?.len() / BLOCK_BYTES as u64;
            self.0.read_exact_at(&mut [0; BLOCK_BYTES], u64::from(number) % blocks * BLOCK_BYTES as u64)
        };
        Ok(spawn_blocking(read).await??)
    }
}

async fn measure(arguments: &ManyKeysArguments) -> Result<(), Failure> {
    let ManyKeysArguments { node_binary, data, keys, rounds, rate, keep } = arguments;
    let interval = rate.map(|rate| Duration::from_secs(1) / rate);
    let folders = [FEW, *keys].map(|keys| data.join(format!("keys-{keys}")));
    let measured = async {
        let few = Filled::start(node_binary, &folders[0], FEW, interval).await?;
        let many = Filled::start(node_binary, &folders[1], *keys, interval).await?;
        compare(few, many, *rounds).await
    };
    let measured = measured.await;
    let removed = folders.iter().filter(|_| !keep).try_for_each(fs::remove_dir_all);
    measured?.iter().for_each(Bar::print);
    Ok(removed?)
}

/// In turns: the machine's speed may be another one after the minutes that it takes to store the many.
async fn compare(mut few: Filled, mut many: Filled, rounds: u32) -> Result<[Bar; 5], Failure> {
    let records = Records(Arc::new(File::open(many.node.options().data.join("heads.redb"))?));
    let (mut put_limit, mut get_limit) = (Vec::new(), Vec::new());
    for round in 0..rounds {
        // Other objects in each round and each run: the system would have them in its cache.
        let first = process::id().wrapping_mul(100).wrapping_add(round).wrapping_mul(2 * OPERATIONS);
        few.round(first).await?;
        put_limit.push(few.times("puts and a block", first, put, Some(&records)).await?);
        few.rest().await?;
        get_limit
            .push(few.times("gets and a block", first.wrapping_add(OPERATIONS), get, Some(&records)).await?);
        many.round(first).await?;
    }
    let keys = many.keys;
    let began = Instant::now();
    let listed = list(&many.client).await?;
    if listed != keys as usize {
        return Err(format!("{listed} objects are listed, of {keys}").into());
    }
    let listed_per_s = f64::from(keys) / began.elapsed().as_secs_f64();
    let memory = usage::resident(many.node.id()).map_or(0, |(_, peak)| peak >> 20);
    println!("memory of the node: at most {memory} MiB");
    let restart = many.restart().await?;
    match many.reads_per_cold_get().await {
        Ok(reads) => println!("device reads per cold get: {reads:.2}"),
        Err(error) => println!("device reads per cold get are unknown: {error}"),
    }
    let growth = |what: &str, few: f64, many: f64, limit: f64| Bar {
        asked: format!(
            "p99 of a {what} among {keys} objects: at most {P99_GROWTH_MAX} times that among {FEW}, {few:.1} ms"
        ),
        measured: format!(
            "{many:.1} ms, {:.2} times (the few with a block of that file: {:.2})",
            many / few,
            limit / few
        ),
        met: many <= few * P99_GROWTH_MAX,
    };
    Ok([
        growth("put", median(&few.put_p99), median(&many.put_p99), median(&put_limit)),
        growth(
            "get just after puts",
            median(&few.busy_get_p99),
            median(&many.busy_get_p99),
            median(&get_limit),
        ),
        growth("get", median(&few.get_p99), median(&many.get_p99), median(&get_limit)),
        Bar {
            asked: format!("recovery after a kill: at most {} s", RESTART_MAX.as_secs()),
            measured: format!("{:.2} s", restart.as_secs_f64()),
            met: restart <= RESTART_MAX,
        },
        Bar {
            asked: format!("listing: at least {LISTED_PER_S_MIN:.0} objects/s"),
            measured: format!("{listed_per_s:.0}"),
            met: listed_per_s >= LISTED_PER_S_MIN,
        },
    ])
}

impl Filled {
    async fn start(
        binary: &Path,
        folder: &Path,
        keys: u32,
        interval: Option<Duration>,
    ) -> Result<Self, Failure> {
        let registry = Registry::Embedded(folder.join("registry"));
        let mut node = Node::start(NodeOptions::new(binary, folder, "n1", registry))?;
        node.wait_ready(PATIENCE)?;
        let (client, done) = (Client::connect([node.url()])?, folder.join("filled"));
        if done.exists() {
            println!("reusing {keys} objects from an earlier run");
        } else {
            let began = Instant::now();
            fill(&client, 0..keys, BODY_BYTES).await?;
            let puts_per_s = f64::from(keys) / began.elapsed().as_secs_f64();
            println!("{keys} objects stored: {puts_per_s:.0}/s in batches of {BATCH}");
            fs::write(done, [])?;
        }
        let [put_p99, busy_get_p99, get_p99] = Default::default();
        let filled = Self { node, client, keys, interval, put_p99, busy_get_p99, get_p99 };
        filled.rest().await?;
        Ok(filled)
    }

    /// Puts, gets while the node still checkpoints those, and gets at rest. By the numbers from `first` on.
    async fn round(&mut self, first: u32) -> Result<(), Failure> {
        self.put_p99.push(self.times("puts", first, put, None).await?);
        self.busy_get_p99.push(self.times("gets after puts", first, get, None).await?);
        self.rest().await?;
        self.get_p99.push(self.times("gets", first.wrapping_add(OPERATIONS), get, None).await?);
        Ok(())
    }

    /// Loops that each do one operation after the other, on objects all over the place. Answers the ms of 99 of 100, and
    /// tells operations a second too: a stall holds up too few operations to show in the former.
    async fn times<F>(
        &self,
        what: &str,
        from: u32,
        operation: fn(Client, u32, u32) -> F,
        also: Option<&Records>,
    ) -> Result<f64, Failure>
    where
        F: Future<Output = Result<(), Failure>> + Send + 'static,
    {
        let (mut loops, began, cpu) = (JoinSet::new(), Instant::now(), usage::cpu(&[self.node.id()]));
        for first in 0..IN_FLIGHT {
            let (client, keys, interval, also) =
                (self.client.clone(), self.keys, self.interval, also.cloned());
            loops.spawn(async move {
                let mut took = Histogram::<u64>::new(3)?;
                for number in (first..OPERATIONS).step_by(IN_FLIGHT as usize) {
                    let began = turn(interval.map(|interval| began + interval * number)).await;
                    let number = number.wrapping_add(from).wrapping_mul(0x85eb_ca6b);
                    if let Some(records) = also.clone() {
                        records.read_a_block(number).await?;
                    }
                    operation(client.clone(), number, keys).await?;
                    took.record(u64::try_from(began.elapsed().as_micros())?)?;
                }
                Ok::<_, Failure>(took)
            });
        }
        let mut all = Histogram::<u64>::new(3)?;
        while let Some(ended) = loops.join_next().await {
            all.add(ended??)?;
        }
        let [p50, p99, most] = [0.5, 0.99, 1.0].map(|part| all.value_at_quantile(part) as f64 / 1e3);
        println!(
            "{what:>16} among {:>8}: {:>6.0} ops/s, p50 {p50:>5.2} ms, p99 {p99:>5.2} ms, max \
             {most:>4.0} ms, {:>3} µs of the node's CPU each",
            self.keys,
            f64::from(OPERATIONS) / began.elapsed().as_secs_f64(),
            (usage::cpu(&[self.node.id()]).saturating_sub(cpu) / OPERATIONS).as_micros()
        );
        Ok(p99)
    }

    /// Until all is checkpointed: that must not slow down what is measured on the other node.
    async fn rest(&self) -> Result<(), Failure> {
        let (url, began) = (format!("{}/metrics", self.node.url()), Instant::now());
        while began.elapsed() < PATIENCE {
            let metrics = http::request("GET", &url, &[], &[], PATIENCE)?.text();
            if metrics.lines().any(|line| line == "holdfast_store_pending_log_bytes 0") {
                return Ok(());
            }
            sleep(Duration::from_millis(200)).await;
        }
        Err("a node did not finish checkpointing".into())
    }

    /// With the node's files dropped from the page cache, and then warmed by as many other gets as are measured.
    async fn reads_per_cold_get(&self) -> Result<f64, Failure> {
        self.rest().await?;
        let folder = &self.node.options().data;
        #[cfg(target_os = "linux")]
        for file in walkdir::WalkDir::new(folder) {
            rustix::fs::fadvise(File::open(file?.path())?, 0, None, rustix::fs::Advice::DontNeed)?;
        }
        self.times("warm-up gets", 0, get, None).await?;
        let before = usage::device(folder)?.reads;
        self.times("cold gets", OPERATIONS, get, None).await?;
        Ok((usage::device(folder)?.reads - before) as f64 / f64::from(OPERATIONS))
    }

    /// Kills the node. From its start until it has served an object.
    async fn restart(&mut self) -> Result<Duration, Failure> {
        // So that there is a log to be read again.
        fill(&self.client, 0..FEW, BODY_BYTES).await?;
        self.node.kill()?;
        let began = Instant::now();
        self.node.restart()?;
        self.node.wait_ready(PATIENCE)?;
        Client::connect([self.node.url()])?.get(BUCKET, &key(0), GetOptions::default()).await?;
        Ok(began.elapsed())
    }
}

async fn put(client: Client, number: u32, keys: u32) -> Result<(), Failure> {
    client.put(BUCKET, &key(number % keys), body(number, BODY_BYTES), PutOptions::default()).await?;
    Ok(())
}

/// Of another object than was put by that number.
async fn get(client: Client, number: u32, keys: u32) -> Result<(), Failure> {
    client.get(BUCKET, &key((number ^ 0x5555_5555) % keys), GetOptions::default()).await?;
    Ok(())
}

/// Waits until an operation is due. Answers from when it counts: one that is late has waited for the node, too.
async fn turn(due: Option<Instant>) -> Instant {
    match due {
        Some(due) if due <= Instant::now() => return due,
        Some(due) => sleep_until(due.into()).await,
        None => {}
    }
    Instant::now()
}

/// Neighbours by number are none by name, as with names that people or programs give.
pub(crate) fn key(number: u32) -> String {
    format!("{:08x}", scattered(number))
}

fn scattered(number: u32) -> u32 {
    number.wrapping_mul(0x9e37_79b1)
}

/// Stores an object of `bytes` for each number, and so in random key order.
pub(crate) async fn fill(client: &Client, numbers: Range<u32>, bytes: usize) -> Result<(), Failure> {
    let numbers: Vec<u32> = numbers.collect();
    let mut calls = JoinSet::new();
    for batch in numbers.chunks(BATCH.min(BATCH_BYTES / bytes)) {
        if calls.len() >= BATCHES {
            calls.join_next().await.ok_or("no request is in flight")???;
        }
        let item = |number: &u32| PutItem {
            bucket: BUCKET.to_owned(),
            key: key(*number),
            body: body(*number, bytes),
            options: PutOptions { timeout: Some(FILLED_WITHIN), ..PutOptions::default() },
        };
        let (client, items) = (client.clone(), batch.iter().map(item).collect());
        calls.spawn(async move {
            for put in client.put_many(items).await {
                put?;
            }
            Ok::<_, Failure>(())
        });
    }
    while let Some(ended) = calls.join_next().await {
        ended??;
    }
    Ok(())
}

/// Not compressible, and another for each object.
pub(crate) fn body(number: u32, bytes: usize) -> Bytes {
    let mut body = vec![0; bytes];
    blake3::Hasher::new().update(&number.to_le_bytes()).finalize_xof().fill(&mut body);
    body.into()
}

async fn list(client: &Client) -> Result<usize, Failure> {
    let mut lister = client.list(BUCKET, ListOptions { page_size: PAGE, ..ListOptions::default() })?;
    let mut listed = 0;
    while let Some(page) = lister.next_page().await? {
        listed += page.objects.len();
    }
    Ok(listed)
}

//! Many small objects on one node: what they cost when there are a thousand times as many, how fast they are listed,
//! and how soon a killed node serves them again.

use std::ops::Range;
use std::path::PathBuf;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use hdrhistogram::Histogram;
use holdfast::{Client, GetOptions, ListOptions, PutItem, PutOptions};
use holdfast_tests::cluster::{Cluster, RegistryKind};
use tokio::task::JoinSet;

use crate::bars::Bar;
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
const P99_GROWTH_MAX: f64 = 1.5;
const RESTART_MAX: Duration = Duration::from_secs(5);
const LISTED_PER_S_MIN: f64 = 200_000.0;
/// A restart that takes longer has failed.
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
    /// Objects in the end
    #[arg(long, default_value_t = 1_000_000, value_parser = clap::value_parser!(u32).range(i64::from(FEW) + 1..))]
    keys: u32,
}

/// Measures everything and says which bars are met.
pub(crate) fn run(arguments: &ManyKeysArguments) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    runtime.block_on(measure(arguments))
}

/// 99 of 100 operations take at most so long, in ms.
struct P99 {
    put: f64,
    get: f64,
}

async fn measure(arguments: &ManyKeysArguments) -> Result<(), Failure> {
    let ManyKeysArguments { node_binary, data, keys } = arguments;
    let mut cluster = Cluster::start_in(node_binary, data, 1, RegistryKind::Embedded, &[])?;
    let client = Client::connect(cluster.urls())?;
    fill(&client, 0..FEW, BODY_BYTES).await?;
    let few = p99(&client, FEW).await?;
    let began = Instant::now();
    fill(&client, FEW..*keys, BODY_BYTES).await?;
    let puts_per_s = f64::from(keys - FEW) / began.elapsed().as_secs_f64();
    println!("filled: {puts_per_s:.0} objects/s, {BATCH} with one call");
    let many = p99(&client, *keys).await?;
    let began = Instant::now();
    let listed = list(&client).await?;
    if listed != *keys as usize {
        return Err(format!("{listed} objects are listed, of {keys}").into());
    }
    let listed_per_s = f64::from(*keys) / began.elapsed().as_secs_f64();
    let memory = usage::resident(cluster.nodes[0].id()).map_or(0, |(_, peak)| peak >> 20);
    println!("memory of the node: at most {memory} MiB");
    // So that there is a log to be read again.
    fill(&client, 0..FEW, BODY_BYTES).await?;
    cluster.nodes[0].kill()?;
    let began = Instant::now();
    cluster.nodes[0].restart()?;
    cluster.nodes[0].wait_ready(PATIENCE)?;
    Client::connect(cluster.urls())?.get(BUCKET, &key(0), GetOptions::default()).await?;
    let restart = began.elapsed();
    let growth = |what: &str, few: f64, many: f64| Bar {
        asked: format!(
            "p99 of a {what} among {keys} objects: at most {P99_GROWTH_MAX} times that among {FEW}, {few:.1} ms"
        ),
        measured: format!("{many:.1} ms, {:.1} times", many / few),
        met: many <= few * P99_GROWTH_MAX,
    };
    let bars = [
        growth("put", few.put, many.put),
        growth("get", few.get, many.get),
        Bar {
            asked: format!("killed, until it serves again: at most {} s", RESTART_MAX.as_secs()),
            measured: format!("{:.2} s", restart.as_secs_f64()),
            met: restart <= RESTART_MAX,
        },
        Bar {
            asked: format!("listing: at least {LISTED_PER_S_MIN:.0} objects/s"),
            measured: format!("{listed_per_s:.0}"),
            met: listed_per_s >= LISTED_PER_S_MIN,
        },
    ];
    bars.iter().for_each(Bar::print);
    Ok(())
}

/// Neighbours by number are none by name, as with names that people or programs give.
pub(crate) fn key(number: u32) -> String {
    format!("{:08x}", scattered(number))
}

fn scattered(number: u32) -> u32 {
    number.wrapping_mul(0x9e37_79b1)
}

/// Stores an object of `bytes` for each number, in the order of their keys: in any other, ten millions take hours.
pub(crate) async fn fill(client: &Client, numbers: Range<u32>, bytes: usize) -> Result<(), Failure> {
    let mut numbers: Vec<u32> = numbers.collect();
    numbers.sort_unstable_by_key(|number| scattered(*number));
    let mut calls = JoinSet::new();
    for batch in numbers.chunks(BATCH.min(BATCH_BYTES / bytes)) {
        if calls.len() >= BATCHES {
            calls.join_next().await.ok_or("nothing is under way")???;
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

/// Of operations on the first `keys` objects.
async fn p99(client: &Client, keys: u32) -> Result<P99, Failure> {
    let putting = client.clone();
    let put = times(move |number| {
        let client = putting.clone();
        async move {
            client.put(BUCKET, &key(number % keys), body(number, BODY_BYTES), PutOptions::default()).await?;
            Ok(())
        }
    });
    let (put, puts_per_s) = put.await?;
    let getting = client.clone();
    let get = times(move |number| {
        let client = getting.clone();
        async move {
            // Others than were put a moment ago.
            client.get(BUCKET, &key((number ^ 0x5555_5555) % keys), GetOptions::default()).await?;
            Ok(())
        }
    });
    let (get, gets_per_s) = get.await?;
    println!(
        "{keys} objects: 99 of 100 puts within {put:.1} ms, gets within {get:.1} ms; {puts_per_s:.0} and {gets_per_s:.0} a \
         second"
    );
    Ok(P99 { put, get })
}

/// Loops that each do one operation after the other, on objects all over the place. The ms of 99 of 100, and operations
/// a second: a stall holds up too few operations to show in the former.
async fn times<F>(operation: impl Fn(u32) -> F + Clone + Send + 'static) -> Result<(f64, f64), Failure>
where
    F: Future<Output = Result<(), Failure>> + Send,
{
    let (mut loops, began) = (JoinSet::new(), Instant::now());
    for first in 0..IN_FLIGHT {
        let operation = operation.clone();
        loops.spawn(async move {
            let mut took = Histogram::<u64>::new(3)?;
            for number in (first..OPERATIONS).step_by(IN_FLIGHT as usize) {
                let began = Instant::now();
                operation(number.wrapping_mul(0x85eb_ca6b)).await?;
                took.record(u64::try_from(began.elapsed().as_micros())?)?;
            }
            Ok::<_, Failure>(took)
        });
    }
    let mut all = Histogram::<u64>::new(3)?;
    while let Some(ended) = loops.join_next().await {
        all.add(ended??)?;
    }
    Ok((all.value_at_quantile(0.99) as f64 / 1e3, f64::from(OPERATIONS) / began.elapsed().as_secs_f64()))
}

async fn list(client: &Client) -> Result<usize, Failure> {
    let mut lister = client.list(BUCKET, ListOptions { page_size: PAGE, ..ListOptions::default() })?;
    let mut listed = 0;
    while let Some(page) = lister.next_page().await? {
        listed += page.objects.len();
    }
    Ok(listed)
}

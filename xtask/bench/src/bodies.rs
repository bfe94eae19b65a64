//! Throughput, write amplification and disk use by object size, and how much space deletes and overwrites give back.

use std::fs;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast::{Client, DeleteOptions, GetOptions, PutOptions};
use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http;
use holdfast_tests::node::Node;
use tokio::time::sleep;

use crate::large::median;
use crate::many_keys::{BUCKET, body, key};
use crate::{Failure, usage};

const MIB: f64 = (1 << 20) as f64;
/// Object size, objects per round, and requests in flight.
const CELLS: [(usize, u32, usize); 4] =
    [(1 << 10, 40_000, 64), (64 << 10, 6_000, 32), (600 << 10, 700, 16), (4 << 20, 100, 4)];
const SPACE_IN_FLIGHT: usize = 16;
const AT_REST_WITHIN: Duration = Duration::from_secs(300);

/// What `holdfast-bench bodies` takes.
#[derive(Args)]
pub(crate) struct BodiesArguments {
    /// The node's binary, built in release. Repeat it to compare versions in alternating rounds
    #[arg(long, required = true)]
    node_binary: Vec<PathBuf>,
    /// Folder for the servers' data, on the disk to be measured
    #[arg(long)]
    data: PathBuf,
    /// Rounds per object size, each on a new cluster of three nodes
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(0..=100))]
    rounds: u32,
    /// Megabytes stored on one node for the space figures; 0 skips them
    #[arg(long, default_value_t = 2_000, value_parser = clap::value_parser!(u32).range(0..=1_000_000))]
    space_mb: u32,
    /// The largest object for the space figures. Sizes are log-uniform from 20,000 bytes
    #[arg(long, default_value_t = 1 << 20, value_parser = clap::value_parser!(u32).range(20_000..=1 << 20))]
    largest: u32,
}

pub(crate) fn run(arguments: &BodiesArguments) -> Result<(), Failure> {
    fs::create_dir_all(&arguments.data)?;
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(async {
        if arguments.rounds > 0 {
            by_size(arguments).await?;
        }
        if arguments.space_mb > 0 {
            space(arguments).await?;
        }
        Ok(())
    })
}

async fn by_size(BodiesArguments { node_binary, data, rounds, .. }: &BodiesArguments) -> Result<(), Failure> {
    println!(
        "| KiB | binary | puts/s | put MiB/s | put CPU µs | gets/s | get CPU µs | written per byte | kept per byte |"
    );
    for (bytes, objects, in_flight) in CELLS {
        let mut samples = vec![Vec::new(); node_binary.len()];
        for _ in 0..*rounds {
            for (binary, samples) in node_binary.iter().zip(&mut samples) {
                let bed = Bed::start(binary, data, 3)?;
                // Elects the leaders.
                bed.each(0..4_000, 64, async |number| bed.put(objects + number, 0).await).await?;
                let (written, kept) = bed.disk_at_rest().await?;
                let (puts, put_cpu) =
                    bed.each(0..objects, in_flight, async |number| bed.put(number, bytes).await).await?;
                let after = bed.disk_at_rest().await?;
                let (gets, get_cpu) =
                    bed.each(shuffled(objects, 0), in_flight, async |number| bed.get(number).await).await?;
                let stored = 3.0 * f64::from(objects) * bytes as f64;
                samples.push([
                    puts,
                    put_cpu,
                    gets,
                    get_cpu,
                    (after.0 - written) / stored,
                    (after.1 - kept) / stored,
                ]);
            }
        }
        for (binary, samples) in (1..).zip(samples) {
            let [puts, put_cpu, gets, get_cpu, written, kept] =
                std::array::from_fn(|at| median(&Vec::from_iter(samples.iter().map(|sample| sample[at]))));
            let (kib, rate) = (bytes >> 10, puts * bytes as f64 / MIB);
            println!(
                "| {kib} | {binary} | {puts:.0} | {rate:.0} | {put_cpu:.0} | {gets:.0} | {get_cpu:.0} | {written:.2} | {kept:.2} |"
            );
        }
    }
    Ok(())
}

async fn space(arguments: &BodiesArguments) -> Result<(), Failure> {
    #[allow(clippy::cast_possible_truncation, clippy::cast_sign_loss, reason = "between 20,000 and 1 MiB")]
    let size = |number: u32| {
        (2e4 * (f64::from(arguments.largest) / 2e4).powf(f64::from(number % 101) / 100.0)) as usize
    };
    let (mut objects, mut all) = (0, 0.0);
    while all < f64::from(arguments.space_mb) * 1e6 {
        all += size(objects) as f64;
        objects += 1;
    }
    let bed = Bed::start(&arguments.node_binary[0], &arguments.data, 1)?;
    println!(
        "| step | live MiB | folder MiB | folder / live | written per byte put so far | seconds until at rest |"
    );
    let report = async |step: &str, live: f64, put: f64| {
        let began = Instant::now();
        let (written, kept) = bed.disk_at_rest().await?;
        println!(
            "| {step} | {:.0} | {:.0} | {:.2} | {:.2} | {} |",
            live / MIB,
            kept / MIB,
            kept / live,
            written / put,
            began.elapsed().as_secs()
        );
        Ok::<_, Failure>(())
    };
    let put = async |number| bed.put(number, size(number)).await;
    bed.each(shuffled(objects, 0), SPACE_IN_FLIGHT, &put).await?;
    report("stored", all, all).await?;
    for pass in 1..=5 {
        bed.each(shuffled(objects, pass), SPACE_IN_FLIGHT, &put).await?;
    }
    report("overwritten five times", all, 6.0 * all).await?;
    let mut kept = shuffled(objects, 6);
    let delete = async |number| {
        Ok(bed.client.delete(BUCKET, &key(number), DeleteOptions::default()).await.map(drop)?)
    };
    bed.each(kept.split_off(kept.len() / 10), SPACE_IN_FLIGHT, delete).await?;
    report("90 % deleted", kept.iter().map(|number| size(*number) as f64).sum(), 6.0 * all).await?;
    bed.each(kept, SPACE_IN_FLIGHT, async |number| bed.get(number).await).await.map(drop)
}

fn shuffled(objects: u32, seed: u32) -> Vec<u32> {
    let mut numbers: Vec<u32> = (0..objects).collect();
    numbers.sort_by_cached_key(|number| {
        *blake3::hash([seed, *number].map(u32::to_le_bytes).as_flattened()).as_bytes()
    });
    numbers
}

struct Bed {
    cluster: Cluster,
    processes: Vec<u32>,
    client: Client,
    noise: Bytes,
    written_before: f64,
}

impl Bed {
    fn start(binary: &Path, data: &Path, nodes: u32) -> Result<Self, Failure> {
        let cluster = Cluster::start_in(
            binary,
            data,
            nodes,
            RegistryKind::Embedded,
            &["--worker-threads", "1", "--checkpoint-quiet-s", "1"],
        )?;
        let (processes, client) =
            (cluster.nodes.iter().map(Node::id).collect(), Client::connect(cluster.urls())?);
        Ok(Self {
            cluster,
            processes,
            client,
            noise: body(0, 5 << 20),
            written_before: usage::device(data)?.written_bytes as f64,
        })
    }

    async fn put(&self, number: u32, bytes: usize) -> Result<(), Failure> {
        let from = number as usize % (1 << 20);
        Ok(self
            .client
            .put(BUCKET, &key(number), self.noise.slice(from..from + bytes), PutOptions::default())
            .await
            .map(drop)?)
    }

    async fn get(&self, number: u32) -> Result<(), Failure> {
        Ok(self.client.get(BUCKET, &key(number), GetOptions::default()).await.map(drop)?)
    }

    /// Returns operations per second, and the microseconds of server CPU that each took.
    async fn each(
        &self,
        numbers: impl IntoIterator<Item = u32>,
        in_flight: usize,
        operation: impl AsyncFn(u32) -> Result<(), Failure>,
    ) -> Result<(f64, f64), Failure> {
        let (began, cpu) = (Instant::now(), usage::cpu(&self.processes));
        let done: Vec<()> = stream::iter(numbers)
            .map(|number| operation(number))
            .buffer_unordered(in_flight)
            .try_collect()
            .await?;
        let (count, cpu) = (done.len() as f64, usage::cpu(&self.processes).saturating_sub(cpu));
        Ok((count / began.elapsed().as_secs_f64(), cpu.as_secs_f64() * 1e6 / count))
    }

    /// Waits for checkpoints and compaction. Returns the bytes written to the device, and those allocated in the folders.
    async fn disk_at_rest(&self) -> Result<(f64, f64), Failure> {
        let (began, mut quiet_looks) = (Instant::now(), 0);
        while quiet_looks < 3 {
            if began.elapsed() > AT_REST_WITHIN {
                return Err("a node did not finish checkpointing or compacting".into());
            }
            sleep(Duration::from_millis(250)).await;
            quiet_looks += 1;
            for url in self.cluster.urls() {
                let metrics =
                    http::request("GET", &format!("{url}/metrics"), &[], &[], AT_REST_WITHIN)?.text();
                if !metrics.contains("\nholdfast_store_pending_log_bytes 0\n")
                    || metrics.contains("\nholdfast_store_compacting 1\n")
                {
                    quiet_looks = 0;
                }
            }
        }
        let mut kept = 0;
        for file in self.cluster.nodes.iter().flat_map(|node| walkdir::WalkDir::new(&node.options().data)) {
            kept += fs::metadata(file?.path())?.blocks() * 512;
        }
        Ok((usage::device(&self.cluster.folder())?.written_bytes as f64 - self.written_before, kept as f64))
    }
}

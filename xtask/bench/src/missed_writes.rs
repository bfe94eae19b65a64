//! What it costs three nodes to find and mend the few of very many objects that one of them has missed, and what it
//! costs them to see that nothing is missing.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use clap::Args;
use holdfast::{Client, PutOptions};
use holdfast_tests::cluster::{Cluster, READY_MAX, RegistryKind};
use tokio::time::sleep;

use crate::bars::Bar;
use crate::many_keys::{BUCKET, fill, key};
use crate::{Failure, usage};

const BODY_BYTES: usize = 64;
const MISSED: u32 = 10;
/// How often the cluster is asked whether everything is whole.
const ASK_EVERY: Duration = Duration::from_millis(200);
/// Each node compares itself with the others once in this time, where nothing is missing.
const ROUND: Duration = Duration::from_secs(30);
const MENDED_WITHIN: Duration = Duration::from_secs(5);
const MENDED_BYTES_MAX: u64 = 1_000_000;
const ROUND_BYTES_MAX: u64 = 10_000;
/// What is not whole by then never will be.
const PATIENCE: Duration = Duration::from_secs(300);

/// What `holdfast-bench missed-writes` takes.
#[derive(Args)]
pub(crate) struct MissedWritesArguments {
    /// The node's binary, built in release
    #[arg(long)]
    node_binary: PathBuf,
    /// Folder for the servers' data, on the disk to be measured
    #[arg(long)]
    data: PathBuf,
    /// Objects that every node has
    #[arg(long, default_value_t = 1_000_000)]
    keys: u32,
}

/// Measures, and says which bars are met.
pub(crate) fn run(arguments: &MissedWritesArguments) -> Result<(), Failure> {
    let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    runtime.block_on(measure(arguments))
}

async fn measure(arguments: &MissedWritesArguments) -> Result<(), Failure> {
    let MissedWritesArguments { node_binary, data, keys } = arguments;
    let mut cluster = Cluster::start_in(node_binary, data, 3, RegistryKind::Embedded, &[])?;
    let client = Client::connect(cluster.urls())?;
    fill(&client, 0..*keys, BODY_BYTES).await?;
    whole(&client).await?;
    // Whatever the last writes have left to be done.
    sleep(ROUND).await;

    let before = usage::loopback_bytes()?;
    sleep(ROUND).await;
    // Whatever else nodes tell each other at rest is in it.
    let round = (usage::loopback_bytes()? - before) / cluster.nodes.len() as u64;

    cluster.nodes[2].kill()?;
    for number in 0..MISSED {
        // All over the others.
        client.put(BUCKET, &key(keys + number), vec![1; BODY_BYTES], PutOptions::default()).await?;
    }
    // From before its start: it may begin to compare before it is seen to be ready.
    let (before, began) = (usage::loopback_bytes()?, Instant::now());
    cluster.nodes[2].restart()?;
    cluster.nodes[2].wait_ready(READY_MAX)?;
    let asked = whole(&client).await?;
    let took = began.elapsed();
    let all = usage::loopback_bytes()? - before;
    // The questions are no part of it.
    let before = usage::loopback_bytes()?;
    for _ in 0..asked {
        client.cluster_status().await?;
    }
    let moved = all.saturating_sub(usage::loopback_bytes()? - before);

    let bars = [
        Bar {
            asked: format!(
                "{keys} equal objects: at most {ROUND_BYTES_MAX} bytes per node and anti-entropy round"
            ),
            measured: round.to_string(),
            met: round <= ROUND_BYTES_MAX,
        },
        Bar {
            asked: format!("{MISSED} missed objects among {keys}: at most {MENDED_BYTES_MAX} bytes"),
            measured: moved.to_string(),
            met: moved <= MENDED_BYTES_MAX,
        },
        Bar {
            asked: format!("and at most {} s", MENDED_WITHIN.as_secs()),
            measured: format!("{:.1} s", took.as_secs_f64()),
            met: took <= MENDED_WITHIN,
        },
    ];
    bars.iter().for_each(Bar::print);
    Ok(())
}

/// Waits until every replica has everything; how often that was asked.
async fn whole(client: &Client) -> Result<u32, Failure> {
    let began = Instant::now();
    for asked in 1.. {
        let counts = client.cluster_status().await?.partitions;
        if counts.whole == counts.total {
            return Ok(asked);
        }
        if began.elapsed() > PATIENCE {
            break;
        }
        sleep(ASK_EVERY).await;
    }
    Err("the cluster did not become healthy".into())
}

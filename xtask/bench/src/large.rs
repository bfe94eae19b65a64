//! Large objects: what three nodes on one disk take and give, and in the same run the limits of that disk and of the
//! transport.

use std::fs::{self, File};
use std::io::{self, Cursor, Read as _, Write as _};
use std::iter;
use std::net::{SocketAddr, TcpStream};
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::task::{Context, Poll};
use std::thread;
use std::time::{Duration, Instant};

use bytes::Bytes;
use clap::Args;
use futures_util::{FutureExt as _, StreamExt as _};
use holdfast::{Client, GetOptions, PutOptions};
use holdfast_proto::v1;
use holdfast_proto::v1::put_stream_request::{End, Part};
use holdfast_proto::v1::streams_client::StreamsClient;
use holdfast_tests::cluster::{Cluster, RegistryKind};
use tokio::io::{AsyncRead, ReadBuf};
use tokio::task::JoinSet;
use tokio::time::{Sleep, sleep};

use crate::bars::Bar;
use crate::pour::{self, MESSAGE_BYTES};
use crate::run::start_echo;
use crate::{Failure, usage};

const BUCKET: &str = "large";
const MIB: usize = 1 << 20;
/// Copies that the three nodes write.
const REPLICAS: usize = 3;
const PUT_SHARE_MIN: f64 = 0.8;
const GET_SHARE_MIN: f64 = 0.8;
const GET_MIB_PER_S_MIN: f64 = 1024.0;
/// What a peer does with 4 MiB objects on such a machine, in MiB/s, and how many times that is asked for.
const PEER_PUT: f64 = 54.0 * 2.5;
const PEER_GET: f64 = 483.0 * 2.0;
const MEMORY_MIB_MAX: f64 = 200.0;
/// Slow clients, half of them reading, and how long each waits after so many bytes.
const SLOW_CLIENTS: usize = 64;
const SLOW_PIECE: usize = 64 << 10;
const SLOW_PAUSE: Duration = Duration::from_millis(20);
/// What each of them moves.
const SLOW_BYTES: usize = 8 * MIB;
const SLOW_PATIENCE: Duration = Duration::from_secs(60);
/// Nodes are idle when no look has found them using a quarter of a processor for so long: they may wait for the disk.
const IDLE_FOR: Duration = Duration::from_millis(300);
const IDLE_LOOK: Duration = Duration::from_millis(50);

/// What `holdfast-bench large` takes.
#[derive(Args)]
pub(crate) struct LargeArguments {
    /// The node's binary, built in release
    #[arg(long)]
    node_binary: PathBuf,
    /// Folder for the servers' data, on the disk to be measured
    #[arg(long)]
    data: PathBuf,
    /// Number of rounds. Each leaves twelve times `--mib` on the disk until the end
    #[arg(long, default_value_t = 3)]
    rounds: usize,
    /// MiB transferred per measurement
    #[arg(long, default_value_t = 512)]
    mib: usize,
}

/// So many objects of one size, so many of them under way.
#[derive(Clone, Copy)]
struct Load {
    object_bytes: usize,
    in_flight: usize,
    count: usize,
    /// Each has keys and files of its own, and nothing is removed before the end: to give room back is work for the disk
    /// that goes on into whichever row comes next.
    round: usize,
}

/// What one kind of measurement showed, by round.
#[derive(Default)]
struct Row {
    name: String,
    mib_per_s: Vec<f64>,
    /// Of all nodes, for each MiB.
    cpu_ms: Vec<f64>,
}

impl Row {
    fn median(&self) -> f64 {
        median(&self.mib_per_s)
    }
}

pub(crate) fn median(values: &[f64]) -> f64 {
    let mut values = values.to_vec();
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied().unwrap_or_default()
}

/// Measures everything and says which bars are met.
pub(crate) fn run(arguments: &LargeArguments) -> Result<(), Failure> {
    // As `#[tokio::main]` makes it, for the bare stream too.
    let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build()?;
    runtime.block_on(measure(arguments))
}

async fn measure(arguments: &LargeArguments) -> Result<(), Failure> {
    let LargeArguments { node_binary, data, rounds, mib } = arguments;
    fs::create_dir_all(data)?;
    let cluster =
        Cluster::start_in(node_binary, data, 3, RegistryKind::Embedded, &["--worker-threads", "1"])?;
    let nodes: Vec<u32> = cluster.nodes.iter().map(holdfast_tests::node::Node::id).collect();
    let client = Client::connect(cluster.urls())?;
    let (_echo, echo_url) = start_echo(data)?;
    let load = |object_mib: usize, in_flight, round| Load {
        object_bytes: object_mib * MIB,
        in_flight,
        count: mib.div_ceil(object_mib),
        round,
    };
    let mut rows = [
        "disk: 3 x write + fsync, 64 MiB",
        "put 64 MiB, 2 in flight",
        "get 64 MiB, 2 in flight",
        "bare tonic stream of 1 MiB, 2 in flight",
        "disk: 3 x 4 x write + fsync, 4 MiB",
        "put 4 MiB, 4 in flight",
        "get 4 MiB, 4 in flight",
    ]
    .map(|name| Row { name: name.to_owned(), ..Row::default() });
    let plain_files = cluster.folder().join("plain");
    for round in 0..*rounds {
        let (large, medium) = (load(64, 2, round), load(4, 4, round));
        for (what, row) in rows.iter_mut().enumerate() {
            let (cpu, began) = (usage::cpu(&nodes), Instant::now());
            let moved = match what {
                0 => write_and_sync(&plain_files, large, 1).await?,
                1 => put(&client, large).await?,
                2 => get(&client, large).await?,
                3 => stream(&echo_url, large).await?,
                4 => write_and_sync(&plain_files, medium, medium.in_flight).await?,
                5 => put(&client, medium).await?,
                _ => get(&client, medium).await?,
            } as f64
                / MIB as f64;
            let took = began.elapsed();
            // A put ends with a majority, and the disk's loops make all three copies.
            let lagged = busy_for(&nodes).await?;
            let took = if matches!(what, 1 | 5) { took + lagged } else { took };
            row.mib_per_s.push(moved / took.as_secs_f64());
            row.cpu_ms.push(usage::cpu(&nodes).saturating_sub(cpu).as_secs_f64() * 1e3 / moved);
        }
        println!("round {} of {rounds}", round + 1);
    }
    let large = load(64, 2, rounds.saturating_sub(1));
    let peak_mib = || {
        let peaks = nodes.iter().filter_map(|&id| usage::resident(id)).map(|(_, peak)| peak);
        peaks.max().unwrap_or(0) as f64 / MIB as f64
    };
    println!("peak memory of a node so far: {:.0} MiB", peak_mib());
    slow_clients(&client, large).await?;
    println!("after {SLOW_CLIENTS} slow clients: {:.0} MiB", peak_mib());
    slow_lines(cluster.nodes[0].address(), large).await?;
    println!("after {SLOW_CLIENTS} slow connections to one node: {:.0} MiB", peak_mib());
    streams(&cluster.nodes[1].url(), large, SLOW_PAUSE).await?;
    println!("after {SLOW_CLIENTS} slow gRPC streams to another: {:.0} MiB", peak_mib());
    let with_slow_clients_mib = peak_mib();
    // No bar speaks of that: here it is the disk that holds them back.
    streams(&cluster.nodes[2].url(), large, Duration::ZERO).await?;
    println!("after {SLOW_CLIENTS} streams that never pause, to the third: {:.0} MiB", peak_mib());
    for row in &rows {
        let least = row.mib_per_s.iter().copied().fold(f64::INFINITY, f64::min);
        let most = row.mib_per_s.iter().copied().fold(0.0, f64::max);
        println!(
            "{:42} {:6.0} MiB/s ({least:.0} to {most:.0}), nodes' CPU {:.1} ms/MiB",
            row.name,
            row.median(),
            median(&row.cpu_ms)
        );
    }
    for bar in judge(&rows.each_ref().map(Row::median), with_slow_clients_mib) {
        bar.print();
    }
    Ok(())
}

/// Waits until the nodes are idle: for how long they were not.
async fn busy_for(nodes: &[u32]) -> Result<Duration, Failure> {
    let (began, mut busy) = (Instant::now(), Duration::ZERO);
    while began.elapsed() < busy + IDLE_FOR {
        let before = usage::cpu(nodes);
        sleep(IDLE_LOOK).await;
        if usage::cpu(nodes).saturating_sub(before) > IDLE_LOOK / 4 {
            busy = began.elapsed();
        }
        if busy > SLOW_PATIENCE {
            return Err("the nodes stay busy without clients".into());
        }
    }
    Ok(busy)
}

fn judge(&[disk, put, get, stream, _, put_medium, get_medium]: &[f64; 7], peak_mib: f64) -> Vec<Bar> {
    let at_least = |what: &str, measured: f64, least: f64| Bar {
        asked: format!("{what}, at least {least:.0} MiB/s"),
        measured: format!("{measured:.0}"),
        met: measured >= least,
    };
    vec![
        at_least("put 64 MiB: 80 % of the disk's", put, disk * PUT_SHARE_MIN),
        at_least("get 64 MiB: 80 % of the stream's", get, GET_MIB_PER_S_MIN.min(stream * GET_SHARE_MIN)),
        at_least("put 4 MiB", put_medium, PEER_PUT),
        at_least("get 4 MiB", get_medium, PEER_GET),
        Bar {
            asked: format!("memory of a node with {SLOW_CLIENTS} slow clients: at most {MEMORY_MIB_MAX} MiB"),
            measured: format!("{peak_mib:.0}"),
            met: peak_mib <= MEMORY_MIB_MAX,
        },
    ]
}

/// For each replica so many loops together write the same bytes, and make each object durable. The bytes of one copy.
async fn write_and_sync(data: &Path, load: Load, each: usize) -> Result<usize, Failure> {
    let mut loops = JoinSet::new();
    for number in 0..REPLICAS * each {
        let folder = data.join(format!("{}/{}/{}", load.round, load.object_bytes, number / each));
        loops.spawn_blocking(move || {
            fs::create_dir_all(&folder)?;
            let piece = vec![0x5a; MIB];
            for object in (number % each..load.count).step_by(each) {
                let mut file = File::create(folder.join(object.to_string()))?;
                for _ in 0..load.object_bytes / MIB {
                    file.write_all(&piece)?;
                }
                file.sync_all()?;
            }
            io::Result::Ok(())
        });
    }
    while let Some(ended) = loops.join_next().await {
        ended??;
    }
    Ok(load.count * load.object_bytes)
}

async fn put(client: &Client, load: Load) -> Result<usize, Failure> {
    let mut bytes = vec![0; load.object_bytes];
    blake3::Hasher::new().finalize_xof().fill(&mut bytes);
    let bytes = Bytes::from(bytes);
    each(load, move |number| {
        let (client, source) = (client.clone(), Cursor::new(bytes.clone()));
        async move {
            client.put_from(BUCKET, &key(load, number), source, PutOptions::default()).await?;
            Ok(())
        }
    })
    .await
}

async fn get(client: &Client, load: Load) -> Result<usize, Failure> {
    each(load, |number| {
        let client = client.clone();
        async move {
            let mut reading = client.read(BUCKET, &key(load, number), GetOptions::default()).await?;
            let mut bytes = 0;
            while let Some(piece) = reading.next().await {
                bytes += piece?.len();
            }
            if bytes == load.object_bytes { Ok(()) } else { Err(format!("only {bytes} bytes").into()) }
        }
    })
    .await
}

async fn stream(url: &str, load: Load) -> Result<usize, Failure> {
    let messages = u32::try_from(load.object_bytes / MESSAGE_BYTES)?;
    each(load, |_| {
        let url = url.to_owned();
        async move { pour::drink(&url, messages).await }
    })
    .await
}

/// Has `work` done for each object, so many at a time. The bytes of all.
async fn each<F>(load: Load, work: impl Fn(usize) -> F) -> Result<usize, Failure>
where
    F: Future<Output = Result<(), Failure>> + Send + 'static,
{
    let mut under_way = JoinSet::new();
    for number in 0..load.count {
        if number >= load.in_flight {
            under_way.join_next().await.ok_or("no request is in flight")???;
        }
        under_way.spawn(work(number));
    }
    while let Some(ended) = under_way.join_next().await {
        ended??;
    }
    Ok(load.count * load.object_bytes)
}

fn key(load: Load, number: usize) -> String {
    format!("{}/{}/{number}", load.round, load.object_bytes)
}

/// Programs that take and give their bytes slowly, all at the same time. To the nodes each chunk is quick.
async fn slow_clients(client: &Client, load: Load) -> Result<(), Failure> {
    let mut clients = JoinSet::new();
    for number in 0..SLOW_CLIENTS {
        let client = client.clone();
        clients.spawn(async move {
            if number % 2 == 0 {
                let source = Slow { left: SLOW_BYTES, pause: Box::pin(sleep(Duration::ZERO)) };
                client.put_from(BUCKET, &format!("slow/{number}"), source, PutOptions::default()).await?;
                return Ok::<_, Failure>(());
            }
            let key = key(load, number / 2 % load.count);
            let mut reading = client.read(BUCKET, &key, GetOptions::default()).await?;
            for _ in 0..SLOW_BYTES / MIB {
                let piece = reading.next().await.ok_or("the object ends early")??;
                sleep(SLOW_PAUSE * u32::try_from(piece.len() / SLOW_PIECE)?).await;
            }
            Ok(())
        });
    }
    while let Some(ended) = clients.join_next().await {
        ended??;
    }
    Ok(())
}

/// Plain HTTP over connections that are slow themselves: here it is the node that waits with the bytes.
async fn slow_lines(node: SocketAddr, load: Load) -> Result<(), Failure> {
    let mut lines = JoinSet::new();
    for number in 0..SLOW_CLIENTS {
        lines.spawn_blocking(move || {
            let mut line = TcpStream::connect(node)?;
            line.set_read_timeout(Some(SLOW_PATIENCE))?;
            line.set_write_timeout(Some(SLOW_PATIENCE))?;
            if number % 2 == 0 {
                let length = format!("content-length: {SLOW_BYTES}");
                write!(line, "PUT /o/{BUCKET}/line/{number} HTTP/1.1\r\nhost: {node}\r\n{length}\r\n\r\n")?;
                trickle(|piece| line.write_all(piece))?;
                expect_success(&mut line)
            } else {
                let key = key(load, number / 2 % load.count);
                write!(line, "GET /o/{BUCKET}/{key} HTTP/1.1\r\nhost: {node}\r\n\r\n")?;
                expect_success(&mut line)?;
                trickle(|piece| line.read_exact(piece))
            }
        });
    }
    while let Some(ended) = lines.join_next().await {
        ended??;
    }
    Ok(())
}

/// The same in gRPC's streams, each over a connection of its own. `pause`: for each [`SLOW_PIECE`].
async fn streams(url: &str, load: Load, pause: Duration) -> Result<(), Failure> {
    let mut streams = JoinSet::new();
    for number in 0..SLOW_CLIENTS {
        let (mut node, bucket) = (StreamsClient::connect(url.to_owned()).await?, BUCKET.to_owned());
        streams.spawn(async move {
            if number % 2 == 0 {
                let begin = v1::PutRequest { bucket, key: format!("stream/{number}"), ..Default::default() };
                let bodies =
                    iter::repeat_n(Part::Body(vec![0x5a; SLOW_PIECE].into()), SLOW_BYTES / SLOW_PIECE);
                let parts = iter::once(Part::Begin(begin)).chain(bodies).chain([Part::End(End::default())]);
                let message = move |part| sleep(pause).map(|()| v1::PutStreamRequest { part: Some(part) });
                node.put(futures_util::stream::iter(parts).then(message)).await?;
                return Ok::<_, Failure>(());
            }
            let get = v1::GetStreamRequest {
                bucket,
                key: key(load, number / 2 % load.count),
                ..Default::default()
            };
            let mut messages = node.get(get).await?.into_inner();
            for _ in 0..=SLOW_BYTES / MIB {
                let chunk = messages.message().await?.ok_or("the object ends early")?.body;
                sleep(pause * u32::try_from(chunk.len() / SLOW_PIECE)?).await;
            }
            Ok(())
        });
    }
    while let Some(ended) = streams.join_next().await {
        ended??;
    }
    Ok(())
}

fn trickle(mut step: impl FnMut(&mut [u8]) -> io::Result<()>) -> Result<(), Failure> {
    let mut piece = vec![0x5a; SLOW_PIECE];
    for _ in 0..SLOW_BYTES / SLOW_PIECE {
        step(&mut piece)?;
        thread::sleep(SLOW_PAUSE);
    }
    Ok(())
}

fn expect_success(line: &mut TcpStream) -> Result<(), Failure> {
    let mut status = [0; 12];
    line.read_exact(&mut status)?;
    match &status {
        b"HTTP/1.1 200" => Ok(()),
        _ => Err(format!("a slow connection received {}", status.escape_ascii()).into()),
    }
}

/// A source that gives few bytes at a time.
struct Slow {
    left: usize,
    pause: Pin<Box<Sleep>>,
}

impl AsyncRead for Slow {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        std::task::ready!(self.pause.as_mut().poll(context));
        let length = self.left.min(SLOW_PIECE).min(buffer.remaining());
        buffer.initialize_unfilled_to(length).fill(0x5a);
        buffer.advance(length);
        self.left -= length;
        self.pause.set(sleep(SLOW_PAUSE));
        Poll::Ready(Ok(()))
    }
}

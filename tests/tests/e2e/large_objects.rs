//! Objects of many chunks through real processes: a node that is killed in mid-transfer costs no byte and no failed
//! operation, and nothing stays that nobody needs.

use std::io;
use std::os::unix::fs::MetadataExt as _;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use holdfast::{Client, CopyOptions, DeleteOptions, GetOptions, PutOptions};
use holdfast_tests::cluster::{Cluster, RegistryKind};
use holdfast_tests::http;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::{sleep, timeout};

use crate::scale;
use crate::scene::{BUCKET, client_of, counted, play, three_nodes, until};

/// Bytes that look like no others, made as they are read. The same for the same seed.
pub(crate) struct Noise {
    bytes: blake3::OutputReader,
    left: u64,
    given: Arc<AtomicU64>,
}

impl Noise {
    pub(crate) fn new(seed: u64, size: u64) -> Self {
        let bytes = blake3::Hasher::new().update(&seed.to_le_bytes()).finalize_xof();
        Self { bytes, left: size, given: Arc::default() }
    }

    pub(crate) fn hash(seed: u64, size: u64) -> blake3::Hash {
        let (mut noise, mut hasher) = (Self::new(seed, size), blake3::Hasher::new());
        let mut buffer = vec![0; 1 << 20];
        while let Some(length) = noise.fill(&mut buffer) {
            hasher.update(&buffer[..length]);
        }
        hasher.finalize()
    }

    pub(crate) fn fill(&mut self, buffer: &mut [u8]) -> Option<usize> {
        let length = usize::try_from(self.left).unwrap_or(usize::MAX).min(buffer.len());
        self.bytes.fill(&mut buffer[..length]);
        self.left -= length as u64;
        self.given.fetch_add(length as u64, Ordering::Relaxed);
        (length > 0).then_some(length)
    }
}

impl AsyncRead for Noise {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let length = self.fill(buffer.initialize_unfilled()).unwrap_or_default();
        buffer.advance(length);
        Poll::Ready(Ok(()))
    }
}

#[test]
fn a_node_killed_in_mid_transfer_costs_nothing() {
    // What a killed node had still to remove it keeps for so long: a day would fill the disk.
    let extra = ["--upload-expiry-s", "30"];
    let mut cluster =
        Cluster::start(3, RegistryKind::Embedded, &extra).unwrap_or_else(|error| panic!("{error}"));
    let (rounds, size) = (u64::from(scale::rounds(2, 20)), scale::choose(32, 1024) << 20);
    play(async {
        let client = client_of(&cluster);
        for round in 0..rounds {
            let key = format!("film-{round}");
            let calm = put(&client, &key, rounds + round, size).await;
            let (_, calm_read, _) = read(&mut cluster, &client, &key, false).await;
            let (disturbed, put_gap) = put_with_a_kill(&mut cluster, &client, &key, round, size).await;
            let (hash, disturbed_read, read_gap) = read(&mut cluster, &client, &key, true).await;
            assert_eq!(hash, Noise::hash(round, size));
            // Twenty of them would fill a disk.
            client.delete(BUCKET, &key, DeleteOptions::default()).await.unwrap();
            println!(
                "{} MiB: put in {calm:.1?}, with a node killed in {disturbed:.1?}, longest gap {put_gap:.2?}; read in {calm_read:.1?}, with its node killed in {disturbed_read:.1?}, longest gap {read_gap:.2?}",
                size >> 20
            );
        }
    });
}

/// At half of it the node that takes the chunks is killed, or in odd rounds one that they are passed on to. How long
/// the put took, and the longest time after the kill in which no byte was taken.
async fn put_with_a_kill(
    cluster: &mut Cluster,
    client: &Client,
    key: &str,
    round: u64,
    size: u64,
) -> (Duration, Duration) {
    let (noise, traffic) = (Noise::new(round, size), Traffic::from_now(cluster, "object_bytes_in"));
    let given = noise.given.clone();
    let given = || given.load(Ordering::Relaxed);
    let beyond =
        |bytes| until("more is sent", Duration::from_secs(120), move || async move { given() > bytes });
    let began = Instant::now();
    let putting = async { client.put_from(BUCKET, key, noise, PutOptions::default()).await.unwrap() };
    let killing = async {
        beyond(size / 2).await;
        let victim = (traffic.busiest(cluster) + round as usize % 2) % cluster.nodes.len();
        cluster.nodes[victim].kill().unwrap();
        let mut longest = Duration::ZERO;
        while given() < size {
            longest = longest.max(beyond(given()).await);
        }
        (victim, longest)
    };
    let (info, (victim, longest)) = tokio::join!(putting, killing);
    let took = began.elapsed();
    assert_eq!(info.hash, *Noise::hash(round, size).as_bytes());
    restart(cluster, victim);
    (took, longest)
}

/// Where it `kills`, then at half of it the node that has sent most. The hash of what came, how long that took, and the
/// longest wait for a piece.
async fn read(
    cluster: &mut Cluster,
    client: &Client,
    key: &str,
    kills: bool,
) -> (blake3::Hash, Duration, Duration) {
    let began = Instant::now();
    let traffic = Traffic::from_now(cluster, "object_bytes_out");
    let mut reading = client.read(BUCKET, key, GetOptions::default()).await.unwrap();
    let (mut hasher, mut victim) = (blake3::Hasher::new(), None);
    let (mut last, mut longest) = (Instant::now(), Duration::ZERO);
    while let Some(piece) = reading.next().await {
        longest = longest.max(last.elapsed());
        last = Instant::now();
        hasher.update(&piece.unwrap());
        if kills && victim.is_none() && hasher.count() >= reading.info.size / 2 {
            let busiest = *victim.insert(traffic.busiest(cluster));
            cluster.nodes[busiest].kill().unwrap();
        }
    }
    let took = began.elapsed();
    if kills {
        restart(cluster, victim.unwrap());
    }
    (hasher.finalize(), took, longest)
}

/// Tells which node a transfer goes through: the death of another one may not be noticed at all.
struct Traffic {
    counter: &'static str,
    before: Vec<u64>,
}

impl Traffic {
    fn from_now(cluster: &Cluster, counter: &'static str) -> Self {
        Self { counter, before: cluster.nodes.iter().map(|node| counted(node, counter)).collect() }
    }

    fn busiest(&self, cluster: &Cluster) -> usize {
        let since = |&node: &usize| counted(&cluster.nodes[node], self.counter) - self.before[node];
        (0..cluster.nodes.len()).max_by_key(since).unwrap()
    }
}

/// A web server passes objects on to its visitors, by one client for all of them, and some of them stand still.
#[test]
fn downloads_that_nobody_goes_on_with_hold_up_no_others() {
    let cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let client = client_of(&cluster);
        put(&client, "film", 3, 16 << 20).await;
        let mut still = Vec::new();
        for _ in 0..40 {
            let mut reading = client.read(BUCKET, "film", GetOptions::default()).await.unwrap();
            // Its next chunks have been asked for then, and nobody takes them.
            drop(timeout(Duration::from_micros(300), reading.next()).await);
            still.push(reading);
        }
        // What they have asked for comes.
        sleep(Duration::from_secs(1)).await;
        let began = Instant::now();
        for number in 0..6 {
            let key = format!("other-{number}");
            put(&client, &key, number, 500_000).await;
            let got = client.get(BUCKET, &key, GetOptions::default()).await.unwrap();
            assert_eq!(*blake3::hash(&got.body).as_bytes(), *Noise::hash(number, 500_000).as_bytes());
        }
        println!(
            "beside {} downloads that stand still, 6 puts and gets took {:.1?}",
            still.len(),
            began.elapsed()
        );
    });
}

/// The node that makes the copy, or one that has the bytes, is killed: another goes on.
#[test]
fn a_copy_survives_each_of_its_nodes() {
    const SIZE: u64 = 64 << 20;
    let mut cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let client = client_of(&cluster);
        put(&client, "film-0", 7, SIZE).await;
        let expected = *Noise::hash(7, SIZE).as_bytes();
        for victim in 0..3 {
            let (from, to) = (format!("film-{victim}"), format!("film-{}", victim + 1));
            let renaming = client.rename(BUCKET, &from, &to, CopyOptions::default());
            let killing = async {
                sleep(Duration::from_millis(50)).await;
                cluster.nodes[victim].kill().unwrap();
            };
            let began = Instant::now();
            let (renamed, ()) = tokio::join!(renaming, killing);
            assert_eq!(renamed.unwrap().hash, expected);
            println!("{} MiB renamed in {:.1?}, with a node killed", SIZE >> 20, began.elapsed());
            restart(&mut cluster, victim);
            assert!(client.head(BUCKET, &from).await.unwrap_err().is_not_found());
            let got = client.get(BUCKET, &to, GetOptions::default()).await.unwrap();
            assert_eq!(*blake3::hash(&got.body).as_bytes(), expected);
        }
    });
}

/// As if the node had died between its two steps, and somebody had written the new key before the retry came.
#[test]
fn a_retry_finishes_a_rename_whose_copy_has_been_replaced() {
    let cluster = three_nodes(RegistryKind::Embedded);
    play(async {
        let client = client_of(&cluster);
        let old = client.put(BUCKET, "old", "first", PutOptions::default()).await.unwrap();
        let (op_id, from_version) = (Some(client.fresh_op_id()), Some(old.version));
        let options = CopyOptions { op_id, from_version, ..CopyOptions::default() };
        let copied = client.copy(BUCKET, "old", "new", options).await.unwrap();
        client.put(BUCKET, "new", "second", PutOptions::default()).await.unwrap();
        assert_eq!(client.rename(BUCKET, "old", "new", options).await.unwrap().version, copied.version);
        assert!(client.head(BUCKET, "old").await.unwrap_err().is_not_found());
        assert_eq!(client.get(BUCKET, "new", GetOptions::default()).await.unwrap().body, "second");
    });
}

async fn put(client: &Client, key: &str, seed: u64, size: u64) -> Duration {
    let began = Instant::now();
    client.put_from(BUCKET, key, Noise::new(seed, size), PutOptions::default()).await.unwrap();
    began.elapsed()
}

pub(crate) fn restart(cluster: &mut Cluster, node: usize) {
    cluster.nodes[node].restart().unwrap();
    tokio::task::block_in_place(|| cluster.wait_ready()).unwrap_or_else(|error| panic!("{error}"));
}

/// Nodes are killed at random moments of puts, replacements and deletes. What was acknowledged is there, and once
/// uploads that nobody goes on with have had their time, each node keeps just the files of the objects that there are.
#[test]
fn kills_lose_nothing_and_leave_nothing() {
    /// Beyond the first sync of an upload.
    const SIZE: u64 = 10 << 20;
    const KEYS: u64 = 4;
    /// On disk beside an object's bytes: its manifest, and what the file system adds.
    const OVERHEAD_MAX: u64 = 64 << 10;
    let extra = ["--upload-expiry-s", "3"];
    let mut cluster =
        Cluster::start(3, RegistryKind::Embedded, &extra).unwrap_or_else(|error| panic!("{error}"));
    play(async {
        let client = client_of(&cluster);
        let mut seeds = vec![None; KEYS as usize];
        let (rounds, mut in_the_middle) = (scale::choose(6, 200), 0);
        // How long the last put took, and the last delete: fixed moments would miss them on another machine.
        let mut took = [50, 2].map(Duration::from_millis);
        for round in 0..rounds {
            let (key, victim, deletes) = (round % KEYS, round as usize % 3, round % 5 == 4);
            let name = format!("k{key}");
            let mut changing = pin!(async {
                if deletes {
                    client.delete(BUCKET, &name, DeleteOptions::default()).await.map(|_| None)
                } else {
                    let put = client.put_from(BUCKET, &name, Noise::new(round, SIZE), PutOptions::default());
                    put.await.map(|_| Some(round))
                }
            });
            let (began, took) = (Instant::now(), &mut took[usize::from(deletes)]);
            let ended = timeout(took.mul_f64((round * 37 % 101) as f64 / 100.0), &mut changing).await;
            let until_the_kill = began.elapsed();
            // After the answer it is still removing what was replaced.
            cluster.nodes[victim].kill().unwrap();
            in_the_middle += u64::from(ended.is_err());
            let changed;
            (changed, *took) = match ended {
                Ok(changed) => (changed, until_the_kill),
                Err(_) => (changing.await, began.elapsed()),
            };
            seeds[key as usize] = changed.unwrap_or_else(|error| panic!("round {round}: {error}"));
            // Each time, and without that node: a later put would hide what was lost.
            assert_stored(&client, &seeds, SIZE).await;
            restart(&mut cluster, victim);
        }
        assert_stored(&client, &seeds, SIZE).await;
        println!("{rounds} kills: {in_the_middle} before the answer, the others right after it");
        assert!(in_the_middle > 0);
        let left = seeds.iter().flatten().count();
        for node in &cluster.nodes {
            let files = || holdfast_tests::upload_files::all(&node.options().data).into_iter();
            until(
                "each node keeps what its objects need, and nothing else",
                Duration::from_secs(60),
                || async {
                    // A replica that was away learns what it missed when it is asked.
                    for key in 0..KEYS {
                        let url = format!("{}/o/{BUCKET}/k{key}", node.url());
                        http::request("HEAD", &url, &[], &[], Duration::from_secs(60)).unwrap();
                    }
                    let sizes = files().map(|file| Some(file.metadata().ok()?.blocks() * 512));
                    let fit = sizes
                        .map(|size| size.is_some_and(|size| (SIZE..=SIZE + OVERHEAD_MAX).contains(&size)));
                    fit.eq(vec![true; left])
                },
            )
            .await;
        }
    });
}

/// Each key has the bytes of its seed, or is not there where it has none.
async fn assert_stored(client: &Client, seeds: &[Option<u64>], size: u64) {
    for (key, seed) in seeds.iter().enumerate() {
        let got = client.get(BUCKET, &format!("k{key}"), GetOptions::default()).await;
        match seed {
            Some(seed) => assert_eq!(blake3::hash(&got.unwrap().body), Noise::hash(*seed, size), "k{key}"),
            None => assert!(got.unwrap_err().is_not_found(), "k{key}"),
        }
    }
}

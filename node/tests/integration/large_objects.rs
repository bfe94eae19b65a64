//! Objects of more than a chunk, through three engines in one process.

#![allow(clippy::single_range_in_vec_init, reason = "one range is what is there")]

use std::collections::BTreeMap;
use std::fs;
use std::ops::Range;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::sync::atomic::Ordering;
use std::time::Duration;

use crate::engines::{Cluster, LONG, Periods, cluster, cluster_with, mutation, ready, soon};
use bytes::Bytes;
use holdfast_core::condition::Condition;
use holdfast_core::error::Code;
use holdfast_core::hash_tree::{CHUNK_BYTES, HashTree};
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_proto::v1;
use holdfast_proto::v1::peer_reply::Body as Reply;
use holdfast_proto::v1::peer_request::Body as Ask;
use node::engine::{Engine, NewChunk, NewObject};
use node::peer::PeerHandler as _;
use node::uploads::LargeBody;
use tokio::time::Instant;

/// Long enough to finish an upload on a busy machine.
const EXPIRY: Duration = Duration::from_secs(8);

struct Film {
    name: ObjectName,
    bytes: Bytes,
}

impl Film {
    fn new(key: &str, chunks: u64) -> Self {
        let mut bytes = vec![0; (chunks * CHUNK_BYTES - 77) as usize];
        blake3::Hasher::new().update(key.as_bytes()).finalize_xof().fill(&mut bytes);
        Self { name: ObjectName::new("films", key).unwrap(), bytes: bytes.into() }
    }

    /// One of three chunks, of the first upload, which every node has.
    async fn on_all(cluster: &Cluster) -> Self {
        let (film, engine) = (Self::new("one", 3), &cluster.members[0].engine);
        film.send(engine, UploadId(1), 0..3).await;
        let put = mutation(1000, Condition::Always);
        engine.put(film.name.clone(), put, film.object(UploadId(1)), soon()).await.unwrap();
        let deadline = soon();
        loop {
            film.is_everywhere(cluster).await;
            // A put ends when a majority has it. Who has the record has the bytes.
            if cluster.members.iter().all(|member| member.store.read(&film.name, false).unwrap().is_some()) {
                return film;
            }
            assert!(Instant::now() < deadline, "not all have it");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    fn shape(&self) -> HashTree {
        HashTree::new(self.bytes.len() as u64)
    }

    fn chunk(&self, index: u64) -> Bytes {
        let Range { start, end } = self.shape().bytes_of(index);
        self.bytes.slice(start as usize..end as usize)
    }

    async fn send(&self, to: &Engine, upload: UploadId, chunks: Range<u64>) {
        for index in chunks {
            let chunk = NewChunk { index, bytes: self.chunk(index), hash: None };
            to.write_chunk(self.name.clone(), upload, chunk, soon()).await.unwrap();
        }
    }

    fn object(&self, upload: UploadId) -> NewObject {
        NewObject {
            content_type: "video/webm".to_owned(),
            metadata: BTreeMap::new(),
            headers: BTreeMap::new(),
            body: Bytes::new(),
            upload: Some((upload, self.bytes.len() as u64)),
            hash: *blake3::hash(&self.bytes).as_bytes(),
        }
    }

    /// Read until a replica's file is as it was: its record may come after the others', and nobody minds bytes that no
    /// record names.
    async fn is_mended(&self, cluster: &Cluster, file: &Path, whole: &[u8]) {
        let deadline = soon();
        loop {
            self.is_everywhere(cluster).await;
            if fs::read(file).is_ok_and(|there| there == whole) {
                return;
            }
            assert!(Instant::now() < deadline, "it is not mended");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    /// From every node, every byte.
    async fn is_everywhere(&self, cluster: &Cluster) {
        for member in &cluster.members {
            let record = member.engine.get(self.name.clone(), soon()).await.unwrap();
            let body = LargeBody::of(&self.name, record.object().unwrap()).unwrap();
            for index in 0..self.shape().chunks() {
                let chunk = member.engine.read_chunk(&body, index, soon()).await.unwrap();
                assert!(chunk.bytes == self.chunk(index), "chunk {index}");
            }
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn they_come_and_go_through_every_node() {
    let cluster = cluster(3).await;
    let [a, b, c] = [0, 1, 2].map(|at| &cluster.members[at].engine);
    let film = Film::new("one", 5);
    let upload = UploadId(1);
    assert_eq!(b.uploaded(film.name.clone(), upload, soon()).await.unwrap(), []);
    film.send(a, upload, 0..2).await;
    film.send(b, upload, 1..3).await;
    film.send(c, upload, 4..5).await;
    let there = a.uploaded(film.name.clone(), upload, soon()).await.unwrap();
    assert_eq!(there, [0..3, 4..5]);
    let absent = mutation(1000, Condition::IfAbsent);
    let early = a.put(film.name.clone(), absent, film.object(upload), soon()).await.unwrap_err();
    assert_eq!(early.code, Code::Invalid, "{early}");
    assert!(early.message.contains("chunk 3 again"), "{early}");
    film.send(a, upload, 3..4).await;
    let put = b.put(film.name.clone(), absent, film.object(upload), soon()).await.unwrap();
    assert_eq!(put.object().unwrap().size, film.bytes.len() as u64);
    film.is_everywhere(&cluster).await;
    // Again, elsewhere: the same result.
    let again = c.put(film.name.clone(), absent, film.object(upload), soon()).await.unwrap();
    assert_eq!(again.version, put.version);
    // Late copies of chunks change nothing.
    let late = NewChunk { index: 0, bytes: film.chunk(1), hash: None };
    assert!(a.write_chunk(film.name.clone(), upload, late, soon()).await.is_err());
    film.is_everywhere(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_no_record_names_goes() {
    let cluster = cluster_with(3, Periods { upload_expiry: EXPIRY, ..LONG }).await;
    let engine = &cluster.members[0].engine;
    let film = Film::new("one", 2);
    for (op, upload) in [(1000, UploadId(1)), (1001, UploadId(2))] {
        film.send(engine, upload, 0..2).await;
        let put = mutation(op, Condition::Always);
        engine.put(film.name.clone(), put, film.object(upload), soon()).await.unwrap();
    }
    let given_up = UploadId(3);
    film.send(engine, given_up, 0..1).await;
    engine.abort(film.name.clone(), given_up, soon()).await.unwrap();
    let abandoned = UploadId(4);
    film.send(engine, abandoned, 1..2).await;
    let files = || cluster.members.iter().flat_map(crate::engines::Member::uploads).collect::<Vec<_>>();
    let last = UploadId(2).to_string();
    crate::engines::until("only the last object's bytes stay", || files().iter().all(|id| *id == last)).await;
    film.is_everywhere(&cluster).await;
    let deleted = engine.delete(film.name.clone(), mutation(1002, Condition::Always), soon()).await.unwrap();
    assert!(deleted.found);
    crate::engines::until("nothing stays of what was deleted", || files().is_empty()).await;
}

/// Corrupts a file in place, as a disk does. Rewriting it would let a running node see it truncated.
fn flip_bit(path: &Path, offset: usize) {
    let file = fs::File::options().read(true).write(true).open(path).unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset as u64).unwrap();
    file.write_all_at(&[byte[0] ^ 4], offset as u64).unwrap();
}

/// A replica's file is damaged, or gone: whoever reads gets the right bytes, and the replica is mended.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn damaged_bytes_are_never_read_and_mended() {
    let cluster = cluster(3).await;
    let film = Film::on_all(&cluster).await;
    let path = cluster.members[1].folder().join("uploads").join(UploadId(1).to_string());
    let whole = fs::read(&path).unwrap();
    flip_bit(&path, CHUNK_BYTES as usize + 5);
    film.is_mended(&cluster, &path, &whole).await;
    fs::remove_file(&path).unwrap();
    film.is_mended(&cluster, &path, &whole).await;
}

/// A node lacks a file, and what the others send is damaged on its way: it neither passes that on nor keeps it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_chunk_that_is_damaged_between_nodes_is_counted_and_fetched_again() {
    let cluster = cluster(3).await;
    let film = Film::on_all(&cluster).await;
    ready(&cluster.members).await;
    let [a, b, c] = &cluster.members[..] else { unreachable!() };
    let record = a.engine.get(film.name.clone(), soon()).await.unwrap();
    let body = LargeBody::of(&film.name, record.object().unwrap()).unwrap();
    let path = a.folder().join("uploads").join(UploadId(1).to_string());
    let whole = fs::read(&path).unwrap();
    [b, c].iter().for_each(|member| member.garbles.store(true, Ordering::Relaxed));
    fs::remove_file(&path).unwrap();
    let read = a.engine.read_chunk(&body, 1, soon()).await;
    assert_eq!(read.map(drop).unwrap_err().code, Code::Unavailable);
    assert!(a.engine.wrong_chunks().get() >= 2);
    c.garbles.store(false, Ordering::Relaxed);
    film.is_mended(&cluster, &path, &whole).await;
}

/// Nobody says that all is whole while bytes are missing that somebody has looked for. One copy mends all.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_missing_everywhere_is_told_until_it_is_back() {
    let cluster = cluster(3).await;
    let film = Film::on_all(&cluster).await;
    ready(&cluster.members).await;
    let paths: Vec<_> = cluster
        .members
        .iter()
        .map(|member| member.folder().join("uploads").join(UploadId(1).to_string()))
        .collect();
    let whole = fs::read(&paths[0]).unwrap();
    paths.iter().for_each(|path| fs::remove_file(path).unwrap());
    let record = cluster.members[0].engine.get(film.name.clone(), soon()).await.unwrap();
    let body = LargeBody::of(&film.name, record.object().unwrap()).unwrap();
    let read = cluster.members[0].engine.read_chunk(&body, 1, soon()).await;
    assert_eq!(read.map(drop).unwrap_err().code, Code::Integrity, "it was neither replaced nor deleted");
    // The news takes a moment to go round; from then on it must stay.
    let deadline = soon();
    for member in &cluster.members {
        while member.engine.status(false).await.partitions.is_some_and(|counts| counts.whole == counts.total)
        {
            assert!(Instant::now() < deadline, "it still says that all is whole");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }
    for _ in 0..20 {
        tokio::time::sleep(Duration::from_millis(100)).await;
        for member in &cluster.members {
            let counts = member.engine.status(false).await.partitions.unwrap();
            assert!(counts.whole < counts.total, "{counts:?}");
        }
    }
    fs::write(&paths[1], &whole).unwrap();
    ready(&cluster.members).await;
    assert!(paths.iter().all(|path| fs::read(path).unwrap() == whole));
    film.is_everywhere(&cluster).await;
}

/// A disk image after a loss of power on all nodes: each lacks another chunk, and none is sure of the true zeros, which
/// come first.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn zeros_that_all_doubt_do_not_hide_what_is_missing() {
    let cluster = cluster(3).await;
    let Film { name, bytes } = Film::new("image", 10);
    let (mut bytes, chunk) = (Vec::from(bytes), CHUNK_BYTES as usize);
    bytes[..6 * chunk].fill(0);
    for (member, lost) in cluster.members.iter().zip(6..) {
        let mut there = bytes.clone();
        there[lost * chunk..][..chunk].fill(0);
        fs::write(member.folder().join("uploads").join(UploadId(1).to_string()), there).unwrap();
    }
    let image = Film { name, bytes: bytes.into() };
    let put = mutation(1000, Condition::Always);
    cluster.members[0].engine.put(image.name.clone(), put, image.object(UploadId(1)), soon()).await.unwrap();
    image.is_everywhere(&cluster).await;
}

/// One replica has lost its power while chunks came in, and another is away: the two that are there are enough.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_torn_chunk_is_replaced_from_the_replica_that_has_the_object() {
    let mut cluster = cluster(3).await;
    let _away = cluster.stop(2).await;
    let film = Film::new("one", 3);
    let mut torn = film.bytes.to_vec();
    torn[CHUNK_BYTES as usize + 4096..][..4096].fill(0);
    for (member, there) in cluster.members.iter().zip([&film.bytes[..], &torn]) {
        fs::write(member.folder().join("uploads").join(UploadId(1).to_string()), there).unwrap();
    }
    let put = mutation(1000, Condition::Always);
    cluster.members[0].engine.put(film.name.clone(), put, film.object(UploadId(1)), soon()).await.unwrap();
    film.is_everywhere(&cluster).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn uploads_whose_clients_have_vanished_soon_make_room_for_others() {
    let cluster = cluster(1).await;
    let (engine, film) = (&cluster.members[0].engine, Film::new("one", 1));
    let begin = |id| {
        let chunk = NewChunk { index: 0, bytes: Bytes::from_static(b"."), hash: None };
        engine.write_chunk(film.name.clone(), UploadId(id), chunk, Instant::now() + Duration::from_secs(60))
    };
    // More than may come in at a time.
    for id in 0..1100 {
        begin(id).await.unwrap();
    }
    assert_eq!(engine.uploaded(film.name.clone(), UploadId(0), soon()).await.unwrap(), [0..1]);
}

/// An upload is one object's. Who completes it for another is refused, and the first keeps its bytes; also after a
/// start.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_upload_is_one_object() {
    let cluster = cluster_with(3, Periods { upload_expiry: EXPIRY, ..LONG }).await;
    let engine = &cluster.members[0].engine;
    let (film, other) =
        (Film::new("one", 2), Film { name: ObjectName::new("films", "two").unwrap(), ..Film::new("one", 2) });
    let upload = UploadId(1);
    film.send(engine, upload, 0..2).await;
    engine
        .put(film.name.clone(), mutation(1000, Condition::Always), film.object(upload), soon())
        .await
        .unwrap();
    let taken =
        engine.put(other.name.clone(), mutation(1001, Condition::Always), film.object(upload), soon()).await;
    assert_eq!(taken.unwrap_err().code, Code::Invalid);
    // Nor does it become other bytes of the same one.
    let mut changed = film.object(upload);
    changed.hash[0] ^= 1;
    let changed = engine.put(film.name.clone(), mutation(1002, Condition::Always), changed, soon()).await;
    assert_eq!(changed.unwrap_err().code, Code::ChecksumMismatch);
    for index in [0, 5] {
        let stray = NewChunk { index, bytes: film.chunk(1), hash: None };
        assert!(
            engine.write_chunk(other.name.clone(), upload, stray, soon()).await.is_err(),
            "chunk {index}"
        );
    }
    // Longer than what nobody names is kept.
    tokio::time::sleep(EXPIRY * 3).await;
    film.is_everywhere(&cluster).await;
    for member in &cluster.members {
        assert_eq!(member.uploads(), [upload.to_string()]);
    }
}

/// Another object's bytes are there under an upload's id, as after a start that could not read its file: the replica
/// has the right ones from the others.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_came_instead_of_an_object_makes_room_for_it() {
    let cluster = cluster(3).await;
    Film::on_all(&cluster).await;
    let folder = cluster.members[2].folder().join("uploads");
    let (film, upload) = (Film::new("two", 2), UploadId(2));
    fs::copy(folder.join(UploadId(1).to_string()), folder.join(upload.to_string())).unwrap();
    let engine = &cluster.members[0].engine;
    film.send(engine, upload, 0..2).await;
    let put = mutation(1, Condition::Always);
    engine.put(film.name.clone(), put, film.object(upload), soon()).await.unwrap();
    let is_there =
        || fs::read(folder.join(upload.to_string())).is_ok_and(|there| there.starts_with(&film.bytes));
    crate::engines::until("it is there", is_there).await;
    ready(&cluster.members).await;
    film.is_everywhere(&cluster).await;
}

/// Its bytes stay for a while, since a late record may name them, but take the place of no other upload.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_refused_upload_is_closed() {
    let cluster = cluster(3).await;
    let film = Film::on_all(&cluster).await;
    let (engine, upload) = (&cluster.members[0].engine, UploadId(2));
    film.send(engine, upload, 0..3).await;
    let put = engine.put(film.name.clone(), mutation(1, Condition::IfAbsent), film.object(upload), soon());
    assert!(matches!(put.await.unwrap_err().code, Code::ConditionFailed(_)));
    engine.abort(film.name.clone(), upload, soon()).await.unwrap();
    let is_open = || {
        let files =
            fs::read_dir("/proc/self/fd").unwrap().filter_map(|file| fs::read_link(file.ok()?.path()).ok());
        files.into_iter().any(|file| file.ends_with(upload.to_string()))
    };
    crate::engines::until("nobody has it open", || !is_open()).await;
}

/// A record comes to a replica that has a newer one: its bytes go as soon as if it had been there.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_bytes_of_a_record_that_comes_too_late_go_soon() {
    let cluster = cluster_with(3, Periods { upload_expiry: Duration::from_secs(3600), ..LONG }).await;
    let film = Film::on_all(&cluster).await;
    let [a, .., c] = &cluster.members[..] else { unreachable!() };
    let (ballot, record) = c.store.read(&film.name, false).unwrap().unwrap();
    film.send(&a.engine, UploadId(2), 0..3).await;
    let put =
        a.engine.put(film.name.clone(), mutation(1, Condition::Always), film.object(UploadId(2)), soon());
    let second = put.await.unwrap().version;
    let is_newer = || c.store.read(&film.name, false).unwrap().unwrap().1.version == second;
    crate::engines::until("it has the second", is_newer).await;
    let accept = v1::Accept {
        bucket: film.name.bucket.to_string(),
        key: film.name.key.to_string(),
        ballot: Some(ballot.into()),
        record: Some((&record).into()),
    };
    let (answer, answered) = tokio::sync::oneshot::channel();
    c.engine.handle(Ask::Accept(accept), Box::new(|reply| drop(answer.send(reply))));
    assert!(matches!(answered.await, Ok(Reply::Accept(v1::AcceptReply { superseded: Some(_), .. }))));
    tokio::time::sleep(Duration::from_secs(25)).await;
    crate::engines::until("the first one's bytes go", || c.uploads() == [UploadId(2).to_string()]).await;
}

/// Each replica's file is the same, bit by bit: so it must be after a scrub, whatever was wrong with it.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_scrub_mends_what_nobody_reads() {
    let cluster = cluster_with(3, Periods { scrub_every: Duration::from_secs(1), ..LONG }).await;
    let [a, b, _] = [0, 1, 2].map(|at| &cluster.members[at]);
    let (film, upload) = (Film::new("one", 5), UploadId(1));
    film.send(&a.engine, upload, 0..5).await;
    let put = a.engine.put(film.name.clone(), mutation(1, Condition::Always), film.object(upload), soon());
    put.await.unwrap();
    let file_of =
        |member: &crate::engines::Member| member.folder().join("uploads").join(&member.uploads()[0]);
    crate::engines::until("all have the bytes", || {
        cluster.members.iter().all(|member| member.uploads().len() == 1)
    })
    .await;
    let whole = fs::read(file_of(a)).unwrap();
    let size = film.bytes.len();
    // Chunks, the hash tree, its top, both footers; one after the other, as a disk does it.
    for at in
        [7, 2 * CHUNK_BYTES as usize + 5, size - 1, size + 3, size + 200, whole.len() - 4200, whole.len() - 1]
    {
        flip_bit(&file_of(b), at);
        crate::engines::until("it is mended", || fs::read(file_of(b)).unwrap() == whole).await;
    }
}

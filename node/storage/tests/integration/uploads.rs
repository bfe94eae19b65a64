//! The bytes of large objects: what was sealed is there after any crash, whatever else is can be completed, and no
//! wrong byte is ever read.

#![allow(clippy::single_range_in_vec_init, reason = "one range is what is missing")]

use std::ops::Range;

use crate::crash_disk::{DiskFault, FileKind, Random, SimDisk, Strike, env, new_disk};
use bytes::Bytes;
use holdfast_core::hash_tree::CHUNK_BYTES;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::upload::{Incomplete, OBJECT_BYTES_MAX};
use node_env::Blocking;
use node_storage::uploads::{Footer, LargeBody, UploadError, Uploads};

const ID: UploadId = UploadId(7);

struct Object {
    bytes: Bytes,
    body: LargeBody,
}

impl Object {
    fn new(size: u64) -> Self {
        let mut bytes = vec![0; size as usize];
        blake3::Hasher::new().update(b"an object").finalize_xof().fill(&mut bytes);
        Self::of(bytes)
    }

    fn of(bytes: Vec<u8>) -> Self {
        let (size, hash) = (bytes.len() as u64, *blake3::hash(&bytes).as_bytes());
        let name = ObjectName::new("films", "one/two").unwrap();
        Self { bytes: bytes.into(), body: LargeBody { name, upload: ID, size, hash } }
    }

    /// Some of its chunks are zeros: a disk image is mostly that.
    fn with_zeros(size: u64, chunks: impl IntoIterator<Item = u64>) -> Self {
        let Self { bytes, body } = Self::new(size);
        let mut bytes = Vec::from(bytes);
        for index in chunks {
            let Range { start, end } = body.shape().bytes_of(index);
            bytes[start as usize..end as usize].fill(0);
        }
        Self::of(bytes)
    }

    fn chunk(&self, index: u64) -> Bytes {
        let Range { start, end } = self.body.shape().bytes_of(index);
        self.bytes.slice(start as usize..end as usize)
    }

    async fn send(
        &self,
        uploads: &Uploads,
        chunks: impl IntoIterator<Item = u64>,
    ) -> Result<(), UploadError> {
        for index in chunks {
            uploads.write(ID, index, self.chunk(index), None).await?;
        }
        Ok(())
    }

    async fn seal(&self, uploads: &Uploads) -> Result<(), UploadError> {
        uploads.seal(&self.body).await
    }

    async fn read(&self, uploads: &Uploads, index: u64) -> Result<(), UploadError> {
        let proved = uploads.read(&self.body, index).await?;
        assert!(proved.bytes == self.chunk(index), "wrong bytes of chunk {index}");
        Ok(())
    }

    async fn read_all(&self, uploads: &Uploads) {
        for index in 0..self.body.shape().chunks() {
            self.read(uploads, index).await.unwrap();
        }
    }
}

fn start(disk: &SimDisk, blocking: Blocking) -> Uploads {
    Uploads::open(&env(disk, 1, blocking)).unwrap()
}

#[tokio::test]
async fn a_wrong_size_gets_the_same_refusal_before_and_after_the_seal() {
    let object = Object::new(2 * CHUNK_BYTES + 77);
    for (size, chunk) in [(1, 0), (2 * CHUNK_BYTES - 1, 1), (2 * CHUNK_BYTES, 2), (4 * CHUNK_BYTES, 2)] {
        let disk = new_disk(1);
        let uploads = start(&disk, Blocking::Threads);
        let resized = LargeBody { size, ..object.body.clone() };
        let refusal = Err(UploadError::Incomplete(Incomplete::Size(chunk)));
        object.send(&uploads, [0, 1, 2]).await.unwrap();
        assert_eq!(uploads.seal(&resized).await, refusal);
        object.seal(&uploads).await.unwrap();
        assert_eq!(uploads.seal(&resized).await, refusal);
        let reopened = start(&disk, Blocking::Threads);
        assert_eq!(reopened.seal(&resized).await, refusal);
        object.read_all(&reopened).await;
    }
}

#[tokio::test]
async fn chunks_in_any_order_become_an_object() {
    for (size, order) in [(5, vec![0]), (CHUNK_BYTES, vec![0]), (3 * CHUNK_BYTES + 5, vec![3, 1, 1, 0, 2])] {
        let (disk, object) = (new_disk(1), Object::new(size));
        let uploads = start(&disk, Blocking::Threads);
        let other = LargeBody { hash: [1; 32], ..object.body.clone() };
        assert_eq!(object.seal(&uploads).await, Err(UploadError::Absent));
        assert_eq!(uploads.chunks(ID).await, Err(UploadError::Absent));
        let last = order.len() - 1;
        object.send(&uploads, order[..last].iter().copied()).await.unwrap();
        if last > 0 {
            let missing = Incomplete::Missing(vec![order[last]..order[last] + 1]);
            assert_eq!(object.seal(&uploads).await, Err(UploadError::Incomplete(missing)));
        }
        object.send(&uploads, [order[last]]).await.unwrap();
        assert_eq!(uploads.seal(&other).await, Err(UploadError::Mismatch));
        object.seal(&uploads).await.unwrap();
        object.seal(&uploads).await.unwrap();
        assert_eq!(uploads.seal(&other).await, Err(UploadError::Mismatch));
        object.read_all(&uploads).await;
        // Nothing comes in behind its end, where the hash tree is.
        let beyond = object.body.shape().chunks();
        assert_eq!(uploads.write(ID, beyond, object.chunk(0), None).await, Err(UploadError::Beyond(beyond)));
        object.read_all(&uploads).await;
        let footer = Footer { owner: object.body.name.clone(), size };
        assert_eq!(uploads.all().await.unwrap(), [(ID, Some(footer))]);
        uploads.remove(ID).await.unwrap();
        uploads.remove(ID).await.unwrap();
        assert_eq!(uploads.all().await.unwrap(), []);
        assert_eq!(object.read(&uploads, 0).await, Err(UploadError::Absent));
    }
}

/// Whoever asks for what is not there yet never parts those who make it: each would know of its own chunks only.
#[tokio::test]
async fn who_asks_too_early_takes_no_file_away() {
    let (uploads, object) = (start(&new_disk(1), Blocking::Threads), Object::new(CHUNK_BYTES + 5));
    for _ in 0..200 {
        let early = async {
            assert_eq!(uploads.chunks(ID).await, Err(UploadError::Absent));
            object.send(&uploads, [1]).await
        };
        let (early, first) = tokio::join!(early, object.send(&uploads, [0]));
        early.and(first).unwrap();
        object.seal(&uploads).await.unwrap();
        uploads.remove(ID).await.unwrap();
    }
}

#[tokio::test]
async fn what_cannot_be_a_chunk_is_refused() {
    let uploads = start(&new_disk(1), Blocking::InPlace);
    for (index, len) in [(0, 0), (0, CHUNK_BYTES + 1), (100 << 10, 1), (u64::MAX, 1)] {
        let bytes = vec![1; len as usize].into();
        assert_eq!(uploads.write(ID, index, bytes, None).await, Err(UploadError::Beyond(index)));
    }
    assert_eq!(uploads.all().await.unwrap(), []);
    let damaged = uploads.write(ID, 0, Bytes::from_static(b"one"), Some([1; 32])).await;
    assert_eq!(damaged, Err(UploadError::Corrupt(0)));
    uploads.write(ID, 0, Bytes::from_static(b"one"), None).await.unwrap();
    assert_eq!(uploads.write(ID, 0, Bytes::from_static(b"two"), None).await, Err(UploadError::Other(0)));
}

/// Each life ends at a random call to the disk, by a loss of power or a kill; whoever uploads goes on with what is
/// missing.
#[tokio::test]
async fn a_crash_at_any_moment_loses_nothing_that_was_sealed() {
    let (noise, zeros) = (Object::new(2 * CHUNK_BYTES + 700), Object::with_zeros(2 * CHUNK_BYTES + 700, [1]));
    let (mut sealed_first, mut resumed) = (0, 0);
    for seed in 0..200 {
        let object = if seed % 2 == 0 { &noise } else { &zeros };
        let (disk, mut random) = (new_disk(seed), Random::new(seed, "lives"));
        let mut is_sealed = false;
        for life in 0.. {
            let uploads = start(&disk, Blocking::InPlace);
            if is_sealed {
                object.read_all(&uploads).await;
                break;
            }
            if life < 4 {
                disk.power_off_in(random.below(14));
            }
            let work = async {
                let there = uploads.chunks(ID).await.map_or(0, |chunks| chunks.len());
                resumed += u32::from(there > 0);
                let from = random.below(3);
                object.send(&uploads, (0..3).map(|index| (from + index) % 3)).await?;
                if seed % 4 < 2 {
                    // The sync of its name goes first.
                    tokio::task::yield_now().await;
                }
                object.seal(&uploads).await
            };
            match work.await {
                Ok(()) => is_sealed = true,
                Err(error) => assert!(matches!(error, UploadError::Failed(_)), "seed {seed}: {error}"),
            }
            sealed_first += u32::from(is_sealed && life == 0);
            disk.power_on();
            if random.below(2) == 0 { disk.power_loss() } else { disk.process_kill() }
        }
    }
    println!("{sealed_first} sealed in their first life; {resumed} found something to go on with");
    assert!(sealed_first > 0 && resumed > 0);
}

/// What reads as zeros after a start may have come, or not: only the object's hash tells.
#[tokio::test]
async fn zeros_that_came_count_after_a_start() {
    for (size, zeros) in [(5, vec![0]), (4 * CHUNK_BYTES + 5, vec![0, 2, 4]), (2 * CHUNK_BYTES, vec![0, 1])] {
        let (disk, object) = (new_disk(1), Object::with_zeros(size, zeros.iter().copied()));
        let chunks = 0..object.body.shape().chunks();
        object.send(&start(&disk, Blocking::InPlace), chunks.clone()).await.unwrap();
        let uploads = start(&disk, Blocking::InPlace);
        // Nobody is told that they are here.
        let sure = uploads.chunks(ID).await.unwrap().into_iter().map(|(index, _)| index);
        assert!(sure.eq(chunks.filter(|index| !zeros.contains(index))));
        assert_eq!(uploads.read_coming(ID, zeros[0]).await, Err(UploadError::Absent));
        object.seal(&uploads).await.unwrap();
        object.read_all(&uploads).await;
        object.read_all(&start(&disk, Blocking::InPlace)).await;
    }
}

#[tokio::test]
async fn zeros_in_place_of_lost_bytes_are_missing() {
    let (disk, object) = (new_disk(1), Object::with_zeros(4 * CHUNK_BYTES, [0]));
    // Chunk 2 never came, as if a loss of power had taken it.
    object.send(&start(&disk, Blocking::InPlace), [0, 1, 3]).await.unwrap();
    let uploads = start(&disk, Blocking::InPlace);
    let missing = |ranges| Err(UploadError::Incomplete(Incomplete::Missing(ranges)));
    assert_eq!(object.seal(&uploads).await, missing(vec![0..1, 2..3]));
    object.send(&uploads, [0]).await.unwrap();
    assert_eq!(object.seal(&uploads).await, missing(vec![2..3]));
    object.send(&uploads, [2]).await.unwrap();
    let other = LargeBody { hash: [1; 32], ..object.body.clone() };
    assert_eq!(uploads.seal(&other).await, Err(UploadError::Mismatch));
    object.seal(&uploads).await.unwrap();
    object.read_all(&uploads).await;
}

/// A client may begin at the end of the largest object: after a start nobody looks at the gap before it.
#[tokio::test]
async fn gaps_cost_no_time_after_a_start() {
    let folder = tempfile::tempdir().unwrap();
    let env = node_env::real::env(folder.path().to_owned()).unwrap();
    let last = OBJECT_BYTES_MAX / CHUNK_BYTES - 1;
    let uploads = Uploads::open(&env).unwrap();
    for index in [2, last] {
        uploads.write(ID, index, Bytes::from(vec![7; CHUNK_BYTES as usize]), None).await.unwrap();
    }
    let uploads = Uploads::open(&env).unwrap();
    let there = uploads.chunks(ID).await.unwrap().into_iter().map(|(index, _)| index);
    assert_eq!(there.collect::<Vec<_>>(), [2, last]);
    assert!(!uploads.is_doubtful(ID, 7).await);
}

/// Every part of the file counts: bytes, hash tree, footer. What a read finds damaged, another replica's copy of the
/// chunk mends.
#[tokio::test]
async fn a_flipped_bit_is_never_read_and_can_be_mended() {
    let (disk, object) = (new_disk(1), Object::new(4 * CHUNK_BYTES + 700));
    let uploads = start(&disk, Blocking::InPlace);
    object.send(&uploads, 0..5).await.unwrap();
    object.seal(&uploads).await.unwrap();
    let path = format!("uploads/{ID}");
    let whole = disk.contents()[&path].clone();
    let mut good = Vec::new();
    for index in 0..5 {
        good.push(uploads.read(&object.body, index).await.unwrap());
    }
    let footer = Footer { owner: object.body.name.clone(), size: object.body.size };
    let (mut random, mut noticed) = (Random::new(1, "bits"), 0);
    for round in 0..300 {
        // Half of them behind the bytes.
        let from = if round % 2 == 0 { 0 } else { object.bytes.len() };
        let at = from + random.below((whole.len() - from) as u64) as usize;
        disk.edit(&path, |bytes| bytes[at] ^= 1 << random.below(8));
        assert_eq!(
            uploads.footer(ID).await,
            Ok(Some(footer.clone())),
            "whose it is has to be known: byte {at}"
        );
        let mut damaged = 0;
        for index in 0..5 {
            match object.read(&uploads, index).await {
                Ok(()) => {}
                Err(error) => {
                    assert_eq!(error, UploadError::Damaged(index));
                    damaged += 1;
                    uploads.mend(&object.body, index, good[index as usize].clone()).await.unwrap();
                    object.read(&uploads, index).await.unwrap();
                }
            }
        }
        if at < object.bytes.len() {
            assert_eq!(damaged, 1, "byte {at}");
        }
        noticed += u32::from(damaged > 0);
        disk.edit(&path, |bytes| bytes.clone_from(&whole));
    }
    println!("{noticed} of 300 noticed by a read");
    object.read_all(&uploads).await;
}

#[tokio::test]
async fn a_full_or_broken_disk_is_named() {
    let (disk, object) = (new_disk(1), Object::new(2 * CHUNK_BYTES));
    let uploads = start(&disk, Blocking::InPlace);
    object.send(&uploads, [0]).await.unwrap();
    disk.set_capacity(Some(disk.used() + 1000));
    assert_eq!(object.send(&uploads, [1]).await, Err(UploadError::DiskFull));
    disk.set_capacity(None);
    // With room it goes on.
    object.send(&uploads, [1]).await.unwrap();
    disk.set_capacity(Some(disk.used()));
    assert_eq!(object.seal(&uploads).await, Err(UploadError::DiskFull));
    disk.set_capacity(None);
    object.seal(&uploads).await.unwrap();
    // A sector that cannot be read is a damaged chunk, which another replica has.
    disk.set_fault(DiskFault::ReadError, Some(Strike::always(FileKind::Any)));
    assert_eq!(object.read(&uploads, 0).await, Err(UploadError::Damaged(0)));
    disk.set_fault(DiskFault::ReadError, None);
    object.read_all(&uploads).await;
    uploads.remove(ID).await.unwrap();
    object.send(&uploads, 0..2).await.unwrap();
    // Nor is one of an upload that comes in the disk's end.
    disk.set_fault(DiskFault::ReadError, Some(Strike::always(FileKind::Any)));
    assert_eq!(uploads.read_coming(ID, 1).await, Err(UploadError::Damaged(1)));
    assert_eq!(uploads.footer(ID).await, Err(UploadError::Damaged(0)));
    assert_eq!(start(&disk, Blocking::InPlace).chunks(ID).await, Err(UploadError::Damaged(0)));
    disk.set_fault(DiskFault::ReadError, None);
    disk.set_fault(DiskFault::SyncError, Some(Strike::always(FileKind::Any)));
    assert!(matches!(object.seal(&uploads).await, Err(UploadError::Failed(_))));
}

#[tokio::test]
async fn only_so_many_uploads_come_in_at_a_time() {
    let uploads = start(&new_disk(1), Blocking::InPlace);
    let begin = |id| uploads.write(UploadId(id), 0, Bytes::from_static(b"."), None);
    for id in 0..1024 {
        begin(id).await.unwrap();
    }
    assert_eq!(begin(1024).await, Err(UploadError::Overloaded));
    begin(0).await.expect("those that have begun go on");
    uploads.close(UploadId(0));
    begin(1024).await.unwrap();
}

/// The disk tells of it once: the seal's own sync would succeed, over bytes that are lost.
#[tokio::test]
async fn a_sync_that_fails_while_chunks_come_in_is_not_forgotten() {
    let (disk, object) = (new_disk(1), Object::new(8 * CHUNK_BYTES));
    let uploads = start(&disk, Blocking::InPlace);
    object.send(&uploads, 0..7).await.unwrap();
    tokio::task::yield_now().await;
    disk.set_fault(DiskFault::SyncError, Some(Strike::always(FileKind::Uploads)));
    object.send(&uploads, [7]).await.unwrap();
    tokio::task::yield_now().await;
    disk.set_fault(DiskFault::SyncError, None);
    assert!(matches!(object.seal(&uploads).await, Err(UploadError::Failed(_))));
}

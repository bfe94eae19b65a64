//! Uploads that are joined from parts: whole or absent after any crash, repairable in place, and gone with their links.

use bytes::Bytes;
use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::part_hashes::{PartHasher, PartHashes, Span};
use node_env::Blocking;
use node_storage::uploads::{Area, LargeBody, Part, Proved, UploadError, Uploads};

use crate::crash_disk::{Random, SimDisk, env, new_disk};

const MIB: usize = 1 << 20;
pub(crate) const ID: UploadId = UploadId(9);
const MANIFEST: &str = "uploads/00000000000000000000000000000009.joined";
const LINK: &str = "joined/00000000000000000000000000000065.00000000000000000000000000000009";

/// Two unaligned parts with files, and an inline one.
pub(crate) struct Scene {
    pub(crate) disk: SimDisk,
    pub(crate) uploads: Uploads,
    pub(crate) parts: Vec<Part>,
    bytes: Vec<u8>,
    body: LargeBody,
}

impl Scene {
    async fn new() -> Self {
        Self::on(new_disk(1)).await
    }

    pub(crate) async fn on(disk: SimDisk) -> Self {
        let mut bytes = vec![0; 2 * MIB + 500];
        let mut parts = Vec::new();
        let uploads = start(&disk);
        Random::new(1, "bytes").fill(&mut bytes);
        for (id, part) in (100..).map(UploadId).zip(bytes.as_chunks::<{ MIB + 7 }>().0) {
            for (index, chunk) in (0..).zip(part.chunks(MIB)) {
                uploads.write(id, index, Bytes::copy_from_slice(chunk), None).await.unwrap();
            }
            uploads.seal(&body_of(id, part)).await.unwrap();
            parts.push(Part::Sealed(body_of(id, part)));
        }
        parts.push(Part::Inline(Bytes::copy_from_slice(&bytes[2 * MIB + 14..])));
        Self { disk, uploads, parts, body: body_of(ID, &bytes), bytes }
    }

    /// The same disk, as a new process finds it.
    pub(crate) fn restarted(self) -> Self {
        Self { uploads: start(&self.disk), ..self }
    }

    pub(crate) async fn join(&self, uploads: &Uploads) -> Result<(), UploadError> {
        assert_eq!(uploads.join(&self.body.name, ID, self.parts.clone()).await?, self.body);
        Ok(())
    }

    pub(crate) async fn read(&self, uploads: &Uploads) -> Vec<Proved> {
        let mut chunks = Vec::new();
        for (index, bytes) in (0..).zip(self.bytes.chunks(MIB)) {
            chunks.push(uploads.read_from_disk(&self.body, index).await.unwrap());
            assert!(chunks[index as usize].bytes == bytes);
        }
        chunks
    }
}

pub(crate) fn start(disk: &SimDisk) -> Uploads {
    Uploads::open(&env(disk, 1, Blocking::InPlace)).unwrap()
}

/// What a node does after its start.
pub(crate) async fn remove_strays(uploads: &Uploads) {
    for area in [Area::Incoming, Area::Legacy] {
        let mut walk = uploads.walk(area);
        while !walk.is_done() {
            for links in uploads.next_page(&mut walk).await.unwrap().links {
                uploads.remove_if_stray(links).await.unwrap();
            }
        }
    }
}

fn body_of(upload: UploadId, bytes: &[u8]) -> LargeBody {
    let name = ObjectName::new("b", &upload.to_string()).unwrap();
    LargeBody { name, upload, size: bytes.len() as u64, hash: blake3::hash(bytes).into() }
}

#[tokio::test]
async fn a_join_needs_little_space_and_outlasts_its_parts_and_a_power_loss() {
    let scene = Scene::new().await;
    let Scene { disk, uploads, .. } = &scene;
    let before = disk.files();
    disk.set_capacity(Some(disk.used() + 1_000));
    assert_eq!((scene.join(uploads).await, disk.files()), (Err(UploadError::DiskFull), before));
    disk.set_capacity(Some(disk.used() + 16_000));
    scene.join(uploads).await.unwrap();
    let operations = disk.operations();
    uploads.seal(&scene.body).await.unwrap();
    assert_eq!(disk.operations(), operations, "the seal writes nothing");
    for part in [100, 101] {
        uploads.remove(UploadId(part)).await.unwrap();
    }
    scene.read(uploads).await;
    let restarted = start(&disk.crash_point("joined").power_loss(|_| false));
    restarted.seal(&scene.body).await.unwrap();
    scene.read(&restarted).await;
    uploads.remove(ID).await.unwrap();
    assert_eq!(disk.files(), [""; 0]);
}

#[tokio::test]
async fn a_power_loss_at_any_step_leaves_it_whole_or_without_a_trace() {
    let (scene, mut random) = (Scene::new().await, Random::new(1, "power"));
    let (before, mut outcomes) = (scene.disk.files(), [0; 2]);
    scene.disk.record();
    scene.join(&scene.uploads).await.unwrap();
    scene.uploads.remove(ID).await.unwrap();
    for point in scene.disk.recorded() {
        for round in 0..crate::sized(6, 60) {
            let disk = point.power_loss(|_| round == 0 || round > 1 && random.one_in(2));
            let (uploads, is_there) = (start(&disk), disk.durable(MANIFEST).is_some());
            remove_strays(&uploads).await;
            outcomes[usize::from(is_there)] += 1;
            assert!(is_there || disk.files() == before, "{:?}", disk.files());
            scene.join(&uploads).await.unwrap();
            scene.read(&uploads).await;
        }
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
}

/// Seals parts of these sizes, each with its hashes at the offset that `guess` makes of the true one. Returns the bytes that their join reads.
async fn read_by_join(sizes: &[usize], guess: impl Fn(u64) -> u64, spoil: impl Fn(&mut PartHashes)) -> usize {
    let disk = new_disk(1);
    let uploads = start(&disk);
    let mut bytes = vec![0; sizes.iter().sum()];
    Random::new(1, "bytes").fill(&mut bytes);
    let mut parts = Vec::new();
    let mut offset = 0;
    for (id, size) in (100..).map(UploadId).zip(sizes) {
        let part = &bytes[offset..offset + size];
        let body = body_of(id, part);
        let mut hasher = PartHasher::new(Span::new(guess(offset as u64), body.size).unwrap());
        for (index, chunk) in (0..).zip(part.chunks(MIB)) {
            uploads.write(id, index, Bytes::copy_from_slice(chunk), None).await.unwrap();
            hasher.update(chunk);
        }
        uploads.seal(&body).await.unwrap();
        let mut hashes = hasher.finish().unwrap();
        spoil(&mut hashes);
        uploads.keep_part_hashes(id, &hashes.encode(&body.hash));
        parts.push(Part::Sealed(body));
        offset += size;
    }
    let before = disk.read_bytes();
    let scene = Scene { disk, uploads, parts, body: body_of(ID, &bytes), bytes };
    scene.join(&scene.uploads).await.unwrap();
    let read = scene.disk.read_bytes() - before;
    scene.read(&scene.uploads).await;
    read as usize
}

#[tokio::test]
async fn a_join_reads_one_sample_and_the_chunks_that_parts_share() {
    for (sizes, chunks) in [
        (&[3 * MIB, 3 * MIB, 2 * MIB][..], 1),
        (&[3 * MIB + 7, 3 * MIB + 7, 3 * MIB - 14], 3),
        (&[3 * MIB - 1, MIB + 2, 4 * MIB - 1], 3),
    ] {
        let read = read_by_join(sizes, |offset| offset, |_| {}).await;
        assert_eq!(read / MIB, chunks, "{sizes:?}");
    }
}

#[tokio::test]
async fn a_join_reads_the_parts_whose_hashes_are_misplaced_or_wrong() {
    let sizes = [2 * MIB, 2 * MIB + 7, 3 * MIB];
    let all: usize = sizes.iter().sum();
    assert!(read_by_join(&sizes, |offset| offset + MIB as u64, |_| {}).await >= all);
    assert!(read_by_join(&sizes, |offset| offset, |hashes| hashes.chunks.fill([0; 32])).await >= all);
}

#[tokio::test]
async fn a_hashed_part_is_not_joined_if_it_is_truncated_or_known_to_be_corrupt() {
    let bytes = vec![7; 8 * MIB];
    for is_truncated in [true, false] {
        let disk = new_disk(1);
        let uploads = start(&disk);
        let part = body_of(UploadId(100), &bytes);
        let mut hasher = PartHasher::new(Span::new(0, part.size).unwrap());
        for (index, chunk) in (0..).zip(bytes.chunks(MIB)) {
            uploads.write(part.upload, index, Bytes::copy_from_slice(chunk), None).await.unwrap();
            hasher.update(chunk);
        }
        uploads.seal(&part).await.unwrap();
        uploads.keep_part_hashes(part.upload, &hasher.finish().unwrap().encode(&part.hash));
        let file = &disk.files()[0];
        if is_truncated {
            disk.edit(file, |bytes| bytes.truncate(8 * MIB - 1));
        } else {
            disk.edit(file, |bytes| bytes[7 * MIB] ^= 1);
            uploads.forget_part_hashes(part.upload);
        }
        let joined = uploads.join(&part.name.clone(), ID, vec![Part::Sealed(part)]).await;
        assert!(matches!(joined, Err(UploadError::Damaged(_))), "{joined:?}");
    }
}

#[tokio::test]
async fn a_corrupt_part_is_not_joined() {
    let scene = Scene::new().await;
    let before = scene.disk.files();
    scene.disk.edit(&before[1], |bytes| bytes[MIB + 3] ^= 1);
    assert_eq!(
        (scene.join(&scene.uploads).await, scene.disk.files()),
        (Err(UploadError::Damaged(1)), before)
    );
}

#[tokio::test]
async fn damage_is_repaired_without_giving_up_intact_chunks() {
    let scene = Scene::new().await;
    let Scene { disk, uploads, body, .. } = &scene;
    scene.join(uploads).await.unwrap();
    let (good, manifest) = (scene.read(uploads).await, disk.durable(MANIFEST));
    let faults: [(&dyn Fn(), &[u64]); 5] = [
        (&|| disk.edit(LINK, |bytes| bytes[MIB] ^= 1), &[2]),
        (&|| disk.edit(LINK, |bytes| bytes.truncate(5)), &[1, 2]),
        (&|| assert!(disk.erase(LINK)), &[1, 2]),
        (&|| disk.edit(MANIFEST, |bytes| bytes[..4096].fill(0)), &[]),
        (&|| disk.edit(MANIFEST, |bytes| bytes[8192] ^= 1), &[1]),
    ];
    for (fault, corrupt) in faults {
        fault();
        for index in 0..3 {
            let error = uploads.read(body, index).await.err();
            assert_eq!(error, corrupt.contains(&index).then_some(UploadError::Damaged(index)));
        }
        for index in corrupt {
            uploads.mend(body, *index, good[*index as usize].clone()).await.unwrap();
        }
        assert_eq!(uploads.mend_end(body).await, Ok(corrupt.is_empty()));
        assert!(disk.durable(MANIFEST) == manifest);
        scene.read(&start(&disk.crash_point("repaired").power_loss(|_| false))).await;
    }
}

/// A read-ahead that is not polled would keep the one free turn, for which the join's hash then waits.
#[test]
fn a_join_ends_while_others_hold_all_of_the_disks_turns_but_one() {
    const TURNS: usize = 8;
    let runtime =
        tokio::runtime::Builder::new_current_thread().enable_time().max_blocking_threads(1).build().unwrap();
    runtime.block_on(async {
        let scene = Scene::new().await;
        let uploads = Uploads::open(&env(&scene.disk, 1, Blocking::Threads)).unwrap();
        let Part::Sealed(part) = &scene.parts[0] else { panic!("the first part has a file") };
        // While the only thread waits, the first reads take all turns. The others get theirs later, and are never polled again.
        let (open, gate) = std::sync::mpsc::channel();
        tokio::task::spawn_blocking(move || gate.recv());
        let mut reads = Vec::from_iter((1..2 * TURNS).map(|_| Box::pin(uploads.read_from_disk(part, 1))));
        for read in &mut reads {
            assert!(futures_util::FutureExt::now_or_never(read).is_none());
        }
        open.send(()).unwrap();
        let joined = tokio::time::timeout(std::time::Duration::from_secs(60), scene.join(&uploads)).await;
        assert_eq!(joined.expect("the join is deadlocked"), Ok(()));
    });
}

#[tokio::test]
async fn a_manifest_that_lost_both_extent_tables_still_names_its_owner_and_is_freed() {
    let Scene { disk, parts, body, .. } = Scene::new().await;
    let env = env(&disk, 1, Blocking::InPlace);
    let (uploads, id) = (Uploads::open(&env).unwrap(), UploadId(10));
    uploads.join(&body.name, id, parts).await.unwrap();
    env.disk.open(&format!("uploads/{id}.joined"), false).unwrap().write_at(0, &[0; 8192]).unwrap();
    assert!(uploads.footer(id).await.is_err());
    let (_, footer) = uploads.all().await.unwrap().into_iter().find(|(it, _)| *it == id).unwrap();
    assert_eq!(footer.unwrap().owner, body.name);
    uploads.remove(id).await.unwrap();
    assert_eq!(env.disk.list("joined").unwrap(), [""; 0]);
}

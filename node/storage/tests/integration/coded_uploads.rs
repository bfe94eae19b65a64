//! Shards: durable once sealed, resumable after any power loss, and never confused with another body or with the full copy.

use bytes::Bytes;
use holdfast_core::coding::{Position, Slot};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::ChunkHasher;
use holdfast_core::ids::{ObjectName, UploadId};
use node_env::Blocking;
use node_storage::store::{Store, StoreOptions, raise_level};
use node_storage::uploads::{FileState, Kind, LargeBody, Linking, Piece, UploadError, Uploads};

use crate::crash_disk::{Random, SimDisk, env, new_disk};
use crate::joined_uploads::start;

const MIB: usize = 1 << 20;
const ID: UploadId = UploadId(9);
const SHARD: &str = "incoming/00000000000000000000000000000009-shard";

struct Scene {
    disk: SimDisk,
    chunks: Vec<Bytes>,
    body: LargeBody,
    position: Position,
}

impl Scene {
    async fn new() -> Self {
        let disk = new_disk(1);
        let env = env(&disk, 1, Blocking::InPlace);
        Store::open(&env, StoreOptions::new("cluster")).await.unwrap().close().await.unwrap();
        raise_level(&*env.disk, FeatureLevel::MERGE).unwrap();
        let mut bytes = vec![0; 2 * MIB + 500];
        Random::new(1, "bytes").fill(&mut bytes);
        let name = ObjectName::new("b", "k").unwrap();
        Self {
            disk,
            chunks: bytes.chunks(MIB).map(Bytes::copy_from_slice).collect(),
            body: LargeBody { name, upload: ID, size: bytes.len() as u64, hash: blake3::hash(&bytes).into() },
            position: Position { code: "4+2".parse().unwrap(), slot: Slot(5) },
        }
    }

    fn piece(&self, index: u64) -> Piece {
        let chunk = &self.chunks[index as usize];
        Piece::encode(self.position, index, ChunkHasher::new(index).update(chunk).finish(false), chunk)
    }

    /// Writes the pieces that are missing, in reverse, and seals.
    async fn complete(&self, uploads: &Uploads) {
        let there = uploads.chunks(ID).await.unwrap_or_default();
        for index in (0..3).rev().filter(|index| there.iter().all(|(other, _)| other != index)) {
            assert!(uploads.write_piece(ID, self.piece(index)).await.unwrap());
        }
        uploads.seal_shard(&self.body, self.position).await.unwrap();
    }

    async fn write_copy(&self, uploads: &Uploads) {
        for (index, chunk) in (0..).zip(&self.chunks) {
            uploads.write(ID, index, chunk.clone(), None).await.unwrap();
        }
    }

    async fn assert_readable(&self, uploads: &Uploads) {
        for index in 0..3 {
            assert!(uploads.read_piece(&self.body, index).await.unwrap().piece == self.piece(index));
        }
    }
}

#[tokio::test]
async fn an_upload_resumes_after_a_power_loss_at_any_step() {
    let mut random = Random::new(1, "power");
    let scene = Scene::new().await;
    let uploads = start(&scene.disk);
    scene.disk.record();
    scene.complete(&uploads).await;
    for point in scene.disk.recorded() {
        for round in 0..crate::sized(3, 30) {
            let disk = point.power_loss(|_| round == 0 || !random.one_in(200 * round as u64));
            scene.complete(&start(&disk)).await;
            scene.assert_readable(&start(&disk.crash_point("sealed").power_loss(|_| false))).await;
        }
    }
}

#[tokio::test]
async fn a_shard_is_one_body_at_one_position() {
    let scene = Scene::new().await;
    let uploads = start(&scene.disk);
    scene.complete(&uploads).await;
    let elsewhere = Position { slot: Slot(1), ..scene.position };
    assert!(!uploads.write_piece(ID, Piece::encode(elsewhere, 0, [0; 32], &scene.chunks[0])).await.unwrap());
    assert_eq!(uploads.check_chunk_fits(ID, 0, &[0; 32]), Err(UploadError::Other(0)));

    let stranger = LargeBody { name: ObjectName::new("b", "other").unwrap(), ..scene.body.clone() };
    scene.disk.edit(SHARD, |bytes| bytes[100] ^= 1);
    let uploads = start(&scene.disk);
    scene.write_copy(&uploads).await;
    assert_eq!(uploads.seal(&stranger).await, Err(UploadError::Taken));
    assert_eq!(uploads.seal_shard(&stranger, elsewhere).await, Err(UploadError::Taken));
    assert_eq!(uploads.read_piece(&stranger, 1).await, Err(UploadError::Absent));
    assert!(uploads.read_piece(&scene.body, 1).await.is_ok());
}

#[tokio::test]
async fn a_repair_restores_every_byte_that_matters() {
    let scene = Scene::new().await;
    let source = start(&new_disk(2));
    scene.write_copy(&source).await;
    source.seal(&scene.body).await.unwrap();
    let uploads = start(&scene.disk);
    scene.complete(&uploads).await;
    let intact = scene.disk.durable(SHARD).unwrap();
    let tree_at = 2 * 266_240 + 4_096;
    // A header, a piece, a hash of the tree, its root, and the second owner block.
    for at in [3, 300_000, tree_at + 40, tree_at + 5 * 32, intact.len() - 1] {
        scene.disk.edit(SHARD, |bytes| bytes[at] ^= 1);
        for index in 0..3 {
            if uploads.check(&scene.body, index).await == Err(UploadError::Damaged(index)) {
                uploads
                    .mend(&scene.body, index, source.read(&scene.body, index).await.unwrap())
                    .await
                    .unwrap();
            }
        }
        uploads.mend_end(&scene.body).await.unwrap();
        assert!(scene.disk.durable(SHARD).unwrap() == intact, "byte {at}");
    }
}

#[tokio::test]
async fn moving_or_removing_one_file_leaves_the_other() {
    let scene = Scene::new().await;
    let uploads = start(&scene.disk);
    let move_one = async || {
        uploads.on_named(ID);
        let Linking::Linked(file) = uploads.link_into_bin(ID).await.unwrap() else { panic!("not linked") };
        uploads.sync_bins(std::slice::from_ref(&file)).await.unwrap();
        uploads.unlink_source(file).await.unwrap();
    };
    scene.complete(&uploads).await;
    move_one().await;
    scene.write_copy(&uploads).await;
    assert_eq!(uploads.files_of(&scene.body).await.unwrap().copy, FileState::Unsealed);
    assert_eq!(uploads.footer(ID).await.unwrap().unwrap().owner, scene.body.name);
    uploads.seal(&scene.body).await.unwrap();
    move_one().await;
    assert_eq!(scene.disk.files().iter().filter(|path| path.starts_with("bodies/")).count(), 2);
    uploads.remove_file(ID, Kind::Copy).await.unwrap();
    scene.assert_readable(&start(&scene.disk)).await;
    uploads.remove(ID).await.unwrap();
    assert_eq!(uploads.footer(ID).await, Err(UploadError::Absent));
}

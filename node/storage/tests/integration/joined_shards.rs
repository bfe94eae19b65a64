//! Shards that are joined from those of parts: the same pieces as a plain shard, whole or absent after any crash, and repairable in place.

use bytes::Bytes;
use holdfast_core::coding::{Position, Slot};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::hash_tree::{ChunkHasher, Hash};
use holdfast_core::ids::{ObjectName, UploadId};
use node_env::Blocking;
use node_storage::store::{Store, StoreOptions, raise_level};
use node_storage::uploads::{Kind, LargeBody, Linking, Part, Piece, ShardJoin, UploadError, Uploads};

use crate::crash_disk::{Random, SimDisk, env, new_disk};
use crate::joined_uploads::{ID, remove_strays, start};

const MIB: usize = 1 << 20;
const PARTS: [UploadId; 2] = [UploadId(100), UploadId(101)];
const MANIFEST: &str = "incoming/00000000000000000000000000000009-shard.joined";
const LINK: &str = "incoming/00000000000000000000000000000065-shard.00000000000000000000000000000009";

/// Two parts of two chunks, and an inline one.
struct Scene {
    disk: SimDisk,
    uploads: Uploads,
    bytes: Bytes,
    parts: Vec<Part>,
    body: LargeBody,
    position: Position,
}

impl Scene {
    async fn new() -> Self {
        let disk = new_disk(1);
        let env = env(&disk, 1, Blocking::InPlace);
        Store::open(&env, StoreOptions::new("cluster")).await.unwrap().close().await.unwrap();
        raise_level(&*env.disk, FeatureLevel::MERGE).unwrap();
        let mut bytes = vec![0; 4 * MIB + 500];
        Random::new(1, "bytes").fill(&mut bytes);
        let bytes = Bytes::from(bytes);
        let uploads = start(&disk);
        let position = Position { code: "4+2".parse().unwrap(), slot: Slot(4) };
        let mut parts = Vec::new();
        for (id, part) in PARTS.into_iter().zip(bytes.chunks(2 * MIB)) {
            for piece in pieces_of(position, part) {
                assert!(uploads.write_piece(id, piece).await.unwrap());
            }
            uploads.seal_shard(&body_of(id, part), position).await.unwrap();
            parts.push(Part::Sealed(body_of(id, part)));
        }
        parts.push(Part::Inline(bytes.slice(4 * MIB..)));
        Self { disk, uploads, parts, body: body_of(ID, &bytes), bytes, position }
    }

    async fn join(&self, uploads: &Uploads) -> Result<(), UploadError> {
        let leaves = Vec::from_iter((0..).zip(self.bytes.chunks(MIB)).map(hash_of));
        let shard = ShardJoin { position: self.position, leaves };
        assert_eq!(uploads.join_shard(&self.body.name, ID, self.parts.clone(), &shard).await?, self.body);
        Ok(())
    }

    async fn assert_readable(&self, uploads: &Uploads) {
        for piece in pieces_of(self.position, &self.bytes) {
            assert!(uploads.read_piece(&self.body, piece.index).await.unwrap().piece == piece);
        }
    }
}

fn hash_of((index, chunk): (u64, &[u8])) -> Hash {
    ChunkHasher::new(index).update(chunk).finish(false)
}

fn pieces_of(position: Position, bytes: &[u8]) -> Vec<Piece> {
    let piece = |(index, chunk)| {
        Piece::encode(position, index, hash_of((index, chunk)), &Bytes::copy_from_slice(chunk))
    };
    (0..).zip(bytes.chunks(MIB)).map(piece).collect()
}

fn body_of(upload: UploadId, bytes: &[u8]) -> LargeBody {
    let name = ObjectName::new("b", "k").unwrap();
    LargeBody { name, upload, size: bytes.len() as u64, hash: blake3::hash(bytes).into() }
}

#[tokio::test]
async fn it_needs_little_space_and_outlasts_its_parts_a_move_and_a_power_loss() {
    let scene = Scene::new().await;
    let Scene { disk, uploads, .. } = &scene;
    disk.set_capacity(Some(disk.used() + 20_000));
    scene.join(uploads).await.unwrap();
    let operations = disk.operations();
    uploads.seal_shard(&scene.body, scene.position).await.unwrap();
    assert_eq!(disk.operations(), operations, "the seal writes nothing");
    disk.set_capacity(None);
    for part in PARTS {
        uploads.remove(part).await.unwrap();
    }
    let restarted = start(&disk.crash_point("joined").power_loss(|_| false));
    restarted.seal_shard(&scene.body, scene.position).await.unwrap();
    scene.assert_readable(&restarted).await;

    uploads.on_named(ID);
    assert!(matches!(uploads.link_into_bin(ID).await, Ok(Linking::Done)));
    assert!(!disk.files().iter().any(|path| path.starts_with("incoming/")));
    scene.assert_readable(uploads).await;
    uploads.remove_file(ID, Kind::Copy).await.unwrap();
    scene.assert_readable(uploads).await;
    uploads.remove(ID).await.unwrap();
    assert!(
        !disk.files().iter().any(|path| path.contains('/') && path.contains("-shard")),
        "{:?}",
        disk.files()
    );
}

#[tokio::test]
async fn a_power_loss_at_any_step_leaves_it_whole_or_without_a_trace() {
    let scene = Scene::new().await;
    let mut random = Random::new(1, "power");
    let before = scene.disk.files();
    let mut outcomes = [0; 2];
    scene.disk.record();
    scene.join(&scene.uploads).await.unwrap();
    scene.uploads.remove(ID).await.unwrap();
    for point in scene.disk.recorded() {
        for round in 0..crate::sized(3, 30) {
            let disk = point.power_loss(|_| round == 0 || round > 1 && random.one_in(2));
            let uploads = start(&disk);
            let is_there = disk.durable(MANIFEST).is_some();
            remove_strays(&uploads).await;
            outcomes[usize::from(is_there)] += 1;
            assert!(is_there || disk.files() == before, "{:?}", disk.files());
            scene.join(&uploads).await.unwrap();
            scene.assert_readable(&uploads).await;
        }
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
}

#[tokio::test]
async fn a_corrupt_part_is_not_joined() {
    let scene = Scene::new().await;
    let before = scene.disk.files();
    scene.disk.edit("incoming/00000000000000000000000000000065-shard", |bytes| bytes[300_000] ^= 1);
    assert_eq!(scene.join(&scene.uploads).await, Err(UploadError::Damaged(1)));
    assert_eq!(scene.disk.files(), before);
}

#[tokio::test]
async fn a_repair_restores_every_byte_that_matters_and_keeps_the_parts() {
    let scene = Scene::new().await;
    let Scene { disk, uploads, body, .. } = &scene;
    let source = start(&new_disk(2));
    for (index, chunk) in (0..).zip(scene.bytes.chunks(MIB)) {
        source.write(ID, index, scene.bytes.slice_ref(chunk), None).await.unwrap();
    }
    source.seal(body).await.unwrap();
    scene.join(uploads).await.unwrap();
    let stored = || [MANIFEST, LINK].map(|path| disk.durable(path).unwrap());
    let intact = stored();
    let tree_at = 8192 + 5 * 64;
    // A piece, the extents, a header, a hash of the tree, and the second owner block.
    let in_manifest = [2, 8192 + 3 * 64 + 33, tree_at + 40, intact[0].len() - 1].map(|at| (MANIFEST, at));
    for (path, at) in [(LINK, 300_000)].into_iter().chain(in_manifest) {
        disk.edit(path, |bytes| bytes[at] ^= 1);
        for index in 0..5 {
            if uploads.check(body, index).await == Err(UploadError::Damaged(index)) {
                uploads.mend(body, index, source.read(body, index).await.unwrap()).await.unwrap();
            }
        }
        uploads.mend_end(body).await.unwrap();
        assert!(stored() == intact, "byte {at} of {path}");
    }
}

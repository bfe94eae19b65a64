//! Moves into bins: every upload is readable at every step, whatever a power loss keeps, and a move can be repeated.

use bytes::Bytes;
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::UploadId;
use node_env::Blocking;
use node_storage::store::{Store, StoreOptions, raise_level};
use node_storage::uploads::{Linking, Part, UploadError, Uploads};

use crate::crash_disk::{Random, SimDisk, env, new_disk};
use crate::joined_uploads::{ID, Scene, remove_strays, start};

const PARTS: [UploadId; 2] = [UploadId(100), UploadId(101)];
const ALL: [UploadId; 3] = [PARTS[0], ID, PARTS[1]];

/// Two plain uploads and a joined one, made at this level, in a folder that has reached level 5 since.
async fn scene(level: FeatureLevel) -> Scene {
    let disk = new_disk(1);
    let env = env(&disk, 1, Blocking::InPlace);
    Store::open(&env, StoreOptions::new("cluster")).await.unwrap().close().await.unwrap();
    raise_level(&*env.disk, level).unwrap();
    let scene = Scene::on(disk).await;
    scene.join(&scene.uploads).await.unwrap();
    assert_eq!(scene.uploads.is_binned(), level == FeatureLevel::MERGE);
    raise_level(&*env.disk, FeatureLevel::MERGE).unwrap();
    scene.restarted()
}

async fn move_all(uploads: &Uploads) -> Result<(), UploadError> {
    let mut linked = Vec::new();
    for id in ALL {
        match uploads.link_into_bin(id).await? {
            Linking::Linked(file) => linked.push(file),
            Linking::Done => {}
            Linking::Stays => panic!("{id} stays"),
        }
    }
    uploads.sync_bins(&linked).await?;
    for file in linked {
        uploads.unlink_source(file).await?;
    }
    Ok(())
}

async fn read_all(scene: &Scene, uploads: &Uploads) {
    scene.read(uploads).await;
    for part in &scene.parts {
        if let Part::Sealed(body) = part {
            uploads.read_from_disk(body, 1).await.unwrap();
        }
    }
}

/// The top directory of each file of an upload.
fn folders(disk: &SimDisk) -> Vec<String> {
    let tops = disk.files().into_iter().filter_map(|path| Some(path.split_once('/')?.0.to_owned()));
    tops.filter(|top| !["wal", "ballast"].contains(&top.as_str())).collect()
}

#[tokio::test]
async fn a_power_loss_at_any_step_of_a_move_loses_nothing() {
    let mut random = Random::new(1, "power");
    for (level, folder) in [(FeatureLevel::PINS, "uploads"), (FeatureLevel::MERGE, "incoming")] {
        let scene = scene(level).await;
        assert_eq!(folders(&scene.disk).last().unwrap(), folder);
        scene.disk.record();
        move_all(&scene.uploads).await.unwrap();
        for point in scene.disk.recorded() {
            for round in 0..crate::sized(4, 40) {
                let disk = point.power_loss(|_| round == 0 || round > 1 && random.one_in(2));
                let deleted = disk.crash_point("before the removal").kill();
                for id in ALL {
                    start(&deleted).remove(id).await.unwrap();
                }
                assert!(!folders(&deleted).contains(&"bodies".to_owned()), "{:?}", deleted.files());
                let uploads = start(&disk);
                remove_strays(&uploads).await;
                read_all(&scene, &uploads).await;
                move_all(&uploads).await.unwrap();
                assert_eq!(folders(&disk), ["bodies"; 6]);
                read_all(&scene, &start(&disk.crash_point("moved").power_loss(|_| false))).await;
            }
        }
    }
}

#[tokio::test]
async fn an_interrupted_removal_from_a_bin_is_completed_by_the_next() {
    let mut random = Random::new(1, "power");
    let scene = scene(FeatureLevel::MERGE).await;
    move_all(&scene.uploads).await.unwrap();
    let remove_all = async |uploads: &Uploads| {
        for id in ALL {
            uploads.remove(id).await.unwrap();
        }
        uploads.sync_removals(&ALL).await.unwrap();
    };
    scene.disk.attach().sync_dir("incoming").unwrap();
    scene.disk.record();
    remove_all(&scene.uploads).await;
    for point in scene.disk.recorded() {
        for _ in 0..crate::sized(6, 60) {
            let disk = point.power_loss(|_| random.one_in(2));
            remove_all(&start(&disk)).await;
            assert_eq!(folders(&disk.crash_point("removed").power_loss(|_| false)), [""; 0]);
        }
    }
}

#[tokio::test]
async fn an_upload_that_is_created_again_during_its_move_keeps_its_new_file() {
    let scene = scene(FeatureLevel::MERGE).await;
    let uploads = &scene.uploads;
    let Linking::Linked(file) = uploads.link_into_bin(PARTS[0]).await.unwrap() else { panic!("not linked") };
    uploads.remove(PARTS[0]).await.unwrap();
    uploads.write(PARTS[0], 0, Bytes::from_static(b"new"), None).await.unwrap();
    uploads.sync_bins(std::slice::from_ref(&file)).await.unwrap();
    uploads.unlink_source(file).await.unwrap();
    assert_eq!(start(&scene.disk).read_coming(PARTS[0], 0).await.unwrap().0, "new");
}

#[tokio::test]
async fn a_removed_legacy_file_does_not_come_back_to_hide_its_successor() {
    let scene = scene(FeatureLevel::PINS).await;
    let uploads = &scene.uploads;
    uploads.remove(PARTS[0]).await.unwrap();
    uploads.write(PARTS[0], 0, Bytes::from_static(b"new"), None).await.unwrap();
    uploads.on_named(PARTS[0]);
    let Linking::Linked(file) = uploads.link_into_bin(PARTS[0]).await.unwrap() else { panic!("not linked") };
    uploads.sync_bins(std::slice::from_ref(&file)).await.unwrap();
    assert!(scene.disk.durable(&format!("uploads/{}", PARTS[0])).is_none());
}

#[tokio::test]
async fn parts_are_joined_from_their_bins() {
    let scene = scene(FeatureLevel::MERGE).await;
    move_all(&scene.uploads).await.unwrap();
    scene.uploads.remove(ID).await.unwrap();
    scene.join(&scene.uploads).await.unwrap();
    scene.read(&scene.uploads).await;
}

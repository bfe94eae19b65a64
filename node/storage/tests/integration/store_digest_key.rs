//! Stored digests follow the key that the store is opened with.

use crate::crash_disk::{SimDisk, env, new_disk};
use crate::store_fixture::{accept, ballot, name, options, stored};
use holdfast_core::register::{Digest, DigestKey};
use node_env::Blocking;
use node_storage::store::{OpenError, Store, StoreOptions};

fn with_key(key: Option<u8>) -> StoreOptions {
    StoreOptions { digest_key: DigestKey(key.map(|byte| [byte; 32])), ..options() }
}

async fn digest_after_write(disk: &SimDisk, key: Option<u8>, seq: u64) -> Digest {
    let options = StoreOptions { accept_secrets_change: true, ..with_key(key) };
    let store = Store::open(&env(disk, 1, Blocking::InPlace), options).await.unwrap();
    stored(&store, accept("k", ballot(1, seq))).await;
    let digest = store.digest(name("k").partition());
    store.close().await.unwrap();
    digest
}

#[tokio::test(start_paused = true)]
async fn a_change_of_key_gives_the_digests_of_a_store_that_always_had_it() {
    let disk = new_disk(1);
    for (seq, key) in (1..).zip([None, Some(1), Some(1), Some(2), None]) {
        let digest = digest_after_write(&disk, key, seq).await;
        assert_eq!(digest, digest_after_write(&new_disk(2), key, seq).await, "{key:?}");
        assert_ne!(digest, digest_after_write(&new_disk(3), Some(9), seq).await, "{key:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_secured_folder_opens_only_with_its_key() {
    let disk = new_disk(1);
    let open = async |key| Store::open(&env(&disk, 1, Blocking::InPlace), with_key(key)).await;
    open(None).await.unwrap().close().await.unwrap();
    open(Some(1)).await.unwrap().close().await.unwrap();
    assert!(matches!(open(None).await, Err(OpenError::NoSecrets)));
    assert!(matches!(open(Some(2)).await, Err(OpenError::OtherSecrets)));
    open(Some(1)).await.unwrap().close().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_running_store_changes_its_key_beside_writes_and_keeps_it_through_a_power_loss() {
    let open =
        async |disk: &SimDisk, key| Store::open(&env(disk, 1, Blocking::InPlace), with_key(Some(key))).await;
    let keys = Vec::from_iter((0..300).map(|number| format!("k{number}")));
    let write = async |store: &Store, seq| {
        for key in &keys {
            stored(store, accept(key, ballot(1, seq))).await;
        }
    };
    let digests = |store: &Store| Vec::from_iter(keys.iter().map(|key| store.digest(name(key).partition())));
    let model = open(&new_disk(2), 2).await.unwrap();
    write(&model, 2).await;

    let disk = new_disk(1);
    let store = open(&disk, 1).await.unwrap();
    write(&store, 1).await;
    let (rekeyed, ()) = tokio::join!(store.rekey(with_key(Some(2)).digest_key), write(&store, 2));
    rekeyed.unwrap();
    assert_eq!(digests(&store), digests(&model));
    let disk = disk.crash_point("after the change").power_loss(|_| false);
    assert!(matches!(open(&disk, 1).await, Err(OpenError::OtherSecrets)));
    assert_eq!(digests(&open(&disk, 2).await.unwrap()), digests(&model));
}

//! The index on another device: it moves there and back through any power loss, and counts as corrupt if it is missing or older.

use std::collections::BTreeSet;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::NodeId;
use node_env::{Blocking, Disk};
use node_storage::store::{IndexDirs, OpenError, Store, StoreOptions};

use crate::crash_disk::{ENCRYPTS, SimDisk, env, new_disk};
use crate::store_fixture::{accept, assert_holds, ballot, options, stored};

const KEYS: u64 = 12;

#[derive(Debug, Clone)]
struct Machine {
    data: SimDisk,
    ssd: SimDisk,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Index {
    OnSsd,
    WithData,
}

impl IndexDirs for Machine {
    fn open(&self, _: &str, _: NodeId) -> io::Result<Arc<dyn Disk>> {
        Ok(self.ssd.attach())
    }

    fn nodes(&self, _: &str) -> io::Result<BTreeSet<NodeId>> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

impl Machine {
    async fn filled(seed: u64, index: Index) -> Self {
        let machine = Self { data: new_disk(seed), ssd: new_disk(seed + 1) };
        machine.write(index, 1).await;
        machine
    }

    async fn start(&self, index: Index) -> Result<Store, OpenError> {
        let options = StoreOptions {
            index_dir: (index == Index::OnSsd).then(|| "/ssd".to_owned()),
            index_dirs: Some(Arc::new(self.clone())),
            mend_after: Some(Duration::ZERO),
            reserve_bytes: 1 << 20,
            ..options()
        };
        Store::open(&env(&self.data, 1, Blocking::InPlace), options).await
    }

    async fn write(&self, index: Index, round: u64) {
        let store = self.start(index).await.unwrap();
        for key in 0..KEYS {
            stored(&store, accept(&key.to_string(), ballot(round, 1))).await;
        }
        store.close().await.unwrap();
    }

    async fn assert_whole(&self, index: Index) {
        let store = self.start(index).await.unwrap();
        assert!(store.lost().is_none());
        (0..KEYS).for_each(|key| assert_holds(&store, &key.to_string(), ballot(1, 1)));
        store.close().await.unwrap();
        let holder = if index == Index::OnSsd { &self.ssd } else { &self.data };
        assert!(holder.files().contains(&"heads.redb".to_owned()));
        assert!(index == Index::WithData || !self.data.files().iter().any(|file| file.starts_with("heads.")));
    }
}

#[tokio::test(start_paused = true)]
async fn a_power_loss_at_any_step_of_a_move_keeps_the_index() {
    for (from, to) in [(Index::WithData, Index::OnSsd), (Index::OnSsd, Index::WithData)] {
        for strikes_ssd in [false, true] {
            for step in 0.. {
                let machine = Machine::filled(step, from).await;
                let struck = if strikes_ssd { &machine.ssd } else { &machine.data };
                struck.power_off_in(step);
                let started = machine.start(to).await;
                let is_past_the_move = started.is_ok();
                drop(started);
                for disk in [&machine.data, &machine.ssd] {
                    disk.power_loss();
                    disk.power_on();
                    disk.heal();
                }
                machine.assert_whole(if step % 2 == 0 { from } else { to }).await;
                if is_past_the_move {
                    assert!(step > 2);
                    break;
                }
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_older_index_is_lost_as_a_whole() {
    for (is_older, index) in [(false, Index::OnSsd), (true, Index::OnSsd), (true, Index::WithData)] {
        let mut machine = Machine::filled(1, Index::OnSsd).await;
        let snapshot = machine.ssd.crash_point("snapshot").kill();
        machine.write(Index::OnSsd, 2).await;
        machine.ssd = if is_older { snapshot } else { new_disk(9) };
        let lost = machine.start(index).await.unwrap().lost().unwrap();
        assert_eq!((lost.partitions.iter().count(), lost.promises.iter().count()), (1024, 1024));
    }
}

#[tokio::test(start_paused = true)]
async fn a_full_index_device_refuses_new_objects_and_a_move() {
    let machine = Machine::filled(1, Index::WithData).await;
    machine.ssd.set_capacity(Some(4096));
    assert!(machine.start(Index::OnSsd).await.is_err());
    assert_eq!(machine.ssd.files(), [""; 0]);
    machine.ssd.set_capacity(None);
    machine.assert_whole(Index::OnSsd).await;
    machine.ssd.set_capacity(Some(machine.ssd.used() + (900 << 10)));
    assert!(machine.start(Index::OnSsd).await.unwrap().is_full());
}

#[tokio::test(start_paused = true)]
async fn the_index_of_an_encrypted_folder_is_encrypted_on_its_device() {
    for encrypts in [false, true] {
        ENCRYPTS.set(encrypts);
        let machine = Machine::filled(1, Index::OnSsd).await;
        let shows_name = machine.ssd.contents()["heads.redb"].windows(7).any(|bytes| bytes == b"bucket\0");
        assert_eq!(shows_name, !encrypts);
        machine.assert_whole(Index::WithData).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_of_the_data_folder_does_not_touch_the_index_of_the_running_node() {
    let machine = Machine::filled(1, Index::OnSsd).await;
    let copy = Machine { data: machine.data.crash_point("copy").kill(), ssd: machine.ssd.clone() };
    let store = machine.start(Index::OnSsd).await.unwrap();
    for index in [Index::OnSsd, Index::WithData] {
        let error = copy.start(index).await.err().unwrap().to_string();
        assert!(error.contains("a copy of this directory uses its index"), "{error}");
    }
    store.close().await.unwrap();
    machine.assert_whole(Index::OnSsd).await;
}

#[tokio::test(start_paused = true)]
async fn an_index_is_not_replaced_by_none() {
    let machine = Machine::filled(1, Index::OnSsd).await;
    assert!(machine.data.erase("index-dir"));
    machine.assert_whole(Index::OnSsd).await;
}

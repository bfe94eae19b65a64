//! Disks that fill up: a full store refuses new objects, soon and for certain, and gives room back.

use std::time::Duration;

use holdfast::{Code, Condition};
use tokio::time::{Instant, sleep};

use super::{DISKS_AGAIN, KILLED_WITHIN, Stage, not_prompt};
use crate::client::SimClient;
use crate::run::Failure;
use crate::workload::key_name;

/// The nodes have told one another by then that they have no room.
const TOLD: Duration = Duration::from_secs(1);

impl Stage<'_> {
    /// All disks are nearly full, one after the other. Puts are refused, deletes are not; and then there is room again.
    pub(super) fn full_disks(self) -> Result<(), Failure> {
        let (key, other) = (key_name(0), "another".to_owned());
        let nodes = self.world.nodes();
        for node in &nodes {
            let disk = self.world.disk(node);
            let room = usize::try_from(self.plan.reserve * 3 / 4).expect("small");
            disk.set_capacity(Some(disk.used() + room));
        }
        let put = |key: &String| {
            let key = key.clone();
            async move |client: SimClient| client.put(&key, Condition::Always, 100).await
        };
        // They look when they write.
        drop(self.world.call("c0", put(&other)));
        drop(self.world.call("c0", put(&key)));
        self.world.run_for(TOLD);
        let within = KILLED_WITHIN + self.messages();
        let (refused, took, are_full) = self.world.call("c0", {
            let (put, nodes) = (put(&key), nodes.clone());
            async move |client| {
                // Who leads the key may not have heard: of a registry that was away it hears late.
                let mut are_full = true;
                for node in nodes {
                    let status = client.status_of(&node).await;
                    are_full &= status.is_ok_and(|status| status.nodes.iter().all(|node| node.full));
                }
                let began = Instant::now();
                (put(client).await, began.elapsed(), are_full)
            }
        });
        match refused {
            Err(error) if *error.code() == Code::DiskFull && took <= within => {}
            Err(error) => {
                return not_prompt(format!("a put into full disks ends after {took:?} with {error}"));
            }
            Ok(_) if are_full => {
                return not_prompt("a put is taken although all nodes say that all are full".to_owned());
            }
            // So much was deleted in this run that there is room within the files.
            Ok(_) => {}
        }
        if self.plan.seed.is_multiple_of(2) {
            // Another program takes the last byte.
            for disk in nodes.iter().map(|node| self.world.disk(node)) {
                disk.set_capacity(Some(disk.used()));
            }
        }
        let deleted = self.world.call("c0", async move |client| client.delete(&key, Condition::Always).await);
        if let Err(error) = deleted {
            return not_prompt(format!("nothing can be deleted when the disks are full: {error}"));
        }
        for node in &nodes {
            self.world.disk(node).set_capacity(None);
        }
        let again = self.world.call("c0", async move |client| {
            sleep(DISKS_AGAIN).await;
            client.put(&other, Condition::Always, 100).await
        });
        match again {
            Ok(_) => Ok(()),
            Err(error) => not_prompt(format!("a put fails although the disks have room again: {error}")),
        }
    }
}

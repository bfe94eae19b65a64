//! Deletes copies of versions that no key needs. A removal deletes its own at once; these are left by crashes and lost races.

use std::sync::Arc;
use std::time::Duration;

use holdfast_core::ids::{ObjectName, SHADOW};
use holdfast_core::limit::Period;
use holdfast_core::partition_set::PartitionSet;
use holdfast_core::record::Record;
use holdfast_core::sometimes;
use holdfast_core::versions::is_garbage;
use node_cluster::Cluster;
use node_env::Workers;
use node_replication::{Proposer, VersionStore};
use node_storage::name_of;
use node_storage::store::{Store, StoreError};
use tokio::time::sleep;

use crate::led_scan::{LedScan, Page};

/// Stray copies count towards quotas, so they do not wait as long as tombstones.
const EVERY_MAX: Period = Period::of_seconds("sweep of copies", 3600, 10);
const COLLECT_TIMEOUT: Duration = Duration::from_secs(10);

/// Sweeps the partitions that this node leads.
pub(crate) struct CopySweeper {
    pub(crate) cluster: Arc<Cluster>,
    pub(crate) store: Store,
    pub(crate) proposer: Arc<Proposer>,
    pub(crate) versions: Arc<VersionStore>,
}

impl CopySweeper {
    pub(crate) async fn run(self, every: Duration) {
        while self.store.failed().is_none() {
            sleep(every.min(EVERY_MAX.get())).await;
            let mut scan = LedScan::new(&self.cluster, &self.proposer, &self.store).after(SHADOW);
            while let Some(suspects) = scan.next(|_| true, suspects).await {
                for (name, number) in suspects {
                    sometimes!("a sweep finds a stray copy of a version");
                    if let Err(error) =
                        self.versions.collect(&name, &[number].into_iter().collect(), COLLECT_TIMEOUT).await
                    {
                        tracing::debug!(%name, %error, "a stray copy stays until the next sweep");
                    }
                }
            }
            Workers::did("looked for stray copies of versions");
        }
    }
}

/// The copies that are garbage by the own replica.
fn suspects(
    store: &Store,
    partitions: &PartitionSet,
    after: &[u8],
) -> Result<Page<(ObjectName, u64)>, StoreError> {
    let read = |name: &ObjectName| Ok::<_, StoreError>(store.read(name, false)?.map(|(_, record)| record));
    let (page, mut found) = (store.ballots(partitions, after, None, false)?, Vec::new());
    let mut last: Option<(ObjectName, Option<Record>)> = None;
    for (name, number) in page.entries.iter().filter_map(|(key, _)| name_of(key)?.origin()) {
        if last.as_ref().is_none_or(|(of, _)| *of != name) {
            last = Some((name.clone(), read(&name)?));
        }
        let key = last.as_ref().and_then(|(_, record)| record.as_ref());
        if !key.and_then(|key| key.versions.as_ref()).is_some_and(|versions| versions.kept.contains(number))
            && read(&name.side(number))?
                .as_ref()
                .and_then(Record::object)
                .is_some_and(|copy| is_garbage(number, copy, key))
        {
            found.push((name, number));
        }
    }
    Ok((found, page.reached))
}

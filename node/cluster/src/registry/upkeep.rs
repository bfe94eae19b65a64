//! The operators' announcements in the registry: maintenance windows, and the seats of the etcd that Holdfast runs. Nodes before
//! feature level 5 ignore this key. If the registry loses it, maintenance ends early and machines keep the seats that they know.

use std::collections::BTreeMap;

use holdfast_core::ids::NodeId;
use holdfast_core::placement::Window;
use serde::{Deserialize, Serialize};

use super::store::Swap;
use super::{Inner, Registry, Revision, StoreError, within};

/// The value of the key `upkeep`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Upkeep {
    /// Some may have ended.
    pub windows: BTreeMap<NodeId, Window>,
    /// The client URLs that etcd's members should have. Empty: no seat was handed over.
    pub etcd_seats: Vec<String>,
}

#[derive(Serialize, Deserialize, Default)]
#[serde(default)]
struct UpkeepJson {
    maintenance: BTreeMap<String, WindowJson>,
    etcd_seats: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct WindowJson(#[serde(with = "WindowFields")] Window);

#[derive(Serialize, Deserialize)]
#[serde(remote = "Window")]
struct WindowFields {
    until_unix_ms: u64,
    process_started_unix_ms: u64,
    peer_address: String,
    is_for_process: bool,
}

impl Upkeep {
    /// An unreadable value counts as a lost one.
    pub fn decode(json: &str) -> Self {
        let UpkeepJson { maintenance, etcd_seats } = serde_json::from_str(json).unwrap_or_default();
        let windows = maintenance
            .into_iter()
            .filter_map(|(node, WindowJson(window))| Some((node.parse().ok()?, window)));
        Self { windows: windows.collect(), etcd_seats }
    }

    /// The stored JSON.
    pub fn encode(&self) -> String {
        let maintenance =
            self.windows.iter().map(|(node, window)| (node.to_string(), WindowJson(window.clone())));
        let json = UpkeepJson { maintenance: maintenance.collect(), etcd_seats: self.etcd_seats.clone() };
        serde_json::to_string(&json).expect("strings and numbers always encode")
    }
}

impl Registry {
    /// A linearizable read, with the revision that [`Self::replace_upkeep`] must name.
    pub async fn upkeep(&self) -> Result<(Upkeep, Option<Revision>), StoreError> {
        let Inner { store, keys, timing, .. } = &*self.inner;
        let entry = within(timing.call_timeout, store.get(&keys.upkeep())).await?;
        Ok(entry.map(|entry| (Upkeep::decode(&entry.value), Some(entry.revision))).unwrap_or_default())
    }

    /// A compare-and-swap. Returns whether it was made.
    pub async fn replace_upkeep(
        &self,
        expected: Option<Revision>,
        upkeep: &Upkeep,
    ) -> Result<bool, StoreError> {
        let Inner { store, keys, timing, .. } = &*self.inner;
        let swap =
            within(timing.call_timeout, store.compare_and_swap(&keys.upkeep(), expected, &upkeep.encode()))
                .await?;
        Ok(matches!(swap, Swap::Done(_)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_stored_form_stays() {
        let golden = r#"{"maintenance":{"00000000000000000000000000000007":{"until_unix_ms":9,"process_started_unix_ms":1,"peer_address":"b:1","is_for_process":true}},"etcd_seats":["https://a:1"]}"#;
        let upkeep = Upkeep::decode(golden);
        let window = Window {
            until_unix_ms: 9,
            process_started_unix_ms: 1,
            peer_address: "b:1".into(),
            is_for_process: true,
        };
        assert_eq!(upkeep.windows[&NodeId(7)], window);
        assert_eq!(upkeep.encode(), golden);
    }
}

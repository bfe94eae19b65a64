//! The registry's record of which process holds a node id. Its compare-and-swap decides between two that start at once.

use holdfast_core::ids::NodeId;
use holdfast_core::incarnation::Incarnation;

use super::store::Swap;
use super::{Inner, Registry, StoreError, within};
use crate::peer::Holder;

impl Registry {
    /// Whether any process has claimed this node id here.
    pub(crate) async fn knows_holder(&self, node: NodeId) -> Result<bool, StoreError> {
        let Inner { store, keys, timing, .. } = &*self.inner;
        Ok(within(timing.call_timeout, store.get(&keys.holder(node))).await?.is_some())
    }

    /// Records `own` as the holder of `node`. Returns the recorded holder instead, if `may_replace` refuses it.
    pub async fn record_holder(
        &self,
        node: NodeId,
        own: &Holder,
        may_replace: impl Fn(&Incarnation) -> bool,
    ) -> Result<Option<Holder>, StoreError> {
        let Inner { store, keys, timing, .. } = &*self.inner;
        let (key, value) =
            (keys.holder(node), serde_json::to_string(own).expect("strings and numbers always encode"));
        // Whatever the cause, nothing was checked.
        let unchecked = |error: StoreError| StoreError::Unreachable(error.to_string());
        let mut found = within(timing.call_timeout, store.get(&key)).await.map_err(unchecked)?;
        loop {
            match found.as_ref().and_then(|entry| serde_json::from_str::<Holder>(&entry.value).ok()) {
                Some(known) if known == *own => return Ok(None),
                Some(known) if !may_replace(&known.incarnation) => return Ok(Some(known)),
                _ => {}
            }
            let swap = store.compare_and_swap(&key, found.map(|entry| entry.revision), &value);
            match within(timing.call_timeout, swap).await? {
                Swap::Done(_) => return Ok(None),
                Swap::Conflict(now) => found = now,
            }
        }
    }
}

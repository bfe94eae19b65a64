//! Where the settings are stored, and under which data key.
//!
//! The register is named after the key that first wrote it, and never moves, so a rotation needs no agreement between two
//! registers. Each later key has a row of its own name that points there. A node encrypts with its first key, also once after
//! that has changed. So when every node has the new key first, the old one is not needed any more.

use std::collections::BTreeMap;
use std::sync::{Arc, OnceLock};

use holdfast_core::condition::Condition;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::{ObjectName, SYSTEM_BUCKET};
use holdfast_core::system_table::SystemTable;
use holdfast_core::term::Version;
use node_backend::backend::Backend;
use node_backend::request::{Head, invalid, object_of};
use tokio::time::Instant;

use crate::data_key::DataKey;
use crate::document::Document;
use crate::key::StoredKey;

/// In a pointer's metadata.
const POINTS_TO: &str = "register";

#[derive(Default)]
pub(crate) struct Register {
    found: OnceLock<ObjectName>,
}

impl Register {
    /// After [`Self::version`].
    pub(crate) fn name(&self, data_key: Option<&DataKey>) -> ObjectName {
        self.found.get().cloned().unwrap_or_else(|| names(data_key).swap_remove(0))
    }

    /// Errors if there is no register yet, and nodes with other first keys might each create one.
    pub(crate) async fn check_writable(
        &self,
        backend: &Arc<dyn Backend>,
        data_key: Option<&DataKey>,
    ) -> Result<(), Error> {
        let is_clear = self.found.get().is_some()
            || names(data_key).len() == 1
            || backend
                .status(false)
                .await
                .nodes
                .windows(2)
                .all(|pair| pair[0].data_keys == pair[1].data_keys);
        if is_clear {
            Ok(())
        } else {
            Err(invalid(
                "a cluster's first settings need the same data keys on every node: finish this step of the rotation",
            ))
        }
    }

    /// A linearizable read. `None`: there are no settings.
    pub(crate) async fn version(
        &self,
        backend: &Arc<dyn Backend>,
        data_key: Option<&DataKey>,
        deadline: Instant,
    ) -> Result<Option<Version>, Error> {
        for name in &self.found.get().map_or_else(|| names(data_key), |found| vec![found.clone()]) {
            let record = match backend.head(name.clone(), deadline).await {
                Err(error) if error.code == Code::NotFound => continue,
                record => record?,
            };
            let target = object_of(&record)?
                .metadata
                .get(POINTS_TO)
                .map(|key| ObjectName::new(SYSTEM_BUCKET, key))
                .transpose()?;
            if self.found.get_or_init(|| target.unwrap_or_else(|| name.clone())) == name {
                return Ok(Some(record.version));
            }
            return Box::pin(self.version(backend, data_key, deadline)).await;
        }
        Ok(None)
    }

    /// Lets a node that has only the first key find the register.
    pub(crate) async fn point(
        &self,
        backend: &Arc<dyn Backend>,
        data_key: Option<&DataKey>,
        deadline: Instant,
    ) -> Result<(), Error> {
        let first = names(data_key).swap_remove(0);
        let Some(found) = self.found.get().filter(|found| **found != first) else { return Ok(()) };
        let head =
            Head { metadata: [(POINTS_TO.to_owned(), found.key.to_string())].into(), ..Head::default() };
        match backend.put_row(first, Condition::IfAbsent, head, Vec::new(), deadline).await {
            Err(Error { code: Code::ConditionFailed(_), .. }) => Ok(()),
            written => written.map(drop),
        }
    }
}

/// One name for each data key.
fn names(data_key: Option<&DataKey>) -> Vec<ObjectName> {
    // Anybody could write settings while the cluster was open: a secured one starts with a register of its own.
    let row = |key: DataKey| format!("-{}", &key.mac("holdfast settings name", b"").to_hex()[..16]);
    let rows = data_key.map_or(vec![String::new()], |keys| keys.each().map(row).collect());
    rows.iter().map(|row| SystemTable::SETTINGS.name(row).expect("it is plain")).collect()
}

/// The document as this node would store it, and whether it is stored under another key than its first.
pub(crate) fn decode(stored: &[u8], data_key: Option<&DataKey>) -> Option<(Document, bool)> {
    let Some(keys) = data_key else { return Some((serde_json::from_slice(stored).ok()?, false)) };
    let (text, key) = keys.each().find_map(|key| Some((key.unseal(stored)?, key)))?;
    let (mut document, is_other): (Document, _) =
        (serde_json::from_slice(&text).ok()?, key.id() != keys.id());
    if is_other && !document.former_keys.contains(&key.as_former()) {
        document.former_keys.push(key.as_former());
    }
    rebase(&mut document.keys, &key.id(), &keys.id());
    Some((document, is_other))
}

/// An access key names its data key only if that is not the first, which was `from` and is `to`.
pub(crate) fn rebase(keys: &mut BTreeMap<String, StoredKey>, from: &str, to: &str) {
    for key in keys.values_mut() {
        key.data_key = Some(key.data_key.take().unwrap_or_else(|| from.to_owned())).filter(|id| id != to);
    }
}

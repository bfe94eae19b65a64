//! Finds the side register on this replica that names an upload. The file's owner stays the key, whichever version it is of.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast_core::ids::{ObjectName, UploadId};
use holdfast_core::limit::Limit;
use holdfast_core::versions::Versions;
use node_storage::LargeBody;
use node_storage::store::{Store, StoreError};
use parking_lot::Mutex;

/// The version that was just replaced is among the first, and the one that is asked for most.
const FIRST_PAGE_ROWS: Limit = Limit::new("first rows of side registers", 8, 1);
const PAGE_ROWS: Limit = Limit::new("rows of side registers", 2048, 2);

pub(crate) struct KeptBodies {
    store: Store,
    /// Where the last key's uploads were seen. A start and a scrub ask for one version after the other, and so scan once.
    hints: Mutex<Option<(ObjectName, BTreeMap<UploadId, u64>)>>,
}

/// The versions that a replica's record of a key keeps, and whose copies it lacks.
#[derive(Debug)]
pub struct MissingVersions {
    /// The key.
    pub key: ObjectName,
    /// As that record has them.
    pub versions: Arc<Versions>,
    /// Not empty.
    pub numbers: Vec<u64>,
}

impl KeptBodies {
    pub(crate) fn new(store: Store) -> Self {
        Self { store, hints: Mutex::default() }
    }

    /// The body that one register names.
    pub(crate) async fn body_of(&self, register: &ObjectName) -> Result<Option<LargeBody>, StoreError> {
        let held = self.store.read_aside(register, false).await?;
        Ok(held.and_then(|(_, record)| LargeBody::of(register, record.object()?)))
    }

    /// Errors where records that could name it are lost.
    pub(crate) async fn find(
        &self,
        owner: &ObjectName,
        upload: UploadId,
    ) -> Result<Option<LargeBody>, StoreError> {
        let hint = self
            .hints
            .lock()
            .as_ref()
            .filter(|(of, _)| of == owner)
            .and_then(|(_, all)| all.get(&upload).copied());
        if let Some(number) = hint
            && let Some(body) = self.body_of(&owner.side(number)).await?.filter(|body| body.upload == upload)
        {
            return Ok(Some(body));
        }
        let (mut below, mut rows) = (Some(u64::MAX), FIRST_PAGE_ROWS.get());
        while let Some(number) = below {
            let name = owner.clone();
            let page = self.store.ask_aside(move |store| store.kept_bodies(&name, number, rows)).await??;
            (below, rows) = (page.below, PAGE_ROWS.get());
            self.remember(owner, &page.bodies);
            if let Some((_, body)) = page.bodies.into_iter().find(|(_, body)| body.upload == upload) {
                return Ok(Some(body));
            }
        }
        Ok(None)
    }

    /// The highest number under `below` of which this replica has a side register, if only a tombstone.
    pub(crate) async fn next_side(&self, owner: &ObjectName, below: u64) -> Result<Option<u64>, StoreError> {
        let owner = owner.clone();
        Ok(self.store.ask_aside(move |store| store.kept_bodies(&owner, below, 1)).await??.below)
    }

    /// Whether the key's record keeps a version whose side register has not arrived, or is deleted already.
    pub(crate) async fn lacks_version(&self, owner: &ObjectName) -> Result<bool, StoreError> {
        Ok(self.missing_versions(owner).await?.is_some())
    }

    /// All such versions. `None`: there are none.
    pub(crate) async fn missing_versions(
        &self,
        owner: &ObjectName,
    ) -> Result<Option<MissingVersions>, StoreError> {
        let held = self.store.read_aside(owner, false).await?;
        let Some(versions) = held.and_then(|(_, record)| record.versions) else { return Ok(None) };
        let versions = Arc::<Versions>::from(versions);
        let mut numbers = Vec::new();
        for page in Vec::from_iter(versions.kept.iter()).chunks(PAGE_ROWS.get()) {
            let sides = Vec::from_iter(page.iter().map(|number| (owner.side(*number), *number)));
            let versions = versions.clone();
            let find_missing = move |store: &Store| -> Result<Vec<u64>, StoreError> {
                let mut missing = Vec::new();
                for (side, number) in sides {
                    let held = store.read(&side, false)?;
                    let copy = held.as_ref().and_then(|(_, record)| record.object());
                    if !copy.is_some_and(|copy| versions.is_copy_of(number, copy)) {
                        missing.push(number);
                    }
                }
                Ok(missing)
            };
            numbers.extend(self.store.ask_aside(find_missing).await??);
        }
        Ok((!numbers.is_empty()).then(|| MissingVersions { key: owner.clone(), versions, numbers }))
    }

    fn remember(&self, owner: &ObjectName, bodies: &[(u64, LargeBody)]) {
        let mut hints = self.hints.lock();
        // One key that is rewritten for months would otherwise keep all its removed versions here.
        hints.take_if(|(of, all)| !bodies.is_empty() && (of != owner || all.len() >= 64 * PAGE_ROWS.get()));
        for (number, body) in bodies {
            hints.get_or_insert_with(|| (owner.clone(), BTreeMap::new())).1.insert(body.upload, *number);
        }
    }
}

//! How far a rotation is. It is stored before each phase's files are written, so no interruption loses a key that was handed out.

use std::collections::BTreeMap;
use std::fs;

use node_env::Ambient as _;
use node_env::real::RealAmbient;
use serde::{Deserialize, Serialize};

use super::Rotation;
use crate::cluster_folder::{ClusterFolder, OLD_KEYS};

#[derive(Serialize, Deserialize)]
pub(super) struct Progress<R> {
    /// From 0.
    pub(super) phase: usize,
    /// The folder has this phase's files.
    is_written: bool,
    /// Some phase was written, so its files may have been delivered.
    #[serde(default)]
    has_begun: bool,
    /// Every node has reported this phase.
    pub(super) is_confirmed: bool,
    /// When the new keys were drawn. They withdraw nothing that leaked later.
    pub(super) began_unix_ms: u64,
    /// The cluster's retirements before the first delivery. A machine with a later one may have the new keys.
    #[serde(default)]
    pub(super) retired_before: BTreeMap<String, String>,
    pub(super) rotation: R,
}

impl<R: Rotation> Progress<R> {
    pub(super) fn new(rotation: R) -> Self {
        Self {
            phase: 0,
            is_written: false,
            has_begun: false,
            is_confirmed: false,
            began_unix_ms: RealAmbient.unix_ms(),
            retired_before: BTreeMap::new(),
            rotation,
        }
    }

    /// `None`: no such rotation is unfinished.
    pub(super) fn load(folder: &ClusterFolder) -> Result<Option<Self>, String> {
        if !folder.path.join(Self::file()).exists() {
            return Ok(None);
        }
        let stored = serde_json::from_str::<Self>(&folder.read(&Self::file())?).ok();
        let stored = stored.filter(|it| it.phase < it.rotation.phases().len());
        stored.map(Some).ok_or_else(|| format!("{} is corrupt, or from a newer version", Self::file()))
    }

    pub(super) fn is_new(&self) -> bool {
        !self.has_begun
    }

    /// Writes this phase's files, once: the operator may be copying them by hand.
    pub(super) fn write(&mut self, folder: &ClusterFolder) -> Result<(), String> {
        if self.is_written {
            return Ok(());
        }
        self.save(folder)?;
        self.rotation.write(self.phase, folder)?;
        self.is_written = true;
        self.has_begun = true;
        self.save(folder)
    }

    pub(super) fn confirm(&mut self, folder: &ClusterFolder) -> Result<(), String> {
        self.is_confirmed = true;
        self.save(folder)
    }

    pub(super) fn advance(&mut self) {
        self.phase += 1;
        self.repeat();
    }

    /// Has this phase's files written and delivered anew.
    pub(super) fn repeat(&mut self) {
        self.is_written = false;
        self.is_confirmed = false;
    }

    pub(super) fn end(&self, folder: &ClusterFolder) -> Result<(), String> {
        assert!(self.is_confirmed, "the new keys are forgotten only once all nodes have them");
        fs::remove_file(folder.path.join(Self::file()))
            .map_err(|error| format!("cannot remove {}: {error}", Self::file()))
    }

    fn save(&self, folder: &ClusterFolder) -> Result<(), String> {
        folder.write(&Self::file(), &serde_json::to_string_pretty(self).expect("it is text and numbers"))
    }

    fn file() -> String {
        format!("{OLD_KEYS}/unfinished-{}.json", R::NAME)
    }
}

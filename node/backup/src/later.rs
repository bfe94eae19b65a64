//! The settings that a restore brings: the chosen generation's, as far as later ones have not withdrawn access since. A new
//! cluster knows of no leak, so the folder is the only record of that.

use std::collections::BTreeMap;
use std::path::Path;

use holdfast_core::access::loosens;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::archive::Archive;
use crate::bucket_settings::ParseConfig;
use crate::error::Error;

/// The removals that a cluster remembers.
const REMOVED_MAX: usize = 1000;

type Table = Map<String, Value>;

/// `settings.json`, which only nodes interpret in full.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Settings {
    data_key_id: String,
    removed: BTreeMap<String, u64>,
    buckets: Table,
    keys: Table,
    issuers: Table,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    policies: Table,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    hooks: Table,
    #[serde(flatten)]
    rest: Table,
}

/// The settings to import.
pub(crate) struct Chosen {
    settings: Settings,
    /// The generation that the credentials are from, unless it is the chosen one.
    pub(crate) credentials_from: Option<String>,
    /// Why there are no credentials.
    pub(crate) damage: Option<Error>,
    /// Each bucket's newest settings, with the name of their generation.
    newest: BTreeMap<String, (String, Value)>,
}

impl Chosen {
    pub(crate) fn read(archive: &dyn Archive) -> Result<Self, Error> {
        let settings = Settings::parse(&archive.settings()?)?;
        let mut chosen = Self { settings, credentials_from: None, damage: None, newest: BTreeMap::new() };
        for later in archive.later()? {
            match later.settings.and_then(|json| Settings::parse(&json)) {
                Ok(mut settings) if settings.first_data_key_id() == chosen.settings.first_data_key_id() => {
                    let buckets = std::mem::take(&mut settings.buckets).into_iter();
                    chosen.newest.extend(buckets.map(|(name, bucket)| (name, (later.name.clone(), bucket))));
                    if later.is_whole {
                        chosen.settings.take_credentials(settings);
                        chosen.credentials_from = Some(later.name);
                        chosen.damage = None;
                    }
                }
                Err(error) if later.is_whole => chosen.damage = Some(error),
                Ok(_) | Err(_) => {}
            }
        }
        if chosen.damage.is_some() {
            chosen.credentials_from = None;
            chosen.settings.keys.clear();
            chosen.settings.issuers.clear();
            chosen.settings.policies.clear();
        }
        Ok(chosen)
    }

    /// Gives the wanted buckets their newest settings where the chosen ones are looser. Answers a warning for each.
    pub(crate) fn tighten(&mut self, is_wanted: impl Fn(&str) -> bool, parse: ParseConfig) -> Vec<String> {
        let mut warnings = Vec::new();
        for (name, bucket) in self.settings.buckets.iter_mut().filter(|(name, _)| is_wanted(name)) {
            let Some((generation, newest)) = self.newest.get(name).filter(|(_, newest)| newest != bucket)
            else {
                continue;
            };
            let [old, new] = [&*bucket, newest].map(|bucket| parse(bucket["config"].as_str()?));
            let Some((old, mut new)) = old.zip(new) else { continue };
            // Only access counts. A later rule that deletes may be the reason for this restore.
            new.undo = old.undo.clone();
            if !loosens(&new, &old) {
                continue;
            }
            warnings.push(format!(
                "bucket {name} gets its settings from the later generation {generation}, which has withdrawn access: --overwrite \
                 --loosen-settings restores the chosen ones"
            ));
            bucket.clone_from(newest);
        }
        warnings
    }

    pub(crate) fn json(&self) -> String {
        serde_json::to_string(&self.settings).expect("it was JSON")
    }
}

impl Settings {
    pub(crate) fn parse(json: &str) -> Result<Self, Error> {
        serde_json::from_str(json)
            .map_err(|error| Error::damaged(Path::new("settings.json"), format!("is invalid: {error}")))
    }

    /// Names the cluster's original data key, which outlasts rotations.
    pub(crate) fn first_data_key_id(&self) -> &str {
        self.rest.get("former_data_key_ids").and_then(|ids| ids.get(0)?.as_str()).unwrap_or(&self.data_key_id)
    }

    /// An entry that `later` neither has nor has removed stays: that backup may be of an empty replacement cluster.
    fn take_credentials(&mut self, mut later: Self) {
        if self.data_key_id != later.data_key_id {
            for key in self.keys.values_mut().filter_map(Value::as_object_mut) {
                key.entry("data_key").or_insert_with(|| self.data_key_id.clone().into());
            }
        }
        later.keys.retain(|id, _| !self.removed.contains_key(&format!("key {id}")));
        later.hooks.retain(|name, _| self.hooks.contains_key(name));
        let tables = [
            ("key", &mut self.keys, later.keys),
            ("issuer", &mut self.issuers, later.issuers),
            ("policy", &mut self.policies, later.policies),
            ("hook", &mut self.hooks, later.hooks),
        ];
        // The cluster forgets its oldest removals, and then an absence is all that is left of them.
        let has_forgotten = later.removed.len() >= REMOVED_MAX;
        self.removed.extend(later.removed.clone());
        for (kind, own, newer) in tables {
            own.retain(|name, _| !has_forgotten && !later.removed.contains_key(&format!("{kind} {name}")));
            for (name, entry) in newer {
                self.removed.remove(&format!("{kind} {name}"));
                own.insert(name, entry);
            }
        }
        self.data_key_id = later.data_key_id;
        self.rest = later.rest;
    }
}

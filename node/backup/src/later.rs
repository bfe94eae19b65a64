//! The settings that a restore brings: the chosen generation's, as far as later ones have not withdrawn access since. A new
//! cluster knows of no leak, so the folder is the only record of that.

use std::collections::BTreeMap;
use std::path::Path;

use holdfast_core::access::loosens;
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::archive::Archive;
use crate::breaks::{Break, Breaks};
use crate::bucket_settings::ParseConfig;
use crate::error::Error;

/// The removals that a cluster remembers.
const REMOVED_MAX: usize = 1000;

/// The settings of a bucket that say how long its objects are kept.
const KEEPING: [&str; 4] = ["versioning", "trash", "lock", "expire"];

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
    pub(crate) settings: Settings,
    /// The generation that the credentials are from, unless it is the chosen one.
    pub(crate) credentials_from: Option<String>,
    /// Why there are no credentials.
    pub(crate) doubt: Option<String>,
    /// By the bucket's name, and by the history that the generation is of.
    newest: BTreeMap<(String, History), Newest>,
}

/// How another generation relates to the chosen one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum History {
    Same,
    /// The cluster went back in time or was replaced, and this is the era on the other side of that break.
    Forked(u64),
    /// It is the last one before an earlier break, which has this number.
    Abandoned(usize),
    /// It may be the last one before a break, and may have withdrawn any access.
    Damaged,
    /// It has another data key.
    Foreign,
}

/// A bucket's settings in the newest generation that has some.
struct Newest {
    generation: String,
    bucket: Value,
}

impl Chosen {
    /// `trusted`: the generation whose credentials the operator has asked for. Those after it give only their removals.
    pub(crate) fn read(archive: &dyn Archive, trusted: Option<&str>) -> Result<Self, Error> {
        let settings = Settings::parse(&archive.settings()?)?;
        let mut chosen = Self { settings, credentials_from: None, doubt: None, newest: BTreeMap::new() };
        let own_era = archive.summary().lineage.as_ref().map_or(0, |lineage| lineage.era);
        let has_era = archive.summary().lineage.is_some();
        let mut era = own_era;
        let mut is_settled = trusted == Some(archive.name());
        for later in archive.later()? {
            let mut settings = match later.settings.and_then(|json| Settings::parse(&json)) {
                Ok(settings) => settings,
                Err(error) => {
                    chosen.doubt = later.is_whole.then(|| error.to_string()).or(chosen.doubt);
                    continue;
                }
            };
            let history = if settings.first_data_key_id() == chosen.settings.first_data_key_id() {
                era = later.era.unwrap_or(era);
                // Its backup could not raise the mark, or the cluster went back to before it had marks.
                let is_unmarked = has_era && later.is_whole && later.era.is_none();
                if era == own_era && !is_unmarked { History::Same } else { History::Forked(era) }
            } else {
                History::Foreign
            };
            let has_credentials = settings.has_credentials();
            // Deleting a bucket withdraws all access to it. Without an era, an empty generation may be of a new cluster.
            if later.is_whole
                && history == History::Same
                && (has_credentials || later.era.is_some() && has_era)
            {
                for (name, own) in &chosen.settings.buckets {
                    settings.buckets.entry(name).or_insert_with(|| as_deleted(own));
                }
            }
            for (name, bucket) in std::mem::take(&mut settings.buckets) {
                chosen.newest.insert((name, history), Newest { generation: later.name.clone(), bucket });
            }
            if !later.is_whole {
                continue;
            }
            if chosen.credentials_from.is_none()
                || has_credentials && history != History::Foreign && !is_settled
            {
                chosen.credentials_from = Some(later.name.clone());
            }
            if history == History::Foreign || is_settled {
                chosen.settings.take_removals(&settings);
            } else {
                if history == History::Same {
                    chosen.doubt = None;
                } else if has_credentials {
                    chosen.doubt.get_or_insert(format!(
                        "the cluster may have gone back in time or been replaced before generation {}",
                        later.name
                    ));
                }
                chosen.settings.take_credentials(settings);
                is_settled = trusted == Some(&later.name);
            }
        }
        if trusted.is_some() && !is_settled {
            return Err(Error::Usage("--credentials-from takes the restored generation, or a later, intact one of the whole cluster".to_owned()));
        }
        chosen.doubt.take_if(|_| is_settled);
        if let Some(doubt) = chosen.doubt.take() {
            chosen.distrust(doubt);
        }
        Ok(chosen)
    }

    /// Leaves out all credentials, because it is unknown which were withdrawn.
    pub(crate) fn distrust(&mut self, doubt: String) {
        self.doubt = Some(doubt);
        self.credentials_from = None;
        self.settings.keys.clear();
        self.settings.issuers.clear();
        self.settings.policies.clear();
    }

    /// Lets [`Self::tighten`] heed the histories that ended at earlier breaks, for the buckets whose settings did not outlast them.
    pub(crate) fn heed(&mut self, breaks: &Breaks) {
        if let Some((generation, _)) = &breaks.damaged {
            for (name, own) in &self.settings.buckets {
                let newest = Newest { generation: generation.clone(), bucket: as_deleted(own) };
                self.newest.insert((name.clone(), History::Damaged), newest);
            }
        }
        for (number, Break { before, after }) in breaks.found.iter().enumerate() {
            let ended = &before.settings;
            let ended_unix_ms = ended.rest.get("exported_unix_ms").and_then(Value::as_u64);
            // An empty replacement cluster has deleted nothing.
            if before.era != Some(0) && ended.buckets.is_empty() && !ended.has_credentials() {
                continue;
            }
            for (name, own) in &self.settings.buckets {
                let is_older = own["created_unix_ms"].as_u64() < ended_unix_ms;
                let last = ended.buckets.get(name).cloned().or_else(|| is_older.then(|| as_deleted(own)));
                let continued = after.settings.buckets.get(name).map(|bucket| &bucket["config"]);
                if let Some(bucket) = last.filter(|bucket| continued != Some(&bucket["config"])) {
                    let newest = Newest { generation: before.name.clone(), bucket };
                    self.newest.insert((name.clone(), History::Abandoned(number)), newest);
                }
            }
        }
    }

    /// Gives the wanted buckets their newest settings where the chosen ones are looser. Answers a warning for each.
    pub(crate) fn tighten(&mut self, is_wanted: impl Fn(&str) -> bool, parse: ParseConfig) -> Vec<String> {
        let mut warnings = Vec::new();
        for ((name, history), Newest { generation, bucket: newest }) in &self.newest {
            let Some(bucket) = self.settings.buckets.get_mut(name).filter(|_| is_wanted(name)) else {
                continue;
            };
            let texts =
                [&*bucket, newest].map(|bucket| bucket["config"].as_str().unwrap_or_default().to_owned());
            let [Some(old), Some(mut new)] = texts.each_ref().map(|text| parse(text)) else { continue };
            // Only access is taken over. A later rule that deletes may be the reason for this restore.
            let keeps_alike = std::mem::replace(&mut new.undo, old.undo.clone()) == old.undo;
            // Each history has withdrawn something that the other allows.
            let is_disputed = *history != History::Same && loosens(&old, &new);
            if !loosens(&new, &old) || is_disputed && *history == History::Foreign {
                continue;
            }
            let is_damaged = *history == History::Damaged;
            let has = if is_damaged { "is damaged and may have" } else { "has" };
            let gets = if is_disputed || is_damaged {
                "no access settings, because of"
            } else {
                "its access settings from"
            };
            warnings.push(format!(
                "bucket {name} gets {gets} generation {generation}, which {has} withdrawn access: \
                 --overwrite --loosen-settings restores the chosen ones"
            ));
            bucket.clone_from(newest);
            if is_disputed || !keeps_alike {
                let [mut kept, mut config] = texts.map(|text| table_of(&text));
                kept.retain(|name, _| KEEPING.contains(&name));
                config.retain(|name, _| !is_disputed && !KEEPING.contains(&name));
                config.extend(kept);
                bucket["config"] = config.to_string().into();
            }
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
        self.take_removals(&later);
        let has_forgotten = later.has_forgotten();
        let mut taken = Vec::new();
        for ((kind, own), (_, newer)) in self.tables().into_iter().zip(later.tables()) {
            own.retain(|_, _| !has_forgotten);
            taken.extend(newer.keys().map(|name| format!("{kind} {name}")));
            own.append(newer);
        }
        self.removed.retain(|id, _| !taken.contains(id));
        self.data_key_id = later.data_key_id;
        self.rest = later.rest;
    }

    fn take_removals(&mut self, later: &Self) {
        self.removed.extend(later.removed.clone());
        for (kind, own) in self.tables() {
            own.retain(|name, _| !later.removed.contains_key(&format!("{kind} {name}")));
        }
    }

    /// A cluster forgets its oldest removals, and then an absence is all that is left of them.
    pub(crate) fn has_forgotten(&self) -> bool {
        self.removed.len() >= REMOVED_MAX
    }

    fn has_credentials(&self) -> bool {
        !(self.keys.is_empty() && self.issuers.is_empty())
    }

    pub(crate) fn has(&self, kind: &str, name: &str) -> bool {
        let table = match kind {
            "key" => &self.keys,
            "issuer" => &self.issuers,
            "policy" => &self.policies,
            _ => &self.hooks,
        };
        table.contains_key(name)
    }

    pub(crate) fn has_removed(&self, kind: &str, name: &str) -> bool {
        self.removed.contains_key(&format!("{kind} {name}"))
    }

    /// An export without buckets and hooks.
    pub(crate) fn credentials_json(&self) -> String {
        serde_json::to_string(&Self { buckets: Table::new(), hooks: Table::new(), ..self.clone() })
            .expect("it was JSON")
    }

    pub(crate) fn tables(&mut self) -> [(&'static str, &mut Table); 4] {
        [
            ("key", &mut self.keys),
            ("issuer", &mut self.issuers),
            ("policy", &mut self.policies),
            ("hook", &mut self.hooks),
        ]
    }
}

/// The settings that stand for this bucket after its deletion.
fn as_deleted(bucket: &Value) -> Value {
    serde_json::json!({ "config": "", "created_unix_ms": bucket["created_unix_ms"] })
}

/// A bucket's valid settings, from TOML or JSON.
fn table_of(config: &str) -> toml::Table {
    let config = config.trim_start_matches('\u{feff}');
    match serde_json::from_str(config) {
        Ok(json) => serde_json::from_value(without_nulls(json)).unwrap_or_default(),
        Err(_) => config.parse().unwrap_or_default(),
    }
}

/// TOML has no null.
fn without_nulls(value: Value) -> Value {
    match value {
        Value::Object(fields) => fields
            .into_iter()
            .filter(|(_, value)| !value.is_null())
            .map(|(name, value)| (name, without_nulls(value)))
            .collect(),
        Value::Array(values) => values.into_iter().map(without_nulls).collect(),
        value => value,
    }
}

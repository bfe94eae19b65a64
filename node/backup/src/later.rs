//! The credentials that a restore brings: the chosen generation's, as far as later ones have not withdrawn access since. A new
//! cluster knows of no leak, so the folder is the only record of that.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};

use crate::archive::Archive;
use crate::error::Error;

/// The removals that a cluster remembers.
const REMOVED_MAX: usize = 1000;

type Table = Map<String, Value>;

/// `settings.json`, which only nodes interpret in full.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Settings {
    data_key_id: String,
    removed: BTreeMap<String, u64>,
    pub(crate) buckets: Table,
    keys: Table,
    issuers: Table,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    policies: Table,
    #[serde(default, skip_serializing_if = "Map::is_empty")]
    groups: Table,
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
}

/// How a later generation relates to the chosen one.
#[derive(Clone, Copy, PartialEq, Eq)]
enum History {
    Same,
    /// The cluster may have gone back in time or been replaced in between.
    Forked,
    /// It has another data key.
    Foreign,
}

impl Chosen {
    /// `trusted`: the generation whose credentials the operator has asked for. Those after it give only their removals.
    pub(crate) fn read(archive: &dyn Archive, trusted: Option<&str>) -> Result<Self, Error> {
        let settings = Settings::parse(&archive.settings()?)?;
        // Only these hooks are restored. One later generation may remove a hook, and the next set it again.
        let own_hooks = settings.hooks.clone();
        let mut chosen = Self { settings, credentials_from: None, doubt: None };
        let own_era = archive.summary().lineage.as_ref().map_or(0, |lineage| lineage.era);
        let has_era = archive.summary().lineage.is_some();
        let mut era = own_era;
        let mut is_settled = trusted == Some(archive.name());
        for later in archive.later()?.filter(|it| it.scope.as_str().is_empty()) {
            let mut settings = match later.settings.and_then(|json| Settings::parse(&json)) {
                Ok(settings) => settings,
                Err(error) => {
                    chosen.doubt = Some(error.to_string());
                    continue;
                }
            };
            let history = if settings.first_data_key_id() == chosen.settings.first_data_key_id() {
                era = later.era.unwrap_or(era);
                // Its backup could not raise the mark, or the cluster went back to before it had marks.
                let is_unmarked = has_era && later.era.is_none();
                if era == own_era && !is_unmarked { History::Same } else { History::Forked }
            } else {
                History::Foreign
            };
            let has_credentials = settings.has_credentials();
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
                settings.hooks.retain(|name, _| own_hooks.contains_key(name));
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
        self.settings.groups.clear();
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

    /// Whether these settings' cluster had rotated away from the data key with this id.
    pub(crate) fn has_replaced(&self, data_key_id: &str) -> bool {
        let mut former = self.rest.get("former_data_key_ids").and_then(Value::as_array).into_iter().flatten();
        data_key_id != self.data_key_id && former.any(|id| id == data_key_id)
    }

    /// An entry that `later` neither has nor has removed stays: that backup may be of an empty replacement cluster.
    fn take_credentials(&mut self, mut later: Self) {
        if self.data_key_id != later.data_key_id {
            for key in self.keys.values_mut().filter_map(Value::as_object_mut) {
                key.entry("data_key").or_insert_with(|| self.data_key_id.clone().into());
            }
        }
        later.keys.retain(|id, _| !self.removed.contains_key(&format!("key {id}")));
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

    pub(crate) fn exported_unix_ms(&self) -> Option<u64> {
        self.rest.get("exported_unix_ms")?.as_u64()
    }

    /// Whether they are those of a new cluster.
    pub(crate) fn is_blank(&self) -> bool {
        self.buckets.is_empty()
            && self.policies.is_empty()
            && self.groups.is_empty()
            && self.removed.is_empty()
            && !self.has_credentials()
    }

    /// A key's revocation is never taken back, so these settings then do not continue the `earlier` ones.
    pub(crate) fn lacks_revocation_of(&self, earlier: &Self) -> bool {
        let mut revoked = earlier.removed.keys().filter_map(|id| id.strip_prefix("key "));
        revoked.any(|id| self.has("key", id) || !self.has_removed("key", id) && !self.has_forgotten())
    }

    fn has_credentials(&self) -> bool {
        !(self.keys.is_empty() && self.issuers.is_empty())
    }

    pub(crate) fn has(&self, kind: &str, name: &str) -> bool {
        let table = match kind {
            "key" => &self.keys,
            "issuer" => &self.issuers,
            "policy" => &self.policies,
            "group" => &self.groups,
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

    pub(crate) fn tables(&mut self) -> [(&'static str, &mut Table); 5] {
        [
            ("key", &mut self.keys),
            ("issuer", &mut self.issuers),
            ("policy", &mut self.policies),
            ("group", &mut self.groups),
            ("hook", &mut self.hooks),
        ]
    }
}

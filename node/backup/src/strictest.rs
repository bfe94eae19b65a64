//! A restored bucket gives no more access than it did in its generation, or at the end of any history in the folder.

use std::rc::Rc;

use holdfast_core::access::loosens;
use serde_json::Value;

use crate::bucket_settings::ParseConfig;
use crate::timeline::Timeline;
use crate::witnesses::Witness;

/// The settings of a bucket that say how long its objects are kept.
const KEEPING: [&str; 4] = ["versioning", "trash", "lock", "expire"];

/// The settings of one bucket in the restored generation.
pub(crate) struct Strictest<'a> {
    pub(crate) name: &'a str,
    pub(crate) bucket: &'a mut Value,
    pub(crate) parse: ParseConfig,
}

impl Strictest<'_> {
    /// Takes the withdrawals of each history, and answers a warning for each. Settings that have outlasted a break end none.
    pub(crate) fn tighten(mut self, timeline: &Timeline<Rc<Witness>>) -> Vec<String> {
        let config = |witness: &Witness| witness.bucket(self.name).map(|bucket| bucket["config"].clone());
        let ended = timeline.breaks().filter(|at| {
            at.before.settings.is_err() || at.after.settings.is_err() || config(at.before) != config(at.after)
        });
        let ends = Vec::from_iter(ended.map(|at| at.before).chain(timeline.last()));
        ends.into_iter().filter_map(|witness| self.take_withdrawals(witness)).collect()
    }

    fn take_withdrawals(&mut self, witness: &Witness) -> Option<String> {
        let is_disputed = self.take_from(witness.bucket(self.name))?;
        let is_damaged = witness.settings.is_err();
        let gets = if is_disputed || is_damaged {
            "no access settings, because of"
        } else {
            "its access settings from"
        };
        let has = if is_damaged { "is damaged and may have" } else { "has" };
        Some(format!(
            "bucket {} gets {gets} generation {}, which {has} withdrawn access: --overwrite --loosen-settings restores the chosen ones",
            self.name, witness.name
        ))
    }

    /// Takes the access settings of a `later` state of the bucket, or of its deletion, if those withdraw something. `None`: they
    /// do not. Otherwise it answers whether they also allow something new, which leaves the bucket without any.
    pub(crate) fn take_from(&mut self, later: Option<&Value>) -> Option<bool> {
        let last = later.cloned().unwrap_or_else(|| as_deleted(self.bucket));
        let texts =
            [&*self.bucket, &last].map(|bucket| bucket["config"].as_str().unwrap_or_default().to_owned());
        let old = (self.parse)(&texts[0])?;
        let mut new = (self.parse)(&texts[1])?;
        // Only access is taken over. A later rule that deletes may be the reason for this restore.
        let keeps_alike = std::mem::replace(&mut new.undo, old.undo.clone()) == old.undo;
        // Each generation allows something that the other does not.
        let is_disputed = loosens(&old, &new);
        if !loosens(&new, &old) {
            return None;
        }
        *self.bucket = last;
        if is_disputed || !keeps_alike {
            let [mut kept, mut config] = texts.map(|text| table_of(&text));
            kept.retain(|name, _| KEEPING.contains(&name));
            config.retain(|name, _| !is_disputed && !KEEPING.contains(&name));
            config.extend(kept);
            self.bucket["config"] = config.to_string().into();
        }
        Some(is_disputed)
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

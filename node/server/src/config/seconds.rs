//! Settings that end in `-s`: a number of seconds, or a duration such as `10m`.

use serde::{Deserialize as _, Deserializer, de};

pub(super) fn parse(text: &str) -> Result<u32, String> {
    let with_unit = || {
        let duration = node_objects::moment::parse_duration(text)
            .ok()
            .filter(|duration| duration.subsec_nanos() == 0)?;
        duration.as_secs().try_into().ok()
    };
    let seconds = text.trim().parse().ok().or_else(with_unit);
    seconds.ok_or_else(|| format!("{text:?} is not a whole number of seconds: write 600, 10m or 7d"))
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<u32>, D::Error> {
    let text = match toml::Value::deserialize(deserializer)? {
        toml::Value::String(text) => text,
        other => other.to_string(),
    };
    parse(&text).map(Some).map_err(de::Error::custom)
}

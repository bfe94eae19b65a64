//! A node's registration as the registry holds it: JSON that a person can read.

use holdfast_core::error::Invalid;
use holdfast_core::feature_level::FeatureLevel;
use serde::{Deserialize, Serialize};

use crate::view::host_of;

/// Longest registration, in bytes of JSON. A usual one has about 300.
pub const NODE_BYTES_MAX: usize = 4096;
/// Longest address or URL, in bytes (the longest DNS name has 253, then scheme, port and a short path).
const ADDRESS_BYTES_MAX: usize = 512;
/// Longest zone or software version, in bytes.
pub(super) const LABEL_BYTES_MAX: usize = 128;
/// The only format so far. A reader that meets a higher one says that newer software is needed.
const FORMAT: u32 = 1;

/// What a node says of itself while it lives.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct NodeEntry {
    /// Base address for clients, such as `http://10.0.0.1:7070`.
    pub client_url: String,
    /// `host:port` for other nodes.
    pub peer_address: String,
    /// Replicas of one partition go to distinct zones where there are enough.
    pub zone: String,
    /// Bytes it offers, at least 1.
    pub capacity: u64,
    /// Of the `node` binary.
    pub software_version: String,
    /// When the node started, in Unix milliseconds. For people; and of two at one address, the later one is there.
    pub started_unix_ms: u64,
    /// When the first node of its process started. A node can restart inside a running process.
    pub process_started_unix_ms: u64,
    /// Its disk is nearly full: it takes no new objects.
    pub full: bool,
    /// The highest feature level that its software supports.
    pub features: FeatureLevel,
    /// It encrypts its data folder, or its operator declares that the volume does.
    pub is_encrypted: bool,
    /// The ids of the data keys in its secrets, in their order.
    pub data_keys: Vec<String>,
}

#[derive(Serialize, Deserialize)]
struct NodeJson {
    format: u32,
    client: String,
    peer: String,
    zone: String,
    capacity: u64,
    software: String,
    started_unix_ms: u64,
    /// Left out if it equals `started_unix_ms`, and before 0.4.0.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    process_started_unix_ms: Option<u64>,
    /// Left out while it is not.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    full: bool,
    /// Left out by the first release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    features: Option<u32>,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    encrypted: bool,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    data_keys: Vec<String>,
}

impl NodeEntry {
    /// Whether this node is in the process that started at that time, on the host of that address.
    pub fn is_in_process(&self, peer_address: &str, process_started_unix_ms: u64) -> bool {
        self.process_started_unix_ms == process_started_unix_ms
            && host_of(&self.peer_address) == host_of(peer_address)
    }

    /// The JSON. Errors when a field breaks its limit.
    pub fn encode(&self) -> Result<String, Invalid> {
        self.check()?;
        let json = NodeJson {
            format: FORMAT,
            client: self.client_url.clone(),
            peer: self.peer_address.clone(),
            zone: self.zone.clone(),
            capacity: self.capacity,
            software: self.software_version.clone(),
            started_unix_ms: self.started_unix_ms,
            process_started_unix_ms: Some(self.process_started_unix_ms)
                .filter(|at| *at != self.started_unix_ms),
            full: self.full,
            encrypted: self.is_encrypted,
            data_keys: self.data_keys.clone(),
            features: (self.features > FeatureLevel::FIRST).then_some(self.features.number()),
        };
        Ok(serde_json::to_string(&json).expect("strings and numbers always encode"))
    }

    /// From the registry, checked. Fields that this version does not know are ignored.
    pub fn decode(json: &str) -> Result<Self, Invalid> {
        if json.len() > NODE_BYTES_MAX {
            return Err(Invalid::new("a node's registration is longer than 4096 bytes"));
        }
        super::layout_json::check_format(json, FORMAT, "a node's registration")?;
        let json: NodeJson = serde_json::from_str(json)
            .map_err(|error| Invalid::owned(format!("a node's registration cannot be read: {error}")))?;
        let entry = Self {
            client_url: json.client,
            peer_address: json.peer,
            zone: json.zone,
            capacity: json.capacity,
            software_version: json.software,
            started_unix_ms: json.started_unix_ms,
            process_started_unix_ms: json.process_started_unix_ms.unwrap_or(json.started_unix_ms),
            full: json.full,
            is_encrypted: json.encrypted,
            data_keys: json.data_keys,
            features: FeatureLevel::new(json.features.unwrap_or(0)),
        };
        entry.check()?;
        Ok(entry)
    }

    fn check(&self) -> Result<(), Invalid> {
        for (what, text, most) in [
            ("client address", &self.client_url, ADDRESS_BYTES_MAX),
            ("peer address", &self.peer_address, ADDRESS_BYTES_MAX),
            ("software version", &self.software_version, LABEL_BYTES_MAX),
        ] {
            check_text(what, text, most)?;
            if text.is_empty() {
                return Err(Invalid::owned(format!("a node's {what} is empty")));
            }
        }
        check_text("zone", &self.zone, LABEL_BYTES_MAX)?;
        if self.capacity == 0 {
            return Err(Invalid::new("a node's capacity is 0 bytes: it must offer at least 1"));
        }
        Ok(())
    }
}

/// Whether a node can be given this zone. A name that is empty, or has blanks at an end, is a variable that was not set
/// or a slip, and would put nodes together or apart unseen.
pub fn check_zone(zone: &str) -> Result<(), Invalid> {
    if zone.is_empty() || zone.trim() != zone {
        return Err(Invalid::new("a node's zone is empty, or begins or ends with whitespace"));
    }
    check_text("zone", zone, LABEL_BYTES_MAX)
}

/// Bounded and without control characters, so that it is safe in logs and tables.
pub(super) fn check_text(what: &str, text: &str, bytes_max: usize) -> Result<(), Invalid> {
    if text.len() > bytes_max {
        return Err(Invalid::owned(format!("a node's {what} is longer than {bytes_max} bytes")));
    }
    if text.chars().any(char::is_control) {
        return Err(Invalid::owned(format!("a node's {what} contains a control character")));
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn entry() -> NodeEntry {
        NodeEntry {
            client_url: "http://10.0.0.1:7070".into(),
            peer_address: "10.0.0.1:7170".into(),
            zone: "a".into(),
            capacity: 1 << 40,
            software_version: "0.1.0".into(),
            started_unix_ms: 1_700_000_000_000,
            process_started_unix_ms: 1_700_000_000_000,
            full: false,
            is_encrypted: false,
            data_keys: Vec::new(),
            features: FeatureLevel::FIRST,
        }
    }

    #[test]
    fn format_1_stays_readable() {
        let golden = r#"{"format":1,"client":"http://10.0.0.1:7070","peer":"10.0.0.1:7170","zone":"a","capacity":1099511627776,"software":"0.1.0","started_unix_ms":1700000000000}"#;
        assert_eq!(entry().encode().unwrap(), golden);
        assert_eq!(NodeEntry::decode(golden).unwrap(), entry());
        let full = NodeEntry { full: true, ..entry() };
        let golden = golden.replace('}', r#","full":true}"#);
        assert_eq!(full.encode().unwrap(), golden);
        assert_eq!(NodeEntry::decode(&golden).unwrap(), full);
    }

    #[test]
    fn unknown_fields_are_ignored_and_newer_formats_named() {
        let more = entry().encode().unwrap().replace("{\"format\"", "{\"colour\":\"red\",\"format\"");
        assert_eq!(NodeEntry::decode(&more).unwrap(), entry());
        let newer = more.replace("\"format\":1", "\"format\":2");
        assert!(NodeEntry::decode(&newer).unwrap_err().to_string().contains("newer"));
    }

    #[test]
    fn bad_registrations_are_refused() {
        for (from, to) in [
            ("\"capacity\":1099511627776", "\"capacity\":0"),
            ("10.0.0.1:7170", ""),
            ("\"zone\":\"a\"", "\"zone\":\"a\\n\""),
            ("\"zone\":\"a\",", ""),
            ("}", ""),
        ] {
            let bad = entry().encode().unwrap().replace(from, to);
            assert!(NodeEntry::decode(&bad).is_err(), "{bad}");
        }
        let long = NodeEntry { zone: "z".repeat(LABEL_BYTES_MAX + 1), ..entry() };
        assert!(long.encode().is_err());
    }
}

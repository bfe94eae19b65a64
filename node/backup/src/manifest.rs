//! `objects.jsonl`: a line of JSON for each object, old version and delete marker of a generation, sorted by bucket
//! and key, and the newest first.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io::{BufRead as _, BufReader, Read as _};
use std::path::{Path, PathBuf};

use blake3::Hash;
use holdfast::{ObjectInfo, VersionInfo};
use holdfast_core::attribute::{Attribute, take_attributes};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::error::{At as _, Error};

/// Several times the largest head, with every byte escaped.
const LINE_BYTES_MAX: u64 = 1 << 20;
pub(crate) const NULL: &str = "null";

/// One object or version. An unknown field would not be restored, so it is refused.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    pub(crate) bucket: String,
    pub(crate) key: String,
    /// Left out for a current object with the id `null`, as all are in a bucket without versions.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) version_id: Option<String>,
    pub(crate) size: u64,
    #[serde(serialize_with = "to_hex", deserialize_with = "from_hex")]
    pub(crate) blake3: Hash,
    pub(crate) content_type: String,
    pub(crate) modified_unix_ms: u64,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) metadata: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) headers: BTreeMap<String, String>,
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) attributes: BTreeMap<String, String>,
}

impl Entry {
    /// The entry for a listed version.
    pub fn of(bucket: &str, version: VersionInfo) -> Self {
        let is_plain = version.current && !version.delete_marker && version.version_id == NULL;
        Self::new(bucket, version.info, (!is_plain).then_some(version.version_id))
    }

    pub(crate) fn new(bucket: &str, info: ObjectInfo, version_id: Option<String>) -> Self {
        let ObjectInfo { key, size, content_type, metadata, mut headers, hash, modified_unix_ms, version: _ } =
            info;
        let mut attributes = take_attributes(&mut headers);
        Attribute::VERSION_ID.set(&mut attributes, None);
        let (bucket, blake3) = (bucket.to_owned(), hash.into());
        Self {
            bucket,
            key,
            version_id,
            size,
            blake3,
            content_type,
            modified_unix_ms,
            metadata,
            headers,
            attributes,
        }
    }

    /// The BLAKE3 of its body.
    pub fn hash(&self) -> Hash {
        self.blake3
    }

    /// What entries are sorted by.
    pub(crate) fn order(&self) -> (&str, &str) {
        (&self.bucket, &self.key)
    }

    pub(crate) fn name(&self) -> String {
        let version = self.version_id.as_ref().map(|id| format!(" (version {id})"));
        format!("{}/{}{}", self.bucket, self.key, version.unwrap_or_default())
    }

    pub(crate) fn id(&self) -> &str {
        self.version_id.as_deref().unwrap_or(NULL)
    }

    pub(crate) fn is_marker(&self) -> bool {
        Attribute::MARKER.of(&self.attributes).is_some()
    }
}

fn to_hex<S: Serializer>(hash: &Hash, serializer: S) -> Result<S::Ok, S::Error> {
    serializer.serialize_str(&hash.to_hex())
}

fn from_hex<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Hash, D::Error> {
    Hash::from_hex(<&str>::deserialize(deserializer)?).map_err(serde::de::Error::custom)
}

/// The entries of one manifest.
pub(crate) struct Entries {
    path: PathBuf,
    file: BufReader<File>,
    line: Vec<u8>,
    number: u64,
}

impl Entries {
    pub(crate) fn open(path: &Path) -> Result<Self, Error> {
        let file = BufReader::with_capacity(256 << 10, File::open(path).required(path)?);
        Ok(Self { path: path.to_owned(), file, line: Vec::new(), number: 0 })
    }

    fn read(&mut self) -> Result<Option<Entry>, Error> {
        self.line.clear();
        self.number += 1;
        if (&mut self.file).take(LINE_BYTES_MAX).read_until(b'\n', &mut self.line).at(&self.path)? == 0 {
            return Ok(None);
        }
        let invalid =
            |error| Error::damaged(&self.path, format!("has an invalid line {}: {error}", self.number));
        serde_json::from_slice(&self.line).map(Some).map_err(invalid)
    }
}

impl Iterator for Entries {
    type Item = Result<Entry, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        self.read().transpose()
    }
}

/// An earlier manifest, for a run that passes its own entries in order. It only saves work, so damage just ends it.
#[derive(Default)]
pub(crate) struct Earlier<'a> {
    entries: Option<Box<dyn Iterator<Item = Result<Entry, Error>> + 'a>>,
    next: Option<Entry>,
    /// The key that was asked for last, and its bodies.
    seen: Option<(Entry, BTreeSet<[u8; 32]>)>,
}

impl<'a> Earlier<'a> {
    pub(crate) fn new(entries: impl Iterator<Item = Result<Entry, Error>> + 'a) -> Self {
        Self { entries: Some(Box::new(entries)), ..Self::default() }
    }

    /// Whether it has the same body under the same key.
    pub(crate) fn has_body_of(&mut self, entry: &Entry) -> bool {
        self.seen.take_if(|(seen, _)| seen.order() != entry.order());
        while self.entries.is_some() && self.next.as_ref().is_none_or(|next| next.order() <= entry.order()) {
            if let Some(same) = self.next.take().filter(|next| next.order() == entry.order()) {
                let hash = *same.blake3.as_bytes();
                self.seen.get_or_insert((same, BTreeSet::new())).1.insert(hash);
            }
            self.next = self.entries.as_mut().and_then(|entries| entries.next()?.ok());
            self.entries.take_if(|_| self.next.is_none());
        }
        self.seen.as_ref().is_some_and(|(_, bodies)| bodies.contains(entry.blake3.as_bytes()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_of_format_1_is_read_and_written_unchanged() {
        let line = concat!(
            r#"{"bucket":"b","key":"a//\"é\"/","size":0,"#,
            r#""blake3":"af1349b9f5f9a1a6a0404dea36dcc9499bcb25c9adc112b7cc9a93cae41f3262","#,
            r#""content_type":"text/plain","modified_unix_ms":7,"metadata":{"m":"1"},"#,
            r#""headers":{"expires":"0"},"attributes":{"s3:tags":"k\tv\n"}}"#
        );
        let entry: Entry = serde_json::from_str(line).unwrap();
        assert_eq!((entry.name(), entry.blake3), ("b/a//\"é\"/".to_owned(), blake3::hash(b"")));
        assert_eq!(serde_json::to_string(&entry).unwrap(), line);
    }
}

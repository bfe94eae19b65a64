//! The stored form of an object's name.

use holdfast_core::ids::ObjectName;

/// The key under which a name is stored: their byte order is the order of buckets and then keys, because no name
/// holds a byte below the separator.
pub fn storage_key(name: &ObjectName) -> Vec<u8> {
    let (bucket, key) = (name.bucket.as_str(), name.key.as_str());
    let mut bytes = Vec::with_capacity(bucket.len() + 1 + key.len());
    bytes.extend_from_slice(bucket.as_bytes());
    bytes.push(0);
    bytes.extend_from_slice(key.as_bytes());
    bytes
}

/// The name in a stored key; `None` when it is none of ours.
pub fn name_of(key: &[u8]) -> Option<ObjectName> {
    let (bucket, key) = std::str::from_utf8(key).ok()?.split_once('\0')?;
    ObjectName::stored(bucket, key).ok()
}

//! The names of things: nodes, operations, buckets, keys, partitions.
//!
//! Each is checked when it is made, so that the rest of the code never checks again. No randomness here: the edges
//! bring the bits.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::sync::Arc;
use core::fmt;
use core::str::FromStr;

use crate::error::Invalid;
use crate::system_table::Reserve;
use crate::system_table::SystemTable;

/// Longest bucket name, in bytes (S3's limit, so that names can be carried over).
pub const BUCKET_BYTES_MAX: usize = 63;
/// Shortest bucket name, in bytes.
pub const BUCKET_BYTES_MIN: usize = 1;
/// Longest key, in bytes of UTF-8 (S3's limit).
pub const KEY_BYTES_MAX: usize = 1024;
/// Clients cannot name it. It is a valid name, so that nodes of every version replicate it.
pub const SYSTEM_BUCKET: &str = "holdfast.system.5f1c9a7e";
/// Begins the key of the access settings in that bucket.
pub const SETTINGS_KEY: &str = "settings";
/// Begins the name of a *shadow bucket*, which holds a bucket's [side registers](crate::versions). Clients cannot name one, and
/// they sort after all other buckets.
pub const SHADOW: &str = "~";
/// A side register's key ends in byte 1, which sorts below all that a key can hold, and 16 hex digits.
const SIDE_SUFFIX_BYTES: usize = 17;

macro_rules! id128 {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
        pub struct $name(pub u128);

        impl $name {
            /// Big-endian bytes, the form on the wire and on disk: their order is the order of the ids.
            pub fn to_bytes(self) -> [u8; 16] {
                self.0.to_be_bytes()
            }

            /// From the wire. Errors when there are not exactly 16 bytes.
            pub fn from_slice(bytes: &[u8]) -> Result<Self, Invalid> {
                let bytes: [u8; 16] = bytes
                    .try_into()
                    .map_err(|_| Invalid::new(concat!(stringify!($name), " must have 16 bytes")))?;
                Ok(Self(u128::from_be_bytes(bytes)))
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, "{:032x}", self.0)
            }
        }

        impl fmt::Debug for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                write!(f, concat!(stringify!($name), "({:x})"), self.0)
            }
        }

        impl FromStr for $name {
            type Err = Invalid;

            /// From 32 hex digits.
            fn from_str(text: &str) -> Result<Self, Invalid> {
                if text.len() != 32 || !text.bytes().all(|b| b.is_ascii_hexdigit()) {
                    return Err(Invalid::new(concat!(stringify!($name), " must be 32 hex digits")));
                }
                u128::from_str_radix(text, 16)
                    .map(Self)
                    .map_err(|_| Invalid::new(concat!(stringify!($name), " must be 32 hex digits")))
            }
        }
    };
}

id128! {
    /// Names one node's disk: random, made at first start, kept in the data folder. An emptied disk is a new node.
    NodeId
}

id128! {
    /// Names one mutation for ever. A client makes it (UUIDv7) and keeps it across its retries. Time-ordered, which is
    /// what lets a key's history forget old ones safely: see [`crate::history::History`].
    OpId
}

id128! {
    /// Names the bytes of one version of a large object: random.
    UploadId
}

impl UploadId {
    /// The id that nodes give to what a client calls so: another one for each object. Nobody completes or ends an
    /// upload under another key than it was begun for.
    pub fn of_object(self, name: &ObjectName) -> Self {
        let mut hasher = blake3::Hasher::new();
        hasher.update(&self.to_bytes());
        hasher.update(name.bucket.as_str().as_bytes());
        hasher.update(&[0]);
        hasher.update(name.key.as_str().as_bytes());
        Self(u128::from_be_bytes(*hasher.finalize().as_bytes().first_chunk().expect("a hash is longer")))
    }
}

impl OpId {
    /// The year 2200, in Unix milliseconds. An op id later than this is no UUIDv7 but random bits; let in, it would
    /// push its key's history so far ahead that honest op ids count as forgotten. Nodes refuse it.
    pub const UNIX_MS_MAX: u64 = 7_258_118_400_000;

    /// A UUIDv7 from the clock (`unix_ms`) and 10 random bytes.
    pub fn from_parts(unix_ms: u64, random: [u8; 10]) -> Self {
        let mut bytes = [0u8; 16];
        bytes[..6].copy_from_slice(&unix_ms.to_be_bytes()[2..]);
        bytes[6..].copy_from_slice(&random);
        bytes[6] = 0x70 | (bytes[6] & 0x0f);
        bytes[8] = 0x80 | (bytes[8] & 0x3f);
        Self(u128::from_be_bytes(bytes))
    }

    /// The clock part, in Unix milliseconds.
    pub fn unix_ms(self) -> u64 {
        u64::try_from(self.0 >> 80).expect("128 bits shifted by 80 leave 48")
    }
}

/// A bucket's name: 1 to 63 of `a-z 0-9 - .`, starting and ending with a letter or digit.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct BucketName(Arc<str>);

impl BucketName {
    /// Checks a name from outside.
    pub fn new(name: &str) -> Result<Self, Invalid> {
        if name.is_empty() {
            return Err(Invalid::new("the bucket name is empty: give 1 to 63 of a-z, 0-9, '-' and '.'"));
        }
        if name.len() > BUCKET_BYTES_MAX {
            return Err(Invalid::new("the bucket name is longer than 63 bytes"));
        }
        let plain = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit();
        let bytes = name.as_bytes();
        if !bytes.iter().all(|&b| plain(b) || b == b'-' || b == b'.') {
            return Err(Invalid::new("a bucket name may contain only a-z, 0-9, '-' and '.'"));
        }
        if !plain(bytes[0]) || !plain(bytes[bytes.len() - 1]) {
            return Err(Invalid::new("a bucket name must start and end with a letter or a digit"));
        }
        Ok(Self(name.into()))
    }

    /// Checks a name from the disk or a peer, which may be that of a shadow bucket.
    pub fn stored(name: &str) -> Result<Self, Invalid> {
        name.strip_prefix(SHADOW).map_or_else(|| Self::new(name), |own| Ok(Self::new(own)?.shadow()))
    }

    /// The bucket of its side registers.
    #[must_use]
    pub fn shadow(&self) -> Self {
        Self([SHADOW, self.as_str()].concat().into())
    }

    /// Whether it holds side registers.
    pub fn is_shadow(&self) -> bool {
        self.0.starts_with(SHADOW)
    }

    /// The name.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for BucketName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// An object's key within its bucket: 1 to 1024 bytes of UTF-8 without control characters, and without `.` or `..`
/// as a path segment (URLs drop those on the way, so such an object could not be reached by its address).
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ObjectKey(Arc<str>);

impl ObjectKey {
    /// Checks a key from outside.
    pub fn new(key: &str) -> Result<Self, Invalid> {
        if key.is_empty() {
            return Err(Invalid::new("the key is empty: give 1 to 1024 bytes of UTF-8"));
        }
        if key.len() > KEY_BYTES_MAX {
            return Err(Invalid::new("the key is longer than 1024 bytes"));
        }
        if key.chars().any(char::is_control) {
            return Err(Invalid::new("the key contains a control character, such as NUL or a line break"));
        }
        if key.split('/').any(|segment| segment == "." || segment == "..") {
            return Err(Invalid::new("'.' and '..' cannot be path segments of a key: URLs drop them"));
        }
        Ok(Self(key.into()))
    }

    /// Checks a key from the disk or a peer, which is a side register's if `bucket` is a shadow bucket.
    pub fn stored(bucket: &str, key: &str) -> Result<Self, Invalid> {
        if !bucket.starts_with(SHADOW) {
            return Self::new(key);
        }
        let (own, number) = split_side_key(key).ok_or(Invalid::new("not the key of a side register"))?;
        Ok(Self::new(own)?.side(number))
    }

    /// The newest version comes first.
    fn side(&self, number: u64) -> Self {
        Self(format!("{self}\u{1}{:016x}", !number).into())
    }

    /// The key.
    pub fn as_str(&self) -> &str {
        &self.0
    }
}

impl fmt::Display for ObjectKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

fn split_side_key(key: &str) -> Option<(&str, u64)> {
    let (own, digits) =
        key.split_once('\u{1}').filter(|(_, digits)| digits.len() + 1 == SIDE_SUFFIX_BYTES)?;
    Some((own, !u64::from_str_radix(digits, 16).ok()?))
}

/// A bucket and a key: what a register is named by.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ObjectName {
    /// The bucket.
    pub bucket: BucketName,
    /// The key within it.
    pub key: ObjectKey,
}

impl ObjectName {
    /// Checks both parts.
    pub fn new(bucket: &str, key: &str) -> Result<Self, Invalid> {
        Ok(Self { bucket: BucketName::new(bucket)?, key: ObjectKey::new(key)? })
    }

    /// Checks a name from the disk or a peer, which may be that of a side register.
    pub fn stored(bucket: &str, key: &str) -> Result<Self, Invalid> {
        Ok(Self { bucket: BucketName::stored(bucket)?, key: ObjectKey::stored(bucket, key)? })
    }

    /// The side register of one of its versions. It is in the same partition.
    #[must_use]
    pub fn side(&self, number: u64) -> Self {
        Self { bucket: self.bucket.shadow(), key: self.key.side(number) }
    }

    /// If it is a side register: the key and the number that it is of.
    pub fn origin(&self) -> Option<(Self, u64)> {
        let bucket = BucketName(self.bucket.as_str().strip_prefix(SHADOW)?.into());
        let (key, number) = split_side_key(self.key.as_str())?;
        Some((Self { bucket, key: ObjectKey(key.into()) }, number))
    }

    /// Whether a write to it may be a revocation, which neither a full disk nor a wrong clock must stop.
    pub fn holds_rights(&self) -> bool {
        Reserve::of(self) == Reserve::All
    }

    /// Whether it holds the access settings.
    pub fn is_settings(&self) -> bool {
        self.bucket.as_str() == SYSTEM_BUCKET && self.key.as_str().starts_with(SETTINGS_KEY)
    }

    /// The partition it belongs to: top 10 bits of BLAKE3(bucket ‖ 0x00 ‖ key). Clients compute it too.
    pub fn partition(&self) -> Partition {
        if let Some((origin, _)) = self.origin() {
            return origin.partition();
        }
        if self.bucket.as_str() == SYSTEM_BUCKET
            && let Some(partition) = Partition::of_part(self.key.as_str().as_bytes())
        {
            return partition;
        }
        let mut hasher = blake3::Hasher::new();
        hasher.update(self.bucket.as_str().as_bytes());
        hasher.update(&[0]);
        hasher.update(self.key.as_str().as_bytes());
        Partition::of_hash(hasher.finalize())
    }
}

impl fmt::Display for ObjectName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.bucket, self.key)
    }
}

/// Bits of the hash that choose the partition. Fixed when a cluster is made.
pub const PARTITION_BITS: u32 = 10;

/// One slice of the key space, `0..1024`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct Partition(u16);

impl Partition {
    /// How many there are.
    pub const COUNT: u16 = 1 << PARTITION_BITS;

    /// Of a name in the form `bucket 0x00 key`: the same as [`ObjectName::partition`].
    pub fn of_name(bytes: &[u8]) -> Self {
        if let Some([0, key @ ..]) = bytes.strip_prefix(SYSTEM_BUCKET.as_bytes())
            && let Some(partition) = Self::of_part(key)
        {
            return partition;
        }
        let origin = bytes
            .strip_prefix(SHADOW.as_bytes())
            .map(|side| &side[..side.len().saturating_sub(SIDE_SUFFIX_BYTES)]);
        Self::of_hash(blake3::hash(origin.unwrap_or(bytes)))
    }

    /// A part of a multipart upload whose key ends in `@NNNN` is in that partition, with its object. From feature level 4.
    fn of_part(key: &[u8]) -> Option<Self> {
        let [b'@', digits @ ..] =
            key.strip_prefix(SystemTable::PARTS.prefix.as_bytes())?.last_chunk::<5>()?
        else {
            return None;
        };
        let number =
            digits.iter().try_fold(0, |sum, digit| Some(10 * sum + char::from(*digit).to_digit(10)?))?;
        Self::new(number).ok()
    }

    fn of_hash(hash: blake3::Hash) -> Self {
        let top = u16::from_be_bytes([hash.as_bytes()[0], hash.as_bytes()[1]]);
        Self(top >> (16 - PARTITION_BITS))
    }

    /// Checks a number from outside.
    pub fn new(number: u32) -> Result<Self, Invalid> {
        match u16::try_from(number) {
            Ok(number) if number < Self::COUNT => Ok(Self(number)),
            _ => Err(Invalid::new("the partition must be below 1024")),
        }
    }

    /// All of them, in order.
    pub fn all() -> impl Iterator<Item = Self> {
        (0..Self::COUNT).map(Self)
    }

    /// Its number.
    pub fn number(self) -> u16 {
        self.0
    }

    /// Its number as an index.
    pub fn index(self) -> usize {
        usize::from(self.0)
    }
}

impl fmt::Display for Partition {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.to_string())
    }
}

/// Checks a cluster's name: what a bucket name may be.
pub fn check_cluster_name(name: &str) -> Result<String, Invalid> {
    BucketName::new(name)
        .map(|name| name.as_str().to_string())
        .map_err(|_| Invalid::new("a cluster name must be 1 to 63 of a-z, 0-9, '-' and '.'"))
}

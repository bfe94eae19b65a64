//! The hidden records of the cluster. Each kind has a prefix in the reserved bucket, and they are replicated as objects are.

use alloc::string::String;

use crate::error::Invalid;
use crate::events::QUEUES;
use crate::ids::{BucketName, ObjectName, SETTINGS_KEY, SYSTEM_BUCKET};

/// One kind of hidden record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct SystemTable {
    /// Begins its keys. No table's prefix begins another's.
    pub prefix: &'static str,
    reserve: Reserve,
}

/// How much of a full disk's reserve a new record may use.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Reserve {
    /// It is refused.
    Nothing,
    /// Deletes need such records. The other half is for purges.
    Half,
    /// A full disk must not keep an access key valid.
    All,
}

impl SystemTable {
    /// Buckets, access keys, issuers and hooks.
    pub const SETTINGS: Self = Self { prefix: SETTINGS_KEY, reserve: Reserve::All };
    /// The [queues](crate::events::Queue) of webhooks.
    pub const EVENTS: Self = Self { prefix: QUEUES, reserve: Reserve::Half };
    /// The state of multipart uploads.
    pub const UPLOADS: Self = Self { prefix: "uploads/", reserve: Reserve::Nothing };
    /// Their parts.
    pub const PARTS: Self = Self { prefix: "parts/", reserve: Reserve::Nothing };
    /// Share links. A read may have to finish a link's move. A new link's pointer comes first, and is refused on a full disk.
    pub const SHARES: Self = Self { prefix: "shares/", reserve: Reserve::All };
    /// Grants. A revocation is a put, and must work on a full disk. A new grant's pointers come first, and are refused there.
    pub const GRANTS: Self = Self { prefix: "grants/", reserve: Reserve::All };
    /// Pointers to grants, by recipient and by path, and to share links by path.
    pub const GRANT_POINTERS: Self = Self { prefix: "grant-pointers/", reserve: Reserve::Nothing };
    /// The leases of renames.
    pub const RENAMES: Self = Self { prefix: "renames/", reserve: Reserve::Nothing };

    /// The state of mirrors: marks at a source, and at a target the source's settings, progress and held deletes.
    pub const MIRRORS: Self = Self { prefix: "mirrors/", reserve: Reserve::All };
    /// The one record of [retired machines](crate::retirements).
    pub const RETIREMENTS: Self = Self { prefix: "retirements", reserve: Reserve::All };

    /// The tables that a mirror copies with their bucket, sorted. Their rows begin with `BUCKET:`.
    pub const SHARING: [Self; 3] = [Self::GRANT_POINTERS, Self::GRANTS, Self::SHARES];
    const ALL: [Self; 10] = [
        Self::RETIREMENTS,
        Self::MIRRORS,
        Self::SETTINGS,
        Self::EVENTS,
        Self::UPLOADS,
        Self::PARTS,
        Self::SHARES,
        Self::RENAMES,
        Self::GRANTS,
        Self::GRANT_POINTERS,
    ];

    /// The reserved bucket.
    pub fn bucket() -> BucketName {
        BucketName::new(SYSTEM_BUCKET).expect("it is a valid name")
    }

    /// `None` for a user's object.
    pub fn of(name: &ObjectName) -> Option<Self> {
        let key = (name.bucket.as_str() == SYSTEM_BUCKET).then_some(name.key.as_str())?;
        Self::ALL.into_iter().find(|table| key.starts_with(table.prefix))
    }

    /// The bucket that a row of [`Self::SHARING`] belongs to.
    pub fn shared_bucket(key: &str) -> Option<&str> {
        Some(Self::SHARING.iter().find_map(|table| key.strip_prefix(table.prefix))?.split_once(':')?.0)
    }

    /// The key of a row, or the prefix of several.
    pub fn key(self, row: &str) -> String {
        [self.prefix, row].concat()
    }

    /// The register of a row. Errors if that is no valid key.
    pub fn name(self, row: &str) -> Result<ObjectName, Invalid> {
        ObjectName::new(SYSTEM_BUCKET, &self.key(row))
    }
}

impl Reserve {
    /// For a put to this register.
    pub fn of(name: &ObjectName) -> Self {
        SystemTable::of(name).map_or(Self::Nothing, |table| table.reserve)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::Partition;

    #[test]
    fn only_a_part_names_its_own_partition() {
        let partition = |bucket, key| {
            let of_name = Partition::of_name([bucket, key].join("\0").as_bytes());
            assert_eq!(ObjectName::new(bucket, key).unwrap().partition(), of_name);
            of_name.number()
        };
        assert_eq!(partition(SYSTEM_BUCKET, "parts/b:1/00001@0007"), 7);
        assert_eq!(partition(SYSTEM_BUCKET, "parts/b:1/10000@1023"), 1023);
        for (bucket, key) in [
            ("b", "parts/b:1/00001@0007"),
            (SYSTEM_BUCKET, "parts/b:1/00007"),
            (SYSTEM_BUCKET, "shares/b@0007"),
        ] {
            assert_ne!(partition(bucket, key), 7);
        }
    }

    #[test]
    fn a_row_belongs_to_its_own_table_and_a_users_key_to_none() {
        for table in SystemTable::ALL {
            assert_eq!(SystemTable::of(&table.name("x").unwrap()), Some(table));
            assert_eq!(SystemTable::of(&ObjectName::new("b", &table.key("x")).unwrap()), None);
        }
    }
}

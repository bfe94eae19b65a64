//! Between clusters, a bucket's grants and share links are presented as further keys of it. So they are watched, compared and
//! copied as its objects are, and a revocation crosses as fast as a delete.

use futures_util::TryStreamExt as _;
use holdfast_core::access::Recipient;
use holdfast_core::ids::{Partition, SYSTEM_BUCKET};
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use prost::Message as _;

use crate::error::Result;
use crate::item::Item;
use crate::store::{Name, Store};

/// Begins the key of such a row. No object's key can, and it sorts before all of them.
pub(crate) const ROW: &str = "\0";

/// A link or a grant.
pub(crate) struct Shared {
    /// Who may do what through it.
    pub(crate) access: String,
    pub(crate) created_unix_ms: u64,
}

/// The public part of a grant's record.
#[derive(prost::Message)]
struct StoredGrant {
    #[prost(message, required, tag = "1")]
    shown: v1::Grant,
}

/// Whether it is a link or grant that gives access. Pointers and revoked grants are empty.
pub(crate) fn is_live(key: &str, item: &Item) -> bool {
    key.starts_with(ROW) && item.size > 0
}

pub(crate) fn partition_of(bucket: &str, key: &str) -> Partition {
    let name = key.strip_prefix(ROW).map_or([bucket, key], |row| [SYSTEM_BUCKET, row]);
    Partition::of_name(name.join("\0").as_bytes())
}

impl Shared {
    /// Reads a row that [`is_live`].
    pub(crate) async fn read(store: &dyn Store, name @ (bucket, key): Name<'_>, item: &Item) -> Result<Self> {
        if key.trim_start_matches(ROW).starts_with(SystemTable::SHARES.prefix) {
            let path = item.head.metadata.get("key").map_or("", String::as_str);
            let access = format!("anyone with the link reads {bucket}/{path}");
            return Ok(Self { access, created_unix_ms: item.modified_unix_ms });
        }
        let pieces: Vec<_> = store.read(name, item).await?.1.try_collect().await?;
        let grant = StoredGrant::decode(&*pieces.concat()).unwrap_or_default().shown;
        let recipient = grant.to.and_then(|to| Recipient::try_from(to).ok());
        let who = recipient.map_or("anyone with the invitation".to_owned(), |to| to.to_string());
        let access = format!("{who} is {} of {bucket}/{}", grant.role, grant.path);
        Ok(Self { access, created_unix_ms: grant.created_unix_ms })
    }
}

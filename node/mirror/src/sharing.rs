//! Between clusters, a bucket's grants and share links are presented as further keys of it. So they are watched, compared and
//! copied as its objects are, and a revocation crosses as fast as a delete.

use futures_util::TryStreamExt as _;
use holdfast_core::access::{Recipient, Role};
use holdfast_core::ids::{Partition, SYSTEM_BUCKET};
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use prost::Message as _;

use crate::error::Result;
use crate::item::Item;
use crate::sides::Sides;
use crate::store::{Name, Store};

/// Begins the key of such a row. No object's key can, and it sorts before all of them.
pub(crate) const ROW: &str = "\0";

/// A link or a grant.
pub(crate) struct Shared {
    /// Who may do what through it.
    pub(crate) access: String,
    pub(crate) created_unix_ms: u64,
    is_editor: bool,
    role_requests: Vec<Vec<u8>>,
}

/// The public part of a grant's record.
#[derive(prost::Message)]
struct StoredGrant {
    #[prost(message, required, tag = "1")]
    shown: v1::Grant,
    /// The ids of the latest requests that set its role.
    #[prost(bytes = "vec", repeated, tag = "4")]
    role_requests: Vec<Vec<u8>>,
}

/// Whether it is a link or grant that gives access. Pointers and revoked grants are empty.
pub(crate) fn is_live(key: &str, item: &Item) -> bool {
    key.starts_with(ROW) && item.size > 0
}

/// Whether a grant is live at both sides, but with different paths or recipients.
pub(crate) fn has_moved(key: &str, sides: &Sides) -> bool {
    let Some((source, target)) = sides.source.last().zip(sides.target.last()) else { return false };
    let differs = |name: &str| source.head.metadata.get(name) != target.head.metadata.get(name);
    is_live(key, target)
        && (differs("pointers") || source.head.metadata.contains_key("moving-to") && differs("moving-to"))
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
            let created = item.head.metadata.get("created").and_then(|text| text.parse().ok());
            let created_unix_ms = created.unwrap_or(item.modified_unix_ms);
            return Ok(Self { access, created_unix_ms, is_editor: false, role_requests: Vec::new() });
        }
        let pieces: Vec<_> = store.read(name, item).await?.1.try_collect().await?;
        let StoredGrant { shown: grant, role_requests } =
            StoredGrant::decode(&*pieces.concat()).unwrap_or_default();
        let recipient = grant.to.and_then(|to| Recipient::try_from(to).ok());
        let who = recipient.map_or("anyone with the invitation".to_owned(), |to| to.to_string());
        let access = format!("{who} is {} of {bucket}/{}", grant.role, grant.path);
        Ok(Self {
            access,
            created_unix_ms: grant.created_unix_ms,
            is_editor: grant.role == Role::Editor.name(),
            role_requests,
        })
    }

    /// Whether this grant was made a viewer's by a change that `other`, which is an editor's, has never seen.
    pub(crate) fn was_lowered_from(&self, other: &Self) -> bool {
        let is_unseen = self.role_requests.last().is_some_and(|last| !other.role_requests.contains(last));
        other.is_editor && !self.is_editor && is_unseen
    }
}

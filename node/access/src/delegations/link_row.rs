//! A share link as it is stored and backed up, and its token.
//!
//! The register's head has what a listing shows, and its body has the rights. An id begins with a pseudonym of its creator, so one user's
//! links are one prefix. It ends with random digits, so a delayed request cannot revive a revoked link.

use std::collections::BTreeMap;

use holdfast_core::access::{Delegation, Path};
use holdfast_core::attribute::Attribute;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use holdfast_core::record::Object;
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use node_backend::request::Head;
use node_settings::data_key::DataKey;
use prost::Message as _;

use super::index;
use super::pending::PendingMove;
use super::table::{Page, Row, Table};
use crate::link::LinkToken;

pub(crate) const SHARE_PREFIX: &str = "hfl_";
/// Beyond this a link forgets its earlier keys, except the first.
const FORMER_KEYS_MAX: usize = 1000;

#[derive(Clone, prost::Message)]
pub struct StoredLink {
    /// Without the token, which is derived from the id.
    #[prost(message, required, tag = "1")]
    pub shown: v1::Share,
    #[prost(message, required, tag = "2")]
    pub rights: LinkToken,
    #[prost(message, required, tag = "3")]
    moves: Moves,
}

/// Follows the rights in a register's body, so its tags differ from theirs.
#[derive(Clone, prost::Message)]
struct Moves {
    #[prost(message, optional, tag = "100")]
    pending: Option<PendingMove>,
    /// The [`fingerprint`] of each earlier key of its file. URLs that were handed out still name those.
    #[prost(fixed64, repeated, tag = "101")]
    former_keys: Vec<u64>,
}

/// `hfl_ID_MAC`. The MAC keeps the id from being a secret, and spares the lookup for a made-up token.
pub fn token_of(data_key: &DataKey, bucket: &BucketName, id: &str) -> String {
    let mac =
        data_key.mac("holdfast share link", StoredLink::TABLE.key(&format!("{bucket}:{id}")).as_bytes());
    format!("{SHARE_PREFIX}{id}_{}", &mac.to_hex()[..32])
}

/// The id in a token. `None`: this cluster did not make it for this bucket.
pub(crate) fn verified_id<'a>(data_key: &DataKey, bucket: &BucketName, token: &'a str) -> Option<&'a str> {
    let (id, _) = token.strip_prefix(SHARE_PREFIX)?.split_once('_')?;
    data_key.has_made(token, |key| token_of(key, bucket, id)).then_some(id)
}

/// One page of the links whose ids begin with `start`, including expired ones. It reads only heads, unless a link is moving.
pub async fn by_id(table: &Table<StoredLink>, start: &str, after: &str) -> Result<Page<v1::Share>, Error> {
    let listing = table.backend.rows(&table.key(start), after, table.deadline).await?;
    let mut page = Page { items: Vec::new(), next_after: listing.next_after };
    let mut reads = 0;
    for (key, _, head) in listing.objects {
        let id = index::id_in(key.as_str());
        if !index::is_moving(&head) {
            page.items.push(shown(id, &head));
            continue;
        }
        page.items.extend(table.get(id).await?.row.map(|link| link.shown));
        reads += 1;
        if reads == super::PAGE_ROWS.get() {
            page.next_after = Some(key.to_string());
            break;
        }
    }
    Ok(page)
}

impl StoredLink {
    pub fn new(shown: v1::Share, rights: LinkToken) -> Self {
        Self { shown, rights, moves: Moves::default() }
    }

    /// Whether the link's file had this key before a rename.
    pub(crate) fn was_at(&self, key: &str) -> bool {
        key != self.shown.key && self.moves.former_keys.contains(&fingerprint(key))
    }
}

impl Row for StoredLink {
    const TABLE: SystemTable = SystemTable::SHARES;
    const NOUN: &'static str = "share link";
    const REFUSAL: Code = Code::Unauthenticated;
    const ID_DIGITS: usize = 44;
    const INDEXES: &'static [&'static str] = &["link"];
    const INDEX_MARKER: Option<&'static str> = Some("links-indexed");
    const HAS_REPEATABLE_ID: bool = false;
    /// So that a node with a fast clock deletes no link early.
    const KEPT_MS: u64 = 7 * 86_400_000;

    fn from_register(id: &str, object: &Object) -> Result<Self, prost::DecodeError> {
        let body = object.body().inline_or_empty();
        Ok(Self {
            shown: shown(id, object),
            rights: LinkToken::decode(&*body)?,
            moves: Moves::decode(&*body)?,
        })
    }

    fn to_register(&self, _: &str) -> (Head, Vec<u8>) {
        let share = &self.shown;
        let fields = [
            ("key", share.key.clone()),
            ("version", share.version.clone()),
            ("image", share.image.clone()),
            ("pinned", share.pinned.to_string()),
            ("folder", share.folder.to_string()),
            ("lists", share.lists.to_string()),
            ("expires", share.expires_unix_ms.to_string()),
            ("created", share.created_unix_ms.to_string()),
        ];
        let metadata = BTreeMap::from(fields.map(|(name, value)| (name.to_owned(), value)));
        let mut head = Head { metadata, ..Head::default() };
        Attribute::OWNER.set(&mut head.headers, Some(self.creator()).filter(|creator| !creator.is_empty()));
        (head, [self.rights.encode_to_vec(), self.moves.encode_to_vec()].concat())
    }

    fn pointers(bucket: &str, id: &str, head: &Head) -> Vec<String> {
        Vec::from_iter(head.metadata.get("key").map(|path| index::path_pointer::<Self>(bucket, path, id)))
    }

    fn ends_unix_ms(head: &Object) -> u64 {
        head.metadata
            .get("expires")
            .and_then(|ends| ends.parse().ok())
            .filter(|ends| *ends > 0)
            .unwrap_or(u64::MAX)
    }

    fn id(&self) -> &str {
        &self.shown.id
    }

    fn creator(&self) -> &str {
        &self.shown.creator
    }

    fn rights_mut(&mut self) -> &mut LinkToken {
        &mut self.rights
    }

    fn path(&self) -> &str {
        &self.shown.key
    }

    fn delegation(&self) -> Result<Delegation, Error> {
        // A link that was made while the cluster was open has no key among its rights.
        let path = Path::new(self.shown.key.clone(), self.shown.folder);
        Ok(Delegation { path, ..self.rights.delegation()? })
    }

    fn pending(&self) -> Option<&PendingMove> {
        self.moves.pending.as_ref()
    }

    fn set_pending(&mut self, pending: Option<PendingMove>) {
        self.moves.pending = pending;
    }

    fn set_path(&mut self, path: String) {
        let former_keys = &mut self.moves.former_keys;
        let former = fingerprint(&self.shown.key);
        if !self.shown.folder && !former_keys.contains(&former) {
            former_keys.push(former);
        }
        if former_keys.len() > FORMER_KEYS_MAX {
            former_keys.remove(1);
        }
        // The rule at the new path may have `owner = true`.
        self.rights.owner = Some(self.shown.creator.clone());
        self.rights.key.clone_from(&path);
        self.shown.key = path;
    }

    fn expire_by(&mut self, unix_ms: u64) {
        for expiry in [&mut self.shown.expires_unix_ms, &mut self.rights.expires_unix_ms] {
            *expiry = if *expiry == 0 { unix_ms } else { unix_ms.min(*expiry) };
        }
    }

    /// A link without a creator has no token.
    fn is_backed_up(&self) -> bool {
        !self.shown.creator.is_empty()
    }

    fn report_in(self, ended: &mut v1::EndedSharing) {
        ended.links.push(self.shown);
    }
}

fn shown(id: &str, head: &Object) -> v1::Share {
    let field = |name| head.metadata.get(name).map_or("", String::as_str);
    v1::Share {
        id: id.to_owned(),
        key: field("key").to_owned(),
        version: field("version").to_owned(),
        image: field("image").to_owned(),
        pinned: field("pinned") == "true",
        folder: field("folder") == "true",
        lists: field("lists") == "true",
        expires_unix_ms: field("expires").parse().unwrap_or(0),
        token: String::new(),
        creator: Attribute::OWNER.of(&head.headers).unwrap_or_default().to_owned(),
        // Releases up to 0.3.0 wrote a link only once.
        created_unix_ms: field("created").parse().unwrap_or(head.modified_unix_ms),
    }
}

fn fingerprint(key: &str) -> u64 {
    u64::from_be_bytes(*blake3::hash(key.as_bytes()).as_bytes().first_chunk().expect("a hash is longer"))
}

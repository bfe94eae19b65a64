//! A grant as it is stored and backed up. An id begins with a pseudonym of its creator, and ends with a hash of its request.

use std::collections::BTreeMap;

use holdfast_core::access::{Audience, Delegation, Path, Pin, Recipient, Role, Verb};
use holdfast_core::error::{Code, Error};
use holdfast_core::record::Object;
use holdfast_core::system_table::SystemTable;
use holdfast_proto::v1;
use node_backend::request::Head;
use prost::Message as _;

use super::index;
use super::pending::PendingMove;
use super::table::Row;
use crate::link::LinkToken;

const BY_RECIPIENT: &str = "to";

#[derive(Clone, prost::Message)]
pub(crate) struct StoredGrant {
    /// Without an invitation's secret, which is derived from the id.
    #[prost(message, required, tag = "1")]
    pub(crate) shown: v1::Grant,
    /// Its creator's authority and rules, and its expiry once it has a recipient.
    #[prost(message, required, tag = "2")]
    pub(crate) rights: LinkToken,
    #[prost(message, optional, tag = "3")]
    pub(crate) pending: Option<PendingMove>,
    /// The ids of the latest requests that set its role, the oldest first.
    #[prost(bytes = "vec", repeated, tag = "4")]
    pub(crate) role_requests: Vec<Vec<u8>>,
}

impl StoredGrant {
    /// `None`: it is an open invitation.
    pub(crate) fn recipient(&self) -> Option<Recipient> {
        self.shown.to.clone()?.try_into().ok()
    }

    pub(crate) fn expires_unix_ms(&self) -> u64 {
        if self.shown.expires_unix_ms == 0 { u64::MAX } else { self.shown.expires_unix_ms }
    }

    /// Whether it has ended with its folder, and only lets its recipient finish that delete.
    pub(crate) fn is_ending(&self) -> bool {
        self.pending.as_ref().is_some_and(PendingMove::is_delete)
    }

    /// The start of the pointers to one recipient's grants.
    pub(crate) fn recipient_scope(bucket: &str, issuer: &str, to: Recipient) -> String {
        let hash =
            blake3::hash(&[issuer.as_bytes(), b"\0", &v1::Recipient::from(to).encode_to_vec()].concat());
        index::scope(bucket, BY_RECIPIENT, &hash.to_hex()[..32])
    }
}

impl Row for StoredGrant {
    const TABLE: SystemTable = SystemTable::GRANTS;
    const NOUN: &'static str = "grant";
    const REFUSAL: Code = Code::Forbidden;
    const ID_DIGITS: usize = 32;
    const INDEXES: &'static [&'static str] = &["on", BY_RECIPIENT];
    const INDEX_MARKER: Option<&'static str> = None;
    const HAS_REPEATABLE_ID: bool = true;
    /// Far longer than a client repeats a request.
    const KEPT_MS: u64 = 3_600_000;

    fn from_register(_: &str, object: &Object) -> Result<Self, prost::DecodeError> {
        Self::decode(object.body().inline_or_empty())
    }

    fn to_register(&self, bucket: &str) -> (Head, Vec<u8>) {
        let v1::Grant { id, path, issuer, .. } = &self.shown;
        let mut pointers = Vec::from_iter(
            self.recipient().map(|to| format!("{}:{id}", Self::recipient_scope(bucket, issuer, to))),
        );
        pointers.push(index::path_pointer::<Self>(bucket, path, id));
        let metadata = BTreeMap::from([
            ("ends".into(), self.expires_unix_ms().to_string()),
            ("pointers".into(), pointers.join(" ")),
        ]);
        (Head { metadata, ..Head::default() }, self.encode_to_vec())
    }

    fn pointers(_: &str, _: &str, head: &Head) -> Vec<String> {
        head.metadata
            .get("pointers")
            .map_or("", String::as_str)
            .split_whitespace()
            .map(str::to_owned)
            .collect()
    }

    fn ends_unix_ms(head: &Object) -> u64 {
        head.metadata.get("ends").and_then(|ends| ends.parse().ok()).unwrap_or(0)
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
        &self.shown.path
    }

    fn delegation(&self) -> Result<Delegation, Error> {
        let shown = &self.shown;
        let hash = shown.pinned.then(|| hex::FromHex::from_hex(&shown.pinned_hash).unwrap_or_default());
        let is_left = |verb: &Verb| !self.is_ending() || matches!(verb, Verb::List | Verb::Delete);
        Ok(Delegation {
            path: Path::new(shown.path.clone(), shown.path.ends_with('/')),
            verbs: shown.role.parse::<Role>()?.verbs(&shown.path).filter(is_left).collect(),
            pin: Pin { hash, ..Pin::default() },
            audience: self
                .recipient()
                .map_or(Audience::Invitee, |to| Audience::Users { issuer: shown.issuer.clone(), to }),
            expires_unix_ms: self.expires_unix_ms(),
            ..self.rights.delegation()?
        })
    }

    fn pending(&self) -> Option<&PendingMove> {
        self.pending.as_ref()
    }

    fn set_pending(&mut self, pending: Option<PendingMove>) {
        self.pending = pending;
    }

    fn set_path(&mut self, path: String) {
        self.shown.path = path;
    }

    fn expire_by(&mut self, unix_ms: u64) {
        self.shown.expires_unix_ms = self.expires_unix_ms().min(unix_ms);
    }

    fn is_backed_up(&self) -> bool {
        self.recipient().is_some() && !self.is_ending()
    }

    fn report_in(self, ended: &mut v1::EndedSharing) {
        ended.grants.push(self.shown);
    }
}

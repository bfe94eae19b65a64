//! How far a call on a folder has come. Its client holds the cursor, so any node takes the next step. It is no permission.

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use holdfast_core::error::Error;
use node_access::delegations::Position;
use node_backend::request::invalid;
use prost::Message as _;

/// Enough for the longest keys, under dozens of nested quotas.
const TEXT_BYTES_MAX: usize = 64 << 10;

#[derive(prost::Message)]
pub(super) struct Cursor {
    /// A hash of the call's arguments.
    #[prost(bytes = "vec", tag = "1")]
    call: Vec<u8>,
    #[prost(enumeration = "Phase", tag = "2")]
    pub(super) phase: i32,
    #[prost(message, optional, tag = "3")]
    pub(super) sharing: Option<Position>,
    /// The name of the last file that this phase has passed.
    #[prost(string, optional, tag = "4")]
    pub(super) after: Option<String>,
    /// The files that were checked.
    #[prost(uint64, tag = "5")]
    pub(super) total: u64,
    #[prost(message, repeated, tag = "6")]
    pub(super) demands: Vec<Demand>,
    /// A quota has no space for several files that exist under both names at once.
    #[prost(bool, tag = "7")]
    pub(super) moves_singly: bool,
    /// The files that were still in the old folder after the moves.
    #[prost(uint64, tag = "8")]
    pub(super) remaining: u64,
    /// A move frees quota that later ones need, so no file is held back.
    #[prost(bool, tag = "9")]
    pub(super) moves_in_order: bool,
    /// The last phase has met sharing that the caller may not move.
    #[prost(bool, tag = "10")]
    pub(super) leaves_sharing: bool,
    /// The quota that the checked files free by replacing their copies.
    #[prost(uint64, tag = "11")]
    pub(super) freed_bytes: u64,
}

/// The phases of a rename, in order.
#[derive(Clone, Copy, PartialEq, Eq, Debug, prost::Enumeration)]
pub(super) enum Phase {
    CheckFiles = 0,
    CheckSharing = 1,
    Announce = 2,
    /// All but the first files.
    MoveMost = 3,
    MoveRest = 4,
    Finish = 5,
    Done = 6,
}

/// What the checked files need of one quota.
#[derive(Clone, prost::Message)]
pub(super) struct Demand {
    #[prost(string, tag = "1")]
    pub(super) prefix: String,
    /// The growth of its usage once they have all moved.
    #[prost(sint64, tag = "2")]
    pub(super) added_bytes: i64,
}

impl Cursor {
    /// Empty text is the start. Errors for the cursor of another call.
    pub(super) fn open(text: &str, arguments: &[&str]) -> Result<Self, Error> {
        let call = blake3::hash(arguments.join("\0").as_bytes()).as_bytes()[..8].to_vec();
        if text.is_empty() {
            return Ok(Self { call, ..Self::default() });
        }
        let bytes = Some(text)
            .filter(|text| text.len() <= TEXT_BYTES_MAX)
            .and_then(|text| BASE64_URL_SAFE_NO_PAD.decode(text).ok());
        let cursor = bytes.and_then(|bytes| Self::decode(&*bytes).ok()).filter(|cursor| cursor.call == call);
        cursor.ok_or_else(|| {
            invalid("not a cursor of this call: pass one exactly as it was returned, or none to start over")
        })
    }

    pub(super) fn text(&self) -> String {
        BASE64_URL_SAFE_NO_PAD.encode(self.encode_to_vec())
    }
}

//! The log of a bucket's held deletes, in pages at the target. [`HeldIndex`] decides what enters it.

use holdfast_core::mirror::{
    CopyId, CopyView, HeldDelete, HeldIndex, HeldReplay, KeyView, Likeness, Logged, Removals, Step, Successor,
};
use serde::{Deserialize, Serialize};

use crate::error::{Kind, Result};
use crate::item::{Item, ORIGIN};
use crate::ledger::{ATTEMPTS_MAX, Holds, Ledger, Record};
use crate::sides::Sides;

/// Stands for a key in memory, because a bucket may have millions of held deletes.
pub(crate) type KeyHash = [u8; 16];

/// One entry of the log.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Held {
    pub(crate) key: String,
    pub(crate) copy: CopyId,
    /// When the look began that this entry is from.
    #[serde(default)]
    pub(crate) seen_unix_ms: u64,
    /// `None`: the delete is no longer held.
    pub(crate) delete: Option<HeldDelete>,
}

impl Record for Vec<Held> {
    const KIND: &'static str = "held-";
}

impl Held {
    pub(crate) fn new(key: &str, Logged { copy, seen_unix_ms, delete }: Logged) -> Self {
        Self { key: key.to_owned(), copy, seen_unix_ms, delete }
    }

    pub(crate) fn replay(&self, replay: &mut HeldReplay<KeyHash>) {
        let Self { copy, seen_unix_ms, delete, .. } = *self;
        replay.add(key_hash(&self.key), Logged { copy, seen_unix_ms, delete });
    }
}

/// What the whole log holds, with the record that names its pages.
#[derive(Default)]
pub(crate) struct Log {
    pub(crate) holds: Holds,
    pub(crate) index: HeldIndex<KeyHash>,
}

/// A [`Log`] to which a mirror can still add its unsaved entries.
pub(crate) struct OpenLog {
    pub(crate) holds: Holds,
    pub(crate) replay: HeldReplay<KeyHash>,
    /// The first page that a mirror has reserved, and may still write.
    pub(crate) first_gap: Option<u64>,
}

impl Log {
    pub(crate) async fn read(ledger: Ledger<'_>) -> Result<Self> {
        let OpenLog { holds, replay, .. } = OpenLog::read(ledger).await?;
        Ok(Self { holds, index: replay.finish() })
    }
}

impl OpenLog {
    pub(crate) async fn read(ledger: Ledger<'_>) -> Result<Self> {
        for _ in 0..ATTEMPTS_MAX {
            let holds: Holds = ledger.read().await?;
            let mut replay = HeldReplay::default();
            let mut first_gap = None;
            for number in holds.held.clone() {
                let page: Vec<Held> = ledger.read_page(number).await?;
                page.iter().for_each(|held| held.replay(&mut replay));
                let is_awaited = page.is_empty() && number >= holds.awaited_from;
                first_gap = first_gap.or(is_awaited.then_some(number));
            }
            // A page that a running mirror has dropped meanwhile reads as empty.
            if holds.held.is_empty() || ledger.read::<Holds>().await?.held.start == holds.held.start {
                return Ok(Self { holds, replay, first_gap });
            }
        }
        let cause = format!("a mirror keeps rewriting the held deletes of bucket {}: stop it", ledger.bucket);
        Err(Kind::Unavailable.because(cause))
    }
}

pub(crate) fn key_hash(key: &str) -> KeyHash {
    short_hash(key)
}

pub(crate) fn copy_id(copy: &Item) -> CopyId {
    let origin = copy.head.headers.get(ORIGIN);
    let identity = serde_json::json!([copy.handle, copy.blake3, copy.modified_unix_ms, origin]);
    CopyId::from_be_bytes(short_hash(&identity.to_string()))
}

pub(crate) fn view_of(sides: &Sides) -> KeyView {
    let Sides { source, target, .. } = sides;
    let mut successors = vec![None; target.len()];
    for step in sides.steps(Removals::AsNeeded) {
        match step {
            Step::Remove { at, returns: false } => successors[at] = Some(Successor::Nothing),
            Step::Replace { from, at } if source[from].is_marker() => {
                successors[at] = Some(Successor::Marker);
            }
            Step::Replace { at, .. } => successors[at] = Some(Successor::Object),
            _ => {}
        }
    }
    // The order is nearly always the same on both sides, so each search begins behind the last match.
    let mut next = 0;
    let mut original_of = |copy: &Item| {
        let is_original = |from: &usize| source[*from].likeness(copy) != Likeness::Other;
        (next..source.len()).chain(0..next).find(is_original).inspect(|from| next = from + 1)
    };
    let copies = target.iter().zip(successors).map(|(copy, successor)| CopyView {
        id: copy_id(copy),
        is_marker: copy.is_marker(),
        original: if successor.is_none() { original_of(copy) } else { None },
        successor: successor.unwrap_or(Successor::Nothing),
    });
    KeyView { source_markers: source.iter().map(Item::is_marker).collect(), target: copies.collect() }
}

fn short_hash<const BYTES: usize>(text: &str) -> [u8; BYTES] {
    *blake3::hash(text.as_bytes()).as_bytes().first_chunk().expect("a hash is longer")
}

//! What a mirror keeps at its target about one bucket, so that a restart, a promotion and a failback know of it.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

use holdfast::{Condition, Version};
use holdfast_core::mirror::{Crossed, DeleteBudget};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::error::{Error, Kind, Result};
use crate::held::Held;
use crate::sharing::partition_of;
use crate::store::{Note, Store};

/// Entries of one page. With the longest keys, fully escaped, it stays below 1 MiB.
pub(crate) const PAGE_ENTRIES_MAX: usize = 400;
/// Only another mirror of the same bucket competes for a note.
pub(crate) const ATTEMPTS_MAX: usize = 8;

/// Stored as JSON under its kind. A page also has its number.
pub(crate) trait Record: Serialize + DeserializeOwned + Default + Send + Sync {
    const KIND: &'static str;
}

/// Whether the first copy has finished. Version 0.3.0 reads and writes it too.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Filled(pub(crate) Option<bool>);

/// How the bucket relates to its source.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Standing {
    /// The id of the source that the mark and the horizon are of.
    pub(crate) source: String,
    pub(crate) mark: u64,
    /// The name of the target in that mark. It outlasts a new address or cluster id.
    pub(crate) reader: String,
    /// Rises after the bucket has changed, so that a running mirror notices a target that went back in time.
    pub(crate) saves: u64,
    /// The time of the latest horizon before the last takeover, of any source.
    pub(crate) former_unix_ms: Option<u64>,
    /// Why nothing is mirrored until a pass with `--overwrite`.
    pub(crate) stopped: Option<String>,
    /// By the target's clock.
    pub(crate) promoted_unix_ms: Option<u64>,
    /// The pages of [`Revoked`].
    pub(crate) revoked: Range<u64>,
}

/// The [`write_id`]s of the latest writes that have crossed, which the horizon may not cover yet. They are kept apart from the
/// standing, which is written far more often.
#[derive(Clone, Default, Serialize, Deserialize)]
pub(crate) struct Recent(pub(crate) VecDeque<u64>);

/// The last moment at which the target had every change of the source.
#[derive(Clone, Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Horizon {
    /// By the source's clock. `None`: there was no such moment.
    pub(crate) unix_ms: Option<u64>,
    pub(crate) crossed: Crossed,
    /// The bucket was empty when it became a standby, so the mark has covered every copy in it.
    pub(crate) began_empty: bool,
    /// Settings of the source's bucket before which every delete has crossed or is recorded as held.
    pub(crate) config: Option<String>,
}

/// The state of the guard against losses.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Holds {
    pub(crate) budget: DeleteBudget,
    /// The pages of [`Held`]. They may name versions that have gone since.
    pub(crate) held: Range<u64>,
    /// A page before this one that is still missing has outlasted a whole comparison, and is no longer awaited.
    pub(crate) awaited_from: u64,
    /// The start of the latest comparison, by the source's clock. It rises with each, even if that clock has gone back.
    pub(crate) begun_unix_ms: u64,
    /// The start of the latest one that has listed every key.
    pub(crate) compared_unix_ms: u64,
    /// The losses are held for lack of evidence.
    pub(crate) is_doubted: bool,
    /// The creation date of an S3 source's bucket.
    pub(crate) created: Option<String>,
}

/// The key of a link or grant that the source has, and the target has revoked.
#[derive(Serialize, Deserialize)]
pub(crate) struct Revoked(pub(crate) String);

/// The rebuilds of a bucket and its promotion exclude each other through this record.
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Rebuilding {
    /// The key that a rebuild has begun to purge, and may not have added again.
    pub(crate) key: Option<String>,
    /// Rises while a mirror works on that key.
    pub(crate) heartbeats: u64,
    /// Names the rebuild that has been recorded without a gap since it began. 0: there was a gap.
    pub(crate) id: u64,
    /// When a promotion was about to fence the mirror, by the target's clock.
    pub(crate) promoting_unix_ms: Option<u64>,
}

/// These records of a bucket together tell which writes have crossed.
#[derive(Clone, Default)]
pub(crate) struct Past {
    pub(crate) standing: Standing,
    pub(crate) horizon: Horizon,
    recent: Recent,
}

#[derive(Clone, Copy)]
pub(crate) struct Ledger<'a> {
    pub(crate) store: &'a dyn Store,
    pub(crate) bucket: &'a str,
}

impl Record for Filled {
    const KIND: &'static str = "filled";
}

impl Record for Standing {
    const KIND: &'static str = "standing";
}

impl Record for Horizon {
    const KIND: &'static str = "horizon";
}

impl Record for Recent {
    const KIND: &'static str = "recent";
}

impl Record for Holds {
    const KIND: &'static str = "holds";
}

/// Only a cluster has it.
impl Record for Rebuilding {
    const KIND: &'static str = "rebuilding";
}

impl Record for Vec<Revoked> {
    const KIND: &'static str = "revoked-";
}

impl Ledger<'_> {
    /// The default if there is none.
    pub(crate) async fn read<R: Record>(self) -> Result<R> {
        Ok(self.load(R::KIND).await?.0)
    }

    pub(crate) async fn write<R: Record>(self, record: &R) -> Result<()> {
        self.save(R::KIND, record, Note::default()).await
    }

    /// Changes a record by compare-and-swap, and answers it.
    pub(crate) async fn update<R: Record>(self, change: impl Fn(&mut R) + Send) -> Result<R> {
        for _ in 0..ATTEMPTS_MAX {
            let (mut record, unchanged) = self.load(R::KIND).await?;
            change(&mut record);
            match self.save(R::KIND, &record, unchanged).await {
                Err(error) if error.kind == Kind::Changed => {}
                saved => return saved.map(|()| record),
            }
        }
        Err(self.about(Kind::Unavailable.because("another mirror keeps changing it")))
    }

    pub(crate) async fn read_page<R: Record>(self, number: u64) -> Result<R> {
        Ok(self.load(&format!("{}{number}", R::KIND)).await?.0)
    }

    pub(crate) async fn write_page<R: Record>(self, number: u64, page: &R) -> Result<()> {
        self.save(&format!("{}{number}", R::KIND), page, Note::default()).await
    }

    pub(crate) async fn remove_pages<R: Record>(self, numbers: Range<u64>) -> Result<()> {
        for number in numbers {
            let kind = format!("{}{number}", R::KIND);
            self.store.remove_note((self.bucket, &kind)).await.map_err(|error| self.about(error))?;
        }
        Ok(())
    }

    /// The links and grants that stay revoked, whichever source has them.
    pub(crate) async fn revoked(self) -> Result<BTreeSet<String>> {
        let mut keys = BTreeSet::new();
        for number in self.read::<Standing>().await?.revoked {
            keys.extend(self.read_page::<Vec<Revoked>>(number).await?.into_iter().map(|revoked| revoked.0));
        }
        Ok(keys)
    }

    /// Writes new pages before it drops the old ones, so that a crash forgets no revocation.
    pub(crate) async fn set_revoked(self, keys: &BTreeSet<String>) -> Result<()> {
        let old = self.read::<Standing>().await?.revoked;
        let mut new = old.end..old.end;
        for page in Vec::from_iter(keys.iter().cloned()).chunks(PAGE_ENTRIES_MAX) {
            let page = Vec::from_iter(page.iter().cloned().map(Revoked));
            self.write_page(new.end, &page).await?;
            new.end += 1;
        }
        if new != old {
            self.update(|standing: &mut Standing| standing.revoked = new.clone()).await?;
        }
        self.remove_pages::<Vec<Revoked>>(old).await
    }

    /// `None`: the bucket was never a standby of this source, or has been another's since.
    pub(crate) async fn past(self, source: &str) -> Result<Option<Past>> {
        let standing: Standing = self.read().await?;
        if standing.source != source {
            return Ok(None);
        }
        Ok(Some(Past { standing, horizon: self.read().await?, recent: self.read().await? }))
    }

    /// When the bucket last had every change of any source.
    pub(crate) async fn synced_unix_ms(self) -> Result<Option<u64>> {
        Ok(self.read::<Horizon>().await?.unix_ms.max(self.read::<Standing>().await?.former_unix_ms))
    }

    /// Before this time, a mirror has looked at every change of the source, whether or not it could copy it.
    pub(crate) async fn checked_unix_ms(self, holds: &Holds) -> Result<u64> {
        Ok(holds.compared_unix_ms.max(self.read::<Horizon>().await?.unix_ms.unwrap_or(0)))
    }

    async fn load<R: Record>(self, kind: &str) -> Result<(R, Note)> {
        let note = self.store.read_note((self.bucket, kind)).await.map_err(|error| self.about(error))?;
        let Some(note) = note else {
            return Ok((R::default(), Note { condition: Condition::IfAbsent, ..Note::default() }));
        };
        let record = serde_json::from_slice(&note.body)
            .map_err(|error| self.about(Kind::Invalid.because(format!("its {kind} is corrupt: {error}"))))?;
        Ok((record, note))
    }

    /// The write is conditional if `replaced` is from [`Self::load`].
    async fn save<R: Record>(self, kind: &str, record: &R, replaced: Note) -> Result<()> {
        let body = serde_json::to_vec(record).expect("it is text and numbers").into();
        let note = Note { body, ..replaced };
        self.store.write_note((self.bucket, kind), note).await.map_err(|error| self.about(error))
    }

    fn about(self, error: Error) -> Error {
        error.about(format_args!("the mirror's state of bucket {}", self.bucket))
    }
}

impl Past {
    /// Whether the source's write with this version has certainly reached the target.
    pub(crate) fn has_crossed(&self, bucket: &str, key: &str, version: Version) -> bool {
        self.horizon.crossed.covers(partition_of(bucket, key), version)
            || self.recent.0.contains(&write_id(key, version))
    }
}

pub(crate) fn write_id(key: &str, version: Version) -> u64 {
    let hash = blake3::hash(format!("{version} {key}").as_bytes());
    u64::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer"))
}

/// Whether a note can have this kind.
pub(crate) fn is_kind(text: &str) -> bool {
    [
        Filled::KIND,
        Standing::KIND,
        Horizon::KIND,
        Recent::KIND,
        Holds::KIND,
        <Vec<Held>>::KIND,
        <Vec<Revoked>>::KIND,
    ]
    .contains(&text.trim_end_matches(|letter: char| letter.is_ascii_digit()))
}

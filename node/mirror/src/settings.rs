//! Carries the source's settings to the target, whose nodes merge them. The latest export is saved there for the promotion.

use std::collections::BTreeMap;
use std::sync::Arc;

use holdfast::{Condition, ImportedSetting, ImportedSettings};
use holdfast_core::access::{BucketPolicy, loosens};
use holdfast_core::mirror::merge::is_earlier;
use holdfast_proto::v1::{ImportSettingsRequest, MarkRequest, MirrorChange};
use node_settings::bucket_config::parse_bucket_config;
use parking_lot::Mutex;

use crate::error::{Error, Kind, Result};
use crate::mark::{continues, next_history};
use crate::progress::went_back;
use crate::run::{Answer, Run};
use crate::store::{Note, Store};

/// Only mirrors of the same source compete for the saved export.
const ATTEMPTS_MAX: usize = 8;
/// In the metadata of a saved export.
const REMOVED_KEYS: &str = "removed-keys";

pub(crate) struct Settings {
    run: Arc<Run>,
    /// The versions of the source's and the target's settings before the last merge.
    merged: tokio::sync::Mutex<Option<[String; 2]>>,
    /// The version of the source's settings that was merged last.
    crossed: Mutex<String>,
    /// The entries that the last merge has left different.
    differing: Mutex<Vec<ImportedSetting>>,
    /// When the last merged settings were last seen to be the newest.
    fresh_ms: Mutex<u64>,
}

/// The source's export at the target.
pub(crate) struct Saved {
    pub(crate) json: String,
    pub(crate) version: String,
    pub(crate) mark: u64,
    /// The target's id at that time.
    reader: String,
    /// A hash of the source's address.
    address: String,
    /// The id of a source that has taken over from this one, whose credentials are outdated since.
    pub(crate) successor: Option<String>,
    /// The ids of the target's data keys that the source has removed since this export.
    pub(crate) removed_key_ids: Vec<String>,
    unchanged: Condition,
}

impl Settings {
    pub(crate) fn new(run: Arc<Run>) -> Self {
        Self {
            run,
            merged: Default::default(),
            crossed: Mutex::default(),
            differing: Mutex::default(),
            fresh_ms: Mutex::default(),
        }
    }

    pub(crate) fn fresh_ms(&self) -> u64 {
        *self.fresh_ms.lock()
    }

    pub(crate) fn count(&self, is_counted: fn(&ImportedSetting) -> bool) -> u64 {
        self.differing.lock().iter().filter(|item| is_counted(item)).count() as u64
    }

    /// Whether the target has later settings of the source than the source itself.
    pub(crate) async fn have_gone_back(&self) -> Result<bool> {
        let (saved, answer) = self.read().await?;
        Ok(saved.is_later_than(&answer))
    }

    /// Merges the settings unless the source's that were last seen have crossed.
    pub(crate) async fn catch_up(&self) -> Result<()> {
        let has_crossed = *self.crossed.lock() == self.run.survey().settings.version;
        if has_crossed { Ok(()) } else { Box::pin(self.sync()).await }
    }

    /// Merges the settings if either side's have changed.
    pub(crate) async fn sync(&self) -> Result<()> {
        let mut merged = self.merged.lock().await;
        let began_ms = self.run.now_ms();
        let source_version =
            self.run.ask_source(MarkRequest::default()).await?.survey.settings.version.clone();
        let known_version = merged.as_ref().map(|[_, own]| own.clone()).unwrap_or_default();
        let versions = Some([source_version, self.run.ask_target(known_version).await?.version]);
        if *merged != versions {
            let done =
                self.merge(MirrorChange { source: self.run.source_id(), ..Default::default() }).await?;
            self.report(done.items, true);
            *merged = versions;
        }
        *self.fresh_ms.lock() = began_ms;
        Ok(())
    }

    /// What [`Self::merge`] would do. After a rollback it also names the credentials that the source has reverted. Restored data
    /// folders have a new id, so it also compares with the settings of a `former` source.
    pub(crate) async fn rehearse(
        &self,
        change: MirrorChange,
        former: Option<&str>,
    ) -> Result<ImportedSettings> {
        let (saved, answer) = self.read().await?;
        let compared_json = match former {
            _ if saved.is_later_than(&answer) => saved.json.clone(),
            Some(former) if self.run.source.is_cluster() => {
                Saved::read(&*self.run.target, former).await?.json
            }
            _ => String::new(),
        };
        let request = ImportSettingsRequest {
            dry_run: true,
            compared_json,
            ..self.request(MirrorChange { accepts_rollback: true, ..change }, &saved, &answer)
        };
        self.import(request).await
    }

    /// Merges the settings, and makes the buckets of `change` standbys.
    pub(crate) async fn merge(&self, change: MirrorChange) -> Result<ImportedSettings> {
        for _ in 1..ATTEMPTS_MAX {
            match self.try_merge(change.clone()).await {
                Err(error) if error.kind == Kind::Changed => {}
                done => return done,
            }
        }
        self.try_merge(change).await
    }

    /// The export is saved first, so that a promotion never merges an older one than a pass has.
    async fn try_merge(&self, change: MirrorChange) -> Result<ImportedSettings> {
        let (saved, mut answer) = self.read().await?;
        if saved.is_later_than(&answer) {
            if !change.accepts_rollback {
                return Err(Error::diverged(went_back("its settings")));
            }
            // Here the merge comes first. Only a low mark tells the target to give up its base.
            let raise_to = next_history(answer.mark, saved.mark);
            let done = self.import(self.request(change, &saved, &answer)).await?;
            let jump = MarkRequest { raise_to, ..Default::default() };
            self.save(&saved, &self.run.ask_source(jump).await?).await?;
            return Ok(done);
        }
        let is_saved = saved.successor.is_none()
            && saved.address == hash_of(&self.run.options.source_address)
            && saved.version == answer.survey.settings.version;
        if is_saved && saved.mark > 0 {
            answer.mark = saved.mark;
        } else if self.run.target.is_cluster() {
            answer = self
                .run
                .ask_source(MarkRequest { known: saved.mark, raise_to: 1, ..Default::default() })
                .await?;
            if saved.is_later_than(&answer) {
                return Err(Error::diverged(went_back("its settings")));
            }
            self.save(&saved, &answer).await?;
        }
        let done = self.import(self.request(change, &saved, &answer)).await?;
        self.crossed.lock().clone_from(&answer.survey.settings.version);
        Ok(done)
    }

    /// Keeps a promotion from merging the credentials of a source that this one has taken buckets from.
    pub(crate) async fn succeed(&self, former: &str) -> Result<()> {
        let name = ("", &*note_kind(former));
        let target = &self.run.target;
        if target.is_cluster()
            && self.run.source.is_cluster()
            && let Some(mut note) = target.read_note(name).await.map_err(Error::at_target)?
        {
            note.metadata.insert("successor".to_owned(), self.run.source_id());
            target.write_note(name, note).await.map_err(Error::at_target)?;
        }
        Ok(())
    }

    /// Tells of each change, and once of each entry that stays different.
    pub(crate) fn report(&self, mut items: Vec<ImportedSetting>, done: bool) {
        let mut differing = self.differing.lock();
        let is_known = |item: &ImportedSetting| {
            differing.iter().any(|known| known == item || known.restored && known.name == item.name)
        };
        for item in items.iter().filter(|item| item.restored || item.skipped.is_some() && !is_known(item)) {
            self.run.observer.on_setting(item, done);
        }
        items.retain(|item| item.skipped.is_some() || item.kept || item.restored && !done);
        *differing = items;
    }

    /// The target first, so that the source's answer is the later one.
    async fn read(&self) -> Result<(Saved, Answer)> {
        let mut saved = Saved::read(&*self.run.target, &self.run.source_id()).await?;
        // Restored data folders have a new id, and so a new mark and no base.
        if saved.reader != self.run.target_id() {
            saved.mark = 0;
        }
        Ok((saved, self.run.ask_source(MarkRequest::default()).await?))
    }

    async fn save(&self, old: &Saved, answer: &Answer) -> Result<()> {
        let settings = &answer.survey.settings;
        let metadata = BTreeMap::from([
            ("version".to_owned(), settings.version.clone()),
            ("reader".to_owned(), self.run.target_id()),
            ("address".to_owned(), hash_of(&self.run.options.source_address)),
            ("mark".to_owned(), answer.mark.to_string()),
        ]);
        let note =
            Note { body: settings.json.clone().into(), metadata, condition: old.unchanged, etag: None };
        self.run
            .target
            .write_note(("", &note_kind(&settings.cluster_id)), note)
            .await
            .map_err(Error::at_target)
    }

    fn request(&self, change: MirrorChange, saved: &Saved, answer: &Answer) -> ImportSettingsRequest {
        // Nodes compare marks only by size, and the mark of another history may be the higher one. Nor may the base keep the
        // snapshot's mark: a second rollback to that snapshot would go unnoticed.
        let is_other_history = saved.is_later_than(answer);
        let change = MirrorChange {
            prefer: self.run.options.prefer.into(),
            discards_own: self.run.options.discard_target_changes,
            base: answer.survey.settings.base.clone(),
            version: answer.survey.settings.version.clone(),
            mark: Some(if is_other_history { 0 } else { answer.mark }),
            ..change
        };
        ImportSettingsRequest {
            json: answer.survey.settings.json.clone(),
            mirror: Some(change),
            ..Default::default()
        }
    }

    async fn import(&self, request: ImportSettingsRequest) -> Result<ImportedSettings> {
        self.run.target.import(request).await.map_err(Error::at_target)
    }
}

impl Saved {
    /// Empty if there is none.
    pub(crate) async fn read(target: &dyn Store, source: &str) -> Result<Self> {
        let note = match target.is_cluster() {
            true => target.read_note(("", &note_kind(source))).await.map_err(Error::at_target)?,
            false => None,
        };
        let mut note = note.unwrap_or(Note { condition: Condition::IfAbsent, ..Note::default() });
        let removed_key_ids = note.metadata.remove(REMOVED_KEYS).unwrap_or_default();
        Ok(Self {
            json: String::from_utf8_lossy(&note.body).into_owned(),
            version: note.metadata.remove("version").unwrap_or_default(),
            mark: note.metadata.get("mark").and_then(|text| text.parse().ok()).unwrap_or(0),
            reader: note.metadata.remove("reader").unwrap_or_default(),
            address: note.metadata.remove("address").unwrap_or_default(),
            successor: note.metadata.remove("successor"),
            removed_key_ids: removed_key_ids.split_whitespace().map(str::to_owned).collect(),
            unchanged: note.condition,
        })
    }

    /// They last until a later export is saved, which tells of the rotation itself.
    pub(crate) async fn add_removed_key_ids(target: &dyn Store, source: &str, ids: &[String]) -> Result<()> {
        let name = ("", &*note_kind(source));
        let ids = ids.join(" ");
        if let Some(mut note) = target.read_note(name).await.map_err(Error::at_target)?
            && note.metadata.insert(REMOVED_KEYS.to_owned(), ids.clone()) != Some(ids)
        {
            target.write_note(name, note).await.map_err(Error::at_target)?;
        }
        Ok(())
    }

    /// Whether this run's source stands in the place of the one that these settings are from.
    pub(crate) fn is_replaced_in(&self, run: &Run) -> bool {
        self.successor == Some(run.source_id()) || self.is_from(&run.options.source_address)
    }

    pub(crate) fn is_from(&self, address: &str) -> bool {
        !address.is_empty() && self.address == hash_of(address)
    }

    pub(crate) fn exists(&self) -> bool {
        self.unchanged != Condition::IfAbsent
    }

    /// A source below feature level 5 has no mark. Its version shows a rollback until it is written to again.
    fn is_later_than(&self, answer: &Answer) -> bool {
        !continues(answer.mark, self.mark) || is_earlier(&answer.survey.settings.version, &self.version)
    }
}

/// Whether the `new` settings of a bucket may let somebody do more than the `old` ones.
pub(crate) fn widens(old: &str, new: &str) -> bool {
    let [old, new] = [old, new].map(|text| parse_bucket_config(text).unwrap_or_default());
    loosens(&old, &BucketPolicy { undo: old.undo.clone(), ..new })
}

fn hash_of(address: &str) -> String {
    blake3::hash(address.as_bytes()).to_hex()[..16].to_owned()
}

/// `source` may have a bucket's name behind a space.
fn note_kind(source: &str) -> String {
    blake3::hash(source.split(' ').next().unwrap_or_default().as_bytes()).to_hex().to_string()
}

//! Copies of objects: a node is asked to write what another key holds.

use holdfast::{Code, Condition, CopyOptions, ObjectInfo, Version};

use super::{BUCKET, SimClient};
use crate::history::{Action, Seen};

/// Where copies are made from, beside the plan's keys.
const SOURCES: &str = "source-of";

/// What a copy is made of.
pub(crate) struct Source {
    pub(crate) key: String,
    version: Version,
    text: String,
}

impl SimClient {
    /// Writes a new object to a key of its own, and has it copied to `key`. `impatient`: it deletes its own key again
    /// without waiting for the copy; of the others, half rename. The copy's version.
    pub async fn copy(
        &self,
        key: &str,
        condition: Condition,
        filler: usize,
        impatient: bool,
    ) -> Option<Version> {
        if self.browser.is_some() {
            // It is the same request of the same core.
            return self.put(key, condition, filler).await.ok();
        }
        let source = self.put_source(filler).await?;
        let mut random = self.random.fork(&format!("copy of {}", source.text));
        if !impatient && random.one_in(2) {
            return self.rename(&source, key, condition).await;
        }
        let deleted = async {
            if impatient {
                tokio::time::sleep(random.log_ms(1, 100)).await;
                drop(self.delete(&source.key, Condition::Always).await);
            }
        };
        tokio::join!(self.copy_of(&source, key, condition), deleted).0
    }

    /// Writes what only this client copies.
    pub(crate) async fn put_source(&self, filler: usize) -> Option<Source> {
        let key = format!("{SOURCES}-{}", self.name);
        let (op, text) = self.begin_put(&key, Condition::Always);
        let written = self.send_put(&key, &text, Condition::Always, filler, None).await;
        self.end_put(op, &key, &written);
        Some(Source { key, version: written.ok()?, text })
    }

    /// Has it copied: at most once to the same key, where each text is written once.
    pub(crate) async fn copy_of(&self, source: &Source, key: &str, condition: Condition) -> Option<Version> {
        let op = self.history.begin(&self.name, key, Action::Put(source.text.clone(), condition));
        let options = CopyOptions { condition, from_version: Some(source.version), ..CopyOptions::default() };
        let copied = self.client.copy(BUCKET, &source.key, key, options).await;
        self.history.end(op, self.seen_of_copy(key, &copied));
        copied.ok().map(|info| info.version)
    }

    /// To the history that is a put, and a delete whose tombstone nobody is told.
    async fn rename(&self, source: &Source, key: &str, condition: Condition) -> Option<Version> {
        let put = self.history.begin(&self.name, key, Action::Put(source.text.clone(), condition));
        let delete = Action::Delete(Condition::IfVersion(source.version));
        let delete = self.history.begin(&self.name, &source.key, delete);
        let options = CopyOptions { condition, from_version: Some(source.version), ..CopyOptions::default() };
        let renamed = self.client.rename(BUCKET, &source.key, key, options).await;
        let seen = self.seen_of_copy(key, &renamed);
        let may_be_deleted = matches!(seen, Seen::Wrote(_) | Seen::Unknown);
        self.history.end(put, seen);
        self.history.end(delete, if may_be_deleted { Seen::Unknown } else { Seen::Nothing });
        let version = renamed.ok()?.version;
        let left = self.client.head(BUCKET, &source.key).await.ok().map(|head| head.info.version);
        assert_ne!(left, Some(source.version), "what was renamed is still there as {}", source.key);
        Some(version)
    }

    fn seen_of_copy(&self, key: &str, copied: &Result<ObjectInfo, holdfast::Error>) -> Seen {
        match copied {
            Ok(info) => Seen::Wrote(info.version),
            // Of the source.
            Err(error) if matches!(error.code(), Code::NotFound) || is_of_source(error) => Seen::Nothing,
            Err(error) => self.refused(key, error),
        }
    }
}

/// Whether copies are made from it.
pub(super) fn is_source(key: &str) -> bool {
    key.starts_with(SOURCES)
}

/// Both keys' versions are conditions: the text tells which one did not hold.
fn is_of_source(error: &holdfast::Error) -> bool {
    matches!(error.code(), Code::ConditionFailed(_)) && error.message().contains("to be copied")
}

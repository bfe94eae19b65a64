//! What a mirror tells its caller.

use std::time::Duration;

use holdfast::ImportedSetting;
use serde::Serialize;

use crate::item::Item;
use crate::sharing::ROW;

/// Of one bucket since the start, or of what a dry run would do.
#[derive(Clone, Copy, Default, Debug)]
pub struct Counts {
    pub compared: u64,
    pub copied: u64,
    pub copied_bytes: u64,
    pub edited: u64,
    pub deleted: u64,
    pub failures: u64,
    /// Losses that the last comparison found, and did not make.
    pub held_deletes: u64,
    /// Links and grants of the source that stay revoked at the target.
    pub kept: u64,
    /// The age of the oldest change that may not be at the target.
    pub lag: Duration,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Action {
    Copy,
    Edit,
    Overwrite,
    Delete,
    /// A link or grant stays revoked.
    Keep,
}

/// One write to the target. The version is the source's for a copy, and otherwise the target's.
#[derive(Serialize)]
pub struct Change<'a> {
    pub action: Action,
    /// Otherwise it is only planned.
    pub done: bool,
    pub bucket: &'a str,
    pub key: &'a str,
    /// The key names the record of a grant or a share link.
    pub sharing: bool,
    pub version_id: &'a str,
    pub delete_marker: bool,
    pub size: u64,
    pub modified_unix_ms: u64,
    /// A guard keeps it from happening.
    pub held: bool,
    /// It is a held delete of a version that the source may have again.
    pub unconfirmed: bool,
    /// It discards a change that only the target has.
    pub never_crossed: bool,
    /// It brings back a file or version that was deleted.
    pub returns: bool,
    /// It lifts or shortens a lock.
    pub unlocks: bool,
    /// The access that it gives once the target is promoted.
    pub access: Option<String>,
}

/// Something that a bucket has at the source, and will not have at the target.
#[derive(Clone, PartialEq, Eq, Debug, Serialize)]
pub struct LeftBehind {
    /// The target's name of it.
    pub bucket: String,
    #[serde(rename = "left_behind")]
    pub what: String,
}

pub trait Observer: Send + Sync {
    /// Every change, planned or made.
    fn on_change(&self, change: &Change<'_>);
    /// An entry of the settings that has changed, would change, or differs.
    fn on_setting(&self, setting: &ImportedSetting, done: bool);
    fn on_notice(&self, text: &str);
    /// The run goes on.
    fn on_failure(&self, text: &str);
}

impl<'a> Change<'a> {
    /// A planned change without remarks.
    pub(crate) fn new(action: Action, bucket: &'a str, key: &'a str, item: &'a Item) -> Self {
        let row = key.strip_prefix(ROW);
        Self {
            action,
            done: false,
            bucket,
            key: row.unwrap_or(key),
            sharing: row.is_some(),
            version_id: &item.handle,
            delete_marker: item.is_marker(),
            size: item.size,
            modified_unix_ms: item.modified_unix_ms,
            held: false,
            unconfirmed: false,
            never_crossed: false,
            returns: false,
            unlocks: false,
            access: None,
        }
    }
}

//! Keeps newer objects from a target that still accepts the credentials which a rotation at the source has ended.

use crate::error::{Kind, Result};
use crate::run::Run;
use crate::settings::Saved;

/// The ids of data keys, as each side has last told them.
#[derive(Default)]
pub(crate) struct DataKeys {
    removed_at_source: Vec<String>,
    /// A source before 0.4.0 does not tell which keys it accepts.
    may_accept_former: bool,
    /// The one that signs comes first.
    accepted_at_target: Vec<String>,
}

impl DataKeys {
    /// Until the last phase of its rotation, the source accepts its former key too, and so has ended nothing.
    pub(crate) fn on_source(&mut self, former: &[String], accepted: &[String]) {
        self.may_accept_former = accepted.is_empty();
        self.removed_at_source = former.iter().filter(|id| !accepted.contains(id)).cloned().collect();
    }

    pub(crate) fn on_target(&mut self, accepted: &[String]) {
        self.accepted_at_target = accepted.to_vec();
    }

    /// Those that the source has removed, and the target still accepts.
    pub(crate) fn outdated(&self) -> Vec<String> {
        // The target's second key may then be that of a rotation which both sites have yet to finish.
        let checked =
            self.accepted_at_target.iter().take(if self.may_accept_former { 1 } else { usize::MAX });
        checked.filter(|id| self.removed_at_source.contains(id)).cloned().collect()
    }
}

/// Errors if, by both sides' last answers, the target has missed a rotation of the source.
pub(crate) async fn check(run: &Run) -> Result<()> {
    let outdated = run.data_keys.lock().outdated();
    if outdated.is_empty() || run.options.loosen_settings {
        return Ok(());
    }
    // The newer settings do not cross either, so nothing else would tell a promotion.
    if !run.options.dry_run {
        Saved::add_removed_key_ids(&*run.target, &run.source_id(), &outdated).await?;
    }
    // A follower waits for the target's rotation.
    let kind = if run.options.follows { Kind::Outdated } else { Kind::Conflict };
    Err(kind.because(
        "the source has removed a data key that the target still accepts, so the access keys and links that its rotation ended \
         could read newer objects there. The mirror copies nothing until you run `holdfast cluster rotate secrets \
         --data-key-of SOURCE_DIRECTORY` at the target through its last phase, or pass --loosen-settings",
    ))
}

/// The ids of the data keys that an export's cluster has rotated away from.
pub(crate) fn former_key_ids_in(json: &str) -> Vec<String> {
    let mut export: serde_json::Value = serde_json::from_str(json).unwrap_or_default();
    let ids = export.get_mut("former_data_key_ids").map(serde_json::Value::take).unwrap_or_default();
    serde_json::from_value(ids).unwrap_or_default()
}

//! A restore is a merge without a base, whose conflicts the cluster wins. Only bucket settings can be overwritten.

use std::collections::BTreeSet;

use holdfast_core::events::HookId;
use holdfast_core::mirror::merge::{Base, Winner};
use holdfast_proto::v1;

use super::kinds::Kind as _;
use super::merger::{Merger, Terms};
use super::{Export, Target};
use crate::document::{Document, StoredBucket};

const OTHER_SETTINGS: &str =
    "the cluster has other settings for it: --overwrite replaces them, unless the scope is a prefix";
const PROTECTED: &str = "the cluster's settings have versioning or Object Lock, which cannot be turned off";

impl Export {
    /// `salt` is random, for the ids of hooks.
    pub fn restore(
        mut self,
        document: &mut Document,
        request: &v1::ImportSettingsRequest,
        target: &Target<'_>,
        salt: u64,
    ) -> v1::ImportSettingsResponse {
        let key_in_use = target.data_key.filter(|_| !document.issuers.is_empty());
        document.add_former_keys(self.former_keys(target.data_key), key_in_use);
        let own_hooks = document.hooks.clone();
        for (name, hook) in &mut self.hooks {
            // A trial of the backup must not announce every object to the production receiver.
            hook.disabled = own_hooks.get(name).is_none_or(|own| own.disabled);
            hook.id = own_hooks.get(name).map_or(HookId(hook.id.0 ^ salt), |own| own.id);
        }
        let is_replaced = |(name, bucket): &(&String, &StoredBucket)| {
            let mut own = document.buckets.get(*name).cloned().unwrap_or_default();
            request.overwrite && own.configure(bucket.config.clone()).is_ok()
        };
        let replaced = BTreeSet::from_iter(self.buckets.iter().filter(is_replaced).map(|(name, _)| &**name));
        let terms = Terms {
            covers: &|bucket| request.bucket.is_empty() || bucket == Some(&request.bucket),
            prefers: &|kind, name| match kind == StoredBucket::NAME && replaced.contains(name) {
                true => Winner::There,
                false => Winner::Conflict,
            },
            discards_own: false,
            is_standby: false,
            room_bytes: None,
        };
        let mut items = Merger { document, base: &mut Base::default(), export: &self, target, terms }.run();
        for (name, bucket) in self.buckets.iter().filter(|(name, _)| !replaced.contains(name.as_str())) {
            let label = bucket.label(name);
            if let Some(item) = items.iter_mut().find(|item| item.conflict && item.name == label) {
                item.skipped = if request.overwrite { PROTECTED } else { OTHER_SETTINGS }.to_owned();
            }
        }
        let mut warnings = Vec::from_iter(self.key_warning(target, "backup"));
        for name in document.hooks.keys().filter(|name| !own_hooks.contains_key(*name)) {
            warnings.push(format!(
                "hook {name} is restored disabled: run `holdfast hook enable {name}` afterwards"
            ));
        }
        v1::ImportSettingsResponse { items, warnings, ..Default::default() }
    }
}

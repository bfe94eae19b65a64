//! Exports the settings, and imports those of a backup or of a mirror's source. `node_settings::backup` decides what changes.

use std::collections::BTreeSet;
use std::sync::Arc;

use holdfast_core::error::{Code, Error};
use holdfast_core::feature_level::FeatureLevel;
use holdfast_core::ids::BucketName;
use holdfast_proto::v1;
use node_backend::backend::Backend;
use node_backend::request::invalid;
use node_settings::backup::comparison::Comparison;
use node_settings::backup::mirror::Mirroring;
use node_settings::backup::{Export, Target};
use node_settings::data_key::DataKey;
use node_settings::document::{Document, Snapshot};
use node_settings::store::FRESH_FOR;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::authorizer::Authorizer;
use crate::context::RequestContext;
use crate::editor::{SettingsEditor, has_objects};
use crate::marks::Mark;

/// One export or import, for a caller that was checked.
pub(crate) struct Transfer<'a> {
    authorizer: &'a Authorizer,
    backend: &'a Arc<dyn Backend>,
    level: FeatureLevel,
    own_id: String,
    deadline: Instant,
}

impl<'a> Transfer<'a> {
    /// A backup begins with its settings, so this is where a proxy that drops the header shows.
    pub(crate) fn new(context: &RequestContext, authorizer: &'a Authorizer) -> Result<Self, Error> {
        if !context.principal.has_attributes {
            return Err(invalid("this call needs the header x-holdfast-attributes: a proxy must forward it"));
        }
        let backend = &authorizer.backend;
        Ok(Self {
            authorizer,
            backend,
            level: backend.feature_level(),
            own_id: format!("{:016x}", backend.cluster_id()),
            deadline: context.deadline,
        })
    }

    pub(crate) async fn export(
        &self,
        request: &v1::ExportSettingsRequest,
    ) -> Result<v1::ExportedSettings, Error> {
        let ambient = &**self.backend.ambient();
        let mut answer =
            v1::ExportedSettings { encrypted: self.backend.is_encrypted(), ..Default::default() };
        if self.level >= FeatureLevel::MERGE {
            answer.now_unix_ms = ambient.unix_ms();
        }
        let asked = request.mark.as_ref().filter(|_| self.level >= FeatureLevel::MERGE);
        let settings = match asked {
            Some(asked) => {
                let (settings, mark) = self.read_with_mark(asked).await?;
                answer.mark = Some(mark);
                settings
            }
            None => self.authorizer.settings.read(self.deadline).await?,
        };
        let data_key = settings.data_key.as_ref();
        answer.data_key_ids = data_key.into_iter().flat_map(DataKey::each).map(|key| key.id()).collect();
        if self.level >= FeatureLevel::PINS {
            answer.version = settings.version.map_or("none".to_owned(), |version| version.to_text());
            // The export is sealed with this node's first key.
            answer.version.extend(data_key.map(DataKey::id));
            answer.cluster_id.clone_from(&self.own_id);
            answer.mirrors = settings.document.mirrors.clone();
        }
        if answer.version.is_empty() || answer.version != request.known_version {
            let export = Export::of(settings.document.clone(), &request.bucket, data_key, ambient);
            answer.json = serde_json::to_string(&export).expect("it is text and numbers");
            if let Some(asked) = asked {
                answer.base = settings.document.sealed_base(&self.own_id, &asked.reader, data_key, ambient);
            }
        }
        Ok(answer)
    }

    /// The settings are read within the mark's compare-and-swap, so a higher mark never comes with older settings.
    async fn read_with_mark(&self, asked: &v1::MarkRequest) -> Result<(Arc<Snapshot>, u64), Error> {
        while Instant::now() < self.deadline {
            let mark = Mark::read(self.backend, &asked.reader, &asked.bucket, self.deadline).await?;
            let settings = self.authorizer.settings.read(self.deadline).await?;
            if asked.raise_to == 0 || mark.value < asked.known {
                return Ok((settings, mark.value));
            }
            if let Some(raised) = mark.raise(self.backend, asked.raise_to, self.deadline).await? {
                return Ok((settings, raised));
            }
        }
        Err(Error::new(Code::Unavailable, "other mirrors keep raising this mark"))
    }

    pub(crate) async fn import(
        &self,
        editor: &SettingsEditor<'_>,
        request: &v1::ImportSettingsRequest,
    ) -> Result<v1::ImportSettingsResponse, Error> {
        let keys = self.authorizer.settings.data_key();
        let data_key = keys.as_ref();
        let is_from_s3 = request.mirror.is_some() && request.json.is_empty();
        let export = if is_from_s3 { Export::default() } else { Export::parse(&request.json)? };
        let Comparison { differing, agreeing } = match &*request.compared_json {
            "" => Comparison::default(),
            json => Comparison::of(&Export::parse(json)?, &export, data_key),
        };
        let target = Target {
            data_key,
            is_enforced: self.authorizer.is_enforced,
            now_unix_ms: self.backend.ambient().unix_ms(),
            is_node_name: &|name| self.authorizer.is_node_name(name),
        };
        let mirroring = match &request.mirror {
            Some(change) => Some(self.mirroring(change).await?),
            None => None,
        };
        let salt = self.backend.fresh_upload_id().0 as u64;
        let import = |document: &mut Document| match &mirroring {
            _ if self.authorizer.settings.data_key() != keys => {
                Err(Error::new(Code::Unavailable, "the data keys were replaced meanwhile: try again"))
            }
            Some(asked) if asked.change.promote && !request.dry_run => {
                export.clone().mirror(document, asked, &target).and_then(without_conflicts)
            }
            Some(asked) => export.clone().mirror(document, asked, &target),
            None => Ok(export.clone().restore(document, request, &target, salt)),
        };
        let before = editor.document().await?;
        let mut planned = before.clone();
        let imported = Mutex::new(import(&mut planned)?);
        planned.check_domains(&before.domains(), target.is_node_name)?;
        self.authorizer.settings.check_level(&planned)?;
        if request.dry_run {
            planned.check_fits(&before)?;
        }
        let sets_roles = request.mirror.as_ref().is_some_and(|change| !change.buckets.is_empty());
        if !request.dry_run && (sets_roles || serde_json::json!(planned) != serde_json::json!(before)) {
            let (action, name) = audit_entry(request);
            let change = |document: &mut Document| import(document).map(|done| *imported.lock() = done);
            editor.write(action, &name, &request.request_id, &change).await?;
            if sets_roles || imported.lock().items.iter().any(|item| item.restored) {
                sleep(FRESH_FOR).await;
            }
        }
        Ok(v1::ImportSettingsResponse { differing, agreeing, ..imported.into_inner() })
    }

    async fn mirroring<'c>(&self, change: &'c v1::MirrorChange) -> Result<Mirroring<'c>, Error> {
        v1::mirror_change::Prefer::try_from(change.prefer).map_err(|_| invalid("prefer names no side"))?;
        let mut used = BTreeSet::new();
        for name in if change.promote { &[][..] } else { &change.buckets } {
            if has_objects(self.backend, &BucketName::new(name)?, self.deadline).await? {
                used.insert(name.clone());
            }
        }
        let own_mark = match change.base.is_empty() {
            true => 0,
            false => Mark::read(self.backend, &change.source, "", self.deadline).await?.value,
        };
        Ok(Mirroring {
            change,
            own_id: self.own_id.clone(),
            own_mark,
            used,
            is_at_level_5: self.level >= FeatureLevel::MERGE,
        })
    }
}

fn without_conflicts(done: v1::ImportSettingsResponse) -> Result<v1::ImportSettingsResponse, Error> {
    match done.items.iter().find(|item| item.conflict) {
        Some(item) => Err(invalid(format!(
            "the sites disagree about {}: pick a side with `holdfast mirror --promote --prefer`, from version 0.4.0",
            item.name
        ))),
        None => Ok(done),
    }
}

/// The action and its subject.
fn audit_entry(request: &v1::ImportSettingsRequest) -> (&'static str, String) {
    match &request.mirror {
        Some(change) if change.buckets.is_empty() => {
            ("merge the settings of a mirror's source", change.source.clone())
        }
        Some(change) => (if change.promote { "promote" } else { "make standby" }, change.buckets.join(" ")),
        None => ("restore settings", request.bucket.clone()),
    }
}

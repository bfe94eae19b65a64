//! Carries out a reviewed promotion, while a mirror may still be running.

use holdfast::{ImportedSetting, ImportedSettings};
use holdfast_proto::v1::ImportSettingsRequest;

use super::rebuilds::NewRebuilds;
use super::sharing::Named;
use super::{HeldDeletes, Promoted, Promotion, export_of};
use crate::epochs::Closed;
use crate::error::{Error, Kind, Result};
use crate::ledger::Standing;
use crate::run::survey_target;
use crate::settings::Saved;

impl Promotion<'_> {
    pub(super) async fn promote(
        &self,
        request: ImportSettingsRequest,
        buckets: &[String],
        named: Named,
    ) -> Result<ImportedSettings> {
        for bucket in buckets {
            if self.held_deletes == Some(HeldDeletes::Apply) {
                self.visit_held(bucket, true).await?;
            }
            let now_unix_ms = survey_target(self.target, String::new()).await?.now_unix_ms;
            self.ledger(bucket)
                .update(|standing: &mut Standing| standing.promoted_unix_ms = Some(now_unix_ms))
                .await?;
        }
        if let Some(unfinished) = self.wait_for_rebuilds(buckets, NewRebuilds::Refuse).await?
            && !self.accept_loss
        {
            return Err(Kind::Conflict
                .because(format!("{} was not promoted, because {unfinished}", buckets.join(", "))));
        }
        // No object, link or grant crosses from here on, so the last checks see all that the promotion turns on.
        let closed = Closed::close(self.target, buckets).await?;
        let done = self.check_and_import(request, buckets, named).await;
        // After any other error, the import may still take effect.
        if matches!(done, Ok(_) | Err(Error { kind: Kind::Conflict, .. })) {
            closed.reopen().await;
        }
        done
    }

    async fn check_and_import(
        &self,
        request: ImportSettingsRequest,
        buckets: &[String],
        mut named: Named,
    ) -> Result<ImportedSettings> {
        let source = source_of(&request);
        if !self.loosen_settings && self.has_late_sharing(source, buckets, &mut named).await? {
            return Err(Kind::Conflict.because(format!(
                "a running mirror has brought links or grants that may be newer than the objects, so {} was not promoted: stop the \
                 mirror, and promote again",
                buckets.join(", ")
            )));
        }
        // The nodes repeat this check within their write.
        if self.is_overtaken(&request).await? {
            return Err(Kind::Conflict.because(format!(
                "a running mirror has brought later settings, so {} was not promoted: stop the mirror, and promote again",
                buckets.join(", ")
            )));
        }
        if !self.target.is_cluster() {
            self.observer.on_notice("waiting until no write of a mirror can be under way");
        }
        let mut done = self.import(request.clone()).await?;
        // A mirror of version 0.3.0 knows no epochs. An error here must not keep its settings from being merged.
        let late_sharing = self.has_late_sharing(source, buckets, &mut named).await;
        // The nodes know only of exports that have changed their settings. A mirror of version 0.3.0 sends them none.
        if self.is_overtaken(&request).await? {
            let late = self.catch_up(source, buckets).await.map_err(|error| {
                Kind::Conflict.because(format!(
                    "{} was promoted, but lacks the settings that a running mirror has just brought: compare them with the source's ({})",
                    buckets.join(", "),
                    error.message
                ))
            })?;
            done.items.retain(|item| late.iter().all(|later| later.name != item.name));
            done.items.extend(late);
        }
        let has_late_sharing = late_sharing.map_err(|error| {
            error.about(format_args!(
                "{} was promoted, but its links and grants are unchecked",
                buckets.join(", ")
            ))
        })?;
        if has_late_sharing && !self.loosen_settings {
            return Err(Kind::Conflict.because(format!(
                "{} was promoted, but a running mirror has just brought links or grants that may be newer than the objects: check \
                 those that are named, and revoke them if need be",
                buckets.join(", ")
            )));
        }
        Ok(done)
    }

    /// Whether a mirror has saved another export since the request was planned.
    async fn is_overtaken(&self, request: &ImportSettingsRequest) -> Result<bool> {
        let Some(change) = request.mirror.as_ref().filter(|_| !request.json.is_empty()) else {
            return Ok(false);
        };
        let saved = Saved::read(self.target, &change.source).await?;
        Ok(export_of(&saved, &self.arrivals(&change.source, &change.buckets).await?) != request.json)
    }

    /// Repeats a promotion with the latest export, and answers what that has changed.
    async fn catch_up(&self, source: &str, buckets: &[String]) -> Result<Vec<ImportedSetting>> {
        if !self.arrivals(source, buckets).await?.is_empty() {
            return Err(Kind::Conflict
                .because("an S3 store's settings cannot be told from the target's own any more"));
        }
        self.observer.on_notice("a running mirror has brought later settings, which are merged as well");
        let mut planned = Promoted::default();
        let (request, _) = self.plan(source.to_owned(), buckets.to_vec(), &mut planned).await?;
        if !planned.refusals.is_empty() {
            return Err(Kind::Conflict.because("they conflict, widen access or came with held deletes"));
        }
        Ok(self.import(request).await?.items.into_iter().filter(|item| item.restored).collect())
    }

    /// The nodes refuse an export that a running mirror has overtaken.
    pub(super) async fn import(&self, request: ImportSettingsRequest) -> Result<ImportedSettings> {
        match self.target.import(request).await {
            Err(error) if error.kind == Kind::Changed => Err(Kind::Conflict.because(error.message)),
            imported => imported,
        }
    }
}

fn source_of(request: &ImportSettingsRequest) -> &str {
    request.mirror.as_ref().map_or("", |change| &change.source)
}

//! What the cluster remembers of a key, as a mirror's evidence that a version was removed on purpose.

use holdfast_core::access::Verb;
use holdfast_core::error::Error;
use holdfast_core::ids::ObjectName;
use holdfast_core::record::State;
use holdfast_core::term::Version;
use holdfast_core::versions::VersionId;
use holdfast_proto::v1;
use node_backend::request::invalid;

use super::VersionApi;

impl VersionApi<'_> {
    pub(super) async fn trace(&self, name: &ObjectName) -> Result<v1::KeyTrace, Error> {
        if !self.context.principal.is_mirror() {
            return Err(invalid("only a mirror may ask for a key's trace"));
        }
        self.authorizer.check(self.context, &name.bucket, name.key.as_str(), &[Verb::History]).await?;
        let record = self.reader()?.store.head(name, self.context.deadline).await?;
        let backend = &self.api.backend;
        let remembers_since_unix_ms =
            backend.ambient().unix_ms().saturating_sub(backend.tombstone_expiry_ms());
        let Some(record) = record else {
            return Ok(v1::KeyTrace { remembers_since_unix_ms, ..Default::default() });
        };
        let versions = record.versions.as_deref();
        let numbered = versions.filter(|versions| versions.epoch != 0);
        let next =
            numbered.map(|versions| VersionId::Numbered { epoch: versions.epoch, number: versions.next });
        Ok(v1::KeyTrace {
            revision: versions.map_or(record.version, |versions| Version(versions.revision)).to_text(),
            changed_unix_ms: match &record.state {
                State::Object(object) => object.modified_unix_ms,
                State::Tombstone { deleted_unix_ms } => *deleted_unix_ms,
            },
            next_version_id: next.unwrap_or_default().to_string(),
            remembers_since_unix_ms,
        })
    }
}

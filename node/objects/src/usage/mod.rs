//! Stored bytes by prefix: the [totals](meters), the [quotas](quota) on them, and the calls that show them.

pub(crate) mod bucket_totals;
pub(crate) mod meters;
pub(crate) mod quota;
mod rivals;

use holdfast_core::access::{Verb, allowance};
use holdfast_core::error::Error;
use holdfast_core::ids::BucketName;
use holdfast_core::listing::Query;
use holdfast_proto::v1;
use node_access::context::RequestContext;

use crate::permits::Permits;
use meters::Scope;

/// Answers `Usage.Get`.
pub(crate) async fn usage(
    Permits { authorizer, quotas }: &Permits,
    context: &RequestContext,
    request: v1::UsageRequest,
) -> Result<v1::UsageResponse, Error> {
    let (bucket, prefix) = (BucketName::new(&request.bucket)?, &request.prefix);
    Query::new(bucket.clone(), prefix, None, None, 1)?;
    authorizer.check(context, &bucket, prefix, &[Verb::List]).await?;
    let settings = authorizer.settings_for(&context.principal, &bucket).await?;
    let limits =
        allowance(settings.policy(bucket.as_str()), authorizer.caller(context), bucket.as_str(), prefix);
    let total = |prefix| quotas.meters.total(Scope::new(&bucket, prefix), context.deadline);
    let (usage, mut quotas) = (total(prefix).await?, Vec::new());
    for (limit, length) in limits.quotas {
        let shared = prefix.get(..length).unwrap_or_default();
        let used = if shared == prefix { usage } else { total(shared).await? };
        quotas.push(v1::Quota { prefix: shared.to_owned(), limit, used: used.charged_bytes() });
    }
    Ok(v1::UsageResponse {
        objects: usage.objects,
        bytes: usage.bytes,
        charged_bytes: usage.charged_bytes(),
        upload_bytes: usage.upload_bytes,
        versions: usage.versions,
        version_bytes: usage.version_bytes,
        quotas,
        max_size: limits.max_size,
        types: limits.types,
    })
}

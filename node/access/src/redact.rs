//! Cuts a listed object down to what an S3 listing shows, for a caller who may list it but not read it.

use holdfast_core::access::{Action, Verb, decide, depends_on_acl};
use holdfast_core::attribute::Attribute;
use holdfast_core::ids::{BucketName, ObjectKey};
use holdfast_core::record::Object;

use crate::authorizer::Authorizer;
use crate::principal::Principal;

const SHOWN: [Attribute; 3] = [Attribute::ETAG, Attribute::VERSION_ID, Attribute::MARKER];

/// Goes by the cached settings, which the check of the listing has refreshed.
pub fn redact<'a>(
    authorizer: &Authorizer,
    principal: &Principal,
    bucket: &BucketName,
    objects: impl IntoIterator<Item = (&'a ObjectKey, &'a mut Object)>,
) {
    if !authorizer.is_enforced {
        return;
    }
    let (settings, bucket, caller) = (authorizer.settings.last_known(), bucket.as_str(), principal.caller());
    let policy = settings.policy(bucket);
    let pin = caller.grant().and_then(|grant| grant.pin.hash);
    for (key, object) in objects {
        let read =
            Action { bucket, key: key.as_str(), verb: Verb::Read, size: 0, content_type: None, origin: None };
        let may_read = decide(policy, caller, &read).is_ok_and(|permit| {
            (!permit.is_own_only || principal.owns(object))
                && (!permit.is_lent || pin.is_none_or(|hash| hash == object.hash))
        }) || object.is_public() && depends_on_acl(policy, caller, &read);
        if !may_read {
            "application/octet-stream".clone_into(&mut object.content_type);
            object.metadata.clear();
            object.headers.retain(|name, _| SHOWN.iter().any(|shown| shown.name == name));
        }
    }
}

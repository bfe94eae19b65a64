//! A server puts an object through S3 and changes its ACL, while an anonymous caller reads it.
//!
//! The oracle: after each acknowledged write, every node serves the object if and only if its ACL is public.

use std::time::Duration;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use holdfast::NewKey;
use http::{Request, StatusCode};
use ring::hmac;

use super::settings::Span;
use super::users::is_in_outage;
use crate::client::SimClient;
use crate::fired::fire;
use crate::random::Random;

pub(super) const SETTINGS: &str = "object_acls = true\n";
const ANSWER_WITHIN: Duration = Duration::from_secs(3);

pub(super) async fn call(
    client: &SimClient,
    bucket: &str,
    key: &NewKey,
    random: &mut Random,
) -> Result<(), String> {
    let path = format!("/{bucket}/acls/{:x}", random.bits());
    for step in 0..3 {
        let (acl, is_edit) = (random.pick(&["private", "public-read"]), step > 0 && !random.one_in(3));
        let url = presigned(&format!("{path}{}", if is_edit { "?acl" } else { "" }), acl, key);
        let request = Request::put(url).header("x-amz-acl", acl).header("content-length", 0);
        // After any other answer the write may still take effect.
        if !client
            .request_any(request, random, ANSWER_WITHIN)
            .await
            .is_some_and(|it| it.status().is_success())
        {
            break;
        }
        let began = client.moment();
        let read = client.follow(&format!("/o{path}"), random, ANSWER_WITHIN).await;
        match (acl, read.map(|it| it.status())) {
            ("private", Some(StatusCode::OK)) => {
                return Err(format!("{path} is private, and served without a token"));
            }
            ("private", Some(StatusCode::UNAUTHORIZED)) => fire("acl-refused", 1),
            (_, Some(StatusCode::OK)) => fire("acl-served", 1),
            (_, Some(StatusCode::UNAUTHORIZED)) if !is_in_outage(Span { began, ended: client.moment() }) => {
                return Err(format!("{path} is public, and refused"));
            }
            _ => {}
        }
    }
    Ok(())
}

/// With Signature Version 2.
fn presigned(resource: &str, acl: &str, key: &NewKey) -> String {
    let expires = crate::hooks::EPOCH_UNIX_S + 86_400;
    let signed = format!("PUT\n\n\n{expires}\nx-amz-acl:{acl}\n{resource}");
    let tag = hmac::sign(
        &hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, key.token.as_bytes()),
        signed.as_bytes(),
    );
    let (signature, joint) =
        (BASE64_STANDARD.encode(tag).replace('+', "%2B"), if resource.contains('?') { '&' } else { '?' });
    format!("{resource}{joint}AWSAccessKeyId={}&Expires={expires}&Signature={signature}", key.id)
}

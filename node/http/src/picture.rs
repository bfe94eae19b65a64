//! `GET` and `HEAD` of an object with image options. A variant has none of its source's metadata, and no ranges.

use std::sync::Arc;

use holdfast_core::access::View;
use holdfast_core::error::Error;
use holdfast_core::ids::{ObjectKey, ObjectName};
use holdfast_core::image::ImageFormat;
use holdfast_core::record::Record;
use http::header::{ACCEPT, CONTENT_DISPOSITION, CONTENT_TYPE, VARY};
use http::{HeaderValue, Response, StatusCode, request};
use http_body_util::Full;
use node_objects::{Charge, ObjectApi, RequestContext, Variant, media_type, object_of};
use tonic::body::Body;

use super::caching::{Caching, Conditions};
use super::negotiation::lists;
use super::read::{disposition, sandbox, sized};
use super::reply;

pub(crate) async fn read(
    api: &Arc<ObjectApi>,
    context: &RequestContext,
    name: ObjectName,
    parts: &request::Parts,
    (view, conditions): (View, Conditions<'_>),
    charge: &Arc<Charge>,
) -> Result<Response<Body>, Error> {
    let accepts_webp = lists(&parts.headers, &ACCEPT, "image/webp");
    let picture = api.open_picture(context, name.clone(), view.image, accepts_webp).await?;
    let options = picture.options().values().join(".");
    let tag_of = |record: &Record| format!("{}.{options}", record.version);
    let (record, mut response) =
        if conditions.is_modified(&view, picture.record(), &tag_of(picture.record()))? {
            let (record, variant) = picture.variant(charge).await?;
            // The object may have been replaced meanwhile.
            conditions.is_modified(&view, &record, &tag_of(&record))?;
            (record, with_variant(variant, &name.key, parts.uri.query(), charge))
        } else {
            (picture.record().clone(), reply::empty(StatusCode::NOT_MODIFIED))
        };
    let headers = response.headers_mut();
    Caching::new(api, context, &view).set(headers, object_of(&record)?, &tag_of(&record));
    sandbox(headers, "");
    if view.image.format == Some(ImageFormat::Auto) {
        headers.append(VARY, HeaderValue::from_static("accept"));
    }
    Ok(response)
}

fn with_variant(
    variant: Variant,
    key: &ObjectKey,
    query: Option<&str>,
    charge: &Arc<Charge>,
) -> Response<Body> {
    let Variant { bytes, content_type } = variant;
    let length = bytes.len() as u64;
    let mut response = sized(Body::new(Full::new(charge.hold(bytes))), length);
    charge.trim(0);
    response.extensions_mut().insert(charge.clone());
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(content_type));
    // `cat.jpg` is saved as `cat.jpg.webp` if it has become one.
    let is_named_so = media_type::guess(key.as_str()).is_some_and(|guessed| guessed == content_type);
    let renamed = (!is_named_so).then(|| format!("{key}.{}", content_type.trim_start_matches("image/")));
    let renamed = renamed.and_then(|key| ObjectKey::new(&key).ok());
    let saved_as = disposition(renamed.as_ref().unwrap_or(key), query);
    response.headers_mut().extend(saved_as.map(|value| (CONTENT_DISPOSITION, value)));
    response
}

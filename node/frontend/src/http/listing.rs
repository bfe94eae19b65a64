//! `GET /o/{bucket}`: a page of a listing as JSON.

use std::sync::Arc;

use bytes::Bytes;
use holdfast_core::error::{Code, Error};
use holdfast_core::ids::BucketName;
use http::{Response, StatusCode};
use node_http::reply;
use node_objects::{ObjectApi, RequestContext, encode_page_token, infos_for, list_query};
use serde_json::json;
use tonic::body::Body;

/// Answers with `{"objects": […], "prefixes": […], "next_page_token": …}`. The query holds `prefix`, `delimiter`,
/// `page_token` and `page_size`, as in `Objects.List`.
pub(super) async fn list(
    api: &Arc<ObjectApi>,
    context: &RequestContext,
    bucket: &BucketName,
    query: Option<&str>,
) -> Result<Response<Body>, Error> {
    let (mut prefix, mut delimiter, mut page_token) = (String::new(), String::new(), String::new());
    let mut page_size = 0;
    for (name, value) in form_urlencoded::parse(query.unwrap_or_default().as_bytes()) {
        match &*name {
            "prefix" => prefix = value.into_owned(),
            "delimiter" => delimiter = value.into_owned(),
            "page_token" => page_token = value.into_owned(),
            "page_size" => {
                page_size =
                    value.parse().map_err(|_| Error::new(Code::Invalid, "page_size is not a number"))?;
            }
            _ => {
                let message = "a listing takes prefix, delimiter, page_token and page_size only";
                return Err(Error::new(Code::Invalid, message));
            }
        }
    }
    let query = list_query(bucket.as_str(), &prefix, &delimiter, &page_token, page_size)?;
    let page = api.list(context, query).await?;
    let objects: Vec<_> = infos_for(&context.principal, page.objects)
        .into_iter()
        .map(|info| {
            let mut object = json!({
                "key": info.key,
                "version": info.version,
                "size": info.size,
                "content_type": info.content_type,
                "metadata": info.metadata,
                "headers": info.headers,
                "hash": hex::encode(info.hash),
                "modified_unix_ms": info.modified_unix_ms,
            });
            info.attributes.into_iter().for_each(|(name, value)| object[name] = value.into());
            object
        })
        .collect();
    let next = page.next_after.map(|after| encode_page_token(bucket.as_str(), &prefix, &delimiter, &after));
    let json = json!({ "objects": objects, "prefixes": page.prefixes, "next_page_token": next });
    Ok(reply::with_body(StatusCode::OK, "application/json", Bytes::from(json.to_string())))
}

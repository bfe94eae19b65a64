//! Writes one object to S3: whole, or as a multipart upload.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use bytes::BytesMut;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use holdfast_core::attribute::Attribute;
use holdfast_core::headers::without_attributes;
use percent_encoding::utf8_percent_encode;
use rusty_s3::Method;
use serde::Deserialize;

use super::commit::Commit;
use super::http::{Call, ESCAPED, header};
use super::{ORIGIN_HEADER, key_hash};
use crate::error::{Error, Result};
use crate::item::Item;
use crate::run::PIECE_BYTES;
use crate::store::Body;

/// S3's limit.
const PARTS_MAX: u64 = 10_000;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Upload {
    key: String,
    upload_id: String,
    /// Of a listing.
    upload: Vec<Upload>,
}

pub(super) async fn write(commit: Commit<'_>, item: &Item, body: Body<'_>) -> Result<()> {
    let endpoint = &commit.store.endpoint;
    let name = commit.name;
    if item.size <= PIECE_BYTES {
        let body = body.try_collect::<Vec<_>>().await?.concat();
        return commit
            .send(with_head(endpoint.call(Method::Put, name), name.1, item).body(body))
            .await
            .map(drop);
    }
    let call = |method, id: &str| endpoint.call(method, name).query("uploadId", id);
    // A killed run's parts would be billed for ever. The key may lack the right to list them. After a promotion, they are the app's.
    let left = endpoint
        .call(Method::Get, (name.0, ""))
        .query("uploads", "")
        .query("prefix", name.1)
        .parsed::<Upload>()
        .await;
    for upload in left.unwrap_or_default().upload {
        if upload.key == name.1 {
            let abort = call(Method::Delete, &upload.upload_id).send();
            drop(commit.store.fence(name.0).within_lease(abort).await);
        }
    }
    let id = &with_head(endpoint.call(Method::Post, name), name.1, item)
        .query("uploads", "")
        .parsed::<Upload>()
        .await?
        .upload_id;
    let parts = parts_of(body, PIECE_BYTES.max(item.size.div_ceil(PARTS_MAX)) as usize)
        .zip(stream::iter(1..))
        .map(|(part, number): (_, u32)| async move {
            let answer = call(Method::Put, id).query("partNumber", number).body(part?).send().await?;
            let etag = quick_xml::escape::escape(header(&answer, "etag"));
            Ok::<_, Error>(format!("<Part><PartNumber>{number}</PartNumber><ETag>{etag}</ETag></Part>"))
        });
    let completed = match parts.buffered(2).boxed().try_collect::<String>().await {
        Ok(parts) => {
            let list = format!("<CompleteMultipartUpload>{parts}</CompleteMultipartUpload>");
            commit.send(call(Method::Post, id).body(list)).await.map(drop)
        }
        Err(error) => Err(error),
    };
    if completed.is_err() {
        drop(call(Method::Delete, id).send().await);
    }
    completed
}

fn parts_of(body: Body<'_>, part_bytes: usize) -> Body<'_> {
    let parts = stream::try_unfold((body.fuse(), BytesMut::new()), move |(mut body, mut read)| async move {
        while read.len() < part_bytes
            && let Some(piece) = body.try_next().await?
        {
            read.extend_from_slice(&piece);
        }
        let part = read.split_to(part_bytes.min(read.len())).freeze();
        Ok((!part.is_empty()).then_some((part, (body, read))))
    });
    parts.boxed()
}

fn with_head(mut call: Call, key: &str, item: &Item) -> Call {
    let escaped = |text| utf8_percent_encode(text, ESCAPED);
    let tags = item.attribute(Attribute::TAGS).lines().filter_map(|line| line.split_once('\t'));
    let tags =
        Vec::from_iter(tags.map(|(key, value)| format!("{}={}", escaped(key), escaped(value)))).join("&");
    call.headers = without_attributes(item.head.headers.clone());
    call = call.header("content-type", item.head.content_type.clone()).header("x-amz-tagging", tags);
    call.headers.retain(|_, value| !value.is_empty());
    for (name, value) in &item.head.metadata {
        let value = if value.is_ascii() {
            value.clone()
        } else {
            format!("=?UTF-8?B?{}?=", BASE64_STANDARD.encode(value))
        };
        call = call.header(&format!("x-amz-meta-{name}"), value);
    }
    call.header(ORIGIN_HEADER, format!("{}.{}", item.fingerprint(), key_hash(key)))
}

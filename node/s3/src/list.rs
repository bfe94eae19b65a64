//! ListObjects and ListObjectsV2.

use holdfast_core::ids::BucketName;
use holdfast_core::listing::{LIST_LIMIT_MAX, Query};
use node_objects::{decode_page_token, encode_page_token};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::dto::*;
use s3s::{S3Result, s3_error};
use tokio::time::Instant;

use super::attributes::{etag, timestamp};
use super::buckets::owner;
use super::calls::Call;
use super::error::OrS3 as _;
use super::list_metadata::{self, ListedMetadata};

const URL_ENCODED: &AsciiSet =
    &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// What all listings are asked with.
pub(crate) struct Scope {
    pub(crate) bucket: BucketName,
    pub(crate) prefix: String,
    /// Empty: none.
    pub(crate) delimiter: String,
    pub(crate) max: usize,
    is_encoded: bool,
}

#[derive(Default)]
struct Page {
    objects: Vec<Object>,
    prefixes: Vec<CommonPrefix>,
    /// Not encoded.
    next_after: Option<String>,
}

pub(crate) async fn list_objects(call: &mut Call, input: ListObjectsInput) -> S3Result<ListObjectsOutput> {
    let scope = Scope::new(
        &input.bucket,
        input.prefix,
        input.delimiter,
        input.max_keys,
        input.encoding_type.as_ref(),
    )?;
    let page = scope.page(call, input.marker.clone(), true).await?;
    Ok(ListObjectsOutput {
        name: Some(input.bucket),
        prefix: Some(scope.encode(&scope.prefix)),
        delimiter: scope.shown_delimiter(),
        marker: Some(scope.encode(&input.marker.unwrap_or_default())),
        max_keys: Some(scope.max as i32),
        encoding_type: input.encoding_type,
        is_truncated: Some(page.next_after.is_some()),
        next_marker: page.next_after.map(|after| scope.encode(&after)),
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        ..Default::default()
    })
}

pub(crate) async fn list_objects_v2(
    call: &mut Call,
    input: ListObjectsV2Input,
) -> S3Result<ListObjectsV2Output> {
    let scope = Scope::new(
        &input.bucket,
        input.prefix,
        input.delimiter,
        input.max_keys,
        input.encoding_type.as_ref(),
    )?;
    let after = match input.continuation_token.as_deref() {
        None | Some("") => input.start_after.clone(),
        Some(token) => Some(decode_page_token(&input.bucket, "", "", token).or_s3()?),
    };
    let page = scope.page(call, after, input.fetch_owner == Some(true)).await?;
    Ok(ListObjectsV2Output {
        prefix: Some(scope.encode(&scope.prefix)),
        delimiter: scope.shown_delimiter(),
        start_after: input.start_after.map(|after| scope.encode(&after)),
        continuation_token: input.continuation_token,
        max_keys: Some(scope.max as i32),
        encoding_type: input.encoding_type,
        key_count: Some((page.objects.len() + page.prefixes.len()) as i32),
        is_truncated: Some(page.next_after.is_some()),
        next_continuation_token: page
            .next_after
            .map(|after| encode_page_token(&input.bucket, "", "", &after)),
        name: Some(input.bucket),
        contents: Some(page.objects),
        common_prefixes: Some(page.prefixes),
        ..Default::default()
    })
}

pub(crate) fn page_size(asked: Option<i32>) -> S3Result<usize> {
    let size = asked
        .map_or(Ok(LIST_LIMIT_MAX), usize::try_from)
        .map_err(|_| s3_error!(InvalidArgument, "a page size cannot be negative"))?;
    Ok(size.min(LIST_LIMIT_MAX))
}

impl Scope {
    pub(crate) fn new(
        bucket: &str,
        prefix: Option<String>,
        delimiter: Option<String>,
        max: Option<i32>,
        encoding: Option<&EncodingType>,
    ) -> S3Result<Self> {
        if encoding.is_some_and(|encoding| encoding.as_str() != EncodingType::URL) {
            return Err(s3_error!(InvalidArgument, "the only encoding-type is url"));
        }
        Ok(Self {
            bucket: BucketName::new(bucket).or_s3()?,
            prefix: prefix.unwrap_or_default(),
            delimiter: delimiter.unwrap_or_default(),
            max: page_size(max)?,
            is_encoded: encoding.is_some(),
        })
    }

    pub(crate) fn encode(&self, text: &str) -> String {
        if self.is_encoded { utf8_percent_encode(text, URL_ENCODED).to_string() } else { text.to_owned() }
    }

    pub(crate) fn shown_delimiter(&self) -> Option<String> {
        (!self.delimiter.is_empty()).then(|| self.encode(&self.delimiter))
    }

    /// Native pages may be short or empty. Many S3 clients expect a full page, and no marker after the last key.
    async fn page(&self, call: &mut Call, mut after: Option<String>, with_owner: bool) -> S3Result<Page> {
        let (mut page, mut metadata) = (Page::default(), Vec::new());
        loop {
            let wanted = self.max - page.objects.len() - page.prefixes.len();
            let query = Query::new(
                self.bucket.clone(),
                &self.prefix,
                Some(&self.delimiter),
                after.as_deref(),
                wanted.max(1),
            )
            .or_s3()?;
            let listing = call.api().list(&call.context.renewed(), query).await.or_s3()?;
            if wanted == 0 && listing.objects.len() + listing.prefixes.len() > 0 {
                break;
            }
            page.prefixes.extend(
                listing.prefixes.iter().map(|prefix| CommonPrefix { prefix: Some(self.encode(prefix)) }),
            );
            page.objects.extend(listing.objects.iter().map(|(key, _, object)| Object {
                key: Some(self.encode(key.as_str())),
                e_tag: Some(etag(object)),
                size: Some(object.size as i64),
                last_modified: Some(timestamp(object.modified_unix_ms)),
                owner: with_owner.then(owner),
                storage_class: Some(ObjectStorageClass::from_static(ObjectStorageClass::STANDARD)),
                ..Default::default()
            }));
            metadata.extend(
                listing
                    .objects
                    .iter()
                    .filter_map(|(key, _, object)| list_metadata::of(call, &self.bucket, key, Some(object))),
            );
            after = listing.next_after;
            if after.is_none() || Instant::now() >= call.context.deadline {
                break;
            }
        }
        if page.objects.is_empty() && page.prefixes.is_empty() {
            call.check_exists(&self.bucket).await?;
        }
        call.response_extensions.insert(ListedMetadata("</Contents>", metadata));
        Ok(Page { next_after: after.filter(|_| self.max > 0), ..page })
    }
}

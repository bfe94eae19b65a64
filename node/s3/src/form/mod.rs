//! POST forms. A form is verified from its fields, and then served as the PutObject that it stands for, so its file streams.

mod parts;
mod policy;

use holdfast_core::headers::STORED_HEADERS;
use holdfast_core::ids::BucketName;
use http::header::{CONTENT_TYPE, LOCATION};
use http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, request};
use node_http::reply::{ascii, utf8};
use percent_encoding::{CONTROLS, utf8_percent_encode};
use s3s::dto::{PostResponse, Tagging};
use s3s::{HttpResponse, S3Result, s3_error};

use super::buckets::{from_xml, to_xml};
use super::intake::{Decoder, Incoming};
use super::parameters::IN_PATH;
use super::signature::{Signed, Verifier};
use super::{absolute_url, text};
use parts::{HEAD_BYTES_MAX, HeadReader};

pub(crate) use parts::{Fields, FileReader};

/// Fields that stand for the header of their name, beside the stored headers and `x-amz-*`.
const HEADERS: [&str; 4] = ["content-type", "content-md5", "if-match", "if-none-match"];
/// As headers, these would make it another call.
const NO_HEADERS: [&str; 2] = ["x-amz-copy-source", "x-amz-trailer"];

/// What a form wants to be told.
pub(crate) struct Form {
    bucket: BucketName,
    key: String,
    /// The object's URL.
    location: String,
    redirect: Option<String>,
    status: StatusCode,
}

impl Form {
    /// Reads up to the file, and turns the request into a put of that. Only the fields count: a form's headers are not signed.
    pub(crate) async fn open(
        verifier: &Verifier<'_>,
        bucket: BucketName,
        parts: &mut request::Parts,
        body: &mut Incoming,
    ) -> S3Result<(Self, Option<Signed>)> {
        body.hold(2 * HEAD_BYTES_MAX)?;
        let mut head = HeadReader::new(text(&parts.headers, "content-type").unwrap_or_default())?;
        let fields = loop {
            let data = body
                .next()
                .await?
                .ok_or_else(|| s3_error!(MalformedPOSTRequest, "the form has no field named file"))?;
            if let Some(fields) = head.push(&data)? {
                break fields;
            }
        };
        let (key, signed) = (fields.require("key")?.to_owned(), verifier.form(&fields).await?);
        let (file, rest) = head.into_file(policy::check(&fields, bucket.as_str(), verifier.now_unix_s)?);
        body.decode(Decoder::File(file), rest);
        let redirect =
            fields.get("success_action_redirect").or(fields.get("redirect")).filter(|url| !url.is_empty());
        let redirect = redirect.map(|url| utf8_percent_encode(url, CONTROLS).to_string());
        if redirect
            .as_ref()
            .is_some_and(|url| !url.parse().is_ok_and(|url: http::Uri| url.scheme().is_some()))
        {
            return Err(s3_error!(InvalidArgument, "success_action_redirect must be an absolute URL"));
        }
        let status = [StatusCode::OK, StatusCode::CREATED]
            .into_iter()
            .find(|it| fields.get("success_action_status") == Some(it.as_str()));
        let url =
            absolute_url(verifier.options.is_https, &parts.headers, parts.uri.path().trim_end_matches('/'));
        let location = format!("{url}/{}", utf8_percent_encode(&key, IN_PATH));
        let form = Self { bucket, key, location, redirect, status: status.unwrap_or(StatusCode::NO_CONTENT) };
        (parts.method, parts.headers) = (Method::PUT, headers_of(&fields)?);
        parts.uri = form.path().parse().map_err(|_| s3_error!(KeyTooLongError))?;
        Ok((form, signed))
    }

    /// From the response to that put.
    pub(crate) fn answer(self, mut response: HttpResponse) -> S3Result<HttpResponse> {
        if !response.status().is_success() {
            return Ok(response);
        }
        let (bucket, key, etag) = (
            self.bucket.as_str(),
            &*self.key,
            &*text(response.headers(), "etag").unwrap_or_default().to_owned(),
        );
        *response.status_mut() = self.status;
        response.headers_mut().extend(utf8(&self.location).map(|url| (LOCATION, url)));
        if let Some(url) = &self.redirect {
            let (url, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
            let query = form_urlencoded::Serializer::new(String::new())
                .extend_pairs([("bucket", bucket), ("key", key), ("etag", etag)])
                .finish();
            let location = [url, if url.contains('?') { "&" } else { "?" }, &query, fragment].concat();
            response.headers_mut().insert(LOCATION, ascii(location));
            *response.status_mut() = StatusCode::SEE_OTHER;
        } else if self.status == StatusCode::CREATED {
            let xml = to_xml(&PostResponse {
                location: &self.location,
                bucket,
                key,
                etag: etag.trim_matches('"'),
            })?;
            *response.body_mut() = format!(r#"<?xml version="1.0" encoding="UTF-8"?>{xml}"#).into();
            response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/xml"));
        }
        Ok(response)
    }

    fn path(&self) -> String {
        format!("/{}/{}", self.bucket, utf8_percent_encode(&self.key, IN_PATH))
    }
}

fn headers_of(fields: &Fields) -> S3Result<HeaderMap> {
    let mut headers = HeaderMap::new();
    for (field, value) in &fields.0 {
        let (name, value) = match &**field {
            "acl" => ("x-amz-acl", value.clone()),
            // Pages with a released npm package read what forms upload, and fail on a header beyond Latin-1.
            "content-disposition" => (&**field, utf8_percent_encode(value, CONTROLS).to_string()),
            "tagging" => {
                let tags = from_xml::<Tagging>(value)?
                    .tag_set
                    .into_iter()
                    .map(|tag| (tag.key.unwrap_or_default(), tag.value.unwrap_or_default()));
                ("x-amz-tagging", form_urlencoded::Serializer::new(String::new()).extend_pairs(tags).finish())
            }
            name if NO_HEADERS.contains(&name) => continue,
            name if name.starts_with("x-amz-")
                || HEADERS.contains(&name)
                || STORED_HEADERS.contains(&name) =>
            {
                (name, value.clone())
            }
            _ => continue,
        };
        let (Ok(name), Some(value)) = (HeaderName::try_from(name), utf8(&value)) else {
            return Err(s3_error!(InvalidArgument, "the field {field:?} is not a valid header"));
        };
        headers.entry(name).or_insert(value);
    }
    Ok(headers)
}

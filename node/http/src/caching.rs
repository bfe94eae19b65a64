//! The validators and cache headers of an object's response, and the conditions that refer to them.

use std::time::{Duration, UNIX_EPOCH};

use holdfast_core::access::View;
use holdfast_core::error::{Code, Error};
use holdfast_core::record::{Object, Record};
use http::header::{CACHE_CONTROL, ETAG, EXPIRES, IF_MATCH, IF_NONE_MATCH, LAST_MODIFIED, VARY};
use http::{HeaderMap, HeaderValue, Response};
use node_objects::{ObjectApi, RequestContext, VERSION_GONE};

use super::conditional::{Tags, is_modified, is_modified_since};
use super::reply::{ascii, utf8};

/// `httpdate` panics from the year 9999 on.
pub const YEAR_9999_UNIX_MS: u64 = 253_370_764_800_000;

/// The conditional headers of a read.
pub(crate) struct Conditions<'a> {
    headers: &'a HeaderMap,
    if_match: Option<Tags>,
    if_none_match: Option<Tags>,
}

/// What a request allows caches to do with its response.
pub(crate) struct Caching {
    is_pinned: bool,
    /// It needed a token, so shared caches must not keep it, whatever the object's own header says.
    is_private: bool,
    /// Until its URL expires.
    max_age_s: Option<u64>,
}

impl<'a> Conditions<'a> {
    pub(crate) fn of(headers: &'a HeaderMap) -> Result<Self, Error> {
        let (if_match, if_none_match) =
            (Tags::parse(headers, &IF_MATCH)?, Tags::parse(headers, &IF_NONE_MATCH)?);
        Ok(Self { headers, if_match, if_none_match })
    }

    /// Whether a response with this entity tag needs a body. Errors if the URL's version or a precondition does not hold.
    pub(crate) fn is_modified(&self, view: &View, record: &Record, tag: &str) -> Result<bool, Error> {
        if view.version.is_some_and(|version| version != record.version) {
            return Err(VERSION_GONE);
        }
        let is_expected = self.if_match.as_ref().map(|tags| tags.matches(tag, false));
        let is_known = self.if_none_match.as_ref().map(|tags| tags.matches(tag, true));
        let modified_unix_ms = record.object().map_or(0, |object| object.modified_unix_ms);
        let is_newer = |than: &str| is_modified_since(self.headers, than, modified_unix_ms);
        let message = "the object's version does not satisfy If-Match or If-Unmodified-Since";
        is_modified(is_expected, is_known, is_newer)
            .ok_or(Error::new(Code::ConditionFailed(Some(record.version)), message))
    }
}

impl Caching {
    pub(crate) fn new(api: &ObjectApi, context: &RequestContext, view: &View) -> Self {
        Self {
            is_pinned: view.version.is_some(),
            is_private: context.principal.is_authenticated(),
            max_age_s: api.cacheable_s(&context.principal),
        }
    }

    /// Sets what a 304 carries too.
    pub(crate) fn set(&self, headers: &mut HeaderMap, object: &Object, tag: &str) {
        headers.insert(ETAG, ascii(["\"", tag, "\""].concat()));
        for (name, value) in
            [(CACHE_CONTROL, cache_control(object, self.is_pinned)), (EXPIRES, stored(object, "expires"))]
        {
            if let Some(value) = value {
                headers.insert(name, value);
            }
        }
        let modified = UNIX_EPOCH.checked_add(Duration::from_millis(object.modified_unix_ms));
        if let Some(modified) = modified.filter(|_| object.modified_unix_ms < YEAR_9999_UNIX_MS) {
            headers.insert(LAST_MODIFIED, ascii(httpdate::fmt_http_date(modified)));
        }
        if self.is_private {
            make_private(headers);
        }
        if let Some(max_age_s) = self.max_age_s {
            limit_age(headers, max_age_s);
        }
    }
}

/// The last step of every response. Caches may store only an object that was read, which has an entity tag.
pub fn finish<B>(response: &mut Response<B>, is_read: bool) {
    let is_served = is_read && response.status().as_u16() < 400;
    let headers = response.headers_mut();
    if !(is_served && headers.contains_key(ETAG)) {
        headers.entry(CACHE_CONTROL).or_insert(HeaderValue::from_static("no-store"));
    }
    // nginx before 1.23 reads only the last line.
    if headers.get_all(VARY).iter().nth(1).is_some() {
        let names =
            Vec::from_iter(headers.get_all(VARY).iter().filter_map(|line| line.to_str().ok())).join(", ");
        headers.insert(VARY, ascii(names));
    }
}

/// Keeps the browser's cache from serving a [private](make_private) response for longer than its URL lasts.
pub fn limit_age(headers: &mut HeaderMap, max_age_s: u64) {
    let given = headers.get(CACHE_CONTROL).and_then(|value| value.to_str().ok()).unwrap_or("private");
    headers.insert(CACHE_CONTROL, ascii(capped(given, max_age_s)));
}

/// What [`make_private`] has written, with a lifetime of at most `max_s`. `Expires` and heuristics could give a longer one.
fn capped(cache_control: &str, max_s: u64) -> String {
    let age = |directive: &str| {
        directive.strip_prefix("max-age=").map(|s| s.trim_matches('"').parse().unwrap_or(0))
    };
    let age_s = cache_control.split(", ").find_map(age).unwrap_or(0).min(max_s);
    let is_kept = |directive: &&str| age(directive).is_none() && (age_s > 0 || *directive != "immutable");
    let mut directives: Vec<_> = cache_control.split(", ").filter(is_kept).map(str::to_owned).collect();
    if age_s > 0 {
        directives.insert(1, format!("max-age={age_s}"));
    } else if !directives.iter().any(|directive| directive == "no-cache" || directive == "no-store") {
        directives.push("no-cache".to_owned());
    }
    directives.join(", ")
}

pub(crate) fn stored(object: &Object, name: &str) -> Option<HeaderValue> {
    utf8(object.headers.get(name)?)
}

/// `is_pinned`: the URL names the version, so it never stands for other bytes.
fn cache_control(object: &Object, is_pinned: bool) -> Option<HeaderValue> {
    let says = |word| {
        object.headers.get("cache-control").is_some_and(|value| value.to_ascii_lowercase().contains(word))
    };
    if is_pinned && !says("no-store") && !says("private") {
        return Some(HeaderValue::from_static("max-age=31536000, immutable"));
    }
    // By default caches may keep it, and must ask each time whether it is still the one.
    let default = (!object.headers.contains_key("expires")).then_some(HeaderValue::from_static("no-cache"));
    stored(object, "cache-control").or(default)
}

/// Makes `Cache-Control` private, and keeps what else it says to the browser's own cache.
pub fn make_private(headers: &mut HeaderMap) {
    let private = match headers.get(CACHE_CONTROL).and_then(|value| value.to_str().ok()) {
        None => const { HeaderValue::from_static("private") },
        Some("no-cache") => const { HeaderValue::from_static("private, no-cache") },
        Some(given) => private_form(&given.to_ascii_lowercase()),
    };
    headers.insert(CACHE_CONTROL, private);
    headers.insert(VARY, HeaderValue::from_static("authorization"));
    // A link in the object must not pass its signed URL on.
    headers.insert(http::header::REFERRER_POLICY, HeaderValue::from_static("no-referrer"));
}

fn private_form(given: &str) -> HeaderValue {
    let is_kept = |directive: &&str| {
        ["max-age=", "no-cache", "no-store", "no-transform", "must-revalidate", "immutable"]
            .iter()
            .any(|name| directive.starts_with(name))
    };
    let directives: Vec<_> =
        ["private"].into_iter().chain(given.split(',').map(str::trim).filter(is_kept)).collect();
    ascii(directives.join(", "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_response_outlasts_its_url() {
        for (given, max_s, expected) in [
            ("private, max-age=31536000, immutable", 90, "private, max-age=90, immutable"),
            ("private, max-age=60", 90, "private, max-age=60"),
            ("private, max-age=31536000, immutable", 0, "private, no-cache"),
            ("private, max-age=soon", 90, "private, no-cache"),
            ("private", 90, "private, no-cache"),
            ("private, no-store", 90, "private, no-store"),
        ] {
            assert_eq!(capped(given, max_s), expected);
        }
    }
}

//! The `Range` header, and the answer to one that asks for several spans (RFC 9110, sections 14 and 15.3.7).

use std::ops::Range;

use holdfast_core::byte_range::ByteRange;
use holdfast_core::error::Error;
use http::HeaderValue;

/// More spans than any player or reader asks for. The whole object is the answer to more, as HTTP allows.
const SPANS_MAX: usize = 32;

/// The spans that a `Range` header asks for. `None`: the whole object, as for a unit or a form that is not understood.
pub(crate) fn parse_ranges(value: &HeaderValue) -> Option<Vec<ByteRange>> {
    let (unit, spans) = value.to_str().ok()?.split_once('=')?;
    if !unit.trim().eq_ignore_ascii_case("bytes") || spans.split(',').count() > SPANS_MAX {
        return None;
    }
    // Empty ones do not count.
    let spans = spans.split(',').map(str::trim).filter(|span| !span.is_empty());
    let spans: Vec<_> = spans.map(|span| span.parse().ok()).collect::<Option<_>>()?;
    (!spans.is_empty()).then_some(spans)
}

/// The bytes of an object of `size` bytes that are asked for. Spans without any are left out; errors with `Range` when
/// none is left. `None`: all, also where they are more than that together.
pub(crate) fn wanted(spans: Option<&[ByteRange]>, size: u64) -> Result<Option<Vec<Range<u64>>>, Error> {
    let Some(spans) = spans else { return Ok(None) };
    let found: Vec<_> = spans.iter().map(|span| span.within(size)).collect();
    let ranges: Vec<_> = found.iter().filter_map(|range| range.clone().ok()).collect();
    if ranges.is_empty() {
        found.into_iter().next().expect("a parsed header has a span")?;
    }
    let bytes: u64 = ranges.iter().map(|range| range.end - range.start).sum();
    Ok((ranges.len() == 1 || bytes <= size).then_some(ranges))
}

/// What `Content-Range` says.
pub fn content_range(range: &Range<u64>, size: u64) -> String {
    format!("bytes {}-{}/{size}", range.start, range.end.saturating_sub(1))
}

/// The texts around the parts of an answer with several ranges.
pub(crate) struct Multipart {
    boundary: String,
    /// Before each part.
    pub(crate) heads: Vec<String>,
    /// After the last.
    pub(crate) tail: String,
}

impl Multipart {
    /// `hash`: the object's. No body holds its own, so it tells the parts apart.
    pub(crate) fn new(ranges: &[Range<u64>], size: u64, content_type: &str, hash: &str) -> Self {
        let boundary = hash[..32].to_owned();
        let head = |range: &Range<u64>| {
            format!(
                "\r\n--{boundary}\r\ncontent-type: {content_type}\r\ncontent-range: {}\r\n\r\n",
                content_range(range, size)
            )
        };
        let heads = ranges.iter().map(head).collect();
        Self { heads, tail: format!("\r\n--{boundary}--\r\n"), boundary }
    }

    pub(crate) fn content_type(&self) -> String {
        format!("multipart/byteranges; boundary={}", self.boundary)
    }

    /// Bytes beside those of the object.
    pub(crate) fn text_bytes(&self) -> u64 {
        (self.heads.iter().map(String::len).sum::<usize>() + self.tail.len()) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn forms() {
        let parse = |text: &str| parse_ranges(&text.parse().unwrap());
        assert_eq!(parse("bytes=0-0"), Some(vec![ByteRange::FromTo(0, 0)]));
        assert_eq!(parse("bytes=5-"), Some(vec![ByteRange::From(5)]));
        assert_eq!(parse("Bytes= 5-9"), Some(vec![ByteRange::FromTo(5, 9)]));
        assert_eq!(parse("bytes=-5, 1-2,"), Some(vec![ByteRange::Last(5), ByteRange::FromTo(1, 2)]));
        assert_eq!(parse("bytes=99999999999999999999999-"), Some(vec![ByteRange::From(u64::MAX)]));
        let many = format!("bytes={}", "0-0,".repeat(SPANS_MAX));
        for whole in [
            "bytes=1-0",
            "bytes=-",
            "bytes=a-b",
            "bytes=0-1,x",
            "items=0-1",
            "bytes",
            "bytes=+1-2",
            "bytes=,",
            &many,
        ] {
            assert_eq!(parse(whole), None, "{whole}");
        }
    }

    #[test]
    fn what_an_object_has_of_them() {
        let of = |spans: &[ByteRange]| wanted(Some(spans), 10).map_err(|error| error.code);
        let (first, beyond) = (ByteRange::FromTo(0, 1), ByteRange::From(10));
        assert_eq!(of(&[first, beyond, ByteRange::Last(2)]), Ok(Some(vec![0..2, 8..10])));
        assert_eq!(of(&[beyond, beyond]), Err(holdfast_core::error::Code::Range(10)));
        assert_eq!(of(&[first, ByteRange::From(0)]), Ok(None), "more than all");
        assert_eq!(wanted(None, 10), Ok(None));
    }
}

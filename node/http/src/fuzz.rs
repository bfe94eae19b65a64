//! The entry of the fuzz target `request`: the parsers of a request's URL and headers.

use holdfast_core::ids::ObjectName;
use http::{HeaderName, HeaderValue, Request, header};
use tonic::body::Body;

use crate::{caller, conditional, framing, object_path, range, read, route, view};

/// `input` is a URL, then one `name:value` per line. `write` parses the headers of a put.
pub fn request(input: &[u8], write: impl FnOnce(&http::HeaderMap, ObjectName)) {
    let mut lines = input.split(|byte| *byte == b'\n');
    let Ok(mut request) = Request::builder().uri(lines.next().unwrap_or_default()).body(Body::empty()) else {
        return;
    };
    request.headers_mut().extend(lines.filter_map(|line| {
        let mut parts = line.splitn(2, |byte| *byte == b':');
        Some((HeaderName::from_bytes(parts.next()?).ok()?, HeaderValue::from_bytes(parts.next()?).ok()?))
    }));
    request.extensions_mut().insert(caller::Remote::parse("127.0.0.1:1"));
    let (uri, headers) = (request.uri(), request.headers());
    let name = ObjectName::new("b", "k").expect("a plain name");
    if matches!(route::route(uri.path()), route::Route::Plain) {
        drop(object_path::Target::parse(uri.path()));
    }
    drop((caller::token_of(&request), read::disposition(&name.key, uri.query())));
    drop((view::view_of(uri.query()), view::read_of(&request)));
    drop(conditional::mutation_condition(headers));
    write(headers, name);
    drop(caller::TrustedProxies::parse(&["127.0.0.0/8".to_owned()]).expect("a network").sender(&request));
    let spans = headers.get(header::RANGE).and_then(range::parse_ranges);
    for size in [0, 1000, 1 << 40] {
        let ranges = range::wanted(spans.as_deref(), size).ok().flatten().unwrap_or_default();
        assert!(ranges.iter().all(|range| range.start <= range.end && range.end <= size));
    }
    drop(framing::with_body_prefix(request));
}

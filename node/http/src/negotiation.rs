//! `Accept` and `Accept-Encoding`.

use http::{HeaderMap, HeaderName};

/// Whether the header names `wanted` with a weight above 0. A wildcard does not count: clients send one for formats that they
/// cannot read.
pub fn lists(headers: &HeaderMap, name: &HeaderName, wanted: &str) -> bool {
    let lines = headers.get_all(name).iter().filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).any(|item| {
        let mut parts = item.split(';').map(str::trim);
        parts.next().is_some_and(|value| value.eq_ignore_ascii_case(wanted))
            && !parts.any(|part| part.strip_prefix("q=").is_some_and(|weight| weight.parse() == Ok(0.0)))
    })
}

#[cfg(test)]
mod tests {
    use http::header::ACCEPT_ENCODING;

    use super::*;

    #[test]
    fn a_value_counts_by_name_unless_its_weight_is_zero() {
        let has_br = |line: &str| {
            lists(&[(ACCEPT_ENCODING, line.parse().unwrap())].into_iter().collect(), &ACCEPT_ENCODING, "br")
        };
        assert_eq!(
            ["gzip, br", "BR;q=0.1", "br; q=0.0", "*", "brotli"].map(has_br),
            [true, true, false, false, false]
        );
    }
}

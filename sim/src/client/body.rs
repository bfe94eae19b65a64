//! Bodies of which every byte tells whose it is and where it belongs.

use std::collections::BTreeMap;

use bytes::Bytes;

use super::TEXT;

/// Between the text and the rest.
const END: u8 = b'|';

/// What a put writes: its text, and `filler` more bytes.
pub(crate) fn body_of(text: &str, filler: usize) -> Bytes {
    let mut body = Vec::with_capacity(text.len() + 1 + filler + size_of::<u64>());
    body.extend(text.as_bytes());
    body.push(END);
    let end = body.len() + filler;
    // A part of another body differs, and so does one of another length.
    let mut word = body.iter().fold(filler as u64, |word, byte| next(word ^ u64::from(*byte)));
    while body.len() < end {
        word = next(word);
        body.extend(word.to_be_bytes());
    }
    body.truncate(end);
    body.into()
}

/// The body of `size` bytes that was written with this text, of which this is the end.
pub(super) fn body_ending_in(text: &str, size: u64, end: &[u8]) -> Bytes {
    let size = usize::try_from(size).expect("bodies are short");
    let body = body_of(text, size - text.len() - 1);
    assert!(*end == body[size - end.len()..], "the last {} bytes of {text:?} are others", end.len());
    body
}

/// Knuth's linear congruential generator.
fn next(word: u64) -> u64 {
    word.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407)
}

/// The text as it stands in an object's metadata. Every simulated put has it there.
pub(super) fn text_of(metadata: &BTreeMap<String, String>) -> String {
    metadata.get(TEXT).expect("an object has lost its metadata").clone()
}

/// The text of a body, which is as it was written.
pub(crate) fn text_in(body: &[u8]) -> String {
    let end = body.iter().position(|byte| *byte == END).unwrap_or(0);
    let text = String::from_utf8_lossy(&body[..end]).into_owned();
    let written = body_of(&text, body.len().saturating_sub(end + 1));
    assert!(written == body, "what {text:?} wrote, and {} more bytes, is not what is read", body.len() - end);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_change_of_a_body_is_seen() {
        let body = body_of("c0:1", 50);
        assert_eq!(text_in(&body), "c0:1");
        assert_eq!(text_in(&body_of("c0:1", 0)), "c0:1");
        let changed = |change: fn(&mut Vec<u8>)| {
            let mut body = body.to_vec();
            change(&mut body);
            std::panic::catch_unwind(|| text_in(&body)).is_err()
        };
        assert!(changed(|body| body.truncate(40)));
        assert!(changed(|body| body.swap(20, 30)));
        assert!(changed(Vec::clear));
        assert!(changed(|body| body.push(b'.')));
        assert!(changed(|body| body[3] = b'2'));
    }
}

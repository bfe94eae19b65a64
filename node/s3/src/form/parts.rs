//! Reads `multipart/form-data`: the fields into memory, then the file as a stream. What follows the file is ignored, as in S3.

use std::collections::BTreeMap;
use std::ops::RangeInclusive;

use bytes::{Buf as _, Bytes, BytesMut};
use memchr::memmem;
use percent_encoding::percent_decode_str;
use s3s::{S3Error, S3Result, s3_error};

/// All that comes before the file, also after `${filename}` is expanded.
pub(super) const HEAD_BYTES_MAX: usize = 64 << 10;
/// RFC 2046 allows 70.
const BOUNDARY_BYTES_MAX: usize = 200;
const FILENAME: &str = "${filename}";

/// By their names in lower case. Of two with one name the last counts, for the policy too.
#[derive(Default, PartialEq, Debug)]
pub(crate) struct Fields(pub(super) BTreeMap<String, String>);

/// Reads up to the file's first byte.
pub(super) struct HeadReader {
    unread: Delimited,
    /// Where in `unread` the search goes on.
    searched: usize,
    read_bytes: usize,
    state: State,
    fields: Fields,
}

enum State {
    /// Of this field, or of the preamble.
    Value(Option<String>),
    Headers,
}

struct Delimited {
    bytes: BytesMut,
    delimiter: Vec<u8>,
}

/// Passes the file on.
pub(crate) struct FileReader {
    unread: Delimited,
    size: u64,
    allowed: RangeInclusive<u64>,
    pub(crate) has_ended: bool,
}

impl Fields {
    pub(crate) fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    pub(crate) fn require(&self, name: &str) -> S3Result<&str> {
        let value = self.get(name).filter(|value| !value.is_empty());
        value
            .ok_or_else(|| s3_error!(InvalidArgument, "the form needs a field named {name}, before the file"))
    }

    fn expand(&mut self, path: &str) -> S3Result {
        let name = path.rsplit(['/', '\\']).next().unwrap_or_default();
        if self
            .0
            .values()
            .map(|value| value.len() + value.matches(FILENAME).count() * name.len())
            .sum::<usize>()
            > HEAD_BYTES_MAX
        {
            return Err(too_long());
        }
        self.0.values_mut().for_each(|value| *value = value.replace(FILENAME, name));
        Ok(())
    }
}

impl HeadReader {
    pub(super) fn new(content_type: &str) -> S3Result<Self> {
        let boundary =
            parameter(content_type, "boundary").filter(|it| (1..=BOUNDARY_BYTES_MAX).contains(&it.len()));
        let boundary = boundary.ok_or_else(|| {
            s3_error!(MalformedPOSTRequest, "the Content-Type needs a boundary of at most 200 bytes")
        })?;
        let unread = Delimited { bytes: "\r\n".into(), delimiter: format!("\r\n--{boundary}").into() };
        Ok(Self { unread, searched: 0, read_bytes: 0, state: State::Value(None), fields: Fields::default() })
    }

    /// Answers the fields once the file begins.
    pub(super) fn push(&mut self, data: &[u8]) -> S3Result<Option<Fields>> {
        self.unread.bytes.extend_from_slice(data);
        while let Some(text) = self.next_text()? {
            if let State::Value(name) = std::mem::replace(&mut self.state, State::Headers) {
                let value = String::from_utf8(text.into())
                    .map_err(|_| s3_error!(MalformedPOSTRequest, "the fields are not UTF-8"))?;
                self.fields.0.extend(name.map(|name| (name, value)));
                continue;
            }
            let text = String::from_utf8_lossy(&text);
            let mut headers = text.lines().filter_map(|line| line.split_once(':'));
            let (_, disposition) = headers
                .find(|(name, _)| name.eq_ignore_ascii_case("content-disposition"))
                .unwrap_or_default();
            let name = parameter(disposition, "name")
                .ok_or_else(|| s3_error!(MalformedPOSTRequest, "a part has no name"))?;
            if name.eq_ignore_ascii_case("file") {
                let extended = parameter(disposition, "filename*");
                let extended = extended.and_then(|it| {
                    Some(percent_decode_str(it.splitn(3, '\'').nth(2)?).decode_utf8().ok()?.into_owned())
                });
                self.fields
                    .expand(&extended.or_else(|| parameter(disposition, "filename")).unwrap_or_default())?;
                return Ok(Some(std::mem::take(&mut self.fields)));
            }
            self.state = State::Value(Some(name.to_ascii_lowercase()));
        }
        Ok(None)
    }

    /// With the input that it has not read. `allowed`: the file's size.
    pub(super) fn into_file(mut self, allowed: RangeInclusive<u64>) -> (FileReader, Bytes) {
        let rest = self.unread.bytes.split().freeze();
        (FileReader { unread: self.unread, size: 0, allowed, has_ended: false }, rest)
    }

    /// The next value or block of headers, if it is complete.
    fn next_text(&mut self) -> S3Result<Option<BytesMut>> {
        let Delimited { bytes, delimiter } = &mut self.unread;
        let end = if matches!(self.state, State::Headers) { b"\r\n\r\n" } else { &delimiter[..] };
        let found = memmem::find(&bytes[self.searched..], end).map(|at| self.searched + at);
        if self.read_bytes + found.unwrap_or(bytes.len()) > HEAD_BYTES_MAX {
            return Err(too_long());
        }
        self.searched = if found.is_some() { 0 } else { bytes.len().saturating_sub(end.len()) };
        Ok(found.map(|at| {
            let text = bytes.split_to(at);
            bytes.advance(end.len());
            self.read_bytes += at + end.len();
            text
        }))
    }
}

impl FileReader {
    /// Answers what is certain to be the file's.
    pub(crate) fn decode(&mut self, input: &[u8]) -> S3Result<Bytes> {
        let Delimited { bytes, delimiter } = &mut self.unread;
        bytes.extend_from_slice(input);
        let end = memmem::find(bytes, delimiter);
        let data = bytes.split_to(end.unwrap_or(bytes.len().saturating_sub(delimiter.len())));
        self.size += data.len() as u64;
        if self.size > *self.allowed.end() {
            return Err(s3_error!(
                EntityTooLarge,
                "the form's policy allows at most {} bytes",
                self.allowed.end()
            ));
        }
        // A file that contains the boundary must not be stored cut short.
        match end.and_then(|_| bytes.get(delimiter.len()..delimiter.len() + 2)) {
            Some(b"--" | b"\r\n") => self.has_ended = true,
            Some(_) => return Err(s3_error!(MalformedPOSTRequest, "the file contains the form's boundary")),
            None => {}
        }
        Ok(data.freeze())
    }

    pub(crate) fn finish(&self) -> S3Result {
        if !self.has_ended {
            return Err(s3_error!(IncompleteBody, "the form ends inside its file"));
        }
        if self.size < *self.allowed.start() {
            return Err(s3_error!(
                EntityTooSmall,
                "the form's policy needs at least {} bytes",
                self.allowed.start()
            ));
        }
        Ok(())
    }
}

/// Of a header value, quoted or not. A backslash escapes only a quote, since browsers send Windows paths as they are.
fn parameter(header: &str, wanted: &str) -> Option<String> {
    let (mut is_quoted, mut previous) = (false, ' ');
    let parameters = header.split(|letter| {
        is_quoted ^= std::mem::replace(&mut previous, letter) != '\\' && letter == '"';
        letter == ';' && !is_quoted
    });
    let value = parameters
        .filter_map(|it| it.split_once('='))
        .find(|(name, _)| name.trim().eq_ignore_ascii_case(wanted))?
        .1
        .trim();
    Some(
        value
            .strip_prefix('"')
            .and_then(|rest| rest.strip_suffix('"'))
            .unwrap_or(value)
            .replace("\\\"", "\""),
    )
}

fn too_long() -> S3Error {
    s3_error!(MaxPostPreDataLengthExceededError, "the field named file must begin within 64 KiB")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_depends_neither_on_the_dialect_nor_on_how_the_body_arrives() {
        let contents = "${filename}\r\n--".repeat(5000);
        for file in
            [r#"filename="C:\é;.txt"; name="file""#, "name=file; filename=x; filename*=utf-8''%C3%A9%3B.txt"]
        {
            let part = |names, value| {
                format!(
                    "--b\r\nContent-Length: 1\r\ncontent-disposition: form-data; {names}\r\n\r\n{value}\r\n"
                )
            };
            let body = part("name=Key", "up/${filename}") + &part(file, &contents) + "--b--";
            for size in [1, 7, 70_000, 200_000] {
                let (mut head, mut frames) = (
                    HeadReader::new("multipart/form-data; boundary=\"b\"").unwrap(),
                    body.as_bytes().chunks(size),
                );
                let fields = frames.find_map(|frame| head.push(frame).unwrap()).unwrap();
                assert_eq!(fields.0, [("key".to_owned(), "up/é;.txt".to_owned())].into());
                let (mut file, rest) = head.into_file(0..=u64::MAX);
                assert!(
                    [&rest[..]]
                        .into_iter()
                        .chain(frames)
                        .flat_map(|frame| file.decode(frame).unwrap())
                        .eq(contents.bytes())
                );
                file.finish().unwrap();
            }
        }
    }
}

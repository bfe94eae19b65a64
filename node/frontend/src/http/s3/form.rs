//! Prepares the body of a POST form for s3s, which neither expands `${filename}` nor passes on all fields, and which
//! fails on very small or large frames.

use std::collections::BTreeMap;

use bytes::{Bytes, BytesMut};
use memchr::memmem;
use s3s::{S3Result, s3_error};

/// The file. s3s buffers it before the request is authorized.
pub(super) const FILE_BYTES_MAX: usize = 32 << 20;
/// All that comes before the file.
pub(super) const HEAD_BYTES_MAX: usize = 64 << 10;
const FRAME_BYTES: usize = 16 << 10;
/// The header line of the file, with its name.
const LINE_BYTES_MAX: usize = 2048;
const EXPANSIONS_MAX: usize = 8;

#[derive(Default)]
pub(super) struct Form {
    unsent: BytesMut,
    /// The text before the file, once that has begun.
    head: Option<String>,
}

impl Form {
    pub(super) fn push(&mut self, data: &[u8]) -> S3Result {
        let from = self.unsent.len().saturating_sub(LINE_BYTES_MAX);
        self.unsent.extend_from_slice(data);
        if self.head.is_some() {
            return Ok(());
        }
        match find_file(&self.unsent[from..self.unsent.len().min(HEAD_BYTES_MAX)]) {
            Some((at, name)) => {
                let (head, rest) = self.unsent.split_at(from + at);
                let head = str::from_utf8(head)
                    .map_err(|_| s3_error!(MalformedPOSTRequest, "the fields are not UTF-8"))?
                    .replacen("${filename}", &name, EXPANSIONS_MAX);
                self.unsent = [head.as_bytes(), rest].concat()[..].into();
                self.head = Some(head);
            }
            None if self.unsent.len() >= HEAD_BYTES_MAX => {
                return Err(s3_error!(
                    MaxPostPreDataLengthExceededError,
                    "the field named file must begin within 64 KiB"
                ));
            }
            None => {}
        }
        Ok(())
    }

    /// The next frame, if there is a full one or the body has ended.
    pub(super) fn pop(&mut self, has_ended: bool) -> Option<Bytes> {
        let bytes = self.unsent.len().min(FRAME_BYTES);
        (self.head.is_some() && (bytes == FRAME_BYTES || has_ended && bytes > 0))
            .then(|| self.unsent.split_to(bytes).freeze())
    }

    /// The fields before the file, by their names in lower case.
    pub(super) fn fields(&self) -> BTreeMap<String, String> {
        let (boundary, rest) =
            self.head.as_ref().and_then(|head| head.trim_start().split_once("\r\n")).unwrap_or_default();
        let field = |part: &str| {
            let (headers, value) = part.split_once("\r\n\r\n")?;
            let headers = headers.to_ascii_lowercase();
            let disposition = headers.lines().rfind(|line| line.starts_with("content-disposition:"))?;
            Some((disposition.split('"').nth(1)?.to_owned(), value.to_owned()))
        };
        rest.split(&format!("\r\n{boundary}\r\n")).map_while(field).collect()
    }
}

/// Where the field `file` is named, and its file's name without folders.
fn find_file(bytes: &[u8]) -> Option<(usize, String)> {
    let at = memmem::find(&bytes.to_ascii_lowercase(), b" name=\"file\"")?;
    let line = String::from_utf8_lossy(&bytes[at..at + memmem::find(&bytes[at..], b"\r\n")?]);
    let path =
        line.split_once("filename=\"").and_then(|(_, rest)| rest.split('"').next()).unwrap_or_default();
    Some((at, path.rsplit(['/', '\\']).next()?.to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_result_does_not_depend_on_how_the_body_arrives() {
        let part = |name: &str, value: &str| {
            format!("--b\r\nContent-Disposition: form-data; name={name}\r\n\r\n{value}\r\n")
        };
        let body = |key| {
            part("\"Key\"", key)
                + &part(r#""file"; filename="C:\a.txt""#, &"${filename}\r".repeat(9000))
                + "--b--"
        };
        for size in [1, 7, 70_000, 200_000] {
            let (mut form, mut frames) = (Form::default(), Vec::new());
            for data in body("up/${filename}").as_bytes().chunks(size) {
                form.push(data).unwrap();
                frames.extend(std::iter::from_fn(|| form.pop(false)));
            }
            frames.extend(form.pop(true));
            assert!(frames.iter().eq(body("up/a.txt").as_bytes().chunks(FRAME_BYTES)));
            assert_eq!(form.fields(), [("key".to_owned(), "up/a.txt".to_owned())].into());
        }
    }
}

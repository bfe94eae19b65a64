//! Refuses the XML that s3s would skip: `<Filter>tmp/</Filter>` would expire a whole bucket, CDATA delete another key, and
//! `<Days>3,650</Days>` mean three days.

use s3s::{S3Result, s3_error};

/// Elements that hold only elements, beside those whose name ends in `Configuration`.
const CONTAINERS: &str = "AbortIncompleteMultipartUpload AccessControlList And CORSRule DefaultRetention Delete Expiration Filter \
    FilterRule Grant LegalHold NoncurrentVersionExpiration Object Retention Rule S3Key Tag TagSet Tagging";
/// Elements that hold an integer, which s3s reads only up to its first other character.
const NUMBERS: &str = "Days DaysAfterInitiation MaxAgeSeconds NewerNoncurrentVersions NoncurrentDays ObjectSizeGreaterThan \
    ObjectSizeLessThan PartNumber Size Years";
const NAME_BYTES_MAX: usize = 64;

/// Follows a document as it arrives.
#[derive(Default)]
pub(crate) struct SkippedXml {
    /// The start of the latest tag.
    tag: Vec<u8>,
    is_in_tag: bool,
    refuses_text: bool,
    /// The element whose integer is being read, if any.
    number: Option<&'static str>,
    previous: u8,
}

impl SkippedXml {
    pub(crate) fn check(&mut self, byte: u8) -> S3Result {
        let previous = std::mem::replace(&mut self.previous, byte);
        match (byte, self.is_in_tag) {
            (b'[', true) if self.tag == b"!" => {
                return Err(s3_error!(MalformedXML, "CDATA is not supported: escape the text"));
            }
            (b'>', true) if self.tag.starts_with(b"!--") => self.is_in_tag = previous != b'-',
            (b'>', true) if self.tag.starts_with(b"?") => self.is_in_tag = previous != b'?',
            (b'>', true) if self.tag.starts_with(b"Exclude") => {
                return Err(s3_error!(
                    NotImplemented,
                    "versioning covers the whole bucket: it excludes no keys"
                ));
            }
            (b'=', true) if self.tag.starts_with(b"Filter ") && !self.tag.ends_with(b"xmlns") => {
                return Err(s3_error!(MalformedXML, "a Filter has elements, not attributes"));
            }
            (b'>', true) => {
                let name = self.tag.split(u8::is_ascii_whitespace).next().unwrap_or_default();
                self.is_in_tag = false;
                self.number = NUMBERS.split(' ').find(|number| number.as_bytes() == name);
                self.refuses_text = previous == b'/'
                    || name.starts_with(b"/")
                    || name.ends_with(b"Configuration")
                    || CONTAINERS.split(' ').any(|container| container.as_bytes() == name);
            }
            (_, true) if self.tag.len() < NAME_BYTES_MAX => self.tag.push(byte),
            (b'<', false) => {
                self.tag.clear();
                self.is_in_tag = true;
            }
            (_, false) if self.refuses_text && !byte.is_ascii_whitespace() => {
                return Err(s3_error!(
                    MalformedXML,
                    "an element must follow <{}>, not text",
                    self.tag.escape_ascii()
                ));
            }
            (_, false) if let Some(name) = self.number => {
                let is_sign = matches!(byte, b'+' | b'-') && previous == b'>';
                let continues = byte.is_ascii_digit() && !previous.is_ascii_whitespace();
                if !(is_sign || continues || byte.is_ascii_whitespace()) {
                    return Err(s3_error!(MalformedXML, "<{name}> takes a whole number, in digits only"));
                }
            }
            _ => {}
        }
        Ok(())
    }
}

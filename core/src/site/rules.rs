//! A release's `_headers` and `_redirects`, in Netlify's syntax.
//!
//! A deploy refuses a file with a bad line. A node skips such a line, since older versions and S3 tools store files unchecked.

use alloc::borrow::ToOwned as _;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;

use super::Request;
use super::headers::HeaderRules;
use super::pattern::Target;
use super::redirects::{Matches, Redirects};

/// The two files, at a site's root. They are never served.
pub const RULE_FILES: [&str; 2] = ["_headers", "_redirects"];
/// A node reads each file with its record.
pub const RULE_FILE_BYTES_MAX: u64 = crate::record::BODY_BYTES_MAX as u64;
/// Above a long Content-Security-Policy.
const LINE_BYTES_MAX: usize = 8 << 10;
/// Each request is compared with every rule.
const LINES_MAX: usize = 10_000;

/// The rules of one release. The default has none.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Rules {
    headers: HeaderRules,
    redirects: Redirects,
}

/// A line that cannot be honoured.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BadLine {
    file: &'static str,
    /// Counts from 1.
    number: usize,
    cause: String,
}

impl Rules {
    /// From the contents of [`RULE_FILES`]. A missing file is an empty one.
    pub fn parse([headers, redirects]: [&[u8]; 2]) -> (Self, Vec<BadLine>) {
        let mut rules = Self::default();
        let mut bad_lines = read_lines(RULE_FILES[0], headers, |line| rules.headers.add_line(line));
        bad_lines.extend(read_lines(RULE_FILES[1], redirects, |line| rules.redirects.add_line(line)));
        (rules, bad_lines)
    }

    /// The headers for a request, with their names in lower case. A later path's header replaces an earlier one's, but
    /// adds to `Link`, `Set-Cookie` and `Vary`.
    pub fn headers(&self, request: &Request<'_>) -> Vec<(String, String)> {
        if self.headers.is_empty() { Vec::new() } else { self.headers.matching(&Target::of(request)) }
    }

    /// The redirects and rewrites that match a request.
    pub fn redirects(&self, request: &Request<'_>) -> Matches {
        if self.redirects.is_empty() { Matches::default() } else { self.redirects.matching(request) }
    }
}

impl fmt::Display for BadLine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, line {}: {}", self.file, self.number, self.cause)
    }
}

/// Gives `add` each line that is no comment, without the spaces around it.
fn read_lines(
    file: &'static str,
    contents: &[u8],
    mut add: impl FnMut(&str) -> Result<(), String>,
) -> Vec<BadLine> {
    let contents = contents.strip_prefix("\u{feff}".as_bytes()).unwrap_or(contents);
    let lines = (1..).zip(contents.split(|byte| *byte == b'\n').map(<[u8]>::trim_ascii));
    let lines = lines.filter(|(_, line)| !line.is_empty() && !line.starts_with(b"#"));
    let mut bad_lines = Vec::new();
    for (count, (number, line)) in lines.enumerate() {
        if count == LINES_MAX {
            bad_lines.push(BadLine {
                file,
                number,
                cause: "a file has at most 10,000 rules and headers".to_owned(),
            });
            break;
        }
        let added = match str::from_utf8(line) {
            _ if line.len() > LINE_BYTES_MAX => Err("a line has at most 8 KiB".to_owned()),
            Ok(text) if !text.contains(|letter: char| letter.is_control() && letter != '\t') => add(text),
            _ => Err("a line is UTF-8 text without control characters".to_owned()),
        };
        bad_lines.extend(added.err().map(|cause| BadLine { file, number, cause }));
    }
    bad_lines
}

//! `_headers`: a path on a line of its own, and below it the headers of the responses that it matches.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::pattern::{Pattern, Target, split_url};

/// Proxies refuse responses with much more.
const PATH_HEADERS_BYTES_MAX: usize = 16 << 10;
/// The node sets these for each response or connection.
const OWN_HEADERS: [&str; 17] = [
    "accept-ranges",
    "age",
    "allow",
    "connection",
    "content-encoding",
    "content-length",
    "content-range",
    "date",
    "etag",
    "keep-alive",
    "location",
    "proxy-connection",
    "server",
    "te",
    "trailer",
    "transfer-encoding",
    "upgrade",
];

/// A later path adds to these, since each of their values stands for itself.
const ADDED_HEADERS: [&str; 3] = ["link", "set-cookie", "vary"];

/// The parsed file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct HeaderRules(Vec<Block>);

#[derive(Clone, PartialEq, Eq, Debug)]
struct Block {
    /// `None`: its line was bad, so its headers apply nowhere.
    pattern: Option<Pattern>,
    /// The names are in lower case, and may repeat.
    headers: Vec<(String, String)>,
}

impl HeaderRules {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Errors with the cause.
    pub(super) fn add_line(&mut self, line: &str) -> Result<(), String> {
        let is_path = line.starts_with('/') || split_url(line).is_some() || !line.contains(':');
        if is_path {
            let pattern = parse_path(line);
            self.0.push(Block { pattern: pattern.clone().ok(), headers: Vec::new() });
            return pattern.map(drop);
        }
        let header = parse_header(line)?;
        let block = self.0.last_mut().ok_or("a header needs a path on a line above it, such as /*")?;
        let bytes: usize =
            block.headers.iter().chain([&header]).map(|(name, value)| name.len() + value.len()).sum();
        if bytes > PATH_HEADERS_BYTES_MAX {
            return Err("the headers of one path have at most 16 KiB".to_owned());
        }
        block.headers.push(header);
        Ok(())
    }

    pub(super) fn matching(&self, target: &Target<'_>) -> Vec<(String, String)> {
        let mut headers: Vec<(String, String)> = Vec::new();
        let is_matched =
            |block: &&Block| block.pattern.as_ref().is_some_and(|it| it.captures(target).is_some());
        for block in self.0.iter().filter(is_matched) {
            headers.retain(|(name, _)| {
                ADDED_HEADERS.contains(&name.as_str()) || block.headers.iter().all(|(newer, _)| newer != name)
            });
            for (name, value) in &block.headers {
                // Cookies are the one header whose lines do not make a list.
                match headers.iter_mut().find(|(same, _)| same == name && name != "set-cookie") {
                    Some((_, list)) => *list = format!("{list}, {value}"),
                    None => headers.push((name.clone(), value.clone())),
                }
            }
        }
        headers
    }
}

fn parse_path(line: &str) -> Result<Pattern, String> {
    if line.starts_with('!') {
        return Err("removing a header with ! is not supported".to_owned());
    }
    if line.contains([' ', '\t']) {
        return Err(
            "expected a path such as /assets/* alone on its line, or `Name: value`. A path's space is %20"
                .to_owned(),
        );
    }
    Pattern::parse(line)
}

fn parse_header(line: &str) -> Result<(String, String), String> {
    let (name, value) = line.split_once(':').unwrap_or((line, ""));
    let name = name.trim_end().to_ascii_lowercase();
    let value = value.trim();
    let is_token = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    if name.is_empty() || !name.bytes().all(is_token) {
        return Err(format!("{name:?} is not the name of a header"));
    }
    if name == "basic-auth" {
        return Err("Basic-Auth is not supported: a website is public".to_owned());
    }
    if OWN_HEADERS.contains(&name.as_str()) {
        return Err(format!("{name} cannot be set, because the node sets it"));
    }
    if value.is_empty() || !value.is_ascii() {
        return Err(format!("{name} needs a value in ASCII, on the same line"));
    }
    Ok((name, value.to_owned()))
}

//! The paths of `_headers` and `_redirects`, with their placeholders and splats, and the percent-encoding of both.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Request;

/// No file has a longer path. It bounds the backtracking, with [`SPLATS_MAX`].
const PATH_BYTES_MAX: usize = 2048;
const SPLATS_MAX: usize = 2;
/// The name under which a `*` is captured.
pub(super) const SPLAT: &str = "splat";

/// The values of a match's placeholders, decoded, by name.
pub(super) type Captures = Vec<(String, String)>;

/// Matches a path with or without its final slash.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(super) struct Pattern {
    /// In lower case. `None`: any of the site's domains.
    host: Option<String>,
    tokens: Vec<Token>,
}

#[derive(Clone, PartialEq, Eq, Debug)]
enum Token {
    Text(String),
    /// `:name`: one whole segment.
    Placeholder(String),
    /// `*`: anything, slashes too.
    Splat,
}

impl Pattern {
    /// From a path, or from a URL of the site. Errors with the cause.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (host, path) = split_url(text).map_or((None, text), |(host, path)| (Some(host), path));
        if host.is_some_and(|host| !super::is_domain(host)) {
            return Err(format!("{text:?} needs a domain of the site, without a port or wildcard"));
        }
        let path = if host.is_some() && path.is_empty() { "/" } else { path };
        let Some(path) = path.strip_prefix('/') else {
            return Err(format!("{text:?} does not begin with a slash"));
        };
        if path.contains(['?', '#']) {
            return Err(format!("{text:?} has a query or fragment, which a path never matches"));
        }
        if path.matches('*').count() > SPLATS_MAX || path.len() > PATH_BYTES_MAX {
            return Err("a path has at most two * and 2048 bytes".to_owned());
        }
        let mut tokens = Vec::new();
        for segment in path.trim_end_matches('/').split('/') {
            tokens.push(Token::Text("/".to_owned()));
            match segment.strip_prefix(':') {
                Some(name) if is_name(name) => tokens.push(Token::Placeholder(name.to_owned())),
                Some(_) => {
                    return Err(format!("the placeholder {segment:?} must be a whole segment, such as :id"));
                }
                None => {
                    let texts = segment.split('*').map(|text| Token::Text(decoded(text)));
                    tokens.extend(texts.flat_map(|text| [Token::Splat, text]).skip(1));
                }
            }
        }
        tokens.retain(|token| *token != Token::Text(String::new()));
        Ok(Self { host: host.map(str::to_ascii_lowercase), tokens })
    }

    /// The names that a match captures.
    pub(super) fn names(&self) -> impl Iterator<Item = &str> {
        self.tokens.iter().filter_map(|token| match token {
            Token::Text(_) => None,
            Token::Placeholder(name) => Some(name.as_str()),
            Token::Splat => Some(SPLAT),
        })
    }

    /// Whether a `*` stands anywhere but at the end.
    pub(super) fn has_inner_splat(&self) -> bool {
        self.tokens.iter().rev().skip(1).any(|token| *token == Token::Splat)
    }

    /// `None`: it does not match.
    pub(super) fn captures(&self, request: &Target<'_>) -> Option<Captures> {
        if self.host.as_ref().is_some_and(|host| host != request.host) {
            return None;
        }
        let mut captures = Captures::new();
        request.paths.iter().any(|path| take(&self.tokens, path, &mut captures)).then_some(captures)
    }
}

/// A request as patterns see it. It is made once for all of them.
pub(super) struct Target<'a> {
    host: &'a str,
    /// The path with its first slash, and then with its final slash added or removed. Empty: it is too long to match.
    paths: Vec<String>,
}

impl<'a> Target<'a> {
    pub(super) fn of(request: &Request<'a>) -> Self {
        let path = format!("/{}", request.path);
        let other = path.strip_suffix('/').map_or_else(|| format!("{path}/"), str::to_owned);
        let paths = if path.len() <= PATH_BYTES_MAX { [path, other].into() } else { Vec::new() };
        Self { host: request.host, paths }
    }
}

/// Whether the tokens match all of `path`. Only a match adds to `captures`.
fn take(tokens: &[Token], path: &str, captures: &mut Captures) -> bool {
    let Some((token, rest)) = tokens.split_first() else { return path.is_empty() };
    let (name, end) = match token {
        Token::Text(text) => {
            return path.strip_prefix(text.as_str()).is_some_and(|path| take(rest, path, captures));
        }
        Token::Placeholder(name) => {
            let end = Some(path.find('/').unwrap_or(path.len())).filter(|end| *end > 0);
            (name.as_str(), end.filter(|end| take(rest, &path[*end..], captures)))
        }
        Token::Splat => {
            let mut ends = (0..=path.len()).rev().filter(|end| path.is_char_boundary(*end));
            (SPLAT, ends.find(|end| take(rest, &path[*end..], captures)))
        }
    };
    captures.extend(end.map(|end| (name.to_owned(), path[..end].to_owned())));
    end.is_some()
}

/// The authority and the rest of an `http` or `https` URL.
pub(super) fn split_url(text: &str) -> Option<(&str, &str)> {
    let rest = text.strip_prefix("https://").or_else(|| text.strip_prefix("http://"))?;
    Some(rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len())))
}

/// Whether a placeholder can have this name.
pub(super) fn is_name(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_alphabetic()) && text.chars().all(is_in_name)
}

pub(super) fn is_in_name(letter: char) -> bool {
    letter.is_ascii_alphanumeric() || letter == '_'
}

/// Undoes percent-encoding. A `%` without two hex digits stays.
pub(super) fn decoded(text: &str) -> String {
    let mut bytes = Vec::new();
    let mut rest = text.as_bytes();
    while let Some((&byte, after)) = rest.split_first() {
        let digit = |at: usize| char::from(*after.get(at)?).to_digit(16);
        match digit(0).zip(digit(1)).filter(|_| byte == b'%') {
            Some((high, low)) => {
                bytes.push((high * 16 + low) as u8);
                rest = &after[2..];
            }
            None => {
                bytes.push(byte);
                rest = after;
            }
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

/// Percent-encodes every byte but letters, digits and those that are `kept`.
pub(super) fn encoded(text: &str, kept: &str) -> String {
    let mut result = String::new();
    for byte in text.bytes() {
        match byte.is_ascii_alphanumeric() || kept.as_bytes().contains(&byte) {
            true => result.push(byte.into()),
            false => result += &format!("%{byte:02X}"),
        }
    }
    result
}

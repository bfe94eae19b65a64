//! `_redirects`: each line is `FROM [PARAMETER=:name]… TO [STATUS[!]]`. Nothing is proxied, and no condition is supported.

use alloc::borrow::ToOwned as _;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use super::Request;
use super::assets::{extension, is_code};
use super::pattern::{Captures, Pattern, Target, decoded, encoded, is_in_name, is_name, split_url};

const REDIRECT_STATUSES: [u16; 5] = [301, 302, 303, 307, 308];
const PAGE_STATUSES: [u16; 5] = [200, 403, 404, 410, 451];
/// The signs that stay as they are in a target that the site's author wrote.
const URL_SIGNS: &str = "-._~:/?#[]@!$&'()*+,;=%";
/// The signs that stay as they are in a visitor's text. None of them can begin a query or a fragment, or end a parameter.
const CAPTURED_SIGNS: &str = "-._~/@,:";

/// The parsed file.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(super) struct Redirects(Vec<Redirect>);

#[derive(Clone, PartialEq, Eq, Debug)]
struct Redirect {
    from: Pattern,
    /// The query parameters that a request must have, each with a value or a `:name`.
    parameters: Vec<(String, String)>,
    /// A path or a URL, percent-encoded, with placeholders.
    to: String,
    status: u16,
    /// It applies even if the site has a file at the path.
    is_forced: bool,
}

/// What a rule makes of a request.
#[derive(Clone, PartialEq, Eq, Debug)]
#[allow(missing_docs, reason = "the variants describe their fields")]
pub enum Outcome {
    /// The visitor is sent to `location`, which is visible ASCII.
    Redirect { location: String, status: u16 },
    /// The site's file at `path`, decoded and without its first slash, is served with this status.
    Rewrite { path: String, status: u16 },
}

/// The outcomes of the rules that match one request.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Matches {
    /// The first rule's, which applies if the site has no file at the path.
    pub if_missing: Option<Outcome>,
    /// The first forced rule's, which applies if it has one.
    pub if_present: Option<Outcome>,
}

impl Redirects {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Errors with the cause.
    pub(super) fn add_line(&mut self, line: &str) -> Result<(), String> {
        let mut words = line.split_ascii_whitespace().take_while(|word| !word.starts_with('#')).peekable();
        let from = Pattern::parse(words.next().unwrap_or_default())?;
        let mut parameters = Vec::new();
        while let Some(word) = words.next_if(|word| word.contains('=') && !is_target(word)) {
            parameters.extend(word.split_once('=').map(|(name, value)| (decoded(name), value.to_owned())));
        }
        let to = words.next().filter(|word| is_target(word));
        let to =
            to.ok_or("expected FROM TO [STATUS], where TO is a path such as /new, or an http or https URL")?;
        let (status, is_forced) =
            words.next_if(|word| !word.contains('=')).map_or(Ok((301, false)), parse_status)?;
        if let Some(condition) = words.next() {
            return Err(format!(
                "{condition:?} is not supported: a rule cannot depend on a country, language, role or cookie"
            ));
        }
        let redirect = Redirect { from, parameters, to: encoded(to, URL_SIGNS), status, is_forced };
        redirect.check()?;
        self.0.push(redirect);
        Ok(())
    }

    pub(super) fn matching(&self, request: &Request<'_>) -> Matches {
        let target = Target::of(request);
        let mut matches = Matches::default();
        for redirect in &self.0 {
            let is_wanted = redirect.is_forced || matches.if_missing.is_none();
            let Some(outcome) = is_wanted.then(|| redirect.apply(request, &target)).flatten() else {
                continue;
            };
            matches.if_missing.get_or_insert_with(|| outcome.clone());
            if redirect.is_forced {
                matches.if_present = Some(outcome);
                break;
            }
        }
        matches
    }
}

impl Redirect {
    fn check(&self) -> Result<(), String> {
        if self.from.has_inner_splat() {
            return Err("a * can only end the path".to_owned());
        }
        if self.to.contains('*') {
            return Err(
                "a target has no *: write :splat for the part that the path's * has matched".to_owned()
            );
        }
        let host = split_url(&self.to).map(|(host, _)| host);
        if host.is_some() && !REDIRECT_STATUSES.contains(&self.status) {
            return Err(
                "proxying to a URL is not supported: give a path of this site, or the status 301 or 302"
                    .to_owned(),
            );
        }
        let is_port = |text: &str| text.parse::<u16>().is_ok();
        if host.is_some_and(|host| {
            host.is_empty() || host.split_once(':').is_some_and(|(_, port)| !is_port(port))
        }) {
            return Err("the target needs a fixed host, and a slash before any placeholder".to_owned());
        }
        let of_parameters = self.parameters.iter().filter_map(|(_, value)| value.strip_prefix(':'));
        let known = Vec::from_iter(self.from.names().chain(of_parameters));
        // Elsewhere a colon is text, as in /wiki/Help:Contents.
        let placeholders = ["/:", "=:"].into_iter().flat_map(|start| self.to.split(start).skip(1));
        match placeholders.map(leading_name).find(|name| is_name(name) && !known.contains(name)) {
            Some(name) => Err(format!("the target has :{name}, which the path does not capture")),
            None => Ok(()),
        }
    }

    /// `None`: the rule does not concern this request.
    fn apply(&self, request: &Request<'_>, target: &Target<'_>) -> Option<Outcome> {
        let mut captures = self.from.captures(target)?;
        for (name, wanted) in &self.parameters {
            let value = parameter(request.query, name)?;
            match wanted.strip_prefix(':') {
                Some(placeholder) => captures.push((placeholder.to_owned(), value)),
                None if decoded(wanted) == value => {}
                None => return None,
            }
        }
        let url = expanded(&self.to, &captures);
        let (host, rest) = split_url(&url).unwrap_or((request.host, &url));
        let path = decoded(rest.split(['?', '#']).next().unwrap_or_default().trim_start_matches('/'));
        if PAGE_STATUSES.contains(&self.status) {
            // A missing script is never answered with a page.
            let hides_failure =
                is_code(request.path) && !request.is_page() && matches!(extension(&path), "" | "html");
            return (self.is_forced || self.status != 200 || !hides_failure)
                .then_some(Outcome::Rewrite { path, status: self.status });
        }
        let has_own_query = !self.parameters.is_empty() || rest.contains('?');
        // Such as a rule from http to https, whose schemes a node behind a proxy cannot tell apart.
        let is_loop = host.eq_ignore_ascii_case(request.host) && path == request.path && !has_own_query;
        let location = with_query(&url, if has_own_query { "" } else { request.query });
        (!is_loop).then_some(Outcome::Redirect { location, status: self.status })
    }
}

fn is_target(word: &str) -> bool {
    word.starts_with('/') && !word.starts_with("//") || split_url(word).is_some()
}

/// The status, and whether the rule is forced.
fn parse_status(word: &str) -> Result<(u16, bool), String> {
    let status = word.strip_suffix('!').unwrap_or(word).parse().ok();
    let status = status.filter(|status| REDIRECT_STATUSES.contains(status) || PAGE_STATUSES.contains(status));
    let status = status.ok_or_else(|| {
        format!("{word:?} is not a supported status: 301, 302, 303, 307 and 308 redirect, and 200, 403, 404, 410 and 451 serve a file")
    })?;
    Ok((status, word.ends_with('!')))
}

fn leading_name(text: &str) -> &str {
    text.split(|letter| !is_in_name(letter)).next().unwrap_or_default()
}

/// The first value of a query's parameter, decoded.
fn parameter(query: &str, wanted: &str) -> Option<String> {
    let plain = |text: &str| decoded(&text.replace('+', " "));
    let mut pairs = query.split('&').map(|pair| pair.split_once('=').unwrap_or((pair, "")));
    pairs.find(|(name, _)| plain(name) == wanted).map(|(_, value)| plain(value))
}

/// The target with the captured values. A path keeps one first slash, since two would name another host.
fn expanded(template: &str, captures: &Captures) -> String {
    let mut pieces = template.split(':');
    let mut url = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let name = leading_name(piece);
        match captures.iter().find(|(known, _)| known == name) {
            Some((_, value)) => url += &format!("{}{}", encoded(value, CAPTURED_SIGNS), &piece[name.len()..]),
            None => url += &format!(":{piece}"),
        }
    }
    if url.starts_with('/') { format!("/{}", url.trim_start_matches('/')) } else { url }
}

fn with_query(url: &str, query: &str) -> String {
    if query.is_empty() {
        return url.to_owned();
    }
    let (before, fragment) = url.split_at(url.find('#').unwrap_or(url.len()));
    format!("{before}?{}{fragment}", encoded(query, URL_SIGNS))
}

//! Who sends a request, as far as HTTP tells: its address, origin and token.

use std::net::{IpAddr, SocketAddr};

use http::header::{AUTHORIZATION, HOST, ORIGIN};
use http::{HeaderMap, HeaderValue, Request, Uri};
use ipnet::IpNet;
use node_env::Listener;
use node_objects::{Principal, RequestContext, is_url_token};

use super::connection_limit::{Limited, Seats};
use super::object_path::folder_parts;
use super::transit::transit_of;

/// The other end of a request's connection, among its extensions.
#[derive(Clone, Copy)]
pub(crate) struct Remote(pub(crate) Option<IpAddr>);

impl Remote {
    pub(crate) fn parse(from: &str) -> Self {
        let address = from.parse().map(|socket: SocketAddr| socket.ip()).or_else(|_| from.parse());
        Self(address.ok().map(|address| address.to_canonical()))
    }
}

/// The reverse proxies whose `X-Forwarded-For` is believed, and whose connections are not limited.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct TrustedProxies(Vec<IpNet>);

impl TrustedProxies {
    /// From addresses and CIDR ranges.
    pub fn parse(texts: &[String]) -> Result<Self, String> {
        let parse = |text: &str| {
            text.parse()
                .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
                .map_err(|_| format!("{text:?} is not an address or a range such as 10.0.0.0/8"))
        };
        texts.iter().map(|text| parse(text.trim())).collect::<Result<_, _>>().map(Self)
    }

    pub(crate) fn has(&self, address: IpAddr) -> bool {
        self.0.iter().any(|range| range.contains(&address))
    }

    /// The caller before authentication. Its address is the last hop that is no trusted proxy: earlier ones can be forged.
    pub fn sender<B: http_body::Body>(&self, request: &Request<B>) -> Principal {
        let lines = request.headers().get_all("x-forwarded-for").into_iter().rev();
        let mut hops = lines
            .flat_map(|line| line.as_bytes().rsplit(|byte| *byte == b','))
            .map(|hop| Remote::parse(String::from_utf8_lossy(hop).trim()).0);
        let mut address = request.extensions().get::<Remote>().and_then(|remote| remote.0);
        while address.is_some_and(|address| self.has(address))
            && let Some(Some(hop)) = hops.next()
        {
            address = Some(hop);
        }
        Principal::anonymous(
            address,
            request.headers().get(ORIGIN).map(|origin| origin.to_str().unwrap_or("null")),
        )
        .same_origin(request.headers().get("sec-fetch-site").is_some_and(|site| site == "same-origin"))
        .forwarded(claimed_hops(request.headers()).chain(foreign_page(request)))
        .in_transit(transit_of(request))
    }

    /// Closes the connections of an address beyond `max`, as soon as they are accepted.
    pub fn limit_connections(&self, listener: Box<dyn Listener>, max: u32) -> Box<dyn Listener> {
        let on_refused =
            |address| tracing::debug!(%address, "connection refused: the address is at its connection limit");
        Box::new(Limited { listener, addresses: Seats::new(max), proxies: self.clone(), on_refused })
    }
}

/// A browser lends its address to any site. So a page of another host that sends credentials counts as a hop.
fn foreign_page<B>(request: &Request<B>) -> impl Iterator<Item = Option<IpAddr>> {
    let headers = request.headers();
    let host = |value: &HeaderValue| Some(Uri::try_from(value.as_bytes()).ok()?.host()?.to_owned());
    let page = headers
        .get(ORIGIN)
        .filter(|_| headers.contains_key(AUTHORIZATION))
        .map(|origin| host(origin).unwrap_or_default());
    let is_own = |page: &String| {
        page.rsplit('.').next() == Some("localhost")
            || request.uri().host() == Some(page)
            || headers.get(HOST).and_then(host).as_ref() == Some(page)
    };
    page.filter(|page| !is_own(page)).map(|page| page.trim_matches(['[', ']']).parse().ok()).into_iter()
}

/// Every address that any proxy reports.
fn claimed_hops(headers: &HeaderMap) -> impl Iterator<Item = Option<IpAddr>> {
    let lines = headers
        .iter()
        .filter(|(name, _)| matches!(name.as_str(), "x-forwarded-for" | "x-real-ip" | "forwarded"));
    let items = lines.flat_map(|(_, line)| line.to_str().unwrap_or_default().split([',', ';']));
    let hops = items.filter_map(|item| {
        item.split_once('=')
            .map_or(Some(item), |(name, hop)| name.trim().eq_ignore_ascii_case("for").then_some(hop))
    });
    hops.map(|hop| Remote::parse(hop.trim().trim_matches('"')).0)
}

/// The bearer token, or that of a signed URL or share link. Other tokens do not belong in URLs, which end up in logs and histories.
pub fn token_of<B>(request: &Request<B>) -> Option<&str> {
    if let Some([_, token, _]) = folder_parts(request.uri().path()) {
        return is_url_token(token).then_some(token);
    }
    let mut parameters = request.uri().query().unwrap_or_default().split('&');
    let signed =
        parameters.find_map(|parameter| parameter.strip_prefix("token=").filter(|token| is_url_token(token)));
    signed.or_else(|| {
        let (scheme, token) = request.headers().get(AUTHORIZATION)?.to_str().ok()?.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then(|| token.trim())
    })
}

/// The context of a request, from its extensions, with the default deadline.
pub fn context_of(extensions: &http::Extensions) -> RequestContext {
    RequestContext::new(extensions.get().cloned().unwrap_or_default())
}

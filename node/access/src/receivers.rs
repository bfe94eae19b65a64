//! The hosts that a node sends webhooks to. Anybody can set a hook on an open cluster, so the list is a local setting.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures_util::future::BoxFuture;
use http::uri::Authority;
use http::{Request, Uri};

/// Sends a request without following redirects, or says why there was no response.
pub type Post = Arc<dyn Fn(Request<Bytes>) -> BoxFuture<'static, Result<Posted, String>> + Send + Sync>;

/// A receiver's response.
#[derive(Clone, Debug, Default)]
pub struct Posted {
    /// Its status.
    pub status: u16,
    /// The start of its body.
    pub text: String,
    /// What its `Retry-After` asks for.
    pub retry_after: Duration,
}

/// By their names, from `MINIO_NOTIFY_WEBHOOK_*`.
pub type HookTargets = BTreeMap<String, HookTarget>;

/// One receiver.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct HookTarget {
    /// Its URL.
    pub url: String,
    /// The `Authorization` header of its requests.
    pub authorization: Option<http::HeaderValue>,
}

/// The setting `hook-hosts`.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct HookHosts(Vec<Authority>);

impl HookHosts {
    /// Each is `HOST` or `HOST:PORT`. The error is for people.
    pub fn parse(hosts: &[String]) -> Result<Self, String> {
        let is_plain = |it: &Authority| {
            !it.host().is_empty()
                && !it.as_str().contains(['@', '*', ','])
                && (it.port().is_some() || it.as_str() == it.host())
        };
        let parse = |host: &str| {
            let hint = "give a host such as app.internal, 10.0.0.5:3000 or [::1], without a scheme, path or wildcard";
            host.parse().ok().filter(is_plain).ok_or_else(|| format!("hook-hosts has {host:?}: {hint}"))
        };
        hosts
            .iter()
            .map(|host| host.trim())
            .filter(|host| !host.is_empty())
            .map(parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }

    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Where access is enforced, an empty list allows every host.
    pub fn check(&self, uri: &Uri, is_enforced: bool) -> Result<(), String> {
        let host = uri.host().unwrap_or_default();
        let port = uri.port_u16().unwrap_or(if uri.scheme_str() == Some("http") { 80 } else { 443 });
        let is_it = |it: &Authority| {
            it.host().eq_ignore_ascii_case(host) && it.port_u16().is_none_or(|only| only == port)
        };
        if self.0.iter().any(is_it) || is_enforced && self.is_empty() {
            return Ok(());
        }
        Err(format!(
            "this node may not send webhooks to {host}:{port}: add that to the setting hook-hosts of every node"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_listed_hosts_and_ports_are_allowed() {
        let hosts = HookHosts::parse(&[" App.example", "[::1]:443", ""].map(String::from)).unwrap();
        for (url, is_allowed) in [
            ("http://app.example:1/", true),
            ("https://[::1]/", true),
            ("http://[::1]/", false),
            ("http://app.example.other.example/app.example", false),
        ] {
            for is_enforced in [false, true] {
                let uri = url.parse().unwrap();
                assert_eq!(hosts.check(&uri, is_enforced).is_ok(), is_allowed, "{url}");
                assert_eq!(HookHosts::default().check(&uri, is_enforced).is_ok(), is_enforced);
            }
        }
        for wrong in ["http://app.example", "*", "app.example:port", "a@b", "::1"] {
            assert!(HookHosts::parse(&[wrong.to_owned()]).is_err(), "{wrong}");
        }
    }
}

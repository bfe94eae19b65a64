//! Shows the client port's certificates in the status and the metrics.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use holdfast_proto::v1;
use node_tls::{CertificateFacts, Certificates};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::gauge::ConstGauge;

/// The status has only the sites whose certificates expire first. The metrics have all.
const SITES_MAX: usize = 16;

/// Describes a certificate of this `kind` for the status.
pub fn certificate_status(kind: &str, facts: CertificateFacts) -> v1::CertificateStatus {
    let CertificateFacts { id, issued_unix_s, expires_unix_s, issuer, .. } = facts;
    v1::CertificateStatus {
        kind: kind.to_owned(),
        id,
        issued_unix_s,
        expires_unix_s,
        issuer,
        ..Default::default()
    }
}

/// `automatic`: ACME orders them, so a missing one is listed too.
pub(crate) fn of_client_port(certificates: &Certificates, automatic: bool) -> Vec<v1::CertificateStatus> {
    let mut sites = certificates.site_facts();
    sites.sort_by_key(|(_, facts)| facts.as_ref().map(|facts| facts.expires_unix_s));
    let sites = sites.into_iter().take(SITES_MAX).map(|(domain, facts)| ("site", domain, facts));
    let all = [("client", String::new(), certificates.facts())].into_iter().chain(sites);
    all.filter(|(.., facts)| automatic || facts.is_some())
        .map(|(kind, name, facts)| v1::CertificateStatus {
            name,
            automatic,
            ..certificate_status(kind, facts.unwrap_or_default())
        })
        .collect()
}

/// A private certificate that was copied to the wrong machine. A public one may well have other names.
pub(crate) fn misnamed(certificates: &Certificates, own_address: &str) -> Option<v1::Finding> {
    let host = crate::host_of(own_address).trim_matches(['[', ']']);
    let facts = certificates.facts().filter(|facts| facts.issuer.starts_with(crate::config::PRIVATE_CA))?;
    let is_own = |name: &String| {
        name.eq_ignore_ascii_case(host) || host.parse::<IpAddr>().is_ok_and(|ip| name.parse() == Ok(ip))
    };
    let problem = format!("the client certificate is not for {host}");
    (!facts.names.iter().any(is_own))
        .then(|| v1::Finding::critical("certificate", problem, "run `holdfast cluster rotate certificates`"))
}

#[derive(Debug)]
pub(crate) struct Expiry(pub(crate) Arc<Certificates>);

impl Collector for Expiry {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> fmt::Result {
        let Some((_, until)) = self.0.validity_unix_s() else { return Ok(()) };
        let name = "certificate_expiry_timestamp_seconds";
        let help = "When the client port's certificate expires";
        ConstGauge::new(until).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        let name = "site_certificate_expiry_timestamp_seconds";
        let help = "When a website's certificate expires";
        let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
        for (domain, facts) in self.0.site_facts() {
            let Some(facts) = facts else { continue };
            ConstGauge::new(facts.expires_unix_s.cast_signed())
                .encode(family.encode_family(&[("domain", domain)])?)?;
        }
        Ok(())
    }
}

//! Turns a node's security settings into its TLS wrappers and access options.

use std::sync::Arc;

use futures_util::future::BoxFuture;
use holdfast_proto::v1;
use node_env::{Ambient, Env, Listener};
use node_frontend::http::ClientPort;
use node_objects::{AccessOptions, ObjectApi, Post, Posted};
use node_tls::{Acme, Certificates, Outbound, PeerTls, Poster, pause_until};
use prometheus_client::collector::Collector;
use tokio::sync::watch;

use crate::certificate_status::{self, Expiry};
use crate::config::{ClientTls, RegistrySettings, Settings, access_warning};
use crate::host::{Host, next_start};
use crate::rotation::InUse;

/// What a node's start needs for its security.
pub(crate) struct Secured {
    /// The environment whose network is that of the peers.
    pub(crate) peer_env: Env,
    pub(crate) access: AccessOptions,
    /// Reloads or renews the certificate, once the client port serves.
    pub(crate) renewal: Option<BoxFuture<'static, ()>>,
    pub(crate) outbound: Outbound,
    /// Both are `None` without secrets.
    pub(crate) peer_tls: Option<Arc<PeerTls>>,
    pub(crate) in_use: Option<watch::Sender<InUse>>,
    certificates: Arc<Certificates>,
}

impl Secured {
    /// Reads the certificate files. Errors are for people.
    pub(crate) fn new(
        env: &Env,
        settings: &Settings,
        host: &Host,
        in_use: Option<watch::Sender<InUse>>,
    ) -> Result<Self, String> {
        let (security, mut peer_env) = (&settings.security, env.clone());
        let secrets = in_use.as_ref().map(|in_use| in_use.borrow().secrets.clone());
        let secrets = secrets.as_ref();
        let peer_tls =
            secrets.map(|secrets| PeerTls::new(env.net.clone(), &secrets.peer_seeds(), security.peer_tls));
        let peer_tls = peer_tls.transpose().map_err(|error| error.to_string())?.map(Arc::new);
        if let Some(peer_tls) = &peer_tls {
            peer_env.net = peer_tls.clone();
        }
        let outbound = Outbound::new(env.net.clone(), security.outbound_ca.as_deref())?;
        let certificates = host.certificates.clone().unwrap_or_default();
        let renewal: Option<BoxFuture<'static, ()>> =
            match security.client_tls.clone().filter(|_| host.certificates.is_none()) {
                None => None,
                Some(ClientTls::Files(files)) => {
                    files.load(&certificates)?;
                    Some(Box::pin(files.reload(certificates.clone())))
                }
                Some(ClientTls::Acme(acme)) => Some(Box::pin(
                    Acme::new(acme, env.disk.clone(), outbound.clone(), certificates.clone())
                        .run(env.ambient.clone()),
                )),
            };
        let issuers = outbound.clone();
        let mut node_names = Vec::from_iter(security.s3.domains.iter().map(|domain| format!(".{domain}")));
        node_names.extend(
            settings
                .client_advertise
                .iter()
                .filter_map(|url| Some(url.parse::<http::Uri>().ok()?.host()?.to_ascii_lowercase())),
        );
        if let Some(ClientTls::Acme(acme)) = &security.client_tls {
            node_names.push(acme.domain.clone());
        }
        let access = AccessOptions {
            node_names,
            data_key: secrets.map(|secrets| secrets.data_key()),
            admin_keys: secrets.map(|secrets| secrets.admin_keys()).unwrap_or_default(),
            root: security.root.clone(),
            is_exposed: security.is_exposed,
            is_minio: security.s3.is_minio,
            allows_weak_secrets: security.allows_weak_secrets,
            hook_targets: security.hook_targets.clone(),
            is_enforced: security.is_enforced,
            limits: security.limits,
            warning: access_warning(settings),
            fetch: Arc::new(move |url| Box::pin(issuers.clone().get(url))),
            post: post(Poster::new(outbound.clone()), env.ambient.clone()),
            hook_hosts: security.hook_hosts.clone(),
            admin_origins: security.admin_origins.clone(),
        };
        Ok(Self { peer_env, access, renewal, outbound, peer_tls, in_use, certificates })
    }

    /// The worker that has ACME cover the websites. In a cluster, the CA's challenge might reach another node.
    pub(crate) fn site_certificates(
        &self,
        api: Arc<ObjectApi>,
        settings: &Settings,
    ) -> Option<impl Future<Output = ()> + use<>> {
        let certificates = self.certificates.clone();
        let is_alone = settings.registry == RegistrySettings::Alone;
        (is_alone && matches!(settings.security.client_tls, Some(ClientTls::Acme(_))))
            .then_some(async move { api.follow_domains(|domains| certificates.cover(domains)).await })
    }

    /// Returns the source of the node's details for the status.
    pub(crate) fn describer(
        &self,
        host: &Host,
        settings: &Settings,
    ) -> Box<dyn Fn() -> v1::NodeDetails + Send + Sync> {
        let machine = host.status.subscribe();
        let in_use = self.in_use.clone();
        let certificates = self.certificates.clone();
        let has_acme = matches!(settings.security.client_tls, Some(ClientTls::Acme(_)));
        let scrub_every_ms = node_cluster::in_ms(settings.scrub_every);
        let own_address = settings.client_advertise.clone().filter(|url| {
            settings.peer_advertise.as_deref().map(crate::host_of) == Some(crate::host_of(url))
        });
        let own_address = own_address.filter(|_| settings.machine.is_from_folder);
        Box::new(move || {
            let mut machine = machine.borrow().clone();
            let misnamed =
                own_address.as_ref().and_then(|address| certificate_status::misnamed(&certificates, address));
            machine.findings.extend(misnamed.map(|finding| ("tls-name".to_owned(), finding)));
            machine.findings.extend(
                certificates
                    .reload_error
                    .read()
                    .iter()
                    .map(|cause| ("tls-cert".to_owned(), next_start(cause))),
            );
            v1::NodeDetails {
                machine: Some(machine),
                secrets: in_use.as_ref().map(|in_use| in_use.borrow().status()),
                certificates: certificate_status::of_client_port(&certificates, has_acme),
                scrub_every_ms,
                ..v1::NodeDetails::default()
            }
        })
    }

    /// Reports when the client port's certificate expires.
    pub(crate) fn expiry(&self) -> impl Collector {
        Expiry(self.certificates.clone())
    }

    /// The client port behind its connection limit and TLS.
    pub(crate) fn client_port(
        &self,
        host: &Host,
        port: &ClientPort,
        mut listener: Box<dyn Listener>,
        settings: &Settings,
    ) -> Box<dyn Listener> {
        let security = &settings.security;
        if security.is_enforced {
            listener = port.limit_connections_to(listener, host.seats.clone());
        }
        if security.client_tls.is_some() { self.certificates.clone().secure(listener) } else { listener }
    }
}

fn post(poster: Poster, ambient: Arc<dyn Ambient>) -> Post {
    Arc::new(move |request| {
        let (poster, ambient) = (poster.clone(), ambient.clone());
        Box::pin(async move {
            let response = poster.send(request).await.map_err(|error| error.to_string())?;
            let asked =
                response.headers().get(http::header::RETRY_AFTER).and_then(|value| value.to_str().ok());
            Ok(Posted {
                status: response.status().as_u16(),
                text: String::from_utf8_lossy(response.body()).into_owned(),
                retry_after: asked.and_then(|text| pause_until(text, &*ambient)).unwrap_or_default(),
            })
        })
    })
}

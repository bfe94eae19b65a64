//! The settings for TLS and access control, resolved and checked.

use std::io::Read as _;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::{fs, io};

use holdfast_core::register::DigestKey;
use holdfast_proto::v1;
use node_env::Ambient as _;
use node_env::real::RealAmbient;
use node_frontend::http::{S3Options, TrustedProxies};
use node_objects::{AdminOrigins, Credentials, DataKey, HookHosts, HookTargets, InitialBucket, UserLimits};
use node_tls::{AcmeSettings, CertificateFiles, PeerTlsMode};
use serde::Deserialize;

use crate::config::amount::Secret;
use crate::config::check::{ConfigError, Settings, in_range, wrong};
use crate::config::input::SettingsInput;

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";
const SECRETS_BYTES_MAX: u64 = 16 << 10;
const SECRET_CHARS_MIN: usize = 32;
/// Begins the name of each CA that `holdfast init` makes.
pub const PRIVATE_CA: &str = "Holdfast private CA";

/// How a node is secured. The default is open mode.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Security {
    /// `None`: open mode.
    pub secrets: Option<Secrets>,
    /// Whether a folder that was secured with other secrets is served.
    pub accept_secrets_change: bool,
    /// Whether objects and the cluster's state need authorization.
    pub is_enforced: bool,
    /// Applies only with secrets.
    pub peer_tls: PeerTlsMode,
    /// `None`: plain HTTP.
    pub client_tls: Option<ClientTls>,
    /// Further roots for requests to issuers and the ACME directory.
    pub outbound_ca: Option<PathBuf>,
    /// Where webhooks may go.
    pub hook_hosts: HookHosts,
    /// The pages that may administer an open cluster.
    pub admin_origins: AdminOrigins,
    /// Applied while access is enforced.
    pub limits: UserLimits,
    /// Connections of one address, while access is enforced.
    pub address_connections: u32,
    /// Whose `X-Forwarded-For` is believed.
    pub trusted_proxies: TrustedProxies,
    /// How S3 requests are addressed and signed.
    pub s3: S3Options,
    /// The root administrator's S3 credentials.
    pub root: Option<Credentials>,
    /// Whether clients can reach it beyond loopback, directly or through a proxy.
    pub is_exposed: bool,
    /// Whether weak secrets work there too, from private addresses.
    pub allows_weak_secrets: bool,
    /// Receivers that `mc event add` can name.
    pub hook_targets: HookTargets,
    /// What the operator declares of the data folder.
    pub is_volume_encrypted: bool,
    /// `None`: the node does not encrypt its data folder.
    pub encryption: Option<node_encryption::OperatorKeys>,
    /// Created at the start, each private or public.
    pub buckets: Vec<InitialBucket>,
}

/// Where the client port's certificate comes from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientTls {
    /// Files, reloaded when they change.
    Files(CertificateFiles),
    /// An ACME CA.
    Acme(AcmeSettings),
}

/// The secrets file, the same on all nodes.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields, rename_all = "kebab-case")]
pub struct Secrets {
    #[serde(deserialize_with = "one_or_more")]
    data_key: Vec<Secret>,
    peer_secrets: Vec<Secret>,
    admin_keys: Vec<Secret>,
}

fn one_or_more<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Vec<Secret>, D::Error> {
    let value = toml::Value::deserialize(deserializer)?;
    (if value.is_array() { value } else { vec![value].into() }).try_into().map_err(serde::de::Error::custom)
}

impl Default for Security {
    fn default() -> Self {
        Self::check(&SettingsInput::default()).expect("the defaults are valid")
    }
}

impl Security {
    pub(super) fn check(input: &SettingsInput) -> Result<Self, ConfigError> {
        let is_exposed =
            input.client_listen.iter().chain(&input.client_advertise).any(|address| is_remote(address))
                || input.trusted_proxies.iter().flatten().any(|proxy| !proxy.trim().is_empty());
        let allows_weak_secrets = input.allow_weak_secrets.unwrap_or(false);
        let root = super::root::credentials(input, is_exposed && !allows_weak_secrets)?;
        let secrets = match (&input.secrets_file, &input.cluster_secret, &root) {
            (None, None, None) => None,
            (Some(file), None, _) => Some(Secrets::read(file)?),
            (None, Some(secret), Some(_)) => Some(Secrets::of_cluster_secret(secret)?),
            (Some(_), Some(_), _) => {
                return Err(wrong("give either secrets-file or cluster-secret, not both"));
            }
            (None, Some(_), None) => return Err(wrong("cluster-secret needs root-user and root-password")),
            (None, None, Some(_)) => {
                return Err(wrong(
                    "with data-dirs or in a cluster, root-user needs the same cluster-secret or secrets-file on every node: try `openssl rand -hex 32`",
                ));
            }
        };
        let is_enforced = match input.access.as_deref() {
            None => secrets.is_some(),
            Some("enforced") => true,
            Some("open") => false,
            Some(other) => return Err(wrong(format!("access is {other:?}: it must be enforced or open"))),
        };
        let peer_tls = match input.peer_tls.as_deref() {
            Some("accept") => PeerTlsMode::Accept,
            Some("dial") => PeerTlsMode::Dial,
            Some("require") | None => PeerTlsMode::Require,
            Some(other) => {
                return Err(wrong(format!("peer-tls is {other:?}: it must be accept, dial or require")));
            }
        };
        if secrets.is_none() && (is_enforced || input.peer_tls.is_some()) {
            return Err(wrong("access and peer-tls need a secrets-file: `holdfast init` writes one"));
        }
        let usual = UserLimits::default();
        let limits = UserLimits {
            rate: in_range("user-rate", input.user_rate, usual.rate, 1..=1_000_000)?,
            requests: in_range("user-requests", input.user_requests, usual.requests, 1..=8192)?,
            uploads: in_range("user-uploads", input.user_uploads, usual.uploads, 1..=1024)?,
        };
        Ok(Self {
            secrets,
            accept_secrets_change: input.accept_secrets_change.unwrap_or(false),
            is_enforced,
            peer_tls,
            client_tls: client_tls(input)?,
            s3: s3_options(input)?,
            root,
            is_exposed,
            allows_weak_secrets,
            hook_targets: HookTargets::new(),
            is_volume_encrypted: input.encrypted_volume.unwrap_or(false),
            encryption: super::encryption::load(&mut input.clone())?,
            buckets: super::root::buckets(input)?,
            outbound_ca: input.outbound_ca.clone(),
            admin_origins: AdminOrigins::parse(input.admin_origins.as_deref().unwrap_or_default())
                .map_err(wrong)?,
            hook_hosts: HookHosts::parse(input.hook_hosts.as_deref().unwrap_or_default()).map_err(wrong)?,
            limits,
            address_connections: in_range("address-connections", input.address_connections, 256, 1..=8192)?,
            trusted_proxies: TrustedProxies::parse(input.trusted_proxies.as_deref().unwrap_or_default())
                .map_err(|why| wrong(format!("trusted-proxies: {why}")))?,
        })
    }
}

fn s3_options(input: &SettingsInput) -> Result<S3Options, ConfigError> {
    let domains: Vec<_> =
        input.s3_domains.iter().flatten().map(|domain| domain.trim().to_ascii_lowercase()).collect();
    if let Some(domain) = domains.iter().find(|domain| !is_dns_name(domain)) {
        return Err(wrong(format!(
            "s3-domains has {domain:?}: give a name such as s3.example.com, without a scheme or port"
        )));
    }
    Ok(S3Options {
        domains,
        allows_sigv2: input.s3_sigv2.unwrap_or(false),
        refuses_presigned_v2: input.s3_presigned_v2 == Some(false),
        is_https: client_tls(input)?.is_some(),
        ..S3Options::default()
    })
}

fn client_tls(input: &SettingsInput) -> Result<Option<ClientTls>, ConfigError> {
    if input.acme_domain.is_none() && (input.acme_directory.is_some() || input.acme_contact.is_some()) {
        return Err(wrong("acme-directory and acme-contact need acme-domain"));
    }
    match (input.tls_cert.clone(), input.tls_key.clone(), &input.acme_domain) {
        (None, None, None) => Ok(None),
        (Some(cert), Some(key), None) => Ok(Some(ClientTls::Files(CertificateFiles { cert, key }))),
        (None, None, Some(domain)) if is_dns_name(domain) => Ok(Some(ClientTls::Acme(AcmeSettings {
            domain: domain.to_ascii_lowercase(),
            directory: input.acme_directory.clone().unwrap_or_else(|| LETS_ENCRYPT.to_owned()),
            contact: input.acme_contact.clone(),
        }))),
        (None, None, Some(domain)) => {
            Err(wrong(format!("acme-domain is {domain:?}: give a name such as n1.example.com")))
        }
        _ => Err(wrong("give both tls-cert and tls-key, or acme-domain alone")),
    }
}

/// 256 random bits, in hexadecimal.
pub fn random_secret() -> String {
    let mut bytes = [0; 32];
    RealAmbient.random(&mut bytes);
    blake3::Hash::from_bytes(bytes).to_string()
}

/// Whether a certificate can be issued for this name.
pub fn is_dns_name(name: &str) -> bool {
    let is_label =
        |label: &str| !label.is_empty() && label.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    name.len() <= 253 && name.split('.').all(is_label)
}

impl Secrets {
    /// From the text of a secrets file. An error never quotes it.
    pub fn parse(text: &str) -> Result<Self, String> {
        let secrets: Self = toml::from_str(text).map_err(|error| {
            let line = 1 + text
                .bytes()
                .take(error.span().map_or(0, |span| span.start))
                .filter(|byte| *byte == b'\n')
                .count();
            format!(
                "line {line}: expected only data-key = \"…\", peer-secrets = [\"…\"] and admin-keys = [\"…\"]"
            )
        })?;
        Self::checked(secrets)
    }

    /// As a file with this data key and peer secret, which can therefore take its place.
    fn of_cluster_secret(secret: &Secret) -> Result<Self, ConfigError> {
        Self::checked(Self {
            data_key: vec![secret.clone()],
            peer_secrets: vec![secret.clone()],
            admin_keys: Vec::new(),
        })
        .map_err(|why| wrong(format!("cluster-secret: {why}")))
    }

    fn checked(secrets: Self) -> Result<Self, String> {
        if !(1..=2).contains(&secrets.peer_secrets.len()) {
            return Err("peer-secrets must have one secret, or two during a rotation".to_owned());
        }
        if !(1..=2).contains(&secrets.data_key.len()) || secrets.data_key.first() == secrets.data_key.get(1) {
            return Err(
                "data-key must be one key, or a list of two different ones during a rotation".to_owned()
            );
        }
        let is_weak = |secret: &Secret| {
            secret.reveal().len() < SECRET_CHARS_MIN
                || !secret.reveal().bytes().all(|byte| byte.is_ascii_graphic())
        };
        if secrets.peer_secrets.iter().chain(&secrets.admin_keys).chain(&secrets.data_key).any(is_weak) {
            return Err(
                "each secret must be one word of at least 32 random characters: try `openssl rand -hex 32`"
                    .to_owned(),
            );
        }
        Ok(secrets)
    }

    /// Reads a secrets file. An error never quotes it.
    pub fn read(path: &Path) -> Result<Self, ConfigError> {
        let text = fs::File::open(path).and_then(|file| io::read_to_string(file.take(SECRETS_BYTES_MAX)));
        text.map_err(|error| error.to_string())
            .and_then(|text| Self::parse(&text))
            .map_err(|why| wrong(format!("the secrets file {}: {why}", path.display())))
    }

    /// The ids that a node with these secrets reports.
    pub fn ids(&self) -> v1::SecretsStatus {
        let id_of = |seed: &[u8; 32]| DataKey::new(*seed).id();
        let peer_keys = Vec::from_iter(self.peer_seeds().iter().map(id_of));
        let all = [peer_keys.join(" "), self.admin_keys().join(" ")].join("\n");
        v1::SecretsStatus {
            id: self.data_key().mac("holdfast secrets id", all.as_bytes()).to_hex()[..16].to_owned(),
            data_keys: self.data_key().each().map(|key| key.id()).collect(),
            peer_keys,
            ..v1::SecretsStatus::default()
        }
    }

    pub(crate) fn data_key(&self) -> DataKey {
        let keys = self
            .data_key
            .iter()
            .map(|key| DataKey::new(blake3::derive_key("holdfast data key", key.reveal().as_bytes())));
        keys.reduce(|all, key| all.and(&key)).expect("there is one")
    }

    pub(crate) fn digest_key(&self, nth: usize) -> DigestKey {
        DigestKey(
            self.data_key().each().nth(nth).map(|key| key.mac("holdfast partition digests", b"").into()),
        )
    }

    /// They depend on the data key too, so that a node with a wrong one cannot join.
    pub(crate) fn peer_seeds(&self) -> Vec<[u8; 32]> {
        let seeds = |key: DataKey| {
            self.peer_secrets
                .iter()
                .map(move |secret| key.mac("holdfast peer TLS", secret.reveal().as_bytes()).into())
        };
        self.data_key().each().flat_map(seeds).collect()
    }

    pub(crate) fn admin_keys(&self) -> Vec<String> {
        self.admin_keys.iter().map(|key| key.reveal().to_owned()).collect()
    }
}

/// Says so if a port that lacks authentication can be reached beyond loopback.
pub(crate) fn access_warning(settings: &Settings) -> Option<String> {
    let security = &settings.security;
    let warning = if !security.is_enforced
        && settings.client_advertise.iter().chain([&settings.client_listen]).any(|address| is_remote(address))
    {
        "NO AUTHENTICATION: anybody who can reach this node can read and delete every object"
    } else if (security.secrets.is_none() || security.peer_tls != PeerTlsMode::Require)
        && is_remote(&settings.peer_listen)
    {
        "NO PEER AUTHENTICATION: anybody who can reach the peer port can read and delete every object"
    } else if security
        .root
        .as_ref()
        .is_some_and(|root| root.check_strength(security.allows_weak_secrets).is_err())
    {
        "WEAK ROOT PASSWORD: only public addresses are kept from using it, and NAT or a TCP proxy makes them look private"
    } else {
        return None;
    };
    Some(format!("{warning}. See docs/security.md"))
}

fn is_remote(address: &str) -> bool {
    let is_loopback = |host: &str| {
        host == "localhost" || host.trim_matches(['[', ']']).parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
    };
    !address.parse().is_ok_and(|uri: http::Uri| uri.host().is_some_and(is_loopback))
}

//! A mirror's file, and the two sides that it, the flags and the environment describe.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use holdfast::{Client, ClientOptions, Trust};
use holdfast_core::ids::ObjectName;
use node_mirror::{Cluster, Credentials, Options, Renewal, S3, Store};
use node_objects::ByteCount;
use serde::Deserialize;

use crate::failure::Failure;
use crate::{parse_endpoint, read_text};

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Config {
    pub(super) buckets: Vec<String>,
    #[serde(alias = "max-deletes")]
    pub(super) max_deletes: Option<u64>,
    pub(super) bandwidth: Option<ByteCount>,
    pub(super) from: Side,
    pub(super) to: Side,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct Side {
    pub(super) url: String,
    #[serde(alias = "token-file")]
    token_file: Option<PathBuf>,
    ca: Option<PathBuf>,
    region: Option<String>,
    #[serde(alias = "endpoints-only")]
    endpoints_only: bool,
}

impl Config {
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let text = read_text(path)?;
        // Without the line itself, which may hold a secret.
        let mut config: Self = toml::from_str(&text).map_err(|error| {
            let line = text[..error.span().map_or(0, |span| span.start)].split('\n').count();
            Failure::usage(format!("{}, line {line}: {}", path.display(), error.message()))
        })?;
        for file in [&mut config.from, &mut config.to]
            .into_iter()
            .flat_map(|side| [&mut side.token_file, &mut side.ca])
            .flatten()
        {
            if file.as_os_str().is_empty() {
                return Err(Failure::usage(format!("{} has an empty token_file or ca", path.display())));
            }
            *file = path.with_file_name("").join(&*file);
        }
        Ok(config)
    }

    pub(super) fn store(&self, is_target: bool, options: &Options) -> Result<Box<dyn Store>, Failure> {
        let (name, side, other) =
            if is_target { ("to", &self.to, &self.from) } else { ("from", &self.from, &self.to) };
        if side.url.is_empty() || side.url.starts_with("s3:") {
            return Err(Failure::usage(format!(
                "give --{name} URL, or a url in [{name}]: https://NODE for a cluster, s3+https://HOST for an S3 store"
            )));
        }
        // The usual variables are of one store, and must not be sent to two.
        let usual = |name| variable(name).filter(|_| is_target || side.is_s3() != other.is_s3());
        let token = side
            .token_file
            .as_deref()
            .map(read_text)
            .transpose()?
            .or(variable(&format!("HOLDFAST_{}_TOKEN", name.to_uppercase())));
        let ca = side
            .ca
            .clone()
            .or(usual(if side.is_s3() { "AWS_CA_BUNDLE" } else { "HOLDFAST_CA" }).map(PathBuf::from));
        let trust = ca
            .as_deref()
            .map(read_text)
            .transpose()?
            .map_or(Ok(Trust::system()), |pem| Trust::ca(pem.as_bytes()))?;
        if let Some(url) = side.url.strip_prefix("s3+") {
            let credentials = match (token, usual("AWS_ACCESS_KEY_ID"), usual("AWS_SECRET_ACCESS_KEY")) {
                (None, Some(id), Some(secret)) => Credentials {
                    id: id.trim().to_owned(),
                    secret: secret.trim().to_owned(),
                    session: usual("AWS_SESSION_TOKEN").map(|token| token.trim().to_owned()),
                },
                (token, ..) => Credentials::parse(&token.unwrap_or_default())?,
            };
            // A pipe cannot be read again.
            let renewal = side.token_file.clone().filter(|path| path.is_file()).map(|path| -> Renewal {
                Box::new(move || Credentials::parse(&read_text(&path).ok()?).ok())
            });
            let region = side.region.clone().or(usual("AWS_REGION")).or(usual("AWS_DEFAULT_REGION"));
            let mut store = S3::new(url, region, credentials, renewal, trust)?;
            store.is_target = is_target;
            store.compares_tags = options.compares_tags && !is_target;
            store.skips.clone_from(&options.skips);
            return Ok(Box::new(store));
        }
        if side.region.is_some() {
            return Err(Failure::usage(format!("[{name}] has a region, so its url must begin with s3+")));
        }
        let usual_file = usual("HOLDFAST_TOKEN_FILE")
            .filter(|_| token.is_none())
            .map(|file| read_text(file.as_ref()))
            .transpose()?;
        let token = token.or(usual_file).or(usual("HOLDFAST_TOKEN"));
        let connect = || {
            let endpoints = side.url.split(',').flat_map(parse_endpoint).filter(|url| !url.is_empty());
            let client = Client::new(ClientOptions {
                timeout: ClientOptions::WHEN_STALLED,
                ..ClientOptions::new(endpoints)
            })?;
            if let Some(token) = &token {
                client.set_token(token.trim())?;
            }
            client.set_trust(trust.clone());
            if side.endpoints_only {
                client.use_endpoints_only();
            }
            Ok::<_, Failure>(client)
        };
        let cluster = Cluster::new(connect()?, !other.is_s3());
        Ok(Box::new(if is_target { cluster.with_notes_through(&connect()?) } else { cluster }))
    }
}

impl Side {
    pub(super) fn is_s3(&self) -> bool {
        self.url.starts_with("s3+")
    }
}

/// The keys of a file with a line `BUCKET/KEY` for each, by bucket.
pub(super) fn read_keys(path: &Path) -> Result<BTreeMap<String, BTreeSet<String>>, Failure> {
    let mut keys = BTreeMap::<_, BTreeSet<_>>::new();
    let text = read_text(path)?.replace("\r\n", "\n");
    for (number, line) in (1..).zip(text.split(['\r', '\n'])).filter(|(_, line)| !line.trim().is_empty()) {
        let name = line.split_once('/').and_then(|(bucket, key)| ObjectName::new(bucket, key).ok());
        let name = name.ok_or_else(|| {
            Failure::usage(format!("{}, line {number}: expected BUCKET/KEY", path.display()))
        })?;
        keys.entry(name.bucket.to_string()).or_default().insert(name.key.as_str().to_owned());
    }
    Ok(keys)
}

fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().filter(|value| !value.is_empty())
}

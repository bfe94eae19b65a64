//! `node key`.

use std::path::PathBuf;

use clap::Subcommand;
use holdfast::{AccessKey, KeyDetails, KeyOptions, KeyScope};
use holdfast_core::access::Verb;
use holdfast_core::ids::BucketName;
use serde_json::json;

use super::bucket::Listed;
use super::read_text;
use crate::bucket::Named;
use crate::failure::Failure;
use crate::moment::parse_end;
use crate::output::{print, print_json, print_rows, time_text};

/// The commands on access keys.
#[derive(Subcommand, Clone, Debug)]
pub enum KeyCommand {
    /// Create an access key and print its token, which is shown only once
    Create {
        #[command(flatten)]
        key: Named,
        /// data: objects. monitor: status and metrics. backup: reads everything. admin: everything
        #[arg(long, default_value = "data", value_parser = ["data", "monitor", "backup", "admin"])]
        role: String,
        /// The only bucket of a scoped key [default: all]
        #[arg(long, value_parser = BucketName::new)]
        bucket: Option<BucketName>,
        /// The only key prefix of a scoped key
        #[arg(long)]
        prefix: Option<String>,
        /// What a scoped key may do: read, list, create, replace, delete, share, history, purge, grant [default: the first five]
        #[arg(long, value_delimiter = ',')]
        verbs: Vec<Verb>,
        /// In place of those three, and up to 100 times, such as read,list:photos/public/ or uploads
        #[arg(long, value_name = "[VERBS:]BUCKET[/PREFIX]", value_parser = parse_scope, conflicts_with_all = ["bucket", "prefix", "verbs"])]
        scope: Vec<KeyScope>,
        /// When the key, its signed URLs and its links stop working: 90d, or a time such as 2030-01-31T12:00Z [default: never]
        #[arg(long, visible_alias = "expires-in", value_name = "TIME", value_parser = parse_end)]
        expires: Option<u64>,
        /// Import S3 credentials that an app already has: their access key id
        #[arg(long, value_name = "ID", requires = "secret_file")]
        access_key_id: Option<String>,
        /// The file with their secret access key, which may be /dev/stdin
        #[arg(long, value_name = "FILE", requires = "access_key_id")]
        secret_file: Option<PathBuf>,
        /// Print the key's id and token as JSON
        #[arg(long)]
        json: bool,
    },
    /// List the access keys
    #[command(alias = "ls")]
    List(Listed),
    /// Revoke an access key, and the URLs that it has signed
    Revoke(Named),
}

impl KeyCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Create {
                key: Named { name, connection },
                role,
                bucket,
                prefix,
                verbs,
                scope,
                expires,
                access_key_id,
                secret_file,
                json,
            } => {
                let verbs = match verbs.is_empty() && role == "data" {
                    true => holdfast::Verb::ALL.map(|verb| verb.name().to_owned()).into(),
                    false => verbs.iter().map(|verb| verb.name().to_owned()).collect(),
                };
                let (bucket, prefix) = (
                    bucket.as_ref().map(ToString::to_string).unwrap_or_default(),
                    prefix.clone().unwrap_or_default(),
                );
                let KeyScope { bucket, prefix, verbs } =
                    scope.first().cloned().unwrap_or(KeyScope { bucket, prefix, verbs });
                let key = AccessKey {
                    name: name.clone(),
                    role: role.clone(),
                    bucket,
                    prefix,
                    verbs,
                    ..AccessKey::default()
                };
                let (client, secret) =
                    (connection.client()?, secret_file.as_deref().map(read_text).transpose()?);
                let mut options = KeyOptions::default();
                options.imported = access_key_id.as_deref().zip(secret.as_deref().map(str::trim));
                (options.expires_unix_ms, options.more_scopes) =
                    (*expires, scope.iter().skip(1).cloned().collect());
                let created = client.create_key_with(key, options).await?;
                if *json {
                    return print_json(&json!({ "id": created.id, "token": created.token }));
                }
                eprintln!("created key {}; its token is not shown again", created.id);
                match access_key_id {
                    Some(id) => eprintln!("for S3, keep using {id} and its secret"),
                    None => eprintln!(
                        "for S3, that id is the access key id and the token is the secret access key"
                    ),
                }
                print(format!("{}\n", created.token).as_bytes())
            }
            Self::List(Listed { json, connection }) => {
                let client = connection.client()?;
                let (keys, expiries) = (client.keys_with_s3_ids().await?, client.key_expiries().await?);
                let mut details = client.key_details().await?;
                let retired = client.retired_keys().await?;
                print_rows(
                    keys.iter()
                        .map(|key| {
                            row(
                                key,
                                expiries.get(&key.0.id).copied(),
                                details.remove(&key.0.id).unwrap_or_default(),
                                &retired,
                            )
                        })
                        .collect(),
                    &[
                        "id",
                        "name",
                        "role",
                        "bucket",
                        "prefix",
                        "verbs",
                        "created",
                        "access_key_id",
                        "expires",
                        "more",
                    ],
                    *json,
                )
            }
            Self::Revoke(Named { name, connection }) => {
                let client = connection.client()?;
                let keys = client.keys_with_s3_ids().await?;
                client.revoke_key(id_of(name, &keys)?).await.map_err(Failure::of_settings)
            }
        }
    }
}

/// `*` is every bucket.
fn parse_scope(text: &str) -> Result<KeyScope, String> {
    let (start, prefix) = text.split_once('/').unwrap_or((text, ""));
    let (verbs, bucket) = start.split_once(':').unwrap_or(("read,list,create,replace,delete", start));
    let is_verbs = |text: &str| text.split(',').all(|verb| verb.trim().parse::<Verb>().is_ok());
    if !is_verbs(verbs)
        || prefix.ends_with('*')
        || prefix.rsplit_once(':').is_some_and(|(_, end)| is_verbs(end))
    {
        return Err(
            "write any verbs first, and a prefix without *, as in read,list:photos/public/".to_owned()
        );
    }
    let bucket = if bucket == "*" {
        String::new()
    } else {
        BucketName::new(bucket).map_err(|why| why.to_string())?.to_string()
    };
    Ok(KeyScope {
        bucket,
        prefix: prefix.to_owned(),
        verbs: verbs.split(',').map(|verb| verb.trim().to_owned()).collect(),
    })
}

/// Names need not be unique, as during a rotation.
fn id_of<'a>(name_or_id: &'a str, keys: &'a [(AccessKey, String)]) -> Result<&'a str, Failure> {
    let named: Vec<_> = keys
        .iter()
        .filter(|(key, s3_id)| key.name == name_or_id || s3_id == name_or_id)
        .map(|(key, _)| &*key.id)
        .collect();
    match named[..] {
        _ if keys.iter().any(|(key, _)| key.id == name_or_id) => Ok(name_or_id),
        [] => Ok(name_or_id),
        [id] => Ok(id),
        _ => Err(Failure::usage(format!(
            "several keys have this name: give one of the ids {}",
            named.join(", ")
        ))),
    }
}

fn row(
    (key, s3_id): &(AccessKey, String),
    expires_unix_ms: Option<u64>,
    details: KeyDetails,
    retired: &[String],
) -> serde_json::Value {
    let KeyDetails { more_scopes, policies, parent, disabled } = details;
    let scopes = more_scopes.iter().map(|it| {
        format!(
            "{}:{}/{}",
            it.verbs.join(","),
            if it.bucket.is_empty() { "*" } else { &it.bucket },
            it.prefix
        )
    });
    let mut more = Vec::from_iter(scopes.chain(policies.iter().map(|name| format!("policy {name}"))));
    more.extend(
        (!parent.is_empty())
            .then(|| format!("service account of {parent}"))
            .into_iter()
            .chain(disabled.then(|| "disabled".to_owned())),
    );
    more.extend(
        (key.role == "data" && key.verbs.is_empty() && more.is_empty()).then(|| "no policy".to_owned()),
    );
    let is_retired = retired.contains(&key.id);
    more.extend(is_retired.then(|| "retired by a rotation: no longer works".to_owned()));
    let more_scopes = Vec::from_iter(
        more_scopes.iter().map(|it| json!({ "bucket": it.bucket, "prefix": it.prefix, "verbs": it.verbs })),
    );
    json!({
        "id": key.id,
        "access_key_id": s3_id,
        "name": key.name,
        "role": key.role,
        "bucket": key.bucket,
        "prefix": key.prefix,
        "verbs": key.verbs,
        "more_scopes": more_scopes,
        "policies": policies,
        "retired": is_retired,
        "more": more.join("; "),
        "created": time_text(key.created_unix_ms),
        "expires": expires_unix_ms.map(time_text),
    })
}

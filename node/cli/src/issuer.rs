//! `node issuer`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use holdfast::Issuer;
use holdfast_core::access::DEFAULT_ISSUER;
use serde_json::json;

use super::bucket::Listed;
use super::{Connection, read_text};
use crate::bucket::Named;
use crate::failure::Failure;
use crate::output::print_rows;

/// The commands on issuers.
#[derive(Subcommand, Clone, Debug)]
pub enum IssuerCommand {
    /// Accept users' JWTs from an issuer. Its keys are found by OIDC discovery, unless they are given
    Set(Box<SetIssuer>),
    /// List the issuers
    #[command(alias = "ls")]
    List(Listed),
    /// Remove an issuer, which invalidates its users' tokens and signed URLs
    #[command(alias = "rm")]
    Delete(Named),
}

/// `holdfast issuer set`.
#[derive(Args, Clone, Debug)]
pub struct SetIssuer {
    /// The name used in rules; a rule that names no issuer means `default`
    #[arg(default_value = DEFAULT_ISSUER)]
    name: String,
    /// Exactly the tokens' `iss` claim
    #[arg(long)]
    url: String,
    /// Must be among the tokens' `aud` claim
    #[arg(long)]
    audience: String,
    /// The URL of its JWK set
    #[arg(long, value_name = "URL", group = "keys")]
    jwks_url: Option<String>,
    /// Your app's public key: PEM, or a JWK set
    #[arg(long, value_name = "FILE", group = "keys")]
    public_key_file: Option<PathBuf>,
    /// Your app's HS256 secret, of at least 32 bytes
    #[arg(long, value_name = "FILE", group = "keys")]
    secret_file: Option<PathBuf>,
    /// The only algorithms to accept, such as RS256 [default: HS256 with a secret, else all asymmetric ones]
    #[arg(long, value_delimiter = ',')]
    algorithms: Vec<String>,
    #[command(flatten)]
    connection: Connection,
}

impl IssuerCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Set(set) => {
                let SetIssuer { name, url, audience, jwks_url, algorithms, .. } = SetIssuer::clone(set);
                let read = |file: &Option<PathBuf>| {
                    Ok::<_, Failure>(
                        file.as_deref().map(read_text).transpose()?.unwrap_or_default().trim().to_owned(),
                    )
                };
                let (public_key, secret) = (read(&set.public_key_file)?, read(&set.secret_file)?);
                let issuer = Issuer {
                    name,
                    url,
                    audience,
                    jwks_url: jwks_url.unwrap_or_default(),
                    public_key,
                    secret,
                    algorithms,
                };
                Ok(set.connection.client()?.set_issuer(issuer).await?)
            }
            Self::List(Listed { json, connection }) => print_rows(
                connection.client()?.issuers().await?.iter().map(row).collect(),
                &["name", "url", "audience", "algorithms"],
                *json,
            ),
            Self::Delete(Named { name, connection }) => {
                connection.client()?.delete_issuer(name).await.map_err(Failure::of_settings)
            }
        }
    }
}

fn row(issuer: &Issuer) -> serde_json::Value {
    json!({
        "name": issuer.name,
        "url": issuer.url,
        "audience": issuer.audience,
        "jwks_url": issuer.jwks_url,
        "public_key": issuer.public_key,
        "algorithms": issuer.algorithms,
    })
}

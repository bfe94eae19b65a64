//! `node issuer`.

use std::path::PathBuf;

use clap::{Args, Subcommand};
use holdfast::{Issuer, IssuerOptions};
use holdfast_core::access::{ClaimCondition, DEFAULT_ISSUER};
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
    /// Must be among the tokens' `aud` claim. Repeat it for each app that shares these users
    #[arg(long, required = true)]
    audience: Vec<String>,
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
    /// Offer it on the console's sign-in page. The console's client id is the first audience
    #[arg(long, conflicts_with = "secret_file")]
    console: bool,
    /// The scopes that the console asks for [default: "openid profile email"]
    #[arg(long, value_name = "SCOPES", requires = "console")]
    console_scopes: Option<String>,
    /// Make administrators of the users with this claim, such as groups=ops. May be repeated
    #[arg(long, value_name = "CLAIM=VALUE", value_parser = parse_condition)]
    admin: Vec<String>,
    /// Give a monitor key's rights to the users with this claim. May be repeated
    #[arg(long, value_name = "CLAIM=VALUE", value_parser = parse_condition)]
    monitor: Vec<String>,
    #[command(flatten)]
    connection: Connection,
}

impl IssuerCommand {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        match self {
            Self::Set(set) => set.run().await,
            Self::List(Listed { json, connection }) => {
                let issuers = connection.client()?.issuers_with_options().await?;
                let rows = issuers.iter().map(|(issuer, options)| row(issuer, options));
                let columns = ["name", "url", "audiences", "algorithms", "console", "admin", "monitor"];
                print_rows(rows.collect(), &columns, *json)
            }
            Self::Delete(Named { name, connection }) => {
                connection.client()?.delete_issuer(name).await.map_err(Failure::of_settings)
            }
        }
    }
}

impl SetIssuer {
    async fn run(&self) -> Result<(), Failure> {
        let read = |file: &Option<PathBuf>| {
            Ok::<_, Failure>(
                file.as_deref().map(read_text).transpose()?.unwrap_or_default().trim().to_owned(),
            )
        };
        let (audience, more_audiences) = self.audience.split_first().expect("the option is required");
        let issuer = Issuer {
            name: self.name.clone(),
            url: self.url.clone(),
            audience: audience.clone(),
            jwks_url: self.jwks_url.clone().unwrap_or_default(),
            public_key: read(&self.public_key_file)?,
            secret: read(&self.secret_file)?,
            algorithms: self.algorithms.clone(),
        };
        let mut options = IssuerOptions::default();
        options.more_audiences = more_audiences.to_vec();
        options.console = self.console;
        options.console_scopes = self.console_scopes.clone().unwrap_or_default();
        options.admin.clone_from(&self.admin);
        options.monitor.clone_from(&self.monitor);
        Ok(self.connection.client()?.set_issuer_with(issuer, options).await?)
    }
}

fn parse_condition(text: &str) -> Result<String, String> {
    text.parse::<ClaimCondition>().map(|_| text.to_owned()).map_err(|error| error.to_string())
}

fn row(issuer: &Issuer, options: &IssuerOptions) -> serde_json::Value {
    json!({
        "name": issuer.name,
        "url": issuer.url,
        "audience": issuer.audience,
        "audiences": Vec::from_iter([&issuer.audience].into_iter().chain(&options.more_audiences)),
        "console": options.console,
        "console_scopes": options.console_scopes,
        "admin": options.admin,
        "monitor": options.monitor,
        "jwks_url": issuer.jwks_url,
        "public_key": issuer.public_key,
        "algorithms": issuer.algorithms,
    })
}

//! `node explain`.

use std::path::PathBuf;

use holdfast_core::access::{DEFAULT_ISSUER, Verb};
use node_objects::ByteCount;

use super::{Connection, read_text};
use crate::bucket::read_config;
use crate::failure::Failure;
use crate::output::{print, print_json};
use crate::target::Scope;

/// `holdfast explain`.
#[derive(clap::Args, Clone, Debug)]
pub struct Explain {
    /// read, list, create, replace, delete, share, history, purge or grant
    verb: Verb,
    /// The object, or the prefix of a listing
    #[arg(value_name = "BUCKET/KEY")]
    target: Scope,
    /// As the user with this `sub` [default: anonymous]
    #[arg(long, value_name = "SUB", group = "caller")]
    user: Option<String>,
    /// As a user with these claims
    #[arg(long, value_name = "JSON", group = "caller")]
    claims: Option<String>,
    /// As the holder of the token in this file
    #[arg(long, value_name = "FILE", group = "caller")]
    as_token: Option<PathBuf>,
    /// The issuer of --user or --claims
    #[arg(long, default_value = DEFAULT_ISSUER)]
    issuer: String,
    /// Through the grant with this id
    #[arg(long, value_name = "ID", requires = "caller")]
    grant: Option<String>,
    /// The size of the new object
    #[arg(long, value_name = "BYTES", default_value = "0")]
    size: ByteCount,
    /// The type of the new object [default: guessed from the key, as for a put]
    #[arg(long, value_name = "TYPE")]
    content_type: Option<String>,
    /// Try the settings in this file instead of the bucket's
    #[arg(long, value_name = "FILE")]
    rules: Option<PathBuf>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Explain {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let of_user = self.user.as_ref().map(|sub| serde_json::json!({ "sub": sub }).to_string());
        let content_type =
            self.content_type.clone().or_else(|| node_objects::media_type::guess(&self.target.prefix));
        let request = holdfast::ExplainRequest {
            bucket: self.target.bucket.to_string(),
            key: self.target.prefix.clone(),
            verb: self.verb.name().to_owned(),
            token: self.as_token.as_deref().map(read_text).transpose()?.unwrap_or_default().trim().to_owned(),
            claims: self.claims.clone().or(of_user).unwrap_or_default(),
            issuer: self.issuer.clone(),
            size: self.size.0,
            content_type: content_type
                .unwrap_or_else(|| holdfast_core::record::CONTENT_TYPE_DEFAULT.to_owned()),
            config: self.rules.as_deref().map(read_config).transpose()?,
        };
        let client = self.connection.client()?;
        let explanation = match &self.grant {
            Some(id) => client.explain_grant(request, id).await?,
            None => client.explain(request).await?,
        };
        if self.json {
            print_json(&serde_json::json!({ "allowed": explanation.allowed, "lines": explanation.lines }))?;
        } else {
            print(format!("{}\n", explanation.lines.join("\n  ")).as_bytes())?;
        }
        if explanation.allowed {
            Ok(())
        } else {
            Err(Failure::denied("the request would be denied".to_owned()))
        }
    }
}

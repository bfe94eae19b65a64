//! `node sign`.

use std::time::Duration;

use holdfast::Verb;
use node_objects::ByteCount;

use super::Connection;
use crate::cli::failure::Failure;
use crate::cli::output::{print, print_json};
use crate::cli::target::Target;

/// `holdfast sign`.
#[derive(clap::Args, Clone, Debug)]
pub struct Sign {
    /// The object
    #[arg(value_name = "BUCKET/KEY")]
    target: Target,
    /// What the URL allows: read, create, replace, delete
    #[arg(long, value_delimiter = ',', default_value = "read")]
    verbs: Vec<Verb>,
    /// How long the URL is valid, at most 7d
    #[arg(long, value_name = "TIME", default_value = "1h", value_parser = humantime::parse_duration)]
    expires_in: Duration,
    /// The largest upload, such as 10Mi
    #[arg(long, value_name = "BYTES")]
    max_size: Option<ByteCount>,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    connection: Connection,
}

impl Sign {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let options = holdfast::SignOptions {
            verbs: self.verbs.clone(),
            expires_in: Some(self.expires_in),
            max_size: self.max_size.map(|count| count.0),
        };
        let signed = self.connection.client()?.sign(self.target.bucket(), self.target.key(), options).await?;
        if self.json {
            return print_json(
                &serde_json::json!({ "url": signed.url, "expires_unix_ms": signed.expires_unix_ms }),
            );
        }
        print(format!("{}\n", signed.url).as_bytes())
    }
}

//! `node sign`.

use std::time::Duration;

use holdfast::{Client, Fit, ImageFormat, ImageOptions, UrlOptions, Verb, Version};
use node_objects::ByteCount;

use super::Connection;
use crate::failure::Failure;
use crate::output::{print, print_json};
use crate::target::Target;

/// `holdfast sign`.
#[derive(clap::Args, Clone, Debug)]
pub struct Sign {
    /// The object
    #[arg(value_name = "BUCKET/KEY")]
    target: Target,
    /// What the URL allows: read, create, replace, delete
    #[arg(long, value_delimiter = ',', default_value = "read")]
    verbs: Vec<Verb>,
    /// How long the URL is valid, or until when; at most 7d
    #[arg(long, visible_alias = "expires", value_name = "TIME", default_value = "1h", value_parser = super::moment::parse_lifetime)]
    expires_in: Duration,
    /// The largest upload, such as 10Mi
    #[arg(long, value_name = "BYTES")]
    max_size: Option<ByteCount>,
    #[command(flatten)]
    shown: Shown,
    /// Print JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    addressed: Addressed,
}

/// What a URL shows of its object.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct Shown {
    /// The only version that it reads [default: whichever is current]
    #[arg(long)]
    version: Option<Version>,
    #[command(flatten)]
    resized: Resized,
}

/// The variant of a picture that a URL shows.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct Resized {
    /// It shows the picture resized to this width
    #[arg(long, value_name = "PIXELS")]
    width: Option<u32>,
    /// It shows the picture resized to this height
    #[arg(long, value_name = "PIXELS")]
    height: Option<u32>,
    /// With a width and a height: cover or contain [default: cover]
    #[arg(long)]
    fit: Option<Fit>,
    /// Of a JPEG or WebP, 1 to 100 [default: 80]
    #[arg(long)]
    quality: Option<u8>,
    /// jpeg, png, webp or auto [default: the picture's own]
    #[arg(long)]
    format: Option<ImageFormat>,
}

/// A connection for a command that prints URLs.
#[derive(clap::Args, Clone, Debug)]
pub(super) struct Addressed {
    /// The address in the URLs, such as a load balancer's [default: the first endpoint]
    #[arg(long, env = "HOLDFAST_PUBLIC_URL", value_name = "URL")]
    public_url: Option<String>,
    #[command(flatten)]
    connection: Connection,
}

impl Shown {
    pub(super) fn options(&self) -> UrlOptions {
        let mut url = UrlOptions::default();
        url.version = self.version;
        url.image = self.resized.options();
        url
    }
}

impl Resized {
    pub(super) fn options(&self) -> ImageOptions {
        let mut image = ImageOptions::default();
        image.width = self.width;
        image.height = self.height;
        image.fit = self.fit;
        image.quality = self.quality;
        image.format = self.format;
        image
    }
}

impl Addressed {
    pub(super) fn client(&self) -> Result<Client, Failure> {
        let client = self.connection.client()?;
        match self.public_url.as_deref().filter(|url| !url.is_empty()) {
            Some(url) => Ok(client.with_public_url(url)?),
            None => Ok(client),
        }
    }
}

impl Sign {
    pub(super) async fn run(&self) -> Result<(), Failure> {
        let options = holdfast::SignOptions {
            verbs: self.verbs.clone(),
            expires_in: Some(self.expires_in),
            max_size: self.max_size.map(|count| count.0),
        };
        let url = self.shown.options();
        let signed =
            self.addressed.client()?.sign_url(self.target.bucket(), self.target.key(), options, url).await?;
        if self.json {
            return print_json(
                &serde_json::json!({ "url": signed.url, "expires_unix_ms": signed.expires_unix_ms }),
            );
        }
        eprintln!("expires {}", super::output::time_text(signed.expires_unix_ms));
        print(format!("{}\n", signed.url).as_bytes())
    }
}

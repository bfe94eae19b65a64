//! URLs that read objects over plain HTTP, and the signer that makes many of them with one call.

use std::time::Duration;

use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};
use holdfast_core::access::{View, folder_mac};
use holdfast_core::ids::ObjectName;
use holdfast_core::image::ImageOptions;
use holdfast_core::term::Version;
use holdfast_proto::v1;
use holdfast_proto::v1::access_client::AccessClient;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use tokio::time::Instant;

use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;

const ENCODED_IN_PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'.').remove(b'-').remove(b'_');

/// What a URL shows of its object. The default is the current original.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct UrlOptions {
    /// Only this version, which browsers may then cache without asking again.
    pub version: Option<Version>,
    /// A resized picture.
    pub image: ImageOptions,
}

/// How long a signer's URLs last, and stay the same. Both are whole seconds, and at most 7 days.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct SignerOptions {
    /// The least lifetime. Default: an hour.
    pub expires_in: Option<Duration>,
    /// The expiry is rounded up to a multiple of it. Default: a day, or `expires_in` if that is given and shorter.
    pub window: Option<Duration>,
}

/// Signs URLs for the objects under one prefix, without a call. Anybody who has it can read them all.
#[derive(Clone)]
pub struct Signer {
    base: String,
    bucket: String,
    prefix: String,
    /// With its secret. `None`: URLs need no token.
    grant: Option<(String, [u8; 32])>,
    expires_unix_ms: u64,
    renews_at: Instant,
    has_folders: bool,
}

impl UrlOptions {
    /// For this version.
    #[must_use]
    pub fn version(self, version: Version) -> Self {
        Self { version: Some(version), ..self }
    }

    /// With these image options.
    #[must_use]
    pub fn image(self, image: ImageOptions) -> Self {
        Self { image, ..self }
    }

    pub(crate) fn checked(self) -> Result<View, Error> {
        self.image.check()?;
        Ok(View { version: self.version, image: self.image })
    }
}

impl SignerOptions {
    /// With this least lifetime.
    #[must_use]
    pub fn expires_in(self, lifetime: Duration) -> Self {
        Self { expires_in: Some(lifetime), ..self }
    }

    /// With this window.
    #[must_use]
    pub fn window(self, window: Duration) -> Self {
        Self { window: Some(window), ..self }
    }
}

impl Client {
    /// An object's URL without a token, for a public bucket or an open cluster.
    pub fn url(&self, bucket: &str, key: &str, options: UrlOptions) -> Result<String, Error> {
        ObjectName::new(bucket, key)?;
        Ok(object_url(self.public_url(), bucket, key) + &options.checked()?.query_with(""))
    }

    /// A signer for the objects under `prefix`, which this client must be allowed to read. Its URLs are the same from
    /// every call and node within one window, so browsers cache what they show.
    ///
    /// ```no_run
    /// # async fn example(client: holdfast::Client, photo: holdfast::ObjectInfo) -> Result<(), holdfast::Error> {
    /// use holdfast::{ImageOptions, UrlOptions};
    ///
    /// let signer = client.signer("photos", "users/ann/", Default::default()).await?;
    /// let thumbnail = UrlOptions::default().version(photo.version).image(ImageOptions::default().width(400));
    /// println!("{}", signer.url(&photo.key, thumbnail)?);
    /// # Ok(()) }
    /// ```
    pub async fn signer(&self, bucket: &str, prefix: &str, options: SignerOptions) -> Result<Signer, Error> {
        let request = v1::CreateSignerRequest {
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            expires_in_s: whole_seconds(options.expires_in)?,
            window_s: whole_seconds(options.window)?,
        };
        let v1::CreateSignerResponse { grant, secret, expires_unix_ms, renew_in_ms, has_folders } =
            call!(self, AccessClient, create_signer, request, 0)?;
        Ok(Signer {
            base: self.public_url().to_owned(),
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            grant: secret[..].try_into().ok().map(|secret| (grant, secret)),
            expires_unix_ms,
            has_folders,
            renews_at: Instant::now() + Duration::from_millis(renew_in_ms.min(u32::MAX.into())),
        })
    }
}

impl Signer {
    /// A URL that opens only this object, version and picture size. Errors with `Invalid` for a key outside the prefix.
    pub fn url(&self, key: &str, options: UrlOptions) -> Result<String, Error> {
        let (_, view) = (ObjectName::new(&self.bucket, key)?, options.checked()?);
        if !key.starts_with(&self.prefix) {
            return Err(Error::invalid(format!("{key:?} is outside the signer's prefix {:?}", self.prefix)));
        }
        let token = self.grant.as_ref().map(|(grant, secret)| format!("{grant}.{}", view.mac(secret, key)));
        Ok(object_url(&self.base, &self.bucket, key) + &view.query_with(&token.unwrap_or_default()))
    }

    /// A URL to which the path of any object below `folder` can be appended, as an HLS player does.
    pub fn folder_url(&self, folder: &str) -> Result<String, Error> {
        ObjectName::new(&self.bucket, folder)?;
        if !folder.starts_with(&self.prefix) || !folder.ends_with('/') {
            return Err(Error::invalid(format!(
                "{folder:?} must begin with {:?} and end with /",
                self.prefix
            )));
        }
        let token = match &self.grant {
            Some(_) if !self.has_folders => {
                return Err(Error::invalid(
                    "folder links need cluster feature level 4: upgrade every node".to_owned(),
                ));
            }
            Some((grant, secret)) => {
                format!("{grant}.{}.{}", folder_mac(secret, folder), BASE64_URL_SAFE_NO_PAD.encode(folder))
            }
            None => String::new(),
        };
        Ok(folder_url(&self.base, &self.bucket, folder, &token))
    }

    /// The value of an `<img>`'s `srcset`, with a URL for each width. If `options` has a width and a height, each keeps
    /// their ratio.
    pub fn srcset(&self, key: &str, widths: &[u32], options: UrlOptions) -> Result<String, Error> {
        let image = options.checked()?.image;
        let candidate = |&width: &u32| {
            let mut sized = image.width(width);
            sized.height =
                image.height.zip(image.width).map(|(height, of)| (height.saturating_mul(width) / of).max(1));
            Ok(format!("{} {width}w", self.url(key, options.image(sized))?))
        };
        Ok(widths.iter().map(candidate).collect::<Result<Vec<_>, Error>>()?.join(", "))
    }

    /// When its URLs stop working.
    pub fn expires_unix_ms(&self) -> u64 {
        self.expires_unix_ms
    }

    /// Whether its window has ended. Its URLs then last for less than `expires_in`: ask for a new signer.
    pub fn is_due(&self) -> bool {
        Instant::now() >= self.renews_at
    }
}

pub(crate) fn object_url(base: &str, bucket: &str, key: &str) -> String {
    format!("{base}/o/{bucket}/{}", utf8_percent_encode(key, ENCODED_IN_PATH))
}

pub(crate) fn folder_url(base: &str, bucket: &str, folder: &str, token: &str) -> String {
    if token.is_empty() { object_url(base, bucket, folder) } else { format!("{base}/_s/{bucket}/{token}/") }
}

/// On the wire 0 is the default, which is longer than what was asked for.
pub(crate) fn whole_seconds(time: Option<Duration>) -> Result<u64, Error> {
    match time.map(|time| time.as_secs()) {
        Some(0) => Err(Error::invalid("a lifetime or window must be at least a second".to_owned())),
        seconds => Ok(seconds.unwrap_or(0)),
    }
}

//! Share links: URLs that read one object or folder until they are revoked.

use std::time::Duration;

use holdfast_core::access::View;
use holdfast_core::image::ImageOptions;
use holdfast_core::term::Version;
use holdfast_proto::v1;
use holdfast_proto::v1::shares_client::SharesClient;

use crate::access::changed;
use crate::client::Client;
use crate::error::Error;
use crate::keyless::call;
use crate::urls::{folder_url, object_url, whole_seconds};

/// A node lists the caller's links before it answers.
const LIST_WORK_MS: u64 = 2_000;

/// The default link reads the key's current object until it is revoked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct ShareOptions {
    /// It reads only this version.
    pub version: Option<Version>,
    /// It reads only this variant, which has none of the original's metadata.
    pub image: ImageOptions,
    /// At most ten years.
    pub expires_in: Option<Duration>,
    /// See [`Self::pinned`].
    pin: bool,
}

/// The default link reads the files whose names its holder knows, until it is revoked.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct FolderOptions {
    /// It also lists the folder.
    pub list: bool,
    /// It opens only this variant of each picture, and no other file.
    pub image: ImageOptions,
    /// At most ten years.
    pub expires_in: Option<Duration>,
}

/// One link.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct ShareLink {
    /// For [`Client::revoke_share`]. It is not secret.
    pub id: String,
    /// Its object's key.
    pub key: String,
    /// `None`: it reads the current one.
    pub version: Option<Version>,
    /// It reads only the bytes that its key had when it was made.
    pub pinned: bool,
    /// `key` is a prefix, and a file's path can be appended to `url`.
    pub folder: bool,
    /// It lists its folder.
    pub lists: bool,
    /// Empty: it reads the original.
    pub image: ImageOptions,
    /// Anybody who has it can read the object.
    pub url: String,
    /// As an object's owner. `None` on an open cluster.
    pub creator: Option<String>,
    /// When it was made.
    pub created_unix_ms: u64,
    /// `None`: never.
    pub expires_unix_ms: Option<u64>,
}

impl ShareOptions {
    /// For this version.
    #[must_use]
    pub fn version(self, version: Version) -> Self {
        Self { version: Some(version), ..self }
    }

    /// For the bytes of this version, which must be current. The link outlasts metadata edits and an undelete, and never reads
    /// another file of the same name. Below feature level 4, and on an open cluster, it is for the version itself.
    #[must_use]
    pub fn pinned(self, version: Version) -> Self {
        Self { pin: true, ..self.version(version) }
    }

    /// With these image options.
    #[must_use]
    pub fn image(self, image: ImageOptions) -> Self {
        Self { image, ..self }
    }

    /// With this lifetime.
    #[must_use]
    pub fn expires_in(self, lifetime: Duration) -> Self {
        Self { expires_in: Some(lifetime), ..self }
    }
}

impl Client {
    /// Makes a link to an existing object. Needs the verbs `read` and `share`.
    pub async fn share(&self, bucket: &str, key: &str, options: ShareOptions) -> Result<ShareLink, Error> {
        let request = v1::CreateShareRequest {
            request_id: self.request_id(),
            bucket: bucket.to_owned(),
            key: key.to_owned(),
            version: options.version.map(|version| version.to_text()).unwrap_or_default(),
            image: options.image.to_query(),
            pin: options.pin,
            expires_in_s: whole_seconds(options.expires_in)?,
        };
        Ok(self.link_of(bucket, changed(call!(self, SharesClient, create, request, LIST_WORK_MS))?))
    }

    /// Makes a link to all present and later objects under a prefix that ends with `/`.
    pub async fn share_folder(
        &self,
        bucket: &str,
        prefix: &str,
        options: FolderOptions,
    ) -> Result<ShareLink, Error> {
        let request = v1::CreateFolderShareRequest {
            request_id: self.request_id(),
            bucket: bucket.to_owned(),
            prefix: prefix.to_owned(),
            list: options.list,
            expires_in_s: whole_seconds(options.expires_in)?,
        };
        let made = if options.image.is_empty() {
            call!(self, SharesClient, create_folder, request, LIST_WORK_MS)
        } else {
            let request = v1::CreateResizedFolderShareRequest {
                folder: Some(request),
                image: options.image.to_query(),
            };
            call!(self, SharesClient, create_resized_folder, request, LIST_WORK_MS)
        };
        Ok(self.link_of(bucket, changed(made)?))
    }

    /// This client's links to keys under `prefix`, or everybody's with an admin key. The oldest first.
    pub async fn shares(&self, bucket: &str, prefix: &str) -> Result<Vec<ShareLink>, Error> {
        self.links(bucket, prefix, false).await
    }

    /// Everybody's links, for a holder of the verb `grant`. The URLs of others' links have no token.
    pub async fn all_shares(&self, bucket: &str, prefix: &str) -> Result<Vec<ShareLink>, Error> {
        self.links(bucket, prefix, true).await
    }

    async fn links(&self, bucket: &str, prefix: &str, of_all: bool) -> Result<Vec<ShareLink>, Error> {
        let (mut links, mut page_token) = (Vec::new(), String::new());
        loop {
            let request =
                v1::ListSharesRequest { bucket: bucket.to_owned(), prefix: prefix.to_owned(), page_token };
            let page = if of_all {
                call!(self, SharesClient, list_all, request, LIST_WORK_MS)?
            } else {
                call!(self, SharesClient, list, request, LIST_WORK_MS)?
            };
            links.extend(page.shares.into_iter().map(|share| self.link_of(bucket, share)));
            page_token = page.next_page_token;
            if page_token.is_empty() {
                links.sort_by_key(|link| link.created_unix_ms);
                return Ok(links);
            }
        }
    }

    /// Ends a link on every node. `false`: there was none, perhaps because an earlier attempt of this call revoked it.
    pub async fn revoke_share(&self, bucket: &str, id: &str) -> Result<bool, Error> {
        let request = v1::RevokeShareRequest { bucket: bucket.to_owned(), id: id.to_owned() };
        Ok(changed(call!(self, SharesClient, revoke, request, LIST_WORK_MS))?.revoked)
    }

    pub(crate) fn link_of(&self, bucket: &str, share: v1::Share) -> ShareLink {
        let v1::Share {
            id,
            key,
            version,
            token,
            creator,
            created_unix_ms,
            expires_unix_ms,
            image,
            pinned,
            folder,
            lists,
        } = share;
        let view = View { version: version.parse().ok(), image: image.parse().unwrap_or_default() };
        ShareLink {
            id,
            url: if folder {
                folder_url(self.public_url(), bucket, &key, &token)
            } else {
                object_url(self.public_url(), bucket, &key) + &view.query_with(&token)
            },
            folder,
            lists,
            key,
            version: view.version,
            image: view.image,
            pinned,
            creator: Some(creator).filter(|creator| !creator.is_empty()),
            created_unix_ms,
            expires_unix_ms: Some(expires_unix_ms).filter(|unix_ms| *unix_ms > 0),
        }
    }
}

impl std::fmt::Debug for ShareLink {
    /// Without the URL, which is a credential.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ShareLink").field("id", &self.id).field("key", &self.key).finish_non_exhaustive()
    }
}

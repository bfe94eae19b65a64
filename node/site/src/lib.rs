//! Deploys, rolls back and prunes a website's releases, through the client. `holdfast_core::site` has the format.

#![allow(missing_docs, reason = "the items are public only for the CLI and the simulator")]

use std::collections::BTreeMap;
use std::io::{self, Read as _};
use std::time::Duration;

use futures_util::future::try_join_all;
use futures_util::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use holdfast::{Client, Code, Condition, Entry, Error, ListOptions, ObjectInfo, PutOptions};
use holdfast_core::error::Error as Cause;
use holdfast_core::site::{CURRENT, CURRENT_CACHED_MS, FOLDER, Release, Releases, is_compressed};
use tokio::io::{AsyncRead, AsyncReadExt as _};
use tokio::time::{Instant, sleep};

const FILES_MAX: usize = 16;
/// A file is compressed in memory.
const COMPRESSED_BYTES_MAX: u64 = 32 << 20;

/// A node frees the space of deleted files within seconds.
const SPACE_WAIT_MAX: Duration = Duration::from_secs(60);
const SPACE_POLL: Duration = Duration::from_millis(500);

/// The BLAKE3 and the size of each path.
pub type Files = BTreeMap<String, ([u8; 32], u64)>;
/// Reads the file with a path.
pub type Open<'a> = &'a (dyn Fn(&str) -> io::Result<Box<dyn AsyncRead + Send + Unpin>> + Sync);

/// A site as it was read. Changing it fails with `ConditionFailed` if somebody else has since.
pub struct Deployer<'a> {
    client: &'a Client,
    bucket: &'a str,
    pub releases: Releases,
    unchanged: Condition,
}

impl<'a> Deployer<'a> {
    pub async fn read(client: &'a Client, bucket: &'a str) -> Result<Self, Error> {
        let (releases, unchanged) = match client.get(bucket, CURRENT, Default::default()).await {
            Err(error) if error.is_not_found() => (Releases::default(), Condition::IfAbsent),
            current => {
                let (current, foreign) = (current?, |_| {
                    invalid(format!("{bucket}/{CURRENT} was not written by a deploy: use another bucket"))
                });
                (
                    serde_json::from_slice(&current.body).map_err(foreign)?,
                    Condition::IfVersion(current.info.version),
                )
            }
        };
        Ok(Self { client, bucket, releases, unchanged })
    }

    /// Those of the live release.
    pub async fn live_files(&self) -> Result<Files, Error> {
        let Some(live) = self.releases.releases.first() else { return Ok(Files::new()) };
        self.files_of(live).await
    }

    pub async fn files_of(&self, release: &Release) -> Result<Files, Error> {
        let prefix = format!("{FOLDER}{}/", release.id);
        let file = |entry| match entry {
            Entry::Object(info) => Some((info.key[prefix.len()..].to_owned(), (info.hash, info.size))),
            Entry::Prefix(_) => None,
        };
        Ok(self.list(&prefix, "").await?.into_iter().filter_map(file).collect())
    }

    /// Uploads the files that differ from the `live` ones, and has the nodes copy the others. It takes over from a deploy that is
    /// under way, which then fails.
    pub async fn upload(
        &mut self,
        files: &Files,
        live: &Files,
        open: Open<'_>,
        random: u64,
    ) -> Result<Release, Error> {
        let id = self.releases.begin(random);
        let created_unix_ms = self.swap().await?.modified_unix_ms;
        // What a killed deploy has left may fill the quota.
        self.prune().await?;
        let mut stores = stream::FuturesUnordered::new();
        let stored = async {
            self.client.put(self.bucket, &claim_key(&id), "", PutOptions::default()).await?;
            for (path, file) in files {
                if stores.len() == FILES_MAX {
                    stores.try_next().await?;
                }
                stores.push(self.store(&id, path, *file, live.get(path) == Some(file), open).boxed());
            }
            stores.by_ref().try_collect::<()>().await
        };
        if let Err(error) = stored.await {
            // On a full disk, the next deploy could not even begin.
            if is_full(&error) {
                stores.count().await;
                drop(self.delete(&format!("{FOLDER}{id}")).await);
            }
            return Err(error);
        }
        if !self.claim(&id).await? {
            let message = "another deploy has deleted this one's files to make room";
            return Err(Cause::new(Code::ConditionFailed(None), message).into());
        }
        Ok(Release {
            id: id.clone(),
            created_unix_ms,
            files: files.len() as u64,
            bytes: files.values().map(|(_, size)| size).sum(),
            is_withdrawn: false,
        })
    }

    /// Returns once every node serves it.
    pub async fn publish(&mut self, release: Release, keep: usize) -> Result<(), Error> {
        self.releases.publish(release, keep);
        self.swap().await?;
        sleep(Duration::from_millis(CURRENT_CACHED_MS)).await;
        Ok(())
    }

    /// Forgets kept releases, and returns once no node serves their assets. [`Self::prune`] then deletes their files.
    pub async fn forget(&mut self, numbers: &[u64]) -> Result<(), Error> {
        let live = self
            .releases
            .releases
            .first()
            .cloned()
            .ok_or_else(|| invalid("the site has no release".to_owned()))?;
        let dropped = self.releases.forget(numbers);
        match self.publish(live, usize::MAX).await {
            Err(error) if is_full(&error) => {}
            published => return published,
        }
        // The files must go first. A rollback refuses a release that lacks any.
        for release in dropped {
            self.delete(&format!("{FOLDER}{}", release.id)).await?;
        }
        self.swap_once_there_is_space().await
    }

    /// Deletes what killed deploys have left, on a disk too full to begin another. Answers whether there was anything, once the
    /// space is free. This deployer is then as if it had just been read.
    pub async fn free_space(&mut self) -> Result<bool, Error> {
        *self = Self::read(self.client, self.bucket).await?;
        let mut has_deleted = !self.prune().await?.is_empty();
        if let Some(id) = self.releases.pending.take()
            && self.claim(&id).await?
        {
            self.delete(&format!("{FOLDER}{id}")).await?;
            has_deleted = true;
        }
        if has_deleted {
            self.swap_once_there_is_space().await?;
        }
        Ok(has_deleted)
    }

    /// Deletes the releases that are no longer kept, and what failed deploys have left. Answers their folders.
    pub async fn prune(&self) -> Result<Vec<String>, Error> {
        // In this order: see `Releases`.
        let folders = self.list(FOLDER, "/").await?;
        let Self { releases, .. } = Self::read(self.client, self.bucket).await?;
        let garbage = Vec::from_iter(
            folders
                .iter()
                .map(Entry::name)
                .filter(|name| name.ends_with('/') && releases.is_garbage(name))
                .map(str::to_owned),
        );
        for folder in &garbage {
            self.delete(folder).await?;
        }
        Ok(garbage)
    }

    /// Takes a pending release, either to publish it or to delete it. Only one caller can, and a full disk allows it.
    async fn claim(&self, id: &str) -> Result<bool, Error> {
        Ok(self.client.delete(self.bucket, &claim_key(id), Default::default()).await?.found)
    }

    /// Deletes the files under a prefix, and the unfinished uploads too if the caller is an administrator.
    async fn delete(&self, prefix: &str) -> Result<(), Error> {
        if let Ok(unfinished) = self.client.unfinished_uploads(self.bucket, prefix).await {
            // Any that stay expire by themselves.
            drop(
                try_join_all(unfinished.uploads.iter().map(|upload| self.client.abort_upload(upload))).await,
            );
        }
        for some in self.list(prefix, "").await?.chunks(4 * FILES_MAX) {
            try_join_all(
                some.iter().map(|file| self.client.delete(self.bucket, file.name(), Default::default())),
            )
            .await?;
        }
        Ok(())
    }

    async fn swap_once_there_is_space(&mut self) -> Result<(), Error> {
        let until = Instant::now() + SPACE_WAIT_MAX;
        loop {
            match self.swap().await {
                Err(error) if is_full(&error) && Instant::now() < until => sleep(SPACE_POLL).await,
                swapped => return swapped.map(drop),
            }
        }
    }

    async fn swap(&mut self) -> Result<ObjectInfo, Error> {
        let options = PutOptions {
            content_type: "application/json".to_owned(),
            condition: self.unchanged,
            ..PutOptions::default()
        };
        let info = self
            .client
            .put(self.bucket, CURRENT, serde_json::json!(self.releases).to_string(), options)
            .await?;
        self.unchanged = Condition::IfVersion(info.version);
        Ok(info)
    }

    async fn store(
        &self,
        id: &str,
        path: &str,
        (hash, size): ([u8; 32], u64),
        is_live: bool,
        open: Open<'_>,
    ) -> Result<(), Error> {
        let unreadable = |error| invalid(format!("cannot read {path}: {error}"));
        for is_gzip in [false, true]
            .into_iter()
            .take(1 + usize::from(is_compressed(path) && size <= COMPRESSED_BYTES_MAX))
        {
            let key = |id: &str| format!("{FOLDER}{id}{}/{path}", if is_gzip { ".gz" } else { "" });
            if is_live {
                match self
                    .client
                    .copy(self.bucket, &key(&self.releases.releases[0].id), &key(id), Default::default())
                    .await
                {
                    Ok(_) => continue,
                    Err(error) if !error.is_not_found() => return Err(error),
                    Err(_) => {}
                }
            }
            let file = open(path).map_err(unreadable)?;
            let read_hash = if is_gzip {
                let (mut plain, mut packed) = (Vec::new(), Vec::new());
                file.take(size + 1).read_to_end(&mut plain).await.map_err(unreadable)?;
                flate2::read::GzEncoder::new(&*plain, flate2::Compression::best())
                    .read_to_end(&mut packed)
                    .map_err(unreadable)?;
                self.client
                    .with_object_headers([("content-encoding", "gzip")])
                    .put(self.bucket, &key(id), packed, PutOptions::default())
                    .await?;
                blake3::hash(&plain).into()
            } else {
                self.client.put_sized(self.bucket, &key(id), file, size, PutOptions::default()).await?.hash
            };
            if read_hash != hash {
                return Err(invalid(format!(
                    "{path} has changed during the deploy: let the build finish first"
                )));
            }
        }
        Ok(())
    }

    async fn list(&self, prefix: &str, delimiter: &str) -> Result<Vec<Entry>, Error> {
        let options = ListOptions {
            prefix: prefix.to_owned(),
            delimiter: delimiter.to_owned(),
            ..ListOptions::default()
        };
        self.client.list(self.bucket, options)?.entries().try_collect().await
    }
}

/// Whether a write was refused for lack of space.
pub fn is_full(error: &Error) -> bool {
    matches!(error.code(), Code::DiskFull | Code::QuotaExceeded)
}

/// The object whose delete claims a pending release. No request for a site's file leads to it.
fn claim_key(id: &str) -> String {
    format!("{FOLDER}{id}.gz/.pending")
}

fn invalid(message: String) -> Error {
    Cause::owned(Code::Invalid, message).into()
}

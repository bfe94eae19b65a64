//! Brings one object's body from the cluster into the folder. The client verifies every byte against its BLAKE3.

use std::cell::Cell;
use std::fs::{self, File};
use std::io::Write as _;
use std::path::PathBuf;
use std::sync::Arc;

use bytes::Bytes;
use holdfast::{Client, Code, GetOptions, Range, Reading, Version};
use tokio::sync::Mutex;

use crate::bodies::{Bodies, hash_of};
use crate::error::{At as _, Error};
use crate::folder::Folder;
use crate::manifest::Entry;
use crate::progress::Meter;
use crate::window::{Window, blocking, is_small};

/// How often the download of an object begins anew because it was replaced meanwhile.
const ATTEMPTS: usize = 5;

/// What became of a listed object.
pub(crate) enum Fetched {
    /// The body of this entry is in the folder. It is a later version if the listed one was replaced.
    Stored(Entry),
    Deleted,
    /// Why the cluster cannot give it.
    Failed(String),
}

pub(crate) struct Fetcher<'a> {
    client: &'a Client,
    bodies: Bodies,
    partial: PathBuf,
    meter: &'a Meter<'a>,
    window: Window,
    /// By a hash's first byte: two keys with the same body share its partial file.
    downloading: [Mutex<()>; 256],
    pub(crate) transferred: Cell<u64>,
}

impl<'a> Fetcher<'a> {
    pub(crate) fn new(client: &'a Client, folder: &Folder, meter: &'a Meter<'a>) -> Self {
        Self {
            client,
            bodies: Bodies::of(folder),
            partial: folder.partial_path(),
            meter,
            window: Window::new(),
            downloading: std::array::from_fn(|_| Mutex::new(())),
            transferred: Cell::new(0),
        }
    }

    /// `current`: its native version, if it is the key's current one.
    pub(crate) async fn fetch(&self, listed: Entry, current: Option<Version>) -> Result<Fetched, Error> {
        let _memory = self.window.admit(listed.size).await;
        if self.is_there(&listed).await {
            return Ok(Fetched::Stored(listed));
        }
        for attempt in 0..ATTEMPTS {
            let stored = match current {
                _ if listed.is_marker() => self.store_small(&listed, Bytes::new()).await.map(|()| None),
                Some(version) if attempt == 0 && is_small(listed.size) => {
                    self.get_small(&listed, version).await.map(|()| None)
                }
                _ => Box::pin(self.download(&listed)).await.map(Some),
            };
            match stored {
                Ok(current) => return Ok(Fetched::Stored(current.unwrap_or(listed))),
                Err(Error::Cluster(error)) => match error.code() {
                    // It may have become an old version.
                    Code::NotFound if attempt == 0 && listed.version_id.is_some() => {}
                    Code::NotFound => return Ok(Fetched::Deleted),
                    // A delete marker has taken over the id `null`.
                    Code::Invalid if listed.version_id.is_some() => return Ok(Fetched::Deleted),
                    Code::ConditionFailed(_) => {}
                    Code::Integrity => return Ok(Fetched::Failed(format!("{}: {error}", listed.name()))),
                    _ => return Err(error.into()),
                },
                Err(error) => return Err(error),
            }
        }
        Ok(Fetched::Failed(format!("{}: it was replaced during each of {ATTEMPTS} downloads", listed.name())))
    }

    /// Whether another key, or an interrupted run, has brought the body.
    async fn is_there(&self, entry: &Entry) -> bool {
        let (bodies, hash) = (self.bodies.clone(), entry.blake3);
        self.bodies.check_size(entry).is_ok()
            && blocking(move || bodies.check_hash(&hash, |_| {}).is_ok()).await
    }

    /// The client sends many of these in one batch.
    async fn get_small(&self, entry: &Entry, version: Version) -> Result<(), Error> {
        let options = GetOptions { if_version: Some(version), ..GetOptions::default() };
        self.store_small(entry, self.client.get(&entry.bucket, &entry.key, options).await?.body).await
    }

    async fn store_small(&self, entry: &Entry, body: Bytes) -> Result<(), Error> {
        self.meter.on_bytes(body.len());
        let number = self.transferred.replace(self.transferred.get() + 1);
        let (bodies, hash, path) =
            (self.bodies.clone(), entry.blake3, self.partial.join(format!("small-{number}")));
        blocking(move || fs::write(&path, body).at(&path).and_then(|()| bodies.adopt(&path, &hash))).await
    }

    /// What the key, or its version id, names now. It continues the partial file of an interrupted run.
    async fn download(&self, listed: &Entry) -> Result<Entry, Error> {
        let whole = self.read(listed, GetOptions::default()).await?;
        let entry = Entry::new(&listed.bucket, whole.info.clone(), listed.version_id.clone());
        let _alone = self.downloading[usize::from(entry.blake3.as_bytes()[0])].lock().await;
        if self.is_there(&entry).await {
            return Ok(entry);
        }
        let path = self.partial.join(entry.blake3.to_hex().as_str());
        let file = Arc::new(File::options().append(true).create(true).open(&path).at(&path)?);
        let mut is_complete = false;
        if let kept @ 1.. = file.metadata().at(&path)?.len().min(entry.size.saturating_sub(1)) {
            file.set_len(kept).at(&path)?;
            let rest = GetOptions {
                range: Some(Range::From(kept)),
                if_version: Some(whole.info.version),
                ..GetOptions::default()
            };
            self.append(self.read(&entry, rest).await?, &file).await?;
            // A power loss may have left other bytes in it.
            let resumed = path.clone();
            is_complete = blocking(move || hash_of(&resumed, |_| {})).await.at(&path)? == entry.blake3;
        }
        if !is_complete {
            file.set_len(0).at(&path)?;
            self.append(whole, &file).await?;
        }
        self.transferred.set(self.transferred.get() + 1);
        self.bodies.adopt(&path, &entry.blake3).map(|()| entry)
    }

    async fn read(
        &self,
        Entry { bucket, key, version_id, .. }: &Entry,
        options: GetOptions,
    ) -> Result<Reading, holdfast::Error> {
        match version_id {
            Some(id) => self.client.read_version(bucket, key, id, options).await,
            None => self.client.read(bucket, key, options).await,
        }
    }

    async fn append(&self, mut reading: Reading, file: &Arc<File>) -> Result<(), Error> {
        while let Some(piece) = reading.next().await {
            // A piece that is not found is of a replaced version, and the key may well have another.
            let piece = piece.map_err(|error| match error.is_not_found() {
                true => {
                    holdfast_core::error::Error::new(Code::ConditionFailed(None), "it was replaced").into()
                }
                false => error,
            })?;
            self.meter.on_bytes(piece.len());
            let file = file.clone();
            blocking(move || (&*file).write_all(&piece)).await.at(&self.partial)?;
        }
        Ok(())
    }
}

//! Puts a generation's objects into a cluster, and then its settings: a bucket's limits may have been tightened since its
//! objects were written.

use std::pin::{Pin, pin};
use std::task::{Context, Poll};

use futures_util::{TryStreamExt as _, stream};
use holdfast::{Client, Code, Condition, ImportOptions, ImportedSetting, ObjectInfo, PutOptions, UploadId};
use holdfast_core::headers::MODIFIED_ATTRIBUTE;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::watch;

use crate::bodies::Bodies;
use crate::error::{At as _, Error};
use crate::folder::Folder;
use crate::generation::Generation;
use crate::listing::Listing;
use crate::manifest::Entry;
use crate::progress::{Meter, Observer};
use crate::scope::Scope;
use crate::window::{OBJECTS_MAX, Window, blocking, is_small};

/// What to restore, and how.
#[derive(Clone, Debug, Default)]
pub struct RestoreOptions {
    /// The part of the generation.
    pub scope: Scope,
    /// Also replace newer objects, and bucket settings that differ.
    pub overwrite: bool,
    /// Change nothing.
    pub dry_run: bool,
}

/// What a restore has done, or would do.
#[derive(Debug, Default)]
#[non_exhaustive]
pub struct Restored {
    /// Objects that it has written.
    pub restored: u64,
    /// The sum of their sizes.
    pub restored_bytes: u64,
    /// Objects that the cluster had as they are in the backup.
    pub unchanged: u64,
    /// Objects that it has left alone, because the cluster has a later version.
    pub newer: u64,
    /// Objects that are damaged in the backup, or that the cluster has refused.
    pub failed: u64,
    /// Each bucket, issuer and access key.
    pub settings: Vec<ImportedSetting>,
}

enum Outcome {
    Restored,
    Unchanged,
    Newer,
    Failed(String),
}

/// Restores a generation of `folder`. It turns on [`Client::use_attributes`].
pub async fn restore(
    client: &Client,
    folder: &Folder,
    generation: &Generation,
    options: &RestoreOptions,
    observer: &dyn Observer,
) -> Result<Restored, Error> {
    let (summary, settings) = (&generation.summary, generation.settings_to_restore(folder, observer)?);
    generation.check_manifest()?;
    let scope = if options.scope.covers(&summary.scope) { &summary.scope } else { &options.scope };
    client.use_attributes();
    let mut import = ImportOptions::default();
    // The settings are the whole bucket's, so a restore of one folder replaces none.
    (import.bucket, import.overwrite) =
        (scope.parts().0.to_owned(), options.overwrite && scope.parts().1.is_empty());
    import.dry_run = true;
    let mut imported = client.import_settings(&settings, &import).await?;
    imported.warnings.iter().for_each(|warning| observer.on_warning(warning));
    if summary.failed > 0 {
        observer.on_warning(&format!(
            "the generation lacks {} objects that its backup could not read",
            summary.failed
        ));
    }
    let meter = Meter::new(observer, (*scope == summary.scope).then_some(summary.objects));
    let restorer =
        Restorer { client, bodies: Bodies::of(folder), options, meter: &meter, window: Window::new() };
    let mut done = restorer.restore_all(generation, scope).await?;
    if done.restored + done.unchanged + done.newer + done.failed == 0 && !options.scope.as_str().is_empty() {
        return Err(Error::Usage(format!(
            "generation {} has no objects under {}",
            generation.name,
            scope.as_str()
        )));
    }
    if !options.dry_run {
        import.dry_run = false;
        imported = client.import_settings(&settings, &import).await?;
    }
    done.settings = imported.items;
    Ok(done)
}

struct Restorer<'a> {
    client: &'a Client,
    bodies: Bodies,
    options: &'a RestoreOptions,
    meter: &'a Meter<'a>,
    window: Window,
}

impl Restorer<'_> {
    async fn restore_all(&self, generation: &Generation, scope: &Scope) -> Result<Restored, Error> {
        let is_wanted = |entry: &Result<Entry, Error>| {
            entry.as_ref().ok().is_none_or(|entry| scope.contains(&entry.bucket, &entry.key))
        };
        let entries = generation.entries()?.filter(is_wanted);
        let paired = stream::try_unfold((entries, None::<Listing>), async |(mut entries, listing)| {
            let Some(entry) = entries.next().transpose()? else { return Ok(None) };
            let mut listing = match listing.filter(|listing| listing.bucket == entry.bucket) {
                Some(listing) => listing,
                None => Listing::begin(self.client, &entry.bucket, scope.parts().1)?,
            };
            let current = listing.seek(&entry.key).await?;
            Ok::<_, Error>(Some(((entry, current), (entries, Some(listing)))))
        });
        let outcomes =
            paired.map_ok(async |(entry, current)| Ok((self.restore_one(&entry, current).await?, entry)));
        let (mut outcomes, mut done) =
            (pin!(outcomes.try_buffer_unordered(OBJECTS_MAX)), Restored::default());
        let observer = self.meter.observer;
        while let Some((outcome, entry)) = outcomes.try_next().await? {
            match outcome {
                Outcome::Restored => {
                    (done.restored, done.restored_bytes) =
                        (done.restored + 1, done.restored_bytes + entry.size);
                    if self.options.dry_run {
                        observer.on_planned(&entry.name());
                    }
                }
                Outcome::Unchanged => done.unchanged += 1,
                Outcome::Newer => {
                    done.newer += 1;
                    observer.on_warning(&format!("{} is newer in the cluster, and stays", entry.name()));
                }
                Outcome::Failed(why) => {
                    done.failed += 1;
                    observer.on_failure(&format!("{}: {why}", entry.name()));
                }
            }
            self.meter.on_object();
        }
        Ok(done)
    }

    async fn restore_one(&self, entry: &Entry, current: Option<ObjectInfo>) -> Result<Outcome, Error> {
        let condition = match current.map(|info| (info.version, Entry::new(&entry.bucket, info))) {
            Some((_, current)) if is_same(&current, entry) => return Ok(Outcome::Unchanged),
            _ if self.options.overwrite => Condition::Always,
            Some((_, current)) if current.modified_unix_ms >= entry.modified_unix_ms => {
                return Ok(Outcome::Newer);
            }
            // So that a write since the listing stays too.
            Some((version, _)) => Condition::IfVersion(version),
            None => Condition::IfAbsent,
        };
        let stored = match self.bodies.check_size(entry) {
            Ok(()) if !self.options.dry_run => Box::pin(self.put(entry, condition)).await,
            checked => checked,
        };
        match stored {
            Ok(()) => Ok(Outcome::Restored),
            Err(Error::Cluster(error)) => match error.code() {
                Code::ConditionFailed(_) => Ok(Outcome::Newer),
                Code::Invalid | Code::TooLarge(_) | Code::Forbidden | Code::QuotaExceeded => {
                    Ok(Outcome::Failed(error.to_string()))
                }
                _ => Err(error.into()),
            },
            Err(error) => Ok(Outcome::Failed(error.to_string())),
        }
    }

    async fn put(&self, entry: &Entry, condition: Condition) -> Result<(), Error> {
        let _memory = self.window.admit(entry.size).await;
        let modified = (MODIFIED_ATTRIBUTE.to_owned(), entry.modified_unix_ms.to_string());
        let client = self.client.with_object_headers(
            entry.headers.clone().into_iter().chain(entry.attributes.clone()).chain([modified]),
        );
        let (content_type, metadata) = (entry.content_type.clone(), entry.metadata.clone());
        let options = PutOptions { content_type, metadata, condition, ..PutOptions::default() };
        let (bodies, hash) = (self.bodies.clone(), entry.blake3);
        if is_small(entry.size) {
            let body = blocking(move || bodies.read(&hash)).await?;
            client.put(&entry.bucket, &entry.key, body, options).await?;
            self.meter.on_bytes(entry.size as usize);
            return Ok(());
        }
        // Before the first chunk: the client would store whatever it reads.
        blocking(move || bodies.check_hash(&hash, |_| {})).await?;
        // The same in each run, which so continues an interrupted one's upload.
        let upload_id =
            Some(UploadId(u128::from_be_bytes(*hash.as_bytes().first_chunk().expect("a hash is longer"))));
        match self.upload(&client, entry, PutOptions { upload_id, ..options.clone() }).await {
            Err(Error::Cluster(error))
                if matches!(error.code(), Code::Invalid | Code::ChecksumMismatch | Code::Integrity) =>
            {
                self.upload(&client, entry, options).await
            }
            uploaded => uploaded,
        }
    }

    async fn upload(&self, client: &Client, entry: &Entry, options: PutOptions) -> Result<(), Error> {
        let path = self.bodies.path(&entry.blake3);
        let (counted, mut read) = watch::channel(0);
        let file = Counted { file: tokio::fs::File::open(&path).await.required(&path)?, bytes: counted };
        let shown = async {
            let mut before = 0;
            while read.changed().await.is_ok() {
                let now = *read.borrow();
                self.meter.on_bytes(now - std::mem::replace(&mut before, now));
            }
        };
        let (stored, ()) =
            tokio::join!(client.put_sized(&entry.bucket, &entry.key, file, entry.size, options), shown);
        if entry.blake3 == stored?.hash {
            Ok(())
        } else {
            Err(Error::damaged(&path, "changed during its upload: restore it again with --overwrite"))
        }
    }
}

/// Whether only their times differ.
fn is_same(current: &Entry, entry: &Entry) -> bool {
    (current.blake3, &current.content_type, &current.metadata, &current.headers, &current.attributes)
        == (entry.blake3, &entry.content_type, &entry.metadata, &entry.headers, &entry.attributes)
}

/// A file that tells how much was read of it.
struct Counted {
    file: tokio::fs::File,
    bytes: watch::Sender<usize>,
}

impl AsyncRead for Counted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<std::io::Result<()>> {
        let before = buffer.filled().len();
        let polled = Pin::new(&mut self.file).poll_read(cx, buffer);
        if buffer.filled().len() > before {
            self.bytes.send_modify(|bytes| *bytes += buffer.filled().len() - before);
        }
        polled
    }
}

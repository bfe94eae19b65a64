//! Puts one entry's body from the folder into the cluster.

use std::pin::Pin;
use std::task::{Context, Poll};

use holdfast::{Client, Code, Condition, PutOptions, UploadId, Version};
use holdfast_core::attribute::Attribute;
use holdfast_core::headers::MODIFIED_ATTRIBUTE;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::sync::watch;

use crate::bodies::Bodies;
use crate::error::{At as _, Error};
use crate::manifest::Entry;
use crate::progress::Meter;
use crate::window::{Window, blocking, is_small};

pub(crate) struct Uploader<'a> {
    pub(crate) client: &'a Client,
    pub(crate) bodies: Bodies,
    pub(crate) meter: &'a Meter<'a>,
    pub(crate) window: Window,
}

impl Uploader<'_> {
    /// With `keeps_id` it gets its own version id, or fails with `ConditionFailed`.
    pub(crate) async fn put(
        &self,
        entry: &Entry,
        keeps_id: bool,
        condition: Condition,
    ) -> Result<Version, Error> {
        let _memory = self.window.admit(entry.size).await;
        let modified = (MODIFIED_ATTRIBUTE.to_owned(), entry.modified_unix_ms.to_string());
        let id = keeps_id.then(|| (Attribute::VERSION_ID.name.to_owned(), entry.id().to_owned()));
        let client = self.client.with_object_headers(
            entry.headers.clone().into_iter().chain(entry.attributes.clone()).chain([modified]).chain(id),
        );
        let (content_type, metadata) = (entry.content_type.clone(), entry.metadata.clone());
        let options = PutOptions { content_type, metadata, condition, ..PutOptions::default() };
        let (bodies, hash) = (self.bodies.clone(), entry.blake3);
        if is_small(entry.size) {
            let body = blocking(move || bodies.read(&hash)).await?;
            let stored = client.put(&entry.bucket, &entry.key, body, options).await?;
            self.meter.on_bytes(entry.size as usize);
            return Ok(stored.version);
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

    async fn upload(&self, client: &Client, entry: &Entry, options: PutOptions) -> Result<Version, Error> {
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
        let stored = stored?;
        if entry.blake3 == stored.hash {
            Ok(stored.version)
        } else {
            Err(Error::damaged(&path, "changed during its upload: restore it again with --overwrite"))
        }
    }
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

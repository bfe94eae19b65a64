//! The rows of the S3 benchmark.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use http::{Method, Uri};
use rusty_s3::actions::CreateMultipartUpload;

use super::S3Arguments;
use super::connection::{Connection, MIB, noise};
use super::endpoint::{Endpoint, signed};
use crate::Failure;

/// The default of the AWS tools.
const PART_BYTES: usize = 8 * MIB;

/// Counts the multipart uploads of this process.
static UPLOADS: AtomicUsize = AtomicUsize::new(0);

pub(super) const WORKLOADS: [Workload; 9] = [
    Workload { name: "put-1k", kind: Kind::Put, bytes: 1024, in_flight: 64 },
    Workload { name: "get-1k", kind: Kind::Get { keys: 1000 }, bytes: 1024, in_flight: 64 },
    Workload { name: "get-64k", kind: Kind::Get { keys: 1000 }, bytes: 64 << 10, in_flight: 16 },
    Workload { name: "put-600k", kind: Kind::Put, bytes: 600 << 10, in_flight: 8 },
    Workload { name: "get-600k", kind: Kind::Get { keys: 200 }, bytes: 600 << 10, in_flight: 8 },
    Workload { name: "put-4m", kind: Kind::Put, bytes: 4 * MIB, in_flight: 4 },
    Workload { name: "get-4m", kind: Kind::Get { keys: 16 }, bytes: 4 * MIB, in_flight: 4 },
    Workload { name: "single", kind: Kind::Single, bytes: PART_BYTES, in_flight: 1 },
    Workload { name: "multipart", kind: Kind::Multipart, bytes: PART_BYTES, in_flight: 8 },
];

#[derive(Clone, Copy)]
pub(super) struct Workload {
    pub(super) name: &'static str,
    kind: Kind,
    /// Of an object or a part.
    bytes: usize,
    in_flight: usize,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Put,
    Get {
        keys: usize,
    },
    /// One put as large as the multipart upload.
    Single,
    Multipart,
}

impl Workload {
    pub(super) fn runs_on(&self, endpoint: &Endpoint) -> bool {
        self.kind != Kind::Multipart || !endpoint.is_native()
    }

    pub(super) fn unit(&self) -> &'static str {
        if self.is_small() { "requests" } else { "MiB" }
    }

    fn is_small(&self) -> bool {
        self.bytes <= 1024
    }

    /// Stores the objects that it reads, and signs their gets for each URL of the store.
    pub(super) async fn prepare(&self, endpoint: &Endpoint) -> Result<Vec<Vec<Uri>>, Failure> {
        let Kind::Get { keys } = self.kind else { return Ok(Vec::new()) };
        self.put(endpoint, self.bytes, |number| number < keys).await?;
        let urls = |at| (0..keys).map(|number| endpoint.url(at, &Method::GET, &self.key(number))).collect();
        (0..endpoint.buckets.len()).map(urls).collect()
    }

    /// Answers the work done, in its [unit](Self::unit).
    pub(super) async fn run(
        &self,
        endpoint: &Endpoint,
        reads: &[Vec<Uri>],
        arguments: &S3Arguments,
    ) -> Result<f64, Failure> {
        let (end, parts) =
            (Instant::now() + Duration::from_secs(arguments.seconds), usize::from(arguments.parts));
        let has_time = |_| Instant::now() < end;
        let count = match self.kind {
            Kind::Put => self.put(endpoint, self.bytes, has_time).await?,
            Kind::Get { keys } => {
                let get = async |connection: &mut Connection, at: usize, number: usize| match connection
                    .send(Method::GET, &reads[at][number % keys], Vec::new())
                    .await?
                    .body_bytes
                {
                    read if read == self.bytes => Ok(()),
                    read => Err(format!("a get returned {read} of {} bytes", self.bytes).into()),
                };
                endpoint.each(self.in_flight, has_time, get).await?.len()
            }
            Kind::Single => parts * self.put(endpoint, parts * self.bytes, |number| number == 0).await?,
            Kind::Multipart => self.multipart(endpoint, parts).await.map(|()| parts)?,
        };
        Ok(if self.is_small() { count as f64 } else { (count * self.bytes) as f64 / MIB as f64 })
    }

    fn key(&self, number: usize) -> String {
        format!("holdfast-bench/{}/{number}", self.name)
    }

    async fn put(
        &self,
        endpoint: &Endpoint,
        bytes: usize,
        goes_on: impl Fn(usize) -> bool,
    ) -> Result<usize, Failure> {
        let put = async |connection: &mut Connection, at, number| {
            let url = endpoint.url(at, &Method::PUT, &self.key(number))?;
            connection.send(Method::PUT, &url, noise(bytes)).await.map(drop)
        };
        Ok(endpoint.each(self.in_flight, goes_on, put).await?.len())
    }

    /// Including the completion.
    async fn multipart(&self, endpoint: &Endpoint, parts: usize) -> Result<(), Failure> {
        // A new key each time, because a single node reads all parts before it replaces an object.
        let key = &self.key(UPLOADS.fetch_add(1, Ordering::Relaxed));
        let credentials = Some(&endpoint.credentials);
        let first = &endpoint.buckets[0];
        let post = async |url: Uri, body: String| {
            let answer = endpoint.connect(0).await?.send(Method::POST, &url, vec![body.into()]).await?;
            Ok::<_, Failure>(String::from_utf8(answer.start)?)
        };
        let created = post(signed(&first.create_multipart_upload(credentials, key))?, String::new()).await?;
        let created = CreateMultipartUpload::parse_response(&created)?;
        let put = async |connection: &mut Connection, at: usize, number: usize| {
            let part =
                endpoint.buckets[at].upload_part(credentials, key, number as u16 + 1, created.upload_id());
            let answer = connection.send(Method::PUT, &signed(&part)?, noise(self.bytes)).await?;
            Ok((number, answer.etag.ok_or("a part got no ETag")?.to_str()?.to_owned()))
        };
        let mut etags = endpoint.each(self.in_flight, |number| number < parts, put).await?;
        etags.sort();
        let etags = etags.iter().map(|(_, etag)| &**etag);
        let complete = first.complete_multipart_upload(credentials, key, created.upload_id(), etags);
        let completed = post(signed(&complete)?, complete.body()?).await?;
        if completed.contains("<Error>") { Err(completed.into()) } else { Ok(()) }
    }
}

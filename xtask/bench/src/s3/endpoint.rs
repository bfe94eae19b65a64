//! A store under test: its URLs, its credentials and its processes.

use std::cell::Cell;
use std::time::Duration;

use futures_util::TryStreamExt as _;
use futures_util::stream::FuturesUnordered;
use http::{Method, Uri};
use rusty_s3::{Bucket, Credentials, S3Action, UrlStyle};

use super::S3Arguments;
use super::connection::Connection;
use crate::Failure;

const SIGNED_FOR: Duration = Duration::from_secs(3600);

pub(super) struct Endpoint {
    pub(super) name: String,
    pub(super) credentials: Credentials,
    /// The same bucket at each of its URLs.
    pub(super) buckets: Vec<Bucket>,
    pub(super) processes: Vec<u32>,
}

impl Endpoint {
    pub(super) fn parse(text: &str, arguments: &S3Arguments) -> Result<Self, Failure> {
        let [name, id, secret, urls] = text.splitn(4, ',').collect::<Vec<_>>()[..] else {
            return Err("--target is NAME,KEY_ID,SECRET,URL[,URL...]".into());
        };
        let bucket = |url: &str| {
            if !url.starts_with("http://") {
                return Err(format!("{url:?} in --target is not an http URL").into());
            }
            Ok(Bucket::new(url.parse()?, UrlStyle::Path, arguments.bucket.clone(), arguments.region.clone())?)
        };
        let own = arguments.processes.iter().filter_map(|text| text.strip_prefix(name)?.strip_prefix(','));
        let processes: Result<_, _> = own.flat_map(|ids| ids.split(',')).map(str::parse).collect();
        Ok(Self {
            name: name.to_owned(),
            credentials: Credentials::new(id, secret),
            buckets: urls.split(',').map(bucket).collect::<Result<_, Failure>>()?,
            processes: processes.map_err(|_| "--processes is NAME,PID[,PID...]")?,
        })
    }

    pub(super) fn is_native(&self) -> bool {
        self.credentials.key().is_empty()
    }

    /// For a get or a put. `at` is an index of [`Self::buckets`].
    pub(super) fn url(&self, at: usize, method: &Method, key: &str) -> Result<Uri, Failure> {
        let (bucket, credentials) = (&self.buckets[at], Some(&self.credentials));
        match *method {
            _ if self.is_native() => Ok(format!("/o/{}/{key}", bucket.name()).parse()?),
            Method::GET => signed(&bucket.get_object(credentials, key)),
            _ => signed(&bucket.put_object(credentials, key)),
        }
    }

    pub(super) async fn connect(&self, at: usize) -> Result<Connection, Failure> {
        let token = self.is_native().then(|| self.credentials.secret());
        Connection::open(&self.buckets[at].base_url().as_str().parse()?, token).await
    }

    /// Calls `request` with a worker's connection, the index of its URL, and the numbers from 0 while `goes_on`.
    pub(super) async fn each<T>(
        &self,
        workers: usize,
        goes_on: impl Fn(usize) -> bool,
        request: impl AsyncFn(&mut Connection, usize, usize) -> Result<T, Failure>,
    ) -> Result<Vec<T>, Failure> {
        let next = Cell::new(0);
        let work = async |at| {
            let (mut connection, mut results) = (self.connect(at).await?, Vec::new());
            while goes_on(next.get()) {
                results.push(request(&mut connection, at, next.replace(next.get() + 1)).await?);
            }
            Ok(results)
        };
        FuturesUnordered::from_iter((0..workers).map(|worker| work(worker % self.buckets.len())))
            .try_concat()
            .await
    }
}

pub(super) fn signed<'a>(action: &impl S3Action<'a>) -> Result<Uri, Failure> {
    Ok(action.sign(SIGNED_FOR).as_str().parse()?)
}

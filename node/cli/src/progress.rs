//! What people see of transfers that take a while: a bar on standard error, if that is a terminal.

use std::io;
use std::path::Path;
use std::time::Duration;

use indicatif::{ProgressBar, ProgressStyle};
use tokio::io::AsyncRead;

use super::failure::Failure;

/// Files of a folder that are sent or fetched at a time.
pub(super) const FILES_PARALLEL: usize = 4;
/// What is smaller is done before anybody has read a bar.
const SHOWN_BYTES_MIN: u64 = 8 << 20;

/// One bar, for all that a command transfers.
pub(super) struct Progress(ProgressBar);

impl Progress {
    /// `bytes`: of all together, if they are known.
    pub(super) fn new(bytes: Option<u64>) -> Self {
        let (bar, template) = match bytes {
            Some(bytes) if bytes < SHOWN_BYTES_MIN => return Self(ProgressBar::hidden()),
            Some(bytes) => (
                ProgressBar::new(bytes),
                "{wide_bar} {percent:>3} %  {binary_bytes} of {binary_total_bytes}  {binary_bytes_per_sec}  {eta} left",
            ),
            None => (ProgressBar::new_spinner(), "{spinner} {binary_bytes}  {binary_bytes_per_sec}"),
        };
        bar.set_style(ProgressStyle::with_template(template).expect("the template is written in here"));
        bar.enable_steady_tick(Duration::from_millis(250));
        Self(bar)
    }

    /// What is read from it counts.
    pub(super) fn reading<R: AsyncRead + Send + Unpin>(
        &self,
        source: R,
    ) -> impl AsyncRead + Send + Unpin + use<R> {
        self.0.wrap_async_read(source)
    }

    /// So many bytes more are there.
    pub(super) fn add(&self, bytes: usize) {
        self.0.inc(bytes as u64);
    }

    /// So many bytes that were done, or skipped, have to go again.
    pub(super) fn repeat(&self, bytes: u64) {
        self.0.inc_length(bytes);
    }

    /// So many bytes were there already. The bar is of the rest: as done, they would count as very fast.
    pub(super) fn skip(&self, bytes: u64) {
        self.0.dec_length(bytes);
    }

    /// A line on standard output, above the bar. Whoever reads may stop early.
    pub(super) fn print(&self, line: &str) {
        self.0.suspend(|| drop(super::output::print(format!("{line}\n").as_bytes())));
    }
}

impl Drop for Progress {
    fn drop(&mut self) {
        self.0.finish_and_clear();
    }
}

/// What became of many files: says which failed, and fails as the first of them did.
pub(super) fn sum_up(files: usize, failures: Vec<Failure>) -> Result<(), Failure> {
    let failed = failures.len();
    failures.iter().skip(1).for_each(|failure| eprintln!("error: {failure}"));
    match failures.into_iter().next() {
        None => Ok(()),
        Some(first) => Err(first.with(&format!(
            "{failed} of {files} files failed; fix the cause and run it again with --resume"
        ))),
    }
}

/// A file's BLAKE3.
pub(super) async fn hash_of(path: &Path) -> io::Result<[u8; 32]> {
    let path = path.to_owned();
    let hash = tokio::task::spawn_blocking(move || {
        let mut hasher = blake3::Hasher::new();
        hasher.update_reader(std::fs::File::open(path)?)?;
        Ok(hasher.finalize().into())
    });
    hash.await.unwrap_or_else(|panic| Err(io::Error::other(panic)))
}

//! Why a run ends early.

use std::io;
use std::path::{Path, PathBuf};

/// Each leaves the folder's generations as they were.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// The command does not fit the folder.
    #[error("{0}")]
    Usage(String),
    /// The folder is no backup, is of a newer version, or is in use.
    #[error("{} {why}", folder.display())]
    Refused {
        /// The backup folder.
        folder: PathBuf,
        /// The rest of the sentence.
        why: String,
    },
    /// A file of the backup is not what was written.
    #[error("the backup is damaged: {} {what}", file.display())]
    Damaged {
        /// The file.
        file: PathBuf,
        /// The rest of the sentence.
        what: String,
    },
    /// The backup's disk has no space.
    #[error(
        "the backup's disk is full: cannot write {}. Earlier generations are intact. Free some space, as with \
         --prune, and run it again",
        .0.display()
    )]
    Full(PathBuf),
    /// Any other error of the file system.
    #[error("cannot use {}: {error}", file.display())]
    File {
        /// The file or folder.
        file: PathBuf,
        /// The system's reason.
        error: io::Error,
    },
    /// The cluster has refused a call, or is unavailable.
    #[error("{0}{hint}", hint = if .0.code().retryable() { "\nRun the command again to resume" } else { "" })]
    Cluster(#[from] holdfast::Error),
}

impl Error {
    pub(crate) fn damaged(file: &Path, what: impl Into<String>) -> Self {
        Self::Damaged { file: file.to_owned(), what: what.into() }
    }
}

/// Names the file in an error of the file system.
pub(crate) trait At<T> {
    fn at(self, file: &Path) -> Result<T, Error>;

    /// For a file that the backup must have.
    fn required(self, file: &Path) -> Result<T, Error>;
}

impl<T> At<T> for io::Result<T> {
    fn at(self, file: &Path) -> Result<T, Error> {
        self.map_err(|error| match error.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::Full(file.to_owned()),
            _ => Error::File { file: file.to_owned(), error },
        })
    }

    fn required(self, file: &Path) -> Result<T, Error> {
        match self {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(Error::damaged(file, "is missing")),
            other => other.at(file),
        }
    }
}

/// `None` for a file that is not there.
pub(crate) fn if_there<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

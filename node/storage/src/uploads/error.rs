//! Why something could not be done with an upload.

use std::io;

use crate::disk::is_disk_full;
use crate::disk::is_out_of_files;
use holdfast_core::error::{Code, Error};
use holdfast_core::upload::Incomplete;

/// Why something could not be done with an upload.
#[derive(Clone, PartialEq, Eq, Debug, thiserror::Error)]
pub enum UploadError {
    /// Nothing is here of it.
    #[error("there is no such upload here")]
    Absent,
    /// The chunk came before with other bytes, which stay.
    #[error("chunk {0} was already uploaded with different data: abort this upload and begin another")]
    Other(u64),
    /// A chunk does not have the hash that came with it.
    #[error("chunk {0} does not match its hash: it was corrupted in transit, send it again")]
    Corrupt(u64),
    /// No object has such a chunk, or not this upload.
    #[error("chunk {0} is beyond the object's end, empty, or longer than 1 MiB")]
    Beyond(u64),
    /// It cannot be sealed yet, or not with this size.
    #[error("the upload is not complete: {}", says(.0))]
    Incomplete(Incomplete),
    /// All is here, and it is another object than was said.
    #[error("the uploaded data does not match the given hash: abort this upload and begin another")]
    Mismatch,
    /// Another object has these bytes.
    #[error("the upload belongs to another object: begin one for each object")]
    Taken,
    /// Stored bytes do not have their hash.
    #[error("stored chunk {0} is corrupt: hash mismatch")]
    Damaged(u64),
    /// As many as there may be come in already, or somebody else does the same just now.
    #[error("too many concurrent uploads: retry later")]
    Overloaded,
    /// No room. What was written before stays.
    #[error("the disk is full, or nearly so: delete objects, free some space, or add nodes")]
    DiskFull,
    /// The disk failed: the node must stop.
    #[error("the disk has failed: {0}")]
    Failed(String),
}

fn says(incomplete: &Incomplete) -> String {
    match incomplete {
        Incomplete::Missing(ranges) => {
            let first = ranges.first().cloned().unwrap_or_default();
            let last = first.end.saturating_sub(1);
            let to = if last > first.start { format!(" to {last}") } else { String::new() };
            let more = if ranges.len() > 1 { " and others" } else { "" };
            format!("send chunk {}{to}{more} again, then complete the upload", first.start)
        }
        Incomplete::Size(chunk) => format!("chunk {chunk} does not fit an object of that size"),
    }
}

impl From<io::Error> for UploadError {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            _ if is_disk_full(&error) => Self::DiskFull,
            _ if is_out_of_files(&error) => Self::Overloaded,
            io::ErrorKind::NotFound => Self::Absent,
            _ => Self::Failed(error.to_string()),
        }
    }
}

impl From<UploadError> for Error {
    fn from(error: UploadError) -> Self {
        let code = match &error {
            UploadError::Absent => Code::NotFound,
            UploadError::Beyond(_)
            | UploadError::Other(_)
            | UploadError::Incomplete(_)
            | UploadError::Taken => Code::Invalid,
            UploadError::Mismatch | UploadError::Corrupt(_) => Code::ChecksumMismatch,
            UploadError::Damaged(_) => Code::Integrity,
            UploadError::Overloaded => Code::Overloaded,
            UploadError::DiskFull => Code::DiskFull,
            UploadError::Failed(_) => Code::Unavailable,
        };
        Self::owned(code, error.to_string())
    }
}

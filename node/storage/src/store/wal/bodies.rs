//! Reads bodies from log segments, verified against their heads.

use std::io;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use holdfast_core::record::Record;
use holdfast_core::sometimes;
use node_env::{Disk, DiskFile};

use super::frame;
use super::location::Location;
use super::segments::{Kind, Segments};
use crate::checksums::Checksums;
use crate::disk::is_out_of_files;
use crate::store::error::StoreError;
use crate::store::format;
use crate::store::index::memtable::Entry;
use crate::store::repair::body_damage::BodyDamage;
use crate::store::shared::count;

/// The page cache drops only whole pages.
const PAGE_BYTES: u64 = 4096;

/// How far a read goes for a body.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(in crate::store) enum Source {
    /// Fails instead of waiting for the disk, and records no damage.
    PageCache,
    Any,
    /// Bypasses open files and the page cache, as a scrub must.
    Device,
}

/// The bodies of checkpointed records.
pub(in crate::store) struct Bodies {
    pub(in crate::store) segments: Segments,
    pub(in crate::store) damage: BodyDamage,
    pub(in crate::store) checksums: Checksums,
    integrity_errors: Arc<AtomicU64>,
}

impl Bodies {
    pub(in crate::store) fn new(disk: &Arc<dyn Disk>, integrity_errors: Arc<AtomicU64>) -> Self {
        Self {
            segments: Segments::new(disk.clone()),
            damage: BodyDamage::new(disk.clone()),
            checksums: Checksums::new(),
            integrity_errors,
        }
    }

    /// An entry's record with its body. An error concerns this body alone, never the store.
    pub(in crate::store) fn read(
        &self,
        key: &[u8],
        entry: &Entry,
        location: Location,
        source: Source,
    ) -> Result<Record, StoreError> {
        let checksums = (source != Source::Device).then_some(&self.checksums);
        let verified = |body: Vec<u8>| {
            format::decode_whole(key, &Entry { body: Some(body.into()), ..entry.clone() }, checksums)
        };
        let (segment, offset, bytes) = (location.segment(), location.offset(), location.bytes as usize);
        let file = match source {
            Source::PageCache => {
                let file = self.segments.if_open(segment).ok_or(StoreError::Overloaded)?;
                return verified(file.read_cached(offset, bytes).ok_or(StoreError::Overloaded)?);
            }
            Source::Any => self.segments.shared(segment),
            Source::Device => self.segments.open(segment).inspect(|file| {
                let skip = offset % PAGE_BYTES;
                file.let_go(offset - skip, (skip + bytes as u64).next_multiple_of(PAGE_BYTES));
            }),
        };
        let read = file.and_then(|file| {
            verified(file.read(offset, bytes)?).or_else(|_| {
                let body = corrected(&*file, location).ok_or_else(mismatch)?;
                let record = verified(body.clone()).map_err(|_| mismatch())?;
                sometimes!("a flipped bit in a body is corrected");
                count(&self.integrity_errors, 1);
                let written = file.write_at(offset, &body);
                tracing::warn!(
                    file = Kind::Bodies.path(segment),
                    offset,
                    ?written,
                    "corrected a flipped bit in a body"
                );
                Ok(record)
            })
        });
        read.map_err(|error| self.on_unreadable(key, location, &error))
    }

    /// Records a body that was read, and does not match its head.
    pub(in crate::store) fn on_mismatch(&self, key: &[u8], location: Location) -> StoreError {
        self.on_unreadable(key, location, &mismatch())
    }

    fn on_unreadable(&self, key: &[u8], location: Location, error: &io::Error) -> StoreError {
        if is_out_of_files(error) {
            return StoreError::Overloaded;
        }
        let what = format!(
            "the body of {} in {}: {error}",
            format::readable(key),
            Kind::Bodies.path(location.segment())
        );
        if self.damage.add(key, location) {
            count(&self.integrity_errors, 1);
            tracing::error!(what, "a body is corrupt and will be repaired from another replica");
        }
        StoreError::Integrity(what)
    }
}

/// The body after correcting up to one bit per sector by the frame's sector table.
fn corrected(file: &dyn DiskFile, location: Location) -> Option<Vec<u8>> {
    let (offset, start) = (location.frame.offset, location.start as usize);
    let payload_bytes = frame::payload_bytes(&file.read(offset, frame::FRAME_HEADER_BYTES).ok()?)?;
    let mut bytes = file.read(offset, frame::frame_bytes(payload_bytes)).ok()?;
    let body = start..start + location.bytes as usize;
    frame::correct(&mut bytes, usize::try_from(offset).ok()?, &body)?;
    bytes.get(body).map(<[u8]>::to_vec)
}

fn mismatch() -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, "it does not match its hash")
}

//! The write-ahead log: appends one frame for each group commit, one write and one sync.
//!
//! It does not know what the frames say. Reading back is in `replay`.

use std::io;

use holdfast_core::sometimes;
use node_env::{Disk, DiskFile, Env, settle};

use super::frame::{self, SEGMENT_HEADER_BYTES, SegmentHeader, WAL_FORMAT};
use super::location::FramePosition;
use super::segments::Kind;
use crate::disk::{is_disk_full, is_out_of_files, write_again};

/// The folder of the segments.
pub(in crate::store) const WAL_FOLDER: &str = "wal";

/// How far the file is filled with zeros ahead of the frames. A sync of bytes that the file already had is a write to
/// the disk; one that makes the file longer is a transaction of the file system too, which costs half as much again,
/// and on a disk with several nodes twice as much. `docs/decisions/0002-write-ahead-log.md` has the figures.
static FILL_AHEAD: [u8; 256 << 10] = [0; 256 << 10];
/// A longer frame is not worth it: it would be written twice.
const FILL_FRAME_BYTES_MAX: usize = 64 << 10;
/// Nor are larger bodies, which would overwrite the zeros within a few frames.
const FILL_BODY_BYTES_MAX: usize = 16 << 10;
/// Filling pauses for this many frames after either, so that a promise or delete between them does not start it.
const FILL_PAUSE_FRAMES: u64 = 16;
/// A frame with a larger body leaves the page cache after its sync, so that the next one reuses its pages. The memtable serves
/// the body until the checkpoint.
const CACHED_BODY_BYTES_MAX: usize = 256 << 10;

/// The file of a segment.
pub(in crate::store) fn segment_path(number: u64) -> String {
    Kind::Log.path(number)
}

/// The numbers of the segments in the folder, ascending. Other files are none of ours.
pub(in crate::store) fn segments(disk: &dyn Disk) -> io::Result<Vec<u64>> {
    Kind::Log.list(disk)
}

/// Why nothing was appended.
#[derive(Debug)]
pub(in crate::store) enum WalError {
    /// No room. Nothing of it will be found later, and the log can go on.
    Full,
    /// The disk failed: what is on it is not known. The log must not be used again.
    Failed(String),
}

/// The end of the log.
pub(in crate::store) struct Wal {
    fsync: bool,
    segment: SegmentHeader,
    file: Box<dyn DiskFile>,
    /// Where the next frame goes.
    end: u64,
    /// Where the zeros ahead of the frames end. Before `end` when a long frame was appended.
    filled: u64,
    /// The sequence of the next frame.
    sequence: u64,
    /// Whether something half written may lie after `end`: to be cut before anything else is appended.
    tail_dirty: bool,
    /// The sequence of the first frame that may fill ahead.
    fills_from: u64,
}

impl Wal {
    /// Starts segment `number`, durable before this returns.
    pub(in crate::store) fn create(
        env: &Env,
        fsync: bool,
        number: u64,
        sequence: u64,
    ) -> Result<Self, WalError> {
        let mut salt = [0; 32];
        env.ambient.random(&mut salt);
        let segment = SegmentHeader { format: WAL_FORMAT, number, first_sequence: sequence, salt };
        let file = match start_segment(&*env.disk, fsync, &segment) {
            Ok(file) => file,
            // Nothing is lost: what is written goes to the one before, and a new one is tried again.
            Err(error) if is_disk_full(&error) || is_out_of_files(&error) => {
                if is_out_of_files(&error) {
                    tracing::warn!(%error, "cannot create a log segment: raise the limit of open files, or writes will soon \
                     be refused");
                }
                // Best effort: a segment without frames is ignored by the replay.
                let _ = env.disk.remove(&segment_path(number));
                return Err(WalError::Full);
            }
            Err(error) => return Err(failed("cannot create a log segment", &error)),
        };
        let end = SEGMENT_HEADER_BYTES as u64;
        Ok(Self { fsync, segment, file, end, filled: end, sequence, tail_dirty: false, fills_from: 0 })
    }

    /// Goes on in a segment that was replayed up to `end`. What lies behind is cut, and all of it made durable: what a
    /// killed process left in the page cache was read as if it were on disk. It is written once more, because after a
    /// sync that failed the kernel takes its pages for clean: another sync would not write them, and a power loss would
    /// leave a hole before the frames that come.
    pub(in crate::store) fn resume(
        env: &Env,
        fsync: bool,
        segment: SegmentHeader,
        end: u64,
        sequence: u64,
    ) -> io::Result<Self> {
        let file = env.disk.open(&segment_path(segment.number), false)?;
        if file.len()? > end {
            file.set_len(end)?;
        }
        if fsync {
            write_again(&*file, 0..end)?;
            file.sync_data()?;
            env.disk.sync_dir(WAL_FOLDER)?;
        }
        Ok(Self { fsync, segment, file, end, filled: end, sequence, tail_dirty: false, fills_from: 0 })
    }

    /// The number of the segment that is appended to.
    pub(in crate::store) fn segment(&self) -> u64 {
        self.segment.number
    }

    /// Where the next frame goes.
    pub(in crate::store) fn position(&self) -> FramePosition {
        FramePosition { segment: self.segment.number, offset: self.end }
    }

    /// Appends a frame and makes it durable. `frame` begins with room for its header. `disk`: where the log is.
    pub(in crate::store) async fn append(
        &mut self,
        disk: &dyn Disk,
        body_bytes_max: usize,
        frame: &mut Vec<u8>,
    ) -> Result<(), WalError> {
        self.cut_tail()?;
        assert!(frame.len() > frame::FRAME_HEADER_BYTES, "a frame has at least one fact");
        frame::seal(frame, &self.segment, self.end, self.sequence);
        if body_bytes_max > FILL_BODY_BYTES_MAX || frame.len() > FILL_FRAME_BYTES_MAX {
            self.fills_from = self.sequence + FILL_PAUSE_FRAMES;
        }
        self.fill_ahead(frame.len())?;
        if let Err(error) = self.file.write_at(self.end, frame) {
            if is_disk_full(&error) {
                sometimes!("a frame of the log finds no room");
                self.tail_dirty = true;
                return Err(WalError::Full);
            }
            sometimes!("a frame of the log cannot be written");
            return Err(failed("writing the log failed", &error));
        }
        settle(disk).await;
        if self.fsync {
            let synced = self.file.sync_data();
            sometimes!(synced.is_err(), "a frame of the log cannot be synced");
            synced.map_err(|error| failed("syncing the log failed", &error))?;
            settle(disk).await;
            if body_bytes_max > CACHED_BODY_BYTES_MAX {
                self.file.let_go(self.end, frame.len() as u64);
            }
        }
        self.end += frame.len() as u64;
        self.sequence += 1;
        Ok(())
    }

    /// Makes the file longer than the next frame needs, so that those after it need not.
    fn fill_ahead(&mut self, frame_bytes: usize) -> Result<(), WalError> {
        let enough = self.end + frame_bytes as u64 <= self.filled;
        if enough || self.sequence < self.fills_from || !self.fsync {
            return Ok(());
        }
        let from = self.filled.max(self.end);
        match self.file.write_at(from, &FILL_AHEAD) {
            Ok(()) => self.filled = from + FILL_AHEAD.len() as u64,
            // The frame itself may still find room. Whatever part of the zeros was written is no frame.
            Err(error) if is_disk_full(&error) => {}
            Err(error) => return Err(failed("preallocating the log failed", &error)),
        }
        Ok(())
    }

    /// Starts the next segment and appends there from now on.
    pub(in crate::store) fn rotate(&mut self, env: &Env) -> Result<(), WalError> {
        self.cut_tail()?;
        // The segment may stay for its bodies.
        if self.filled > self.end {
            self.file.set_len(self.end).map_err(|error| failed("truncating the log failed", &error))?;
            self.filled = self.end;
        }
        let next = Self::create(env, self.fsync, self.segment.number + 1, self.sequence)?;
        *self = Self { fills_from: self.fills_from, ..next };
        Ok(())
    }

    fn cut_tail(&mut self) -> Result<(), WalError> {
        if self.tail_dirty {
            sometimes!("what a full disk left of a frame is cut off the log");
            let cut = |error: io::Error| failed("truncating the log failed", &error);
            self.file.set_len(self.end).map_err(cut)?;
            // What was half written must not shine through a later frame that is torn.
            if self.fsync {
                self.file.sync_data().map_err(cut)?;
            }
            self.filled = self.end;
            self.tail_dirty = false;
        }
        Ok(())
    }
}

fn start_segment(disk: &dyn Disk, fsync: bool, segment: &SegmentHeader) -> io::Result<Box<dyn DiskFile>> {
    let file = disk.open(&segment_path(segment.number), true)?;
    // An earlier attempt that found no room may have left something.
    file.set_len(0)?;
    file.write_at(0, &segment.encode())?;
    if fsync {
        file.sync_data()?;
        disk.sync_dir(WAL_FOLDER)?;
    }
    Ok(file)
}

fn failed(what: &str, error: &io::Error) -> WalError {
    WalError::Failed(format!("{what}: {error}"))
}

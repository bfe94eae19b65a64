//! The lengths of the checkpointed segments. They never change, and are kept in a file so that a start need not open every
//! segment. The file is only a cache: a segment that it lacks is measured again.

use std::collections::BTreeMap;
use std::fmt::Write as _;

use holdfast_core::limit::Limit;
use node_env::{Disk, checked_file};

/// A line `NUMBER BYTES` for each segment.
const FILE: &str = "segment-lengths";
const FILE_BYTES_MAX: u64 = 256 << 20;
/// The file is rewritten once it lacks this many segments, so a start opens no more.
const UNSTORED_MAX: Limit = Limit::new("segments without a stored length", 64, 2);

#[derive(Default)]
pub(super) struct Lengths {
    pub(super) bytes: BTreeMap<u64, u64>,
    /// The highest segment in the file.
    stored_through: u64,
}

impl Lengths {
    pub(super) fn read(disk: &dyn Disk) -> Self {
        let text = checked_file::read(disk, FILE, FILE_BYTES_MAX).ok().flatten().unwrap_or_default();
        let parse = |line: &str| {
            let (number, bytes) = line.split_once(' ')?;
            Some((number.parse().ok()?, bytes.parse().ok()?))
        };
        let bytes: BTreeMap<u64, u64> = text.lines().filter_map(parse).collect();
        Self { stored_through: bytes.keys().next_back().copied().unwrap_or(0), bytes }
    }

    pub(super) fn store_if_due(&mut self, disk: &dyn Disk) {
        if self.bytes.range(self.stored_through + 1..).count() < UNSTORED_MAX.get() {
            return;
        }
        let mut text = String::new();
        for (number, bytes) in &self.bytes {
            writeln!(text, "{number} {bytes}").expect("writing to a String cannot fail");
        }
        if let Err(error) = checked_file::write(disk, FILE, &text) {
            tracing::debug!(%error, "cannot store the lengths of the segments");
        }
        self.stored_through = self.bytes.keys().next_back().copied().unwrap_or(0);
    }
}

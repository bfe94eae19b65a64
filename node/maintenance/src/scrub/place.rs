//! How far the scrub has come, on the disk: a node that is started more often than a round lasts goes on there.
//!
//! Three numbers (u64, big-endian; 0: none), then the key. Neither synced nor summed: any bytes are a place to go on
//! from, and a wrong one delays a part of one round.

use std::io;

use bytes::Bytes;
use node_env::Disk;

const FILE: &str = "scrub";
const FILE_BYTES_MAX: u64 = 4096;

#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(crate) struct Place {
    /// When a round has last read everything.
    pub(crate) ended_unix_ms: Option<u64>,
    /// When the one under way began.
    pub(crate) began_unix_ms: Option<u64>,
    /// What that has read, as [`Amount::cost`](holdfast_core::background::Amount::cost).
    pub(crate) cost_done: u64,
    /// The stored key up to and with which it has; empty: none.
    pub(crate) reached: Bytes,
}

impl Place {
    pub(crate) fn read(disk: &dyn Disk) -> io::Result<Self> {
        let file = disk.open(FILE, false)?;
        let len = usize::try_from(file.len()?.min(FILE_BYTES_MAX)).expect("it is short");
        Ok(Self::decode(&file.read(0, len)?).unwrap_or_default())
    }

    pub(crate) fn write(&self, disk: &dyn Disk) -> io::Result<()> {
        let (file, bytes) = (disk.open(FILE, true)?, self.encode());
        file.set_len(bytes.len() as u64)?;
        file.write_at(0, &bytes)
    }

    fn encode(&self) -> Vec<u8> {
        let numbers = [self.ended_unix_ms.unwrap_or(0), self.began_unix_ms.unwrap_or(0), self.cost_done];
        [numbers.map(u64::to_be_bytes).as_flattened(), &self.reached].concat()
    }

    fn decode(mut bytes: &[u8]) -> Option<Self> {
        let mut number = || {
            let (number, rest) = bytes.split_first_chunk()?;
            bytes = rest;
            Some(u64::from_be_bytes(*number))
        };
        let time = |unix_ms: u64| (unix_ms > 0).then_some(unix_ms);
        let (ended_unix_ms, began_unix_ms, cost_done) = (time(number()?), time(number()?), number()?);
        Some(Self { ended_unix_ms, began_unix_ms, cost_done, reached: Bytes::copy_from_slice(bytes) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn its_stored_form_stays() {
        let place =
            Place { ended_unix_ms: None, began_unix_ms: Some(2), cost_done: 3, reached: "b\0k".into() };
        let golden = b"\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x03b\0k";
        assert_eq!(place.encode(), golden);
        assert_eq!(Place::decode(golden), Some(place));
        assert_eq!(Place::decode(&golden[..23]), None);
    }
}

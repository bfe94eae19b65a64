//! The supported codes.

use alloc::format;
use core::fmt;
use core::str::FromStr;

use crate::error::Invalid;

/// The numbers of data and parity shards. The data shards are exactly a majority of all shards.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Code {
    data: u8,
    parity: u8,
}

impl Code {
    /// Every code, the widest first.
    pub const ALL: [Self; 3] =
        [Self { data: 4, parity: 2 }, Self { data: 3, parity: 2 }, Self { data: 2, parity: 1 }];

    /// `None`: there is no such code.
    pub fn new(data: u8, parity: u8) -> Option<Self> {
        Self::ALL.into_iter().find(|code| *code == Self { data, parity })
    }

    /// The number of different shards that rebuild a body.
    pub fn data_shards(self) -> usize {
        usize::from(self.data)
    }

    /// The number of all shards, and so of a partition's replicas.
    pub fn shards(self) -> usize {
        usize::from(self.data + self.parity)
    }

    /// The number of shards that may be lost.
    pub fn parity_shards(self) -> usize {
        usize::from(self.parity)
    }

    /// The replication factor of a layout with this code.
    pub fn replication(self) -> u8 {
        self.data + self.parity
    }

    /// The fewest zones that survive the loss of any one of them.
    pub fn zones_min(self) -> usize {
        self.shards().div_ceil(self.parity_shards())
    }

    /// The length of each piece of a chunk. The Reed-Solomon library works on blocks of 64 bytes.
    pub fn piece_bytes(self, chunk_bytes: u64) -> u64 {
        chunk_bytes.div_ceil(self.data.into()).next_multiple_of(64)
    }
}

/// Parses a code, or `off`.
pub fn parse_setting(text: &str) -> Result<Option<Code>, Invalid> {
    let code = (text != "off").then(|| text.parse()).transpose();
    code.map_err(|_| Invalid::new("coding must be 4+2, 3+2, 2+1 or off"))
}

/// Errors unless the operator has accepted exactly the risk that the code has. Three replicas keep their data through two losses.
pub fn check_one_disk(code: Option<Code>, is_accepted: bool) -> Result<(), Invalid> {
    match (code.is_some_and(|code| code.parity == 1), is_accepted) {
        (true, false) => Err(Invalid::new(
            "with coding 2+1, the loss of a second disk destroys data: add --accept-one-disk, or choose 3+2 or 4+2",
        )),
        (false, true) => Err(Invalid::new("accept-one-disk is only for coding 2+1")),
        _ => Ok(()),
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}", self.data, self.parity)
    }
}

impl FromStr for Code {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let code = Self::ALL.into_iter().find(|code| format!("{code}") == text);
        code.ok_or(Invalid::new("an erasure code is 4+2, 3+2 or 2+1"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_data_shards_are_a_majority() {
        for code in Code::ALL {
            assert_eq!(code.data_shards(), code.shards() / 2 + 1, "{code}");
        }
    }

    #[test]
    fn only_the_three_codes_parse() {
        assert_eq!(["4+2", "3+2", "2+1"].map(|text| text.parse::<Code>().unwrap()), Code::ALL);
        for text in ["", "4", "2+2", "8+4", "2+4", "04+2", "4 + 2"] {
            assert!(text.parse::<Code>().is_err(), "{text}");
        }
    }
}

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

    /// The number of different shards that rebuild a body.
    pub fn data_shards(self) -> usize {
        usize::from(self.data)
    }

    /// The number of all shards, and so of a partition's replicas.
    pub fn shards(self) -> usize {
        usize::from(self.data + self.parity)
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

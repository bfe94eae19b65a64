//! Values of settings that need a form of their own.

use std::fmt;
use std::str::FromStr;

pub use node_objects::ByteCount;
use serde::Deserialize;

/// A text that never gets into logs or error messages.
#[derive(Clone, PartialEq, Eq, Deserialize)]
#[serde(transparent)]
pub struct Secret(String);

impl Secret {
    /// The text itself: for whoever must send it.
    pub fn reveal(&self) -> &str {
        &self.0
    }
}

impl FromStr for Secret {
    type Err = std::convert::Infallible;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Ok(Self(text.to_owned()))
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("(secret)")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn byte_counts() {
        let parse = |text: &str| text.parse::<ByteCount>().map(|count| count.0);
        assert_eq!(parse("12"), Ok(12));
        assert_eq!(parse("500G"), Ok(500_000_000_000));
        assert_eq!(parse("2 GiB"), Ok(2 << 30));
        assert_eq!(parse("1.5G"), Ok(1_500_000_000));
        assert_eq!(parse("2.5gb"), Ok(2_500_000_000));
        assert_eq!(parse("2 mib"), Ok(2 << 20));
        assert_eq!(parse("0.5Mi"), Ok(512 << 10));
        for bad in ["", "G", "-1", "1.5", "1,5G", "1.2.3G", "1X", "99999999999T"] {
            assert!(parse(bad).is_err(), "{bad}");
        }
    }
}

//! A number of bytes as people write it.

use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Deserializer, de};

/// Bytes: a number, or a number with a unit (`K`, `M`, `G`, `T` of 1000, `Ki`, `Mi`, `Gi`, `Ti` of 1024; a `B` may
/// follow), in either case. With a unit it may have up to six decimals.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct ByteCount(pub u64);

impl FromStr for ByteCount {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let wrong = || format!("{text:?} is not a number of bytes: write 500000000, 500M or 466Mi");
        let text = text.trim();
        let digits = text.find(|c: char| !c.is_ascii_digit() && c != '.').unwrap_or(text.len());
        let (number, unit) = text.split_at(digits);
        let (whole, decimals) = number.split_once('.').unwrap_or((number, ""));
        let number: u64 = [whole, decimals].concat().parse().map_err(|_| wrong())?;
        let unit = unit.trim().to_ascii_lowercase();
        let factor: u64 = match unit.strip_suffix('b').unwrap_or(&unit) {
            "" => 1,
            "k" => 1000,
            "m" => 1_000_000,
            "g" => 1_000_000_000,
            "t" => 1_000_000_000_000,
            "ki" => 1 << 10,
            "mi" => 1 << 20,
            "gi" => 1 << 30,
            "ti" => 1 << 40,
            _ => return Err(wrong()),
        };
        if decimals.len() > if factor == 1 { 0 } else { 6 } {
            return Err(wrong());
        }
        let bytes = u128::from(number) * u128::from(factor) / 10_u128.pow(decimals.len() as u32);
        bytes.try_into().map(Self).map_err(|_| wrong())
    }
}

impl<'de> Deserialize<'de> for ByteCount {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct Visitor;
        impl de::Visitor<'_> for Visitor {
            type Value = ByteCount;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a number of bytes, or a string such as \"500G\"")
            }

            fn visit_i64<E: de::Error>(self, value: i64) -> Result<ByteCount, E> {
                u64::try_from(value).map(ByteCount).map_err(|_| E::custom("bytes cannot be negative"))
            }

            fn visit_u64<E: de::Error>(self, value: u64) -> Result<ByteCount, E> {
                Ok(ByteCount(value))
            }

            fn visit_str<E: de::Error>(self, value: &str) -> Result<ByteCount, E> {
                value.parse().map_err(E::custom)
            }
        }
        deserializer.deserialize_any(Visitor)
    }
}

//! Which bytes of an object are wanted, by the rules of HTTP's `Range` (RFC 9110, section 14.1.2): the same at nodes
//! and in all clients.

use alloc::format;
use core::ops::Range;
use core::str::FromStr;

use crate::error::{Code, Error, Invalid};

/// Which bytes of a body are wanted.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ByteRange {
    /// From this offset to the end.
    From(u64),
    /// From the first offset to the last, both included.
    FromTo(u64, u64),
    /// So many from the end.
    Last(u64),
}

impl ByteRange {
    /// Errors when it ends before it begins.
    pub fn checked(self) -> Result<Self, Invalid> {
        match self {
            Self::FromTo(first, last) if last < first => {
                Err(Invalid::new("the range's last byte is before its first"))
            }
            _ => Ok(self),
        }
    }

    /// What a body of `size` bytes has of it. Errors with `Range` when that is nothing, and as [`Self::checked`].
    pub fn within(self, size: u64) -> Result<Range<u64>, Error> {
        let bytes = match self.checked()? {
            Self::From(first) => first..size,
            Self::FromTo(first, last) => first..size.min(last.saturating_add(1)),
            Self::Last(count) => size.saturating_sub(count)..size,
        };
        if bytes.is_empty() {
            let message = format!("the range lies outside the object, which has {size} bytes");
            return Err(Error::owned(Code::Range(size), message));
        }
        Ok(bytes)
    }
}

/// As [`ByteRange::within`]; without a range all bytes, also where there are none.
pub fn bytes_wanted(range: Option<ByteRange>, size: u64) -> Result<Range<u64>, Error> {
    range.map_or(Ok(0..size), |range| range.within(size))
}

/// `first-last`, `first-` or `-count`.
impl FromStr for ByteRange {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let wrong = || Invalid::new("a range needs integers: FIRST-LAST, FIRST- or -COUNT");
        // More digits than fit count as "very far".
        let number = |digits: &str| {
            let is_plain = !digits.is_empty() && digits.bytes().all(|byte| byte.is_ascii_digit());
            is_plain.then(|| digits.parse().unwrap_or(u64::MAX)).ok_or_else(wrong)
        };
        match text.split_once('-').ok_or_else(wrong)? {
            ("", count) => Ok(Self::Last(number(count)?)),
            (first, "") => Ok(Self::From(number(first)?)),
            (first, last) => Self::FromTo(number(first)?, number(last)?).checked(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_as_http_writes_them() {
        assert_eq!("0-9".parse(), Ok(ByteRange::FromTo(0, 9)));
        assert_eq!("5-".parse(), Ok(ByteRange::From(5)));
        assert_eq!("-5".parse(), Ok(ByteRange::Last(5)));
        assert_eq!("99999999999999999999999-".parse(), Ok(ByteRange::From(u64::MAX)));
        for bad in ["", "-", "5", "9-0", "a-b", "1-2-3", "1.5-2", "--1", "+1-2"] {
            assert!(bad.parse::<ByteRange>().is_err(), "{bad}");
        }
    }

    #[test]
    fn what_a_body_has_of_them_follows_http() {
        let within = |range: ByteRange, size| range.within(size).map_err(|error| error.code);
        assert_eq!(within(ByteRange::From(0), 10), Ok(0..10));
        assert_eq!(within(ByteRange::FromTo(3, u64::MAX), 10), Ok(3..10));
        assert_eq!(within(ByteRange::FromTo(9, 9), 10), Ok(9..10));
        assert_eq!(within(ByteRange::FromTo(9, 8), 10), Err(Code::Invalid));
        assert_eq!(within(ByteRange::From(10), 10), Err(Code::Range(10)));
        assert_eq!(within(ByteRange::Last(4), 10), Ok(6..10));
        assert_eq!(within(ByteRange::Last(40), 10), Ok(0..10));
        assert_eq!(within(ByteRange::Last(0), 10), Err(Code::Range(10)));
        assert_eq!(within(ByteRange::Last(4), 0), Err(Code::Range(0)));
        assert_eq!(within(ByteRange::From(0), 0), Err(Code::Range(0)));
        assert_eq!(bytes_wanted(None, 0), Ok(0..0));
    }
}

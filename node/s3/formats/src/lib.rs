//! Translates S3's documents into the forms in which Holdfast stores them, and refuses what those cannot hold.
//!
//! The S3 front end uses it for a request, and a mirror for what another store answers, so both accept the same. It does no I/O.

#![allow(missing_docs, reason = "the items are public only for the two crates that use this one")]

pub mod attributes;
pub mod cors;
pub mod lifecycle;
pub mod lock;
pub mod policy;
pub mod tags;

use s3s::dto::{Timestamp, TimestampFormat};
use s3s::{S3Result, s3_error, xml};

pub const DAY_MS: u64 = 86_400_000;

pub fn from_xml<T: for<'a> xml::Deserialize<'a>>(text: &str) -> S3Result<T> {
    T::deserialize(&mut xml::Deserializer::new(text.as_bytes())).map_err(|_| s3_error!(MalformedXML))
}

pub fn to_xml(document: &impl xml::Serialize) -> S3Result<String> {
    let mut text = Vec::new();
    document.serialize(&mut xml::Serializer::new(&mut text)).map_err(s3s::S3Error::internal_error)?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// 0 for a time before 1970.
pub fn unix_ms(at: &Timestamp) -> u64 {
    let mut text = Vec::new();
    // The other formats print the local time of its offset as if that were UTC.
    at.format(TimestampFormat::EpochSeconds, &mut text).ok();
    let seconds = str::from_utf8(&text).ok().and_then(|text| text.parse::<f64>().ok());
    (seconds.unwrap_or(0.0) * 1000.0).round() as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_time_counts_with_its_offset() {
        let ms = |text| unix_ms(&Timestamp::parse(TimestampFormat::DateTime, text).unwrap());
        for text in
            ["2027-01-05T16:00:00.007Z", "2027-01-05T08:00:00.007-08:00", "2027-01-06T01:00:00.007+09:00"]
        {
            assert_eq!(ms(text), 1_799_164_800_007, "{text}");
        }
        assert_eq!(ms("9999-12-31T23:59:59.999Z"), 253_402_300_799_999);
        assert_eq!(ms("1969-12-31T23:59:59Z"), 0);
    }
}

//! `Content-MD5` and `x-amz-checksum-*`, which s3s parses but does not compare.

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use crc_fast::CrcAlgorithm;
use http::{HeaderMap, HeaderName, HeaderValue};
use s3s::checksum::ChecksumHasher;
use s3s::crypto::{Checksum as _, Md5};
use s3s::dto::ChecksumType;
use s3s::{S3Result, s3_error};

use super::text;

const HEADER_PREFIX: &str = "x-amz-checksum-";

/// Sets the checksum field of an S3 message that fits an `Option<Checksum>`.
macro_rules! with_checksum {
    ($message:expr, $checksum:expr) => {{
        use $crate::checksum::{Algorithm, Checksum};
        let mut message = $message;
        if let Some(Checksum { algorithm, value }) = $checksum {
            *match algorithm {
                Algorithm::Crc32 => &mut message.checksum_crc32,
                Algorithm::Crc32c => &mut message.checksum_crc32c,
                Algorithm::Crc64Nvme => &mut message.checksum_crc64nvme,
                Algorithm::Sha1 => &mut message.checksum_sha1,
                Algorithm::Sha256 => &mut message.checksum_sha256,
            } = Some(value);
        }
        message
    }};
}

/// The checksum among the fields of an S3 message.
macro_rules! checksum_in {
    ($message:expr) => {
        $crate::checksum::Checksum::among([
            &$message.checksum_crc32,
            &$message.checksum_crc32c,
            &$message.checksum_crc64nvme,
            &$message.checksum_sha1,
            &$message.checksum_sha256,
        ])
    };
}

/// Errors if an S3 message has a checksum that Holdfast cannot compare.
macro_rules! check_algorithms {
    ($message:expr) => {
        [
            ("MD5", &$message.checksum_md5),
            ("SHA512", &$message.checksum_sha512),
            ("XXHASH3", &$message.checksum_xxhash3),
            ("XXHASH64", &$message.checksum_xxhash64),
            ("XXHASH128", &$message.checksum_xxhash128),
        ]
        .into_iter()
        .filter(|(_, value)| value.is_some())
        .try_for_each(|(name, _)| $crate::checksum::Algorithm::parse(name).map(drop))
    };
}
pub(crate) use {check_algorithms, checksum_in, with_checksum};

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Algorithm {
    Crc32,
    Crc32c,
    Crc64Nvme,
    Sha1,
    Sha256,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) struct Checksum {
    pub(crate) algorithm: Algorithm,
    /// Base64. A composite checksum ends with `-` and the number of parts.
    pub(crate) value: String,
}

/// Hashes a body, and compares it with what its request announced.
#[derive(Default)]
pub(crate) struct Digests {
    md5: Md5,
    expected_md5: Option<Vec<u8>>,
    hasher: ChecksumHasher,
    algorithm: Option<Algorithm>,
    expected: Option<String>,
    expects_trailer: bool,
}

impl Algorithm {
    const ALL: [Self; 5] = [Self::Crc32, Self::Crc32c, Self::Crc64Nvme, Self::Sha1, Self::Sha256];

    pub(crate) fn parse(name: &str) -> S3Result<Self> {
        let known = Self::ALL.into_iter().find(|algorithm| algorithm.name().eq_ignore_ascii_case(name));
        known.ok_or_else(|| s3_error!(InvalidRequest, "the checksum algorithm {name:?} is not supported: use CRC32, CRC32C, CRC64NVME, SHA1 or SHA256"))
    }

    pub(crate) fn name(self) -> &'static str {
        node_s3_formats::attributes::ALGORITHMS[self as usize]
    }

    /// The CRC, with its width in bytes.
    pub(crate) fn crc(self) -> Option<(CrcAlgorithm, usize)> {
        match self {
            Self::Crc32 => Some((CrcAlgorithm::Crc32IsoHdlc, 4)),
            Self::Crc32c => Some((CrcAlgorithm::Crc32Iscsi, 4)),
            Self::Crc64Nvme => Some((CrcAlgorithm::Crc64Nvme, 8)),
            Self::Sha1 | Self::Sha256 => None,
        }
    }

    fn header(self) -> HeaderName {
        HeaderName::try_from([HEADER_PREFIX, self.name()].concat()).expect("the names are plain")
    }

    fn hasher(self) -> ChecksumHasher {
        ChecksumHasher {
            crc32: (self == Self::Crc32).then(Default::default),
            crc32c: (self == Self::Crc32c).then(Default::default),
            crc64nvme: (self == Self::Crc64Nvme).then(Default::default),
            sha1: (self == Self::Sha1).then(Default::default),
            sha256: (self == Self::Sha256).then(Default::default),
            ..ChecksumHasher::default()
        }
    }
}

impl Checksum {
    /// `values` are in the order of the algorithms.
    pub(crate) fn among(values: [&Option<String>; 5]) -> Option<Self> {
        Algorithm::ALL
            .into_iter()
            .zip(values)
            .find_map(|(algorithm, value)| Some(Self { algorithm, value: value.clone()? }))
    }

    pub(crate) fn kind(&self) -> ChecksumType {
        ChecksumType::from_static(if self.value.contains('-') {
            ChecksumType::COMPOSITE
        } else {
            ChecksumType::FULL_OBJECT
        })
    }

    pub(crate) fn header(&self) -> Option<(HeaderName, HeaderValue)> {
        Some((self.algorithm.header(), self.value.parse().ok()?))
    }

    /// The checksum of an object from those of its parts, each with its size.
    pub(crate) fn combine(algorithm: Algorithm, is_composite: bool, parts: &[(String, u64)]) -> Option<Self> {
        let mut decoded =
            parts.iter().map(|(value, size)| Some((BASE64_STANDARD.decode(value).ok()?, *size)));
        let value = if is_composite {
            let mut hasher = algorithm.hasher();
            decoded.try_for_each(|part| part.map(|(bytes, _)| hasher.update(&bytes)))?;
            let sums = hasher.finalize();
            format!("{}-{}", checksum_in!(sums)?.value, parts.len())
        } else {
            let (crc, width) = algorithm.crc()?;
            let whole = decoded.try_fold(0, |before, part| {
                let (bytes, size) = part?;
                let own = bytes.iter().fold(0, |sum, byte| sum << 8 | u64::from(*byte));
                Some(if size == 0 { before } else { crc_fast::checksum_combine(crc, before, own, size) })
            })?;
            BASE64_STANDARD.encode(&whole.to_be_bytes()[8 - width..])
        };
        Some(Self { algorithm, value })
    }
}

impl Digests {
    /// For any body but that of a Complete, whose checksum headers describe the object.
    pub(crate) fn of_headers(headers: &HeaderMap) -> S3Result<Self> {
        let mut digests = Self::new(text(headers, "content-md5"), None)?;
        for header in headers.keys().map(HeaderName::as_str) {
            if let Some(name) = header
                .strip_prefix(HEADER_PREFIX)
                .filter(|name| !["algorithm", "mode", "type"].contains(name))
            {
                digests.require(Algorithm::parse(name)?)?;
                digests.expected = text(headers, header).map(str::to_owned);
            }
        }
        if let Some(trailer) = text(headers, "x-amz-trailer") {
            digests
                .require(Algorithm::parse(trailer.to_ascii_lowercase().trim_start_matches(HEADER_PREFIX))?)?;
            digests.expects_trailer = true;
        }
        Ok(digests)
    }

    pub(crate) fn new(md5: Option<&str>, checksum: Option<Checksum>) -> S3Result<Self> {
        let decode = |text| {
            BASE64_STANDARD
                .decode(text)
                .ok()
                .filter(|bytes| bytes.len() == 16)
                .ok_or_else(|| s3_error!(InvalidDigest, "Content-MD5 must be 16 bytes in base64"))
        };
        let mut digests = Self { expected_md5: md5.map(decode).transpose()?, ..Self::default() };
        if let Some(Checksum { algorithm, value }) = checksum {
            digests.require(algorithm)?;
            digests.expected = Some(value);
        }
        Ok(digests)
    }

    /// Computes this checksum, whether or not the request announces its value.
    pub(crate) fn require(&mut self, algorithm: Algorithm) -> S3Result {
        if let Some(other) = self.algorithm.replace(algorithm).filter(|other| *other != algorithm) {
            return Err(s3_error!(
                InvalidRequest,
                "expected a single checksum algorithm, not {} and {}",
                other.name(),
                algorithm.name()
            ));
        }
        self.hasher = algorithm.hasher();
        Ok(())
    }

    pub(crate) fn update(&mut self, data: &[u8]) {
        self.md5.update(data);
        self.hasher.update(data);
    }

    /// The ETag and the checksum, if the body is as announced.
    pub(crate) fn finish(self, trailers: Option<&HeaderMap>) -> S3Result<(String, Option<Checksum>)> {
        let (md5, sums) = (self.md5.finalize(), self.hasher.finalize());
        if self.expected_md5.is_some_and(|expected| expected != md5) {
            return Err(s3_error!(BadDigest, "the body does not match its Content-MD5"));
        }
        let checksum = checksum_in!(sums);
        if let Some(Checksum { algorithm, value }) = &checksum {
            let trailer = trailers.and_then(|trailers| text(trailers, algorithm.header().as_str()));
            if self.expects_trailer && trailer.is_none() {
                return Err(s3_error!(
                    IncompleteBody,
                    "the announced trailer {} is missing",
                    algorithm.header()
                ));
            }
            if [trailer, self.expected.as_deref()].into_iter().flatten().any(|expected| expected != value) {
                return Err(s3_error!(
                    BadDigest,
                    "the body does not match its {} checksum",
                    algorithm.name()
                ));
            }
        }
        Ok((hex::encode(md5), checksum))
    }
}

pub(crate) fn payload_mismatch() -> s3s::S3Error {
    let mut error = s3s::S3Error::with_message(
        s3s::S3ErrorCode::Custom("XAmzContentSHA256Mismatch".into()),
        "the body does not match x-amz-content-sha256",
    );
    error.set_status_code(http::StatusCode::BAD_REQUEST);
    error
}

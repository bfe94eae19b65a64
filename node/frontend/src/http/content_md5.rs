//! Checks the body of a `PUT` against its `Content-MD5` (RFC 1864).

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use holdfast_core::error::{Code, Error, Invalid};
use http::HeaderMap;
use md5::{Digest as _, Md5};

/// The announced digest and the running one; `None` without the header.
#[derive(Clone, Default)]
pub(super) struct ContentMd5(Option<([u8; 16], Md5)>);

impl ContentMd5 {
    pub(super) fn of(headers: &HeaderMap) -> Result<Self, Error> {
        let Some(value) = headers.get("content-md5") else { return Ok(Self(None)) };
        let expected = BASE64_STANDARD.decode(value).ok().and_then(|bytes| bytes.try_into().ok());
        let expected = expected
            .ok_or(Invalid::new("Content-MD5 must be the 16 bytes of the digest in base64, not hex"))?;
        Ok(Self(Some((expected, Md5::new()))))
    }

    /// Takes the next bytes. Errors at the last ones if the digest differs.
    pub(super) fn update(&mut self, bytes: &[u8], is_last: bool) -> Result<(), Error> {
        let Some((expected, running)) = &mut self.0 else { return Ok(()) };
        running.update(bytes);
        if is_last && running.finalize_reset()[..] != expected[..] {
            return Err(Error::new(
                Code::ChecksumMismatch,
                "the body does not match its Content-MD5: nothing was stored",
            ));
        }
        Ok(())
    }
}

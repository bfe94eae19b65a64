//! Decodes an aws-chunked body as it streams. A chunk's data is passed on before its signature can be checked, which is safe
//! because nothing takes effect until the body has ended without an error.

use bytes::Bytes;
use http::{HeaderMap, HeaderName};
use ring::digest::{Context, SHA256};
use s3s::{S3Error, S3Result, s3_error};

use super::signature::Chain;

/// Of a chunk's header line, and of all trailers.
const TEXT_BYTES_MAX: usize = 4096;

pub(crate) struct Chunked {
    /// `None`: the chunks are unsigned.
    chain: Option<Box<Chain>>,
    /// The announced bytes that have not been passed on.
    pub(crate) remaining: u64,
    state: State,
    text: Vec<u8>,
    /// Of the current chunk.
    hash: Context,
    signature: String,
}

#[derive(Clone, Copy, PartialEq)]
enum State {
    Header,
    /// With the bytes that are left of the chunk.
    Data(u64),
    LineEnd,
    Trailers,
}

impl Chunked {
    pub(crate) fn new(chain: Option<Box<Chain>>, length: u64) -> Self {
        Self {
            chain,
            remaining: length,
            state: State::Header,
            text: Vec::new(),
            hash: Context::new(&SHA256),
            signature: String::new(),
        }
    }

    /// Takes some of `input`, and answers the data in that.
    pub(crate) fn decode(&mut self, input: &mut Bytes) -> S3Result<Bytes> {
        if let State::Data(left) = self.state {
            let bytes = left.min(input.len() as u64);
            let data = input.split_to(bytes as usize);
            if self.chain.is_some() {
                self.hash.update(&data);
            }
            self.remaining -= bytes;
            self.state = if bytes == left { State::LineEnd } else { State::Data(left - bytes) };
            return Ok(data);
        }
        let line_end = memchr::memchr(b'\n', input).filter(|_| self.state != State::Trailers);
        let text = input.split_to(line_end.map_or(input.len(), |at| at + 1));
        if self.text.len() + text.len() > TEXT_BYTES_MAX {
            return Err(malformed());
        }
        self.text.extend(text);
        if line_end.is_some() {
            let line = String::from_utf8(std::mem::take(&mut self.text)).map_err(|_| malformed())?;
            self.state = self.on_line(line.strip_suffix("\r\n").ok_or_else(malformed)?)?;
        }
        Ok(Bytes::new())
    }

    /// The body has ended. Answers its trailers.
    pub(crate) fn finish(mut self) -> S3Result<HeaderMap> {
        let text =
            str::from_utf8(&self.text).ok().filter(|_| self.state == State::Trailers && self.remaining == 0);
        let (mut trailers, mut signature) = (HeaderMap::new(), "");
        for line in text.ok_or_else(malformed)?.lines().map(str::trim).filter(|line| !line.is_empty()) {
            let (name, value) = line.split_once(':').ok_or_else(malformed)?;
            let (name, value) = (HeaderName::try_from(name).map_err(|_| malformed())?, value.trim());
            if name == "x-amz-trailer-signature" {
                signature = value;
            } else {
                self.hash.update(format!("{name}:{value}\n").as_bytes());
                trailers.append(name, value.parse().map_err(|_| malformed())?);
            }
        }
        if let Some(mut chain) = self.chain.filter(|_| !trailers.is_empty()) {
            chain.trailers(self.hash.finish(), signature)?;
        }
        Ok(trailers)
    }

    fn on_line(&mut self, line: &str) -> S3Result<State> {
        if self.state == State::LineEnd {
            return if line.is_empty() { self.verify().map(|()| State::Header) } else { Err(malformed()) };
        }
        let (size, signature) = line.split_once(";chunk-signature=").unwrap_or((line, ""));
        signature.clone_into(&mut self.signature);
        match u64::from_str_radix(size, 16)
            .ok()
            .filter(|size| *size <= self.remaining)
            .ok_or_else(malformed)?
        {
            0 => self.verify().map(|()| State::Trailers),
            size => Ok(State::Data(size)),
        }
    }

    fn verify(&mut self) -> S3Result {
        let Some(chain) = &mut self.chain else { return Ok(()) };
        chain.chunk(std::mem::replace(&mut self.hash, Context::new(&SHA256)).finish(), &self.signature)
    }
}

fn malformed() -> S3Error {
    s3_error!(
        IncompleteBody,
        "the aws-chunked body is truncated or malformed, or does not have its announced length"
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    const BODY: &[u8] = b"3\r\n0\r\n\r\n1\r\nx\r\n0\r\nX-Sum: 1\n\r\n\r\n";

    fn decoded(body: &'static [u8], frame: usize) -> S3Result<(Vec<u8>, HeaderMap)> {
        let (mut chunked, mut data) = (Chunked::new(None, 4), Vec::new());
        for mut input in body.chunks(frame).map(Bytes::from_static) {
            while !input.is_empty() {
                data.extend(chunked.decode(&mut input)?);
            }
        }
        Ok((data, chunked.finish()?))
    }

    #[test]
    fn frames_may_end_anywhere_and_the_body_only_after_its_last_chunk() {
        for frame in 1..=BODY.len() {
            let (data, trailers) = decoded(BODY, frame).unwrap();
            assert_eq!((&data[..], trailers["x-sum"].as_bytes()), (&b"0\r\nx"[..], &b"1"[..]));
        }
        assert!((0..17).all(|cut| decoded(&BODY[..cut], 5).is_err()));
    }
}

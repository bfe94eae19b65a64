//! The services' codec: prost's, for messages that do not take far more memory than their bytes.

use std::any::TypeId;

use bytes::Buf as _;
use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost::{DecodeError, Message};
use tonic::Status;
use tonic::codec::{BufferSettings, Codec, DecodeBuf, Decoder};
use tonic_prost::{ProstCodec, ProstDecoder, ProstEncoder};

/// Most fields of a message, each entry of a list counted. An empty entry has two bytes on the wire and hundreds in
/// memory: without a limit, a message of 20 MiB takes gigabytes before anybody looks at it. Twice as many as the
/// longest honest list has, the gaps of an upload of 100 GiB.
pub const FIELDS_MAX: usize = 100_000;

/// Encodes and decodes as [`ProstCodec`] does; refuses messages of more than [`FIELDS_MAX`] fields undecoded.
#[derive(Debug)]
pub struct BoundedCodec<T, U>(ProstCodec<T, U>);

impl<T, U> Default for BoundedCodec<T, U> {
    fn default() -> Self {
        Self(ProstCodec::default())
    }
}

impl<T, U> Codec for BoundedCodec<T, U>
where
    T: Message + Send + 'static,
    U: Message + Default + Send + 'static,
{
    type Encode = T;
    type Decode = U;
    type Encoder = ProstEncoder<T>;
    type Decoder = BoundedDecoder<U>;

    fn encoder(&mut self) -> Self::Encoder {
        ProstEncoder::new(buffers())
    }

    fn decoder(&mut self) -> Self::Decoder {
        BoundedDecoder(self.0.decoder())
    }
}

/// See [`BoundedCodec`].
#[derive(Debug)]
pub struct BoundedDecoder<U>(ProstDecoder<U>);

/// Buffers grow to fit a message. Tonic's initial 8 KiB would be a quarter of an idle watcher's memory.
fn buffers() -> BufferSettings {
    BufferSettings::new(512, 32 << 10)
}

impl<U: Message + Default + 'static> Decoder for BoundedDecoder<U> {
    type Item = U;
    type Error = Status;

    fn decode(&mut self, buf: &mut DecodeBuf<'_>) -> Result<Option<U>, Status> {
        // Tonic has the whole message in one piece.
        match has_few_fields(buf.chunk(), TypeId::of::<U>() == TypeId::of::<crate::v1::PutManyRequest>()) {
            Ok(true) => self.0.decode(buf),
            Ok(false) => Err(Status::invalid_argument(format!(
                "the message has more than {FIELDS_MAX} fields: send fewer entries at once"
            ))),
            Err(error) => Err(Status::internal(error.to_string())),
        }
    }
}

/// Whether there are at most [`FIELDS_MAX`]. `is_batch`: each field is a message with maps, whose entries count too.
/// Errors: what is no message.
fn has_few_fields(message: &[u8], is_batch: bool) -> Result<bool, DecodeError> {
    Ok(count_fields(message, is_batch)? <= FIELDS_MAX)
}

/// Stops soon after [`FIELDS_MAX`].
fn count_fields(mut message: &[u8], is_batch: bool) -> Result<usize, DecodeError> {
    let mut fields = 0;
    while !message.is_empty() && fields <= FIELDS_MAX {
        let (tag, wire_type) = decode_key(&mut message)?;
        let mut value = message;
        skip_field(wire_type, tag, &mut message, DecodeContext::default())?;
        fields += 1;
        if is_batch && tag == 1 && wire_type == WireType::LengthDelimited {
            decode_varint(&mut value)?;
            fields += count_fields(&value[..value.len() - message.len()], false)?;
        }
    }
    Ok(fields)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1::{PutManyRequest, PutRequest};

    #[test]
    fn entries_count_and_their_bytes_do_not() {
        let of = |puts: Vec<PutRequest>| has_few_fields(&PutManyRequest { puts }.encode_to_vec(), true);
        let large = PutRequest { body: vec![0; 1 << 20].into(), ..PutRequest::default() };
        assert!(of(vec![]).unwrap());
        assert!(of(vec![large; 3]).unwrap());
        assert!(of(vec![PutRequest::default(); FIELDS_MAX]).unwrap());
        assert!(!of(vec![PutRequest::default(); FIELDS_MAX + 1]).unwrap());
        let named = |names: usize| PutRequest {
            metadata: (0..names).map(|name| (name.to_string(), String::new())).collect(),
            ..PutRequest::default()
        };
        assert!(of(vec![named(64); 1000]).unwrap());
        assert!(!of(vec![named(1000); 1000]).unwrap());
        assert!(has_few_fields(&[10, 200], true).is_err(), "cut off");
    }
}

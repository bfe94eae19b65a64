//! Walks the chunks of a PNG or WebP before its decoder does, because those allocate what a chunk declares.

use holdfast_core::error::Error;

use crate::decode::METADATA_BYTES_MAX;
use crate::kind::Kind;

/// The decoder keeps each, however short.
const PNG_TEXTS_MAX: usize = 10_000;
/// A lossless WebP can define 65,536 groups of five code tables, each of 2 KiB or more, in a dozen bytes a table.
const WEBP_TABLE_BYTES_PER_BYTE: usize = 200;
/// The position and timing before an animation frame's own chunks.
const WEBP_FRAME_HEADER_BYTES: usize = 16;

/// What the chunks of a WebP declare.
#[derive(Default)]
pub(crate) struct WebpChunks {
    /// The most pixels of a lossy frame, which is decoded before it is compared with the canvas.
    pub(crate) frame_pixels: u64,
    /// The most memory that the code tables of a lossless frame or alpha channel could take.
    pub(crate) table_bytes: usize,
}

pub(crate) fn check_png(source: &[u8]) -> Result<(), Error> {
    let (mut rest, mut texts) = (source.get(8..).unwrap_or_default(), 0);
    while let Some((&[a, b, c, d, ref name @ ..], after)) = rest.split_first_chunk::<8>() {
        texts += usize::from(matches!(name, b"tEXt" | b"zTXt" | b"iTXt"));
        // A checksum follows the data.
        rest = after.get(u32::from_be_bytes([a, b, c, d]) as usize + 4..).unwrap_or_default();
    }
    if texts > PNG_TEXTS_MAX { Err(Kind::Png.damaged("it has over 10000 text chunks")) } else { Ok(()) }
}

pub(crate) fn read_webp(source: &[u8]) -> Result<WebpChunks, Error> {
    let truncated = || Kind::Webp.damaged("it ends too early");
    let declared = source.get(4..8).and_then(|size| size.try_into().ok()).map_or(0, u32::from_le_bytes);
    let (mut rest, mut found) = (source.get(12..).ok_or_else(truncated)?, WebpChunks::default());
    while let Some((&[ref name @ .., a, b, c, d], after)) = rest.split_first_chunk::<8>() {
        let length = u32::from_le_bytes([a, b, c, d]) as usize;
        // Some programs append bytes of their own. The decoder reads a little beyond the declared size, so known chunks count there too.
        let is_known = matches!(name, b"VP8 " | b"VP8L" | b"ALPH" | b"ANMF" | b"ICCP" | b"EXIF" | b"XMP ");
        if !is_known && length > after.len() && source.len() - rest.len() >= declared as usize {
            break;
        }
        let data = after.get(..length).ok_or_else(truncated)?;
        match (name, data) {
            (b"VP8 ", &[_, _, _, _, _, _, w0, w1, h0, h1, ..]) => {
                let side = |bytes| u64::from(u16::from_le_bytes(bytes) & 0x3fff);
                found.frame_pixels = found.frame_pixels.max(side([w0, w1]) * side([h0, h1]));
            }
            (b"VP8L" | b"ALPH", _) => {
                found.table_bytes = found.table_bytes.max(WEBP_TABLE_BYTES_PER_BYTE * length);
            }
            (b"ICCP" | b"EXIF", _) if length > METADATA_BYTES_MAX => {
                return Err(Kind::Webp.damaged("it has over 16 MiB of metadata"));
            }
            _ => {}
        }
        let skipped = if name == b"ANMF" { WEBP_FRAME_HEADER_BYTES } else { length.next_multiple_of(2) };
        rest = after.get(skipped..).unwrap_or_default();
    }
    Ok(found)
}

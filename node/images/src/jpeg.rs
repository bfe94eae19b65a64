//! Decodes a JPEG at a fraction of its size, which saves most of the time and memory of a thumbnail.

use std::io::Cursor;
use std::ops::Range;

use holdfast_core::error::Error;
use holdfast_core::image::Geometry;
use zune_jpeg::errors::DecodeErrors;
use zune_jpeg::zune_core::colorspace::ColorSpace;
use zune_jpeg::zune_core::options::{DecoderOptions, JpegScale};

use crate::colour::{Channels, Pixels};
use crate::decode::{Header, METADATA_BYTES_MAX, TileCost, orientation_in};
use crate::kind::Kind;

/// Encoders write about ten. Each costs a pass over the whole picture, however few bytes it has.
const SCANS_MAX: usize = 64;
const START_OF_SCAN: u8 = 0xda;
const APP1: u8 = 0xe1;
const END: &[u8] = &[0xff, 0xd9];

type Decoder<'a> = zune_jpeg::JpegDecoder<Cursor<&'a [u8]>>;

pub(crate) fn header(source: &[u8]) -> Result<Header, Error> {
    let decoder = opened(source)?;
    let (width, height) = decoder.dimensions().unwrap_or_default();
    let coefficients = decoder
        .info()
        .map(|info| usize::from(info.components))
        .filter(|_| decoder.buffers_all_coefficients() != Some(false));
    Ok(Header {
        kind: Kind::Jpeg,
        size: (width as u32, height as u32),
        orientation: orientation_in(first_exif(source).or(decoder.exif().map(Vec::as_slice))),
        has_alpha: false,
        tiles: TileCost::default(),
        extra_bytes: source.len(),
        bytes_per_pixel: size_of::<i16>() * coefficients.unwrap_or(0),
    })
}

/// The smallest scale that leaves as many pixels as the result has.
pub(crate) fn eighths(Geometry { crop, result }: &Geometry) -> u32 {
    let suffices = |eighths: &u32| crop.0 * eighths >= 8 * result.0 && crop.1 * eighths >= 8 * result.1;
    [1, 2, 4].into_iter().find(suffices).unwrap_or(8)
}

/// Browsers show a file that lacks only its end marker, or has a trailer there. A progressive one may have lost whole scans.
pub(crate) fn decode(source: &[u8], geometry: &Geometry) -> Result<Pixels, Error> {
    decode_complete(source, geometry).or_else(|error| match opened(source)?.buffers_all_coefficients() {
        Some(false) => {
            decode_complete(&[&source[..scan_end(source).unwrap_or(source.len())], END].concat(), geometry)
                .or(Err(error))
        }
        _ => Err(error),
    })
}

/// Browsers follow the first EXIF segment, and the decoder keeps the last.
fn first_exif(source: &[u8]) -> Option<&[u8]> {
    let mut candidates = segments(source).filter(|(marker, _)| *marker == APP1);
    candidates.find_map(|(_, contents)| source.get(contents)?.strip_prefix(b"Exif\0\0"))
}

/// The marker and the contents of each segment, up to the header of the first scan. It ends early at damage.
fn segments(source: &[u8]) -> impl Iterator<Item = (u8, Range<usize>)> {
    let mut next = Some(2);
    std::iter::from_fn(move || {
        let mut at = next.take()?;
        while source.get(at..)?.starts_with(&[0xff, 0xff]) {
            at += 1;
        }
        let &[0xff, marker, high, low] = source.get(at..)?.first_chunk()? else { return None };
        let end = at + 2 + usize::from(u16::from_be_bytes([high, low]));
        next = (marker != START_OF_SCAN).then_some(end);
        Some((marker, at + 4..end))
    })
}

/// Where the first marker after the first scan is.
fn scan_end(source: &[u8]) -> Option<usize> {
    let at = segments(source).find(|(marker, _)| *marker == START_OF_SCAN)?.1.end;
    // Within a scan, 0xff is followed by a zero or by a restart marker.
    Some(
        at + source
            .get(at..)?
            .windows(2)
            .position(|pair| pair[0] == 0xff && !matches!(pair[1], 0 | 0xd0..=0xd7))?,
    )
}

fn decode_complete(source: &[u8], geometry: &Geometry) -> Result<Pixels, Error> {
    let mut decoder = opened(source)?;
    let (channels, space) = match decoder.input_colorspace() {
        Some(ColorSpace::CMYK | ColorSpace::YCCK) => (Channels::InvertedCmyk, ColorSpace::CMYK),
        _ => (Channels::Rgb, ColorSpace::RGB),
    };
    let scale = match eighths(geometry) {
        1 => Some(JpegScale::Eighth),
        2 => Some(JpegScale::Quarter),
        4 => Some(JpegScale::Half),
        _ => None,
    };
    // Cameras write sloppy headers, which were read leniently. Damaged pixels would come out grey, and are refused.
    decoder.set_options(options().set_strict_mode(true).jpeg_set_out_colorspace(space).jpeg_set_scale(scale));
    let bytes = decoder.decode().map_err(|error| damaged(&error))?;
    let (width, height) = decoder.output_dimensions().unwrap_or_default();
    Ok(Pixels { size: (width as u32, height as u32), channels, bytes, profile: decoder.icc_profile() })
}

fn opened(source: &[u8]) -> Result<Decoder<'_>, Error> {
    let mut decoder = Decoder::new_with_options(Cursor::new(source), options());
    decoder.decode_headers().map_err(|error| damaged(&error))?;
    Ok(decoder)
}

fn options() -> DecoderOptions {
    DecoderOptions::default()
        .set_strict_mode(false)
        .set_max_width(u16::MAX.into())
        .set_max_height(u16::MAX.into())
        .jpeg_set_max_scans(SCANS_MAX)
        .jpeg_set_max_metadata_size(METADATA_BYTES_MAX / 2)
}

fn damaged(error: &DecodeErrors) -> Error {
    if error.is_recoverable_eof() {
        Kind::Jpeg.damaged("it ends too early")
    } else {
        Kind::Jpeg.damaged(error)
    }
}

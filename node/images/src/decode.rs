//! Reads a picture's header, and then its pixels.

use std::io::Cursor;

use holdfast_core::error::Error;
use holdfast_core::image::Geometry;
use image::codecs::gif::GifDecoder;
use image::codecs::png::PngDecoder;
use image::codecs::webp::WebPDecoder;
use image::metadata::Orientation;
use image::{DynamicImage, ImageDecoder, ImageResult, Limits};

use crate::colour::{Channels, Pixels};
use crate::container::{WebpChunks, check_png, read_webp};
use crate::jpeg;
use crate::kind::Kind;

/// For what a decoder allocates beside the pixels, such as a PNG's compressed colour profile.
pub(crate) const METADATA_BYTES_MAX: usize = 16 << 20;

/// What is known before any pixel is decoded.
#[derive(Debug)]
pub(crate) struct Header {
    pub(crate) kind: Kind,
    /// As stored.
    pub(crate) size: (u32, u32),
    pub(crate) orientation: Orientation,
    pub(crate) has_alpha: bool,
    /// Bytes that decoding holds for each pixel of the source, however small the result.
    pub(crate) bytes_per_pixel: usize,
    /// What an odd file could take beyond that: a WebP's code tables, or a copy of a JPEG without its end marker.
    pub(crate) extra_bytes: usize,
    pub(crate) tiles: TileCost,
}

/// What a HEIC's tiles cost. They may be far larger than the picture that is cut from them.
#[derive(Debug, Default)]
pub(crate) struct TileCost {
    /// For the largest, since they are decoded one at a time.
    pub(crate) memory_bytes: usize,
    /// For all of them.
    pub(crate) work_pixels: u64,
}

/// A source's pixels.
pub(crate) struct Decoded {
    pub(crate) pixels: Pixels,
    /// The source's size in these pixels. A reduced JPEG ends within its last row and column.
    pub(crate) extent: (f64, f64),
    /// Their size over the source's.
    pub(crate) scale: f64,
}

impl Header {
    pub(crate) fn read(kind: Kind, source: &[u8]) -> Result<Self, Error> {
        let WebpChunks { frame_pixels, table_bytes } = match kind {
            Kind::Jpeg => return jpeg::header(source),
            #[cfg(feature = "heic")]
            Kind::Heic => return crate::heic::header(source).map_err(crate::heic::refusal),
            Kind::Png => check_png(source).map(|()| WebpChunks::default())?,
            Kind::Webp => read_webp(source)?,
            Kind::Gif => WebpChunks::default(),
        };
        let mut decoder = decoder(kind, source, 0).map_err(|error| kind.damaged(error))?;
        let (colour, size) = (decoder.color_type(), decoder.dimensions());
        if frame_pixels > u64::from(size.0) * u64::from(size.1) {
            return Err(kind.damaged("a frame is larger than its canvas"));
        }
        Ok(Self {
            kind,
            size,
            extra_bytes: table_bytes,
            tiles: TileCost::default(),
            orientation: orientation_in(decoder.exif_metadata().ok().flatten().as_deref()),
            has_alpha: colour.has_alpha(),
            // A conversion to 8 bits or a premultiplied copy; WebP's decoder has a canvas and a frame of its own.
            bytes_per_pixel: usize::from(colour.bytes_per_pixel()) + if kind == Kind::Webp { 10 } else { 4 },
        })
    }

    /// Whether width and height swap when it is turned upright.
    pub(crate) fn is_sideways(&self) -> bool {
        use Orientation::{Rotate90, Rotate90FlipH, Rotate270, Rotate270FlipH};
        matches!(self.orientation, Rotate90 | Rotate270 | Rotate90FlipH | Rotate270FlipH)
    }

    pub(crate) fn decoded_size(&self, geometry: &Geometry) -> (u32, u32) {
        let eighths = if self.kind == Kind::Jpeg { jpeg::eighths(geometry) } else { 8 };
        ((self.size.0 * eighths).div_ceil(8), (self.size.1 * eighths).div_ceil(8))
    }

    pub(crate) fn decoding_bytes(&self, geometry: &Geometry) -> usize {
        let area = |(width, height): (u32, u32)| width as usize * height as usize;
        let whole = self.bytes_per_pixel * area(self.size);
        // A progressive JPEG also has a bit for each of its 16-bit coefficients.
        let of_jpeg =
            if self.kind == Kind::Jpeg { 4 * area(self.decoded_size(geometry)) + whole / 16 } else { 0 };
        METADATA_BYTES_MAX + whole + of_jpeg + self.tiles.memory_bytes
    }

    pub(crate) fn decode(&self, source: &[u8], geometry: &Geometry) -> Result<Decoded, Error> {
        let (pixels, eighths) = match self.kind {
            Kind::Jpeg => (jpeg::decode(source, geometry)?, jpeg::eighths(geometry)),
            #[cfg(feature = "heic")]
            Kind::Heic => (crate::heic::decode(source).map_err(crate::heic::refusal)?, 8),
            kind => (self.decode_whole(source).map_err(|error| kind.damaged(error))?, 8),
        };
        let scale = f64::from(eighths) / 8.0;
        Ok(Decoded {
            pixels,
            extent: (f64::from(self.size.0) * scale, f64::from(self.size.1) * scale),
            scale,
        })
    }

    fn decode_whole(&self, source: &[u8]) -> ImageResult<Pixels> {
        // A GIF's frame may declare another size than its header.
        let frame_bytes = 4 * u64::from(self.size.0) * u64::from(self.size.1);
        let mut decoder = decoder(self.kind, source, if self.kind == Kind::Gif { frame_bytes } else { 0 })?;
        let profile = decoder.icc_profile().ok().flatten();
        let picture = DynamicImage::from_decoder(decoder)?;
        let (channels, bytes) = match self.has_alpha {
            true => (Channels::Rgba, picture.into_rgba8().into_raw()),
            false => (Channels::Rgb, picture.into_rgb8().into_raw()),
        };
        Ok(Pixels { size: self.size, channels, bytes, profile })
    }
}

/// Browsers show a picture whose EXIF is damaged. Some programs write a JPEG's prefix into a WebP or PNG too.
pub(crate) fn orientation_in(exif: Option<&[u8]>) -> Orientation {
    let tiff = exif.map(|exif| exif.strip_prefix(b"Exif\0\0").unwrap_or(exif));
    tiff.and_then(Orientation::from_exif_chunk).unwrap_or(Orientation::NoTransforms)
}

fn decoder(kind: Kind, source: &[u8], frame_bytes: u64) -> ImageResult<Box<dyn ImageDecoder + '_>> {
    let mut limits = Limits::no_limits();
    limits.max_alloc = Some(METADATA_BYTES_MAX as u64 + frame_bytes);
    let mut decoder: Box<dyn ImageDecoder> = match kind {
        Kind::Png => Box::new(PngDecoder::with_limits(Cursor::new(source), limits.clone())?),
        Kind::Webp => Box::new(WebPDecoder::new(Cursor::new(source))?),
        Kind::Gif => Box::new(GifDecoder::new(Cursor::new(source))?),
        _ => unreachable!("it has a module of its own"),
    };
    decoder.set_limits(limits).map(|()| decoder)
}

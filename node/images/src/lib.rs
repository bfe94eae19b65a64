//! Resizes one picture: bytes in, bytes out. No I/O, threads or async; the caller schedules the work and budgets its memory.
//!
//! Untrusted bytes are decoded only by safe Rust. The resizer's SIMD code and libwebp, which encodes, see decoded pixels.
//! A result is upright, in sRGB, and has no metadata.

#![forbid(unsafe_code)]

mod colour;
mod container;
mod decode;
mod encode;
#[cfg(feature = "heic")]
mod heic;
mod jpeg;
mod kind;
mod resize;
#[cfg(test)]
mod tests;

use std::panic::{AssertUnwindSafe, catch_unwind};

use holdfast_core::error::{Code, Error};
use holdfast_core::image::{Geometry, ImageFormat, ImageOptions, QUALITY_DEFAULT};

use decode::Header;
use encode::Encoding;
pub use kind::Kind;

/// The largest source. A phone's 200-megapixel JPEG has about 40 MB.
pub const SOURCE_BYTES_MAX: u64 = 64 << 20;
/// The same in pixels.
pub const SOURCE_PIXELS_MAX: u64 = 256_000_000;
/// As in JPEG and GIF. The resizer's tables grow with a side's length.
const SOURCE_SIDE_MAX: u32 = 65_535;
/// The most memory that a [`Job`] may need beside its source.
pub const JOB_BYTES_MAX: usize = 512 << 20;

/// A picture whose header was read, and found to be within the limits.
#[derive(Debug)]
pub struct Job {
    header: Header,
    /// As the pixels are stored, before they are turned upright.
    geometry: Geometry,
    options: ImageOptions,
}

/// A resized picture.
#[derive(Debug)]
pub struct Resized {
    /// Its file.
    pub bytes: Vec<u8>,
    /// Its media type.
    pub content_type: &'static str,
}

impl Job {
    /// Allocates no pixels. [`ImageFormat::Auto`] here means JPEG or PNG. Errors with `Invalid` or `TooLarge`.
    pub fn plan(source: &[u8], options: ImageOptions) -> Result<Self, Error> {
        let kind = Kind::of(source)?;
        let header = guarded(kind, || Header::read(kind, source))?;
        let (width, height) = header.size;
        if width == 0 || height == 0 {
            return Err(kind.damaged("it has no pixels"));
        }
        if u64::from(width) * u64::from(height) > SOURCE_PIXELS_MAX || width.max(height) > SOURCE_SIDE_MAX {
            let message = format!(
                "the picture has {width} x {height} pixels: at most 256 megapixels, and 65535 a side, can be resized"
            );
            return Err(Error::owned(Code::TooLarge(SOURCE_PIXELS_MAX), message));
        }
        let turned = |(width, height)| if header.is_sideways() { (height, width) } else { (width, height) };
        let upright = Geometry::new(turned(header.size), &options);
        let geometry = Geometry { crop: turned(upright.crop), result: turned(upright.result) };
        let job = Self { header, geometry, options };
        if job.pixel_bytes() > JOB_BYTES_MAX {
            let message = format!(
                "resizing this {kind} of {width} x {height} pixels needs {} MiB of memory, and the limit is {} MiB",
                job.pixel_bytes() >> 20,
                JOB_BYTES_MAX >> 20
            );
            return Err(Error::owned(Code::TooLarge(JOB_BYTES_MAX as u64), message));
        }
        Ok(job)
    }

    /// An upper estimate of the memory that [`Self::run`] takes, at most [`JOB_BYTES_MAX`]. Only a crafted lossless WebP can
    /// take more than that, up to 900 MiB for its code tables, and it is then given the maximum so that it runs alone.
    pub fn memory_bytes(&self) -> usize {
        (self.pixel_bytes() + self.header.extra_bytes).min(JOB_BYTES_MAX)
    }

    /// Its work, in decoded pixels. A JPEG's pixels that are scaled away cost a small part of that.
    pub fn pixels(&self) -> u64 {
        let area = |(width, height): (u32, u32)| u64::from(width) * u64::from(height);
        let skipped_per_pixel = if self.header.bytes_per_pixel == 0 { 32 } else { 4 };
        let decoded = area(self.header.decoded_size(&self.geometry)).max(self.header.tiles.work_pixels);
        decoded.max(area(self.header.size) / skipped_per_pixel)
    }

    fn pixel_bytes(&self) -> usize {
        let Self { header, geometry, .. } = self;
        let (decoded_width, _) = header.decoded_size(geometry);
        let (width, height) = (geometry.result.0 as usize, geometry.result.1 as usize);
        let resizing = header.decoding_bytes(geometry) + 4 * (decoded_width as usize + width) * height;
        // The source's pixels are freed before the encoder starts.
        resizing.max(width * height * self.encoding(header.has_alpha).bytes_per_pixel(header.has_alpha))
    }

    /// Does the work, on the `source` that it was planned for. Errors with `Invalid` if that is damaged.
    pub fn run(&self, source: &[u8]) -> Result<Resized, Error> {
        let Self { header, geometry, options } = self;
        guarded(header.kind, || {
            let mut picture = resize::resize(header.decode(source, geometry)?, geometry)?.into_srgb();
            picture.apply_orientation(header.orientation);
            let encoding = self.encoding(picture.color().has_alpha());
            let bytes = encoding.encode(picture, options.quality.unwrap_or(QUALITY_DEFAULT))?;
            Ok(Resized { bytes, content_type: encoding.content_type() })
        })
    }

    fn encoding(&self, has_alpha: bool) -> Encoding {
        match (self.options.format, self.header.kind) {
            (Some(ImageFormat::Webp), _) | (None, Kind::Webp) => Encoding::Webp,
            (Some(ImageFormat::Jpeg), _) | (None | Some(ImageFormat::Auto), Kind::Jpeg) => Encoding::Jpeg,
            (Some(ImageFormat::Auto), Kind::Webp) if !has_alpha => Encoding::Jpeg,
            #[cfg(feature = "heic")]
            (None | Some(ImageFormat::Auto), Kind::Heic) if !has_alpha => Encoding::Jpeg,
            _ => Encoding::Png,
        }
    }
}

/// A decoder's panic fails only this picture.
fn guarded<T>(kind: Kind, work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|_| Err(kind.damaged("its decoder failed")))
}

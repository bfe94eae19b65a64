//! Writes sRGB pixels as a file without metadata.

use holdfast_core::error::{Code, Error};
use image::codecs::png::{CompressionType, FilterType, PngEncoder};
use image::{DynamicImage, ImageEncoder as _};
use jpeg_encoder::{ChromaSubsamplingMethod, ColorType, SamplingFactor};

/// Above this, the encoders trade a few percent of size for half the time or less.
const THOROUGH_PIXELS_MAX: u32 = 1 << 20;
/// From this quality on, a JPEG keeps its colours at full resolution.
const FULL_CHROMA_QUALITY_MIN: u8 = 90;

/// The format of a result.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Encoding {
    Jpeg,
    Png,
    Webp,
}

impl Encoding {
    pub(crate) fn content_type(self) -> &'static str {
        match self {
            Self::Jpeg => "image/jpeg",
            Self::Png => "image/png",
            Self::Webp => "image/webp",
        }
    }

    /// The memory for each pixel of the result: the pixels, the encoder's buffers and the file.
    pub(crate) fn bytes_per_pixel(self, has_alpha: bool) -> usize {
        match self {
            Self::Jpeg | Self::Png => 20,
            // The alpha channel goes through the lossless encoder.
            Self::Webp if has_alpha => 48,
            Self::Webp => 28,
        }
    }

    /// `picture` is 8-bit RGB or RGBA.
    pub(crate) fn encode(self, picture: DynamicImage, quality: u8) -> Result<Vec<u8>, Error> {
        let encoded = match self {
            Self::Jpeg => jpeg(picture, quality),
            Self::Png => png(&picture),
            Self::Webp => webp(&picture, quality),
        };
        let mut bytes = encoded.map_err(|cause| {
            Error::owned(
                Code::Invalid,
                format!("the picture cannot be written as {}: {cause}", self.content_type()),
            )
        })?;
        // The cache counts the length.
        bytes.shrink_to_fit();
        Ok(bytes)
    }
}

fn jpeg(picture: DynamicImage, quality: u8) -> Result<Vec<u8>, String> {
    let (width, height) = (picture.width() as u16, picture.height() as u16);
    let pixels = match picture {
        DynamicImage::ImageRgba8(rgba) => rgba.as_raw().as_chunks().0.iter().flat_map(on_white).collect(),
        rgb => rgb.into_bytes(),
    };
    let mut bytes = Vec::new();
    let mut encoder = jpeg_encoder::Encoder::new(&mut bytes, quality);
    let is_full = quality >= FULL_CHROMA_QUALITY_MIN;
    encoder.set_sampling_factor(if is_full { SamplingFactor::R_4_4_4 } else { SamplingFactor::R_4_2_0 });
    encoder.set_chroma_subsampling_method(ChromaSubsamplingMethod::Average);
    encoder.set_optimized_huffman_tables(true);
    encoder.encode(&pixels, width, height, ColorType::Rgb).map_err(|error| error.to_string())?;
    Ok(bytes)
}

fn on_white(&[red, green, blue, alpha]: &[u8; 4]) -> [u8; 3] {
    [red, green, blue].map(|value| !((u16::from(!value) * u16::from(alpha) + 127) / 255) as u8)
}

fn png(picture: &DynamicImage) -> Result<Vec<u8>, String> {
    let mut bytes = Vec::new();
    let compression = CompressionType::Level(if is_small(picture) { 6 } else { 2 });
    PngEncoder::new_with_quality(&mut bytes, compression, FilterType::Adaptive)
        .write_image(picture.as_bytes(), picture.width(), picture.height(), picture.color().into())
        .map_err(|error| error.to_string())?;
    Ok(bytes)
}

fn webp(picture: &DynamicImage, quality: u8) -> Result<Vec<u8>, String> {
    let layout = if picture.color().has_alpha() { webp::PixelLayout::Rgba } else { webp::PixelLayout::Rgb };
    let mut config = webp::WebPConfig::new().map_err(|()| "libwebp has another version")?;
    (config.quality, config.method) = (quality.into(), if is_small(picture) { 4 } else { 2 });
    let encoder = webp::Encoder::new(picture.as_bytes(), layout, picture.width(), picture.height());
    encoder.encode_advanced(&config).map(|bytes| bytes.to_vec()).map_err(|error| format!("{error:?}"))
}

fn is_small(picture: &DynamicImage) -> bool {
    picture.width() * picture.height() <= THOROUGH_PIXELS_MAX
}

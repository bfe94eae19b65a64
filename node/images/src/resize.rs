//! Crops and scales decoded pixels with a Lanczos filter.

use fast_image_resize::images::{TypedImage, TypedImageRef};
use fast_image_resize::pixels::{U8x3, U8x4};
use fast_image_resize::{PixelTrait, ResizeOptions, Resizer};
use holdfast_core::error::{Code, Error};
use holdfast_core::image::Geometry;

use crate::colour::{Channels, Pixels};
use crate::decode::Decoded;

pub(crate) fn resize(
    Decoded { pixels, extent, scale }: Decoded,
    geometry: &Geometry,
) -> Result<Pixels, Error> {
    let (width, height) = (f64::from(geometry.crop.0) * scale, f64::from(geometry.crop.1) * scale);
    // On a pixel of the source, or a picture that is only cropped would be blurred.
    let margin = |all: f64, kept: f64| ((all - kept) / scale / 2.0).ceil() * scale;
    let options = ResizeOptions::new()
        .crop(margin(extent.0, width), margin(extent.1, height), width, height)
        .use_alpha(pixels.channels == Channels::Rgba);
    let bytes = match pixels.channels {
        Channels::Rgb => scaled::<U8x3>(&pixels, geometry.result, &options),
        Channels::Rgba | Channels::InvertedCmyk => scaled::<U8x4>(&pixels, geometry.result, &options),
    };
    let bytes = bytes.ok_or(Error::new(Code::Invalid, "the picture's pixels do not match its header"))?;
    Ok(Pixels { size: geometry.result, bytes, ..pixels })
}

fn scaled<P: PixelTrait>(
    pixels: &Pixels,
    (width, height): (u32, u32),
    options: &ResizeOptions,
) -> Option<Vec<u8>> {
    let source = TypedImageRef::<P>::from_buffer(pixels.size.0, pixels.size.1, &pixels.bytes).ok()?;
    let mut bytes = vec![0; width as usize * height as usize * size_of::<P>()];
    let mut result = TypedImage::<P>::from_buffer(width, height, &mut bytes).ok()?;
    Resizer::new().resize_typed(&source, &mut result, options).ok()?;
    Some(bytes)
}

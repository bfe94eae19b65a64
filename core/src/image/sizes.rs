//! A bucket's `image_sizes`: the few variants that callers without an identity may ask for, so that they cannot defeat the
//! cache.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::fmt;
use core::str::FromStr;

use super::{ImageFormat, ImageOptions, QUALITY_DEFAULT, SIDE_PIXELS_MAX};
use crate::error::Invalid;

const SIZES_MAX: usize = 32;
/// Avatars, thumbnails and full-width pictures, most of them also at twice the density.
const DEFAULT: &[ImageSize] = {
    use ImageSize::Side;
    &[
        Side(64),
        Side(128),
        Side(200),
        Side(256),
        Side(400),
        Side(640),
        Side(800),
        Side(1200),
        Side(1600),
        Side(2048),
    ]
};

/// One entry.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ImageSize {
    /// This width, this height, or the square.
    Side(u32),
    /// This width with this height.
    Box(u32, u32),
}

/// The entries of one bucket.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ImageSizes(Cow<'static, [ImageSize]>);

impl ImageSizes {
    /// An empty list allows nothing.
    pub fn new(sizes: Vec<ImageSize>) -> Result<Self, Invalid> {
        if sizes.len() > SIZES_MAX {
            return Err(Invalid::new("image_sizes has at most 32 entries"));
        }
        Ok(Self(sizes.into()))
    }

    /// Whether the options name a listed size. Other qualities would multiply the variants, and a PNG of a photo is ten times
    /// as large.
    pub fn allows(&self, options: &ImageOptions) -> bool {
        let is_listed = |size: &ImageSize| match (*size, options.width, options.height) {
            (_, None, None) => false,
            (ImageSize::Side(side), width, height) => {
                [width, height].iter().flatten().all(|given| *given == side)
            }
            (ImageSize::Box(width, height), ..) => {
                (Some(width), Some(height)) == (options.width, options.height)
            }
        };
        self.0.iter().any(is_listed)
            && options.quality.is_none_or(|quality| quality == QUALITY_DEFAULT)
            && options.format != Some(ImageFormat::Png)
    }
}

impl Default for ImageSizes {
    fn default() -> Self {
        Self(DEFAULT.into())
    }
}

impl fmt::Display for ImageSizes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("[")?;
        for (at, size) in self.0.iter().enumerate() {
            f.write_str(if at == 0 { "" } else { ", " })?;
            match size {
                ImageSize::Side(side) => write!(f, "{side}")?,
                ImageSize::Box(width, height) => write!(f, "{width}x{height}")?,
            }
        }
        f.write_str("]")
    }
}

impl FromStr for ImageSize {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let side = |text: &str| {
            let pixels = text.trim().parse().ok().filter(|pixels| (1..=SIDE_PIXELS_MAX).contains(pixels));
            pixels.ok_or(Invalid::new("an image size is 1 to 4096 pixels, such as 400 or \"400x300\""))
        };
        match text.split_once(['x', 'X', '×']) {
            Some((width, height)) => Ok(Self::Box(side(width)?, side(height)?)),
            None => side(text).map(Self::Side),
        }
    }
}

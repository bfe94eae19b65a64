//! Which part of a picture becomes how many pixels.

use super::{Fit, ImageOptions, SIDE_PIXELS_MAX};

/// A larger result is scaled down, which happens only if a dimension is left open.
pub const RESULT_PIXELS_MAX: u64 = SIDE_PIXELS_MAX as u64 * SIDE_PIXELS_MAX as u64;
/// WebP's limit.
const RESULT_SIDE_MAX: u64 = 16_383;

/// Widths and heights in pixels, none of them 0, with `result <= crop <= source`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Geometry {
    /// The part of the source around its centre.
    pub crop: (u32, u32),
    /// What that is scaled to.
    pub result: (u32, u32),
}

impl Geometry {
    /// For an upright source, whose sides are not 0.
    pub fn new(source: (u32, u32), options: &ImageOptions) -> Self {
        let (width, height) = (u64::from(source.0), u64::from(source.1));
        let (crop, result) = match (options.width, options.height, options.fit.unwrap_or_default()) {
            (Some(box_width), Some(box_height), Fit::Cover) => {
                let wanted = (u64::from(box_width), u64::from(box_height));
                let crop = fitted(wanted, (width, height));
                // A box that exceeds the source keeps its shape, so that all candidates of a `srcset` have the same.
                (crop, if wanted.0 <= width && wanted.1 <= height { wanted } else { crop })
            }
            (box_width, box_height, _) => {
                let bound = |side: Option<u32>, own: u64| side.map_or(RESULT_SIDE_MAX, u64::from).min(own);
                let bounds = (bound(box_width, width), bound(box_height, height));
                ((width, height), within_area(fitted((width, height), bounds)))
            }
        };
        let narrow = |(width, height): (u64, u64)| (width as u32, height as u32);
        Self { crop: narrow(crop), result: narrow(result) }
    }
}

/// The largest size with the aspect ratio of `shape` inside `bounds`.
fn fitted(shape: (u64, u64), bounds: (u64, u64)) -> (u64, u64) {
    let scaled = |side: u64, by: u64, over: u64| ((side * by + over / 2) / over).max(1);
    if shape.0 * bounds.1 >= shape.1 * bounds.0 {
        (bounds.0, scaled(shape.1, bounds.0, shape.0))
    } else {
        (scaled(shape.0, bounds.1, shape.1), bounds.1)
    }
}

fn within_area((width, height): (u64, u64)) -> (u64, u64) {
    if width * height <= RESULT_PIXELS_MAX {
        return (width, height);
    }
    ((RESULT_PIXELS_MAX * width / height).isqrt(), (RESULT_PIXELS_MAX * height / width).isqrt())
}

//! Reduces a HEIC's crops, rotations and mirrors to one rectangle and one orientation. EXIF only repeats them, and is ignored.

use heic_rs::transform::crop_rect;
use heic_rs::{Error, Mirror, Result, Transform};
use image::metadata::Orientation;

/// The visible part of the stored pixels. Arrays are by stored axis: x, then y.
pub(super) struct View {
    pub(super) corner: [u32; 2],
    pub(super) size: [u32; 2],
    is_reversed: [bool; 2],
    /// The stored axis that is shown horizontally.
    across: usize,
}

impl View {
    pub(super) fn new(size: [u32; 2], transforms: &[Transform]) -> Result<Self> {
        let mut view = Self { corner: [0, 0], size, is_reversed: [false; 2], across: 0 };
        for transform in transforms {
            let (across, down) = (view.across, 1 - view.across);
            match *transform {
                Transform::Crop(aperture) => {
                    let (left, top, width, height) = crop_rect(view.size[across], view.size[down], aperture)?;
                    view.crop(across, left, width)?;
                    view.crop(down, top, height)?;
                }
                Transform::Rotate(rotation) => {
                    for _ in 0..rotation.degrees() / 90 {
                        view.is_reversed[view.across] ^= true;
                        view.across ^= 1;
                    }
                }
                // `heic-rs` names these the other way round than iPhones and libheif mean them.
                Transform::Mirror(Mirror::LeftRight) => view.is_reversed[down] ^= true,
                Transform::Mirror(Mirror::TopBottom) => view.is_reversed[across] ^= true,
            }
        }
        Ok(view)
    }

    pub(super) fn orientation(&self) -> Orientation {
        match (self.across, self.is_reversed) {
            (0, [false, false]) => Orientation::NoTransforms,
            (0, [true, false]) => Orientation::FlipHorizontal,
            (0, [false, true]) => Orientation::FlipVertical,
            (0, [true, true]) => Orientation::Rotate180,
            (_, [false, false]) => Orientation::Rotate90FlipH,
            (_, [true, false]) => Orientation::Rotate270,
            (_, [false, true]) => Orientation::Rotate90,
            (_, [true, true]) => Orientation::Rotate270FlipH,
        }
    }

    fn crop(&mut self, axis: usize, before: u32, length: u32) -> Result<()> {
        let after = self.size[axis].checked_sub(before.saturating_add(length));
        let after = after.ok_or(Error::Malformed("a crop outside the picture"))?;
        self.corner[axis] += if self.is_reversed[axis] { after } else { before };
        self.size[axis] = length;
        Ok(())
    }
}

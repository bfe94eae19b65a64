//! Resized pictures: what a URL can ask for, which sizes anonymous callers get, and the geometry of the result. Decoding and
//! encoding are the node's work.

mod geometry;
mod options;
mod sizes;

pub use geometry::{Geometry, RESULT_PIXELS_MAX};
pub use options::{Fit, ImageFormat, ImageOptions, QUALITY_DEFAULT, SIDE_PIXELS_MAX};
pub use sizes::{ImageSize, ImageSizes};

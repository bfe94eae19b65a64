//! Decodes a HEIC one tile at a time, with the box parser and the HEVC decoder of `heic-rs`.
//!
//! That crate's own `decode` is not used: it gets the colours of phone photos wrong, and allocates whatever a stream declares.
//! `docs/decisions/image-libraries.md` has the comparison.

mod container;
mod layer;
mod sps;
#[cfg(test)]
mod tests;
mod view;

use heic_rs::meta::iref::{RefKind, targets};
use heic_rs::{Error, PixelLayout, Result};
use holdfast_core::error::{Code, Error as Refusal};
use moxcms::ColorProfile;

use crate::colour::{Channels, Pixels};
use crate::decode::{Header, TileCost};
use crate::{Kind, SOURCE_PIXELS_MAX};
use layer::{Layer, Tile};
use view::View;

// Code points of ITU-T H.273.
const PRIMARIES_BT2020: u16 = 9;
const PRIMARIES_DISPLAY_P3: u16 = 12;
const TRANSFER_PQ: u16 = 16;

pub(crate) fn header(source: &[u8]) -> Result<Header> {
    let Picture { colour, alpha, view, .. } = Picture::read(source)?;
    let tiles = || alpha.iter().chain([&colour]).flat_map(|layer| &layer.tiles);
    Ok(Header {
        kind: Kind::Heic,
        size: view.size.into(),
        orientation: view.orientation(),
        has_alpha: alpha.is_some(),
        // The resizer makes a premultiplied copy.
        bytes_per_pixel: if alpha.is_some() { 8 } else { 3 },
        extra_bytes: 0,
        tiles: TileCost {
            memory_bytes: tiles().map(Tile::memory_bytes).max().unwrap_or(0),
            work_pixels: tiles().map(|tile| tile.work_pixels).sum(),
        },
    })
}

/// The pixels are cropped, but not yet upright.
pub(crate) fn decode(source: &[u8]) -> Result<Pixels> {
    let Picture { colour, alpha, is_premultiplied, view } = Picture::read(source)?;
    let (channels, layout) = match alpha {
        Some(_) => (Channels::Rgba, PixelLayout::Rgba8),
        None => (Channels::Rgb, PixelLayout::Rgb8),
    };
    let step = layout.bytes_per_pixel();
    let mut bytes = vec![0; view.size[0] as usize * view.size[1] as usize * step];
    paint(&colour, &view, layout, |at, row| bytes[at * step..][..row.len()].copy_from_slice(row))?;
    if let Some(alpha) = alpha {
        paint(&alpha, &view, PixelLayout::Gray8, |at, row| {
            for ([rgb @ .., opacity], &value) in bytes.as_chunks_mut::<4>().0[at..].iter_mut().zip(row) {
                *opacity = value;
                if is_premultiplied && value > 0 {
                    *rgb = rgb.map(|part| (u16::from(part.min(value)) * 255 / u16::from(value)) as u8);
                }
            }
        })?;
    }
    let profile = colour.profile.map(<[u8]>::to_vec).or_else(|| match colour.nclx.primaries {
        PRIMARIES_BT2020 => ColorProfile::new_bt2020().encode().ok(),
        PRIMARIES_DISPLAY_P3 => ColorProfile::new_display_p3().encode().ok(),
        _ => None,
    });
    Ok(Pixels { size: view.size.into(), channels, bytes, profile })
}

pub(crate) fn refusal(error: Error) -> Refusal {
    match error {
        Error::PixelLimit { .. } => Refusal::new(
            Code::TooLarge(SOURCE_PIXELS_MAX),
            "the HEIC's tiles and slices amount to more than the 256 megapixels that can be resized",
        ),
        _ => Kind::Heic.damaged(error),
    }
}

/// The primary image, without its thumbnails, depth maps and HDR gain maps.
struct Picture<'a> {
    colour: Layer<'a>,
    /// `alpha.size == colour.size`.
    alpha: Option<Layer<'a>>,
    is_premultiplied: bool,
    view: View,
}

impl<'a> Picture<'a> {
    fn read(source: &'a [u8]) -> Result<Self> {
        let file = container::open(source)?;
        let id = file.meta.primary;
        let colour = Layer::read(&file, id)?;
        if colour.nclx.transfer == TRANSFER_PQ {
            return Err(Error::Unsupported("HDR with the PQ curve"));
        }
        let alpha = file.alpha_item(id)?.map(|id| Layer::read(&file, id)).transpose()?;
        if alpha.as_ref().is_some_and(|alpha| alpha.size != colour.size) {
            return Err(Error::Unsupported("an alpha channel of another size"));
        }
        let view = View::new(colour.size, &file.props(id)?.transforms)?;
        let is_premultiplied = !targets(&file.meta.refs, id, RefKind::Other(*b"prem")).is_empty();
        Ok(Self { colour, alpha, is_premultiplied, view })
    }
}

/// Calls `put` with the visible part of each tile's rows, and the index of that part's first pixel in the view.
fn paint(layer: &Layer, view: &View, layout: PixelLayout, mut put: impl FnMut(usize, &[u8])) -> Result<()> {
    let step = layout.bytes_per_pixel();
    for (index, tile) in (0..).zip(&layer.tiles) {
        let corner = [index % layer.columns * tile.size[0], index / layer.columns * tile.size[1]];
        let [columns, rows] = [0, 1].map(|axis| {
            let end = (corner[axis] + tile.size[axis]).min(view.corner[axis] + view.size[axis]);
            corner[axis].max(view.corner[axis])..end
        });
        if columns.is_empty() || rows.is_empty() {
            continue;
        }
        let image =
            heic_rs::color::convert(&tile.decode()?, None, layer.nclx, layout, SOURCE_PIXELS_MAX, None)?;
        for y in rows {
            let start =
                |[left, top]: [u32; 2], width: u32| ((y - top) * width + (columns.start - left)) as usize;
            let row = &image.data[start(corner, image.width) * step..][..columns.len() * step];
            put(start(view.corner, view.size[0]), row);
        }
    }
    Ok(())
}

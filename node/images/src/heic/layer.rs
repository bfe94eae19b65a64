//! Finds the tiles of a HEIC's colour or alpha image, and what they cost, without decoding them.

use heic_rs::context::Context;
use heic_rs::hevc::{self, Frame};
use heic_rs::props::hvcc::NAL_SPS;
use heic_rs::reader::Reader;
use heic_rs::{ChromaFormat, Error, MatrixCoefficients, Nclx, Result};

use super::container;
use super::sps::Sps;
use crate::SOURCE_PIXELS_MAX;

/// A tile needs three.
const PARAMETER_SETS_MAX: usize = 8;
/// For one tile. Phones write one slice, and at times a few messages.
const UNITS_MAX: usize = 128;
/// NAL units of lower types are slices.
const NAL_SLICES_END: u8 = 32;

/// A grid, or a single tile.
pub(super) struct Layer<'a> {
    pub(super) size: [u32; 2],
    pub(super) columns: u32,
    /// Row by row. They have one size, and cover the layer.
    pub(super) tiles: Vec<Tile<'a>>,
    pub(super) nclx: Nclx,
    /// The embedded ICC profile.
    pub(super) profile: Option<&'a [u8]>,
}

/// One HEVC picture.
pub(super) struct Tile<'a> {
    pub(super) size: [u32; 2],
    /// An upper estimate.
    pub(super) work_pixels: u64,
    sps: Sps,
    parameter_sets: Vec<&'a [u8]>,
    slices: Vec<&'a [u8]>,
}

impl<'a> Layer<'a> {
    pub(super) fn read(file: &Context<'a>, id: u32) -> Result<Self> {
        // `grid` reads these bytes unchecked.
        container::data(file, id)?;
        let (grid, ids) = file.grid(id)?.map_or((None, vec![id]), |(grid, ids)| (Some(grid), ids));
        let (mut tiles, mut work_pixels) = (Vec::new(), 0);
        for &id in &ids {
            let tile = Tile::read(file, id)?;
            work_pixels += tile.work_pixels;
            if work_pixels > SOURCE_PIXELS_MAX {
                return Err(Error::PixelLimit { pixels: work_pixels, max_pixels: SOURCE_PIXELS_MAX });
            }
            tiles.push(tile);
        }
        let (own, of_tile, first) = (file.props(id)?, file.props(ids[0])?, &tiles[0]);
        let (size, columns, rows) = match grid {
            Some(grid) => ([grid.output_width, grid.output_height], grid.columns, grid.rows),
            None => (file.coded_size(id, &own)?.into(), 1, 1),
        };
        let is_covered = size[0] <= columns * first.size[0] && size[1] <= rows * first.size[1];
        if !is_covered || tiles.iter().any(|tile| tile.size != first.size) {
            return Err(Error::Malformed("the tiles do not cover the picture"));
        }
        let mut nclx = own.nclx.or(of_tile.nclx).unwrap_or(first.sps.nclx);
        match nclx.matrix {
            // As in libheif.
            MatrixCoefficients::Unspecified => nclx.matrix = MatrixCoefficients::Bt601,
            MatrixCoefficients::Other(_) => return Err(Error::Unsupported("its colour matrix")),
            _ => {}
        }
        Ok(Self { size, columns, tiles, nclx, profile: own.icc.or(of_tile.icc) })
    }
}

impl<'a> Tile<'a> {
    fn read(file: &Context<'a>, id: u32) -> Result<Self> {
        let configuration = file.props(id)?.hvcc.ok_or(Error::Unsupported("an image that is not HEVC"))?;
        let parameter_sets = configuration.parameter_sets();
        // With a second SPS, a slice could choose another size than the one that was budgeted.
        let mut sequences = parameter_sets.iter().filter(|unit| unit_type(unit) == NAL_SPS);
        let (Some(sps), None, ..=PARAMETER_SETS_MAX) =
            (sequences.next(), sequences.next(), parameter_sets.len())
        else {
            return Err(Error::Unsupported("missing or repeated parameter sets"));
        };
        let info = hevc::probe(&parameter_sets)?;
        // The decoder fails on most of these, and gives wrong pixels for the rest.
        if matches!(info.chroma, ChromaFormat::Yuv422 | ChromaFormat::Yuv444) {
            return Err(Error::Unsupported("4:2:2 or 4:4:4 chroma"));
        }
        let sps = Sps::read(sps).ok_or(Error::Truncated("the sequence parameter set"))?;
        let data = container::data(file, id)?;
        let slices = slices(data, configuration.length_size)?;
        // The decoder lets every slice cover the whole tile. For each entry point, of which every 64 pixels may have one, it
        // also counts the escape bytes, at about 64 in a pixel's time.
        let escapes = data.array_windows().filter(|bytes| **bytes == [0, 0, 3]).count();
        let passes = slices.len().max(1) + escapes / (64 * 64);
        let work_pixels = (sps.coded_pixels * passes as u64).max(data.len() as u64);
        Ok(Self { size: [info.width, info.height], work_pixels, sps, parameter_sets, slices })
    }

    /// Two copies of the 16-bit planes with the blocks' tables, and a copy of the slices with a list of their escape bytes.
    pub(super) fn memory_bytes(&self) -> usize {
        8 * self.sps.coded_pixels as usize + 4 * self.slices.iter().map(|slice| slice.len()).sum::<usize>()
    }

    pub(super) fn decode(&self) -> Result<Frame> {
        hevc::decode_still(&self.parameter_sets, &self.slices)
    }
}

fn slices(data: &[u8], length_bytes: u8) -> Result<Vec<&[u8]>> {
    let (mut rest, mut slices) = (Reader::new(data), Vec::new());
    for _ in 0..UNITS_MAX {
        let length = rest.uint(length_bytes, "a tile")?;
        let unit = rest.take(length as usize, "a tile")?;
        if unit_type(unit) < NAL_SLICES_END {
            slices.push(unit);
        }
        if rest.is_empty() {
            return Ok(slices);
        }
    }
    Err(Error::Unsupported("too many slices"))
}

fn unit_type(unit: &[u8]) -> u8 {
    unit.first().map_or(0, |byte| (byte >> 1) & 0x3f)
}

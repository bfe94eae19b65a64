//! Converts pixels to sRGB, which browsers assume of a picture without a profile. Phones write Display P3, and cameras Adobe RGB.

use image::{DynamicImage, RgbImage, RgbaImage};
use moxcms::{ColorProfile, DataColorSpace, Layout, TransformOptions};

/// Printers' profiles have up to 3 MB.
const PROFILE_BYTES_MAX: usize = 4 << 20;
/// A profile's header is followed by the number of its tags, and their table.
const TAG_COUNT_AT: usize = 128;
/// What a conversion from the profile reads.
const COLOUR_TAGS: [&[u8; 4]; 12] = [
    b"rXYZ", b"gXYZ", b"bXYZ", b"rTRC", b"gTRC", b"bTRC", b"kTRC", b"wtpt", b"chad", b"cicp", b"A2B0",
    b"A2B1",
];

/// What the bytes of a pixel mean.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Channels {
    /// Also for grey, whose three values are equal.
    Rgb,
    Rgba,
    /// As Adobe's programs store it: 255 is no ink.
    InvertedCmyk,
}

/// Rows of 8-bit pixels, without padding.
pub(crate) struct Pixels {
    pub(crate) size: (u32, u32),
    pub(crate) channels: Channels,
    pub(crate) bytes: Vec<u8>,
    /// The embedded ICC profile.
    pub(crate) profile: Option<Vec<u8>>,
}

impl Pixels {
    /// It has an alpha channel only if it needs one. A profile that is damaged or does not fit is ignored, as browsers do.
    pub(crate) fn into_srgb(self) -> DynamicImage {
        let bytes = self.by_profile().unwrap_or_else(|| match self.channels {
            Channels::InvertedCmyk => self.bytes.as_chunks().0.iter().flat_map(without_profile).collect(),
            Channels::Rgb | Channels::Rgba => self.bytes,
        });
        let (width, height) = self.size;
        if self.channels != Channels::Rgba {
            return RgbImage::from_raw(width, height, bytes).expect("the resizer made this size").into();
        }
        let picture = RgbaImage::from_raw(width, height, bytes).expect("the resizer made this size");
        let is_opaque = picture.pixels().all(|pixel| pixel[3] == u8::MAX);
        if is_opaque { DynamicImage::from(picture).into_rgb8().into() } else { picture.into() }
    }

    fn by_profile(&self) -> Option<Vec<u8>> {
        let profile = ColorProfile::new_from_slice(&with_colour_tags_only(self.profile.as_ref()?)?).ok()?;
        let convert = |bytes: &[u8], from: Layout, to: Layout| {
            let srgb = ColorProfile::new_srgb();
            let transform =
                profile.create_transform_8bit(from, &srgb, to, TransformOptions::default()).ok()?;
            let mut converted = vec![0; bytes.len() / from.channels() * to.channels()];
            transform.transform(bytes, &mut converted).ok().map(|()| converted)
        };
        match (profile.color_space, self.channels) {
            (DataColorSpace::Rgb, Channels::Rgb) => convert(&self.bytes, Layout::Rgb, Layout::Rgb),
            (DataColorSpace::Rgb, Channels::Rgba) => convert(&self.bytes, Layout::Rgba, Layout::Rgba),
            (DataColorSpace::Cmyk, Channels::InvertedCmyk) => {
                convert(&self.bytes.iter().map(|byte| !byte).collect::<Vec<_>>(), Layout::Rgba, Layout::Rgb)
            }
            (DataColorSpace::Gray, Channels::Rgb | Channels::Rgba) => {
                let curve = convert(&(0..=u8::MAX).collect::<Vec<_>>(), Layout::Gray, Layout::Rgb)?;
                let mut bytes = self.bytes.clone();
                for pixel in bytes.chunks_exact_mut(if self.channels == Channels::Rgb { 3 } else { 4 }) {
                    pixel[..3].iter_mut().for_each(|value| *value = curve[3 * usize::from(*value)]);
                }
                Some(bytes)
            }
            _ => None,
        }
    }
}

/// Lists each of [`COLOUR_TAGS`] at most once. The parser copies every tag and every translation of a text, and a crafted profile
/// can point thousands of them at the same megabyte.
fn with_colour_tags_only(profile: &[u8]) -> Option<Vec<u8>> {
    let (count, table) =
        profile.get(TAG_COUNT_AT..).filter(|_| profile.len() <= PROFILE_BYTES_MAX)?.split_first_chunk()?;
    let entries = table.as_chunks::<12>().0.get(..u32::from_be_bytes(*count) as usize)?;
    let kept: Vec<_> = COLOUR_TAGS
        .iter()
        .filter_map(|tag| entries.iter().find(|entry| entry.starts_with(*tag)))
        .copied()
        .collect();
    let table = [&(kept.len() as u32).to_be_bytes(), kept.as_flattened()].concat();
    let mut profile = profile.to_vec();
    profile[TAG_COUNT_AT..][..table.len()].copy_from_slice(&table);
    Some(profile)
}

fn without_profile(&[cyan, magenta, yellow, black]: &[u8; 4]) -> [u8; 3] {
    [cyan, magenta, yellow].map(|value| (u16::from(value) * u16::from(black) / 255) as u8)
}

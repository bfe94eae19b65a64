//! Tells a picture's format by its first bytes. Its name and content type are whatever the uploader chose.

use std::fmt;

use holdfast_core::error::{Code, Error};

const FORMATS: &str =
    if cfg!(feature = "heic") { "JPEG, PNG, WebP, GIF and HEIC" } else { "JPEG, PNG, WebP and GIF" };

/// A format that can be decoded.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    /// Baseline or progressive.
    Jpeg,
    /// Of an animated one, the default image.
    Png,
    /// Of an animation, the first frame.
    Webp,
    /// The same.
    Gif,
    /// HEVC in a HEIF container. Of several images, the primary one.
    #[cfg(feature = "heic")]
    Heic,
}

impl Kind {
    /// Errors with `Invalid`, naming the format if it is a known one.
    pub fn of(start: &[u8]) -> Result<Self, Error> {
        match start {
            [0xff, 0xd8, 0xff, ..] => Ok(Self::Jpeg),
            [0x89, b'P', b'N', b'G', ..] => Ok(Self::Png),
            [b'R', b'I', b'F', b'F', _, _, _, _, b'W', b'E', b'B', b'P', ..] => Ok(Self::Webp),
            [b'G', b'I', b'F', b'8', ..] => Ok(Self::Gif),
            #[cfg(feature = "heic")]
            _ if is_heic(start) => Ok(Self::Heic),
            _ => Err(Error::owned(
                Code::Invalid,
                format!("the object is {}: only {FORMATS} can be resized", describe(start)),
            )),
        }
    }

    pub(crate) fn damaged(self, cause: impl fmt::Display) -> Error {
        let cause: String = cause.to_string().trim().chars().take(200).collect();
        Error::owned(
            Code::Invalid,
            format!("the {self} is truncated, damaged or of an unsupported kind: {cause}"),
        )
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Jpeg => "JPEG",
            Self::Png => "PNG",
            Self::Webp => "WebP",
            Self::Gif => "GIF",
            #[cfg(feature = "heic")]
            Self::Heic => "HEIC",
        })
    }
}

fn is_heic(start: &[u8]) -> bool {
    !is_avif(start)
        && brands(start).any(|brand| matches!(brand, [b'h', b'e', b'i' | b'v', _] | b"mif1" | b"msf1"))
}

fn is_avif(start: &[u8]) -> bool {
    brands(start).any(|brand| brand.starts_with(b"avi"))
}

/// The first words of an `ftyp` box. HEIC and AVIF may have the same major brand, and differ only in a later one.
fn brands(start: &[u8]) -> impl Iterator<Item = &[u8; 4]> {
    let (words, count) = match start.as_chunks().0 {
        [size, [b'f', b't', b'y', b'p'], words @ ..] => {
            (words, u32::from_be_bytes(*size).saturating_sub(8) / 4)
        }
        _ => (&[][..], 0),
    };
    words.iter().take(count.min(32) as usize)
}

fn describe(start: &[u8]) -> &'static str {
    let text = String::from_utf8_lossy(&start[..start.len().min(1024)]).to_ascii_lowercase();
    let is_markup = text.trim_start_matches('\u{feff}').trim_start().starts_with('<');
    match start {
        [] => "empty",
        _ if is_avif(start) => "an AVIF picture",
        _ if is_heic(start) => "a HEIC picture",
        [_, _, _, _, b'f', b't', b'y', b'p', ..] => "a video or audio file",
        [b'I', b'I', 42, 0, ..] | [b'M', b'M', 0, 42, ..] => "a TIFF or camera raw picture",
        [0xff, 0x0a, ..] | [_, _, _, _, b'J', b'X', b'L', b' ', ..] => "a JPEG XL picture",
        [b'B', b'M', _, _, _, _, 0, 0, ..] => "a BMP picture",
        [b'%', b'P', b'D', b'F', ..] => "a PDF",
        [0x1f, 0x8b, ..] => "compressed with gzip",
        _ if is_markup && text.contains("<svg") && !text.contains("<html") => "an SVG picture",
        _ if is_markup => "HTML or XML",
        _ => "not a picture",
    }
}

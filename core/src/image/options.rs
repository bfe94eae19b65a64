//! The image options of a URL.

use alloc::format;
use alloc::string::{String, ToString as _};
use alloc::vec::Vec;
use core::str::FromStr;

use crate::error::Invalid;

/// The largest `width` and `height`. A 4K screen is 3,840 pixels wide.
pub const SIDE_PIXELS_MAX: u32 = 4096;
/// The same as sharp's.
pub const QUALITY_DEFAULT: u8 = 80;

/// How a picture is resized. The default asks for the original.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[non_exhaustive]
pub struct ImageOptions {
    /// In pixels, 1 to 4096. Alone it keeps the aspect ratio.
    pub width: Option<u32>,
    /// The same.
    pub height: Option<u32>,
    /// Applies with both a width and a height. Default: [`Fit::Cover`].
    pub fit: Option<Fit>,
    /// Of JPEG and WebP, 1 to 100. Default: 80.
    pub quality: Option<u8>,
    /// Default: the source's, or PNG for a GIF.
    pub format: Option<ImageFormat>,
}

/// How a picture goes into a box of another aspect ratio.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[non_exhaustive]
pub enum Fit {
    /// It fills the box, and is cropped around its centre.
    #[default]
    Cover,
    /// It fits inside the box, without padding.
    Contain,
}

/// The format of a resized picture.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum ImageFormat {
    /// Transparency becomes white.
    Jpeg,
    /// Lossless.
    Png,
    /// Lossy, with transparency.
    Webp,
    /// WebP if the request's `Accept` header lists it, otherwise JPEG or PNG.
    Auto,
}

impl ImageOptions {
    /// The names of the parameters, in the order of [`Self::values`].
    pub const NAMES: [&str; 5] = ["width", "height", "fit", "quality", "format"];

    /// With this width.
    #[must_use]
    pub fn width(self, pixels: u32) -> Self {
        Self { width: Some(pixels), ..self }
    }

    /// With this height.
    #[must_use]
    pub fn height(self, pixels: u32) -> Self {
        Self { height: Some(pixels), ..self }
    }

    /// With this fit.
    #[must_use]
    pub fn fit(self, fit: Fit) -> Self {
        Self { fit: Some(fit), ..self }
    }

    /// With this quality.
    #[must_use]
    pub fn quality(self, quality: u8) -> Self {
        Self { quality: Some(quality), ..self }
    }

    /// With this format.
    #[must_use]
    pub fn format(self, format: ImageFormat) -> Self {
        Self { format: Some(format), ..self }
    }

    /// Whether it asks for the original.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    /// Takes one parameter of a URL. Other names and empty values are ignored.
    pub fn set(&mut self, name: &str, value: &str) -> Result<(), Invalid> {
        let was_set = match name {
            _ if value.is_empty() => false,
            "width" => self.width.replace(value.parse().unwrap_or(0)).is_some(),
            "height" => self.height.replace(value.parse().unwrap_or(0)).is_some(),
            "fit" => self.fit.replace(value.parse()?).is_some(),
            "quality" => self.quality.replace(value.parse().unwrap_or(0)).is_some(),
            "format" => self.format.replace(value.parse()?).is_some(),
            _ => false,
        };
        if was_set { Err(Invalid::owned(format!("{name} is given twice"))) } else { self.check() }
    }

    /// Errors if a number is out of its range.
    pub fn check(&self) -> Result<(), Invalid> {
        let numbers = [
            ("width", self.width, SIDE_PIXELS_MAX),
            ("height", self.height, SIDE_PIXELS_MAX),
            ("quality", self.quality.map(u32::from), 100),
        ];
        match numbers
            .iter()
            .find(|(_, number, max)| number.is_some_and(|number| number == 0 || number > *max))
        {
            Some((name, _, max)) => {
                Err(Invalid::owned(format!("{name} must be a whole number from 1 to {max}")))
            }
            None => Ok(()),
        }
    }

    /// The value of each parameter, empty where it is not set.
    pub fn values(&self) -> [String; 5] {
        [
            self.width.map(|pixels| pixels.to_string()),
            self.height.map(|pixels| pixels.to_string()),
            self.fit.map(|fit| fit.name().into()),
            self.quality.map(|quality| quality.to_string()),
            self.format.map(|format| format.name().into()),
        ]
        .map(Option::unwrap_or_default)
    }

    /// As a query string, such as `width=400&format=auto`.
    pub fn to_query(&self) -> String {
        let set = Self::NAMES.iter().zip(self.values()).filter(|(_, value)| !value.is_empty());
        set.map(|(name, value)| format!("{name}={value}")).collect::<Vec<_>>().join("&")
    }
}

impl FromStr for ImageOptions {
    type Err = Invalid;

    /// From what [`Self::to_query`] gives.
    fn from_str(query: &str) -> Result<Self, Invalid> {
        let mut options = Self::default();
        for pair in query.split('&').filter(|pair| !pair.is_empty()) {
            let (name, value) = pair
                .split_once('=')
                .filter(|(name, _)| Self::NAMES.contains(name))
                .ok_or(Invalid::new("the image options are width, height, fit, quality and format"))?;
            options.set(name, value)?;
        }
        Ok(options)
    }
}

impl Fit {
    /// Its name in URLs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cover => "cover",
            Self::Contain => "contain",
        }
    }
}

impl FromStr for Fit {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let known =
            [Self::Cover, Self::Contain].into_iter().find(|fit| fit.name().eq_ignore_ascii_case(text));
        known.ok_or(Invalid::new("fit must be cover or contain"))
    }
}

impl ImageFormat {
    /// Its name in URLs.
    pub fn name(self) -> &'static str {
        match self {
            Self::Jpeg => "jpeg",
            Self::Png => "png",
            Self::Webp => "webp",
            Self::Auto => "auto",
        }
    }
}

impl FromStr for ImageFormat {
    type Err = Invalid;

    fn from_str(text: &str) -> Result<Self, Invalid> {
        let text = if text.eq_ignore_ascii_case("jpg") { "jpeg" } else { text };
        [Self::Jpeg, Self::Png, Self::Webp, Self::Auto]
            .into_iter()
            .find(|format| format.name().eq_ignore_ascii_case(text))
            .ok_or(Invalid::new("format must be jpeg, png, webp or auto"))
    }
}

//! Image options, the geometry of a result, and the terms and MACs of signers.

use holdfast_core::access::{SignerTerm, View};
use holdfast_core::image::{Fit, Geometry, ImageFormat, ImageOptions, ImageSizes, RESULT_PIXELS_MAX};
use proptest::option;
use proptest::prelude::*;

fn options(query: &str) -> ImageOptions {
    query.parse().unwrap()
}

#[test]
fn a_wrong_option_is_named() {
    for (query, says) in [
        ("width=0", "width must be a whole number from 1 to 4096"),
        ("height=4097", "height must be"),
        ("width=1.5", "width must be"),
        ("width=-1", "width must be"),
        ("quality=356", "quality must be a whole number from 1 to 100"),
        ("fit=fill", "cover or contain"),
        ("format=avif", "jpeg, png, webp or auto"),
        ("width=1&width=1", "width is given twice"),
        ("size=1", "the image options are"),
    ] {
        let message = query.parse::<ImageOptions>().unwrap_err().to_string();
        assert!(message.contains(says), "{query}: {message}");
    }
    assert_eq!(options("format=JPG&height=&width=040").to_query(), "width=40&format=jpeg");
}

#[test]
fn nothing_is_enlarged_and_a_box_keeps_its_shape() {
    for (query, crop, result) in [
        ("width=400", (4000, 3000), (400, 300)),
        ("height=400", (4000, 3000), (533, 400)),
        ("width=400&height=400", (3000, 3000), (400, 400)),
        ("width=400&height=400&fit=contain", (4000, 3000), (400, 300)),
        ("width=4096", (4000, 3000), (4000, 3000)),
        ("width=3500&height=3500", (3000, 3000), (3000, 3000)),
        ("quality=50", (4000, 3000), (4000, 3000)),
    ] {
        assert_eq!(Geometry::new((4000, 3000), &options(query)), Geometry { crop, result }, "{query}");
    }
}

#[test]
fn only_listed_sizes_are_allowed() {
    let sizes = ImageSizes::new(["400", "64x48"].map(|size| size.parse().unwrap()).into()).unwrap();
    for allowed in
        ["width=400", "height=400&format=auto", "width=400&height=400&quality=80", "width=64&height=48"]
    {
        assert!(sizes.allows(&options(allowed)), "{allowed}");
    }
    for refused in [
        "width=401",
        "width=400&height=48",
        "width=64",
        "format=webp",
        "width=400&quality=79",
        "width=400&format=png",
    ] {
        assert!(!sizes.allows(&options(refused)), "{refused}");
    }
}

#[test]
fn a_mac_covers_the_documented_message() {
    let view = View { version: "1-2-3-a".parse().ok(), image: options("width=4&fit=cover&format=auto") };
    let message = ["a/é", "1-2-3-a", "4", "", "cover", "", "auto"].join("\0");
    assert_eq!(view.mac(&[7; 32], "a/é"), blake3::keyed_hash(&[7; 32], message.as_bytes()));
}

fn any_options() -> impl Strategy<Value = ImageOptions> {
    let side = || option::of(1..=4096_u32);
    (side(), side(), option::of(prop_oneof![Just(Fit::Cover), Just(Fit::Contain)]), option::of(1..=100_u8))
        .prop_map(|(width, height, fit, quality)| {
            let mut options = ImageOptions::default().format(ImageFormat::Auto);
            (options.width, options.height, options.fit, options.quality) = (width, height, fit, quality);
            options
        })
}

proptest! {
    #[test]
    fn options_survive_their_query(given in any_options()) {
        prop_assert_eq!(options(&given.to_query()), given);
    }

    #[test]
    fn a_result_is_within_its_crop_its_box_and_the_limits(
        source in prop_oneof![(1..=65_535_u32, 1..=65_535_u32), (1..9_u32, 1..=65_535_u32), (1..99_u32, 1..99_u32)],
        given in any_options(),
    ) {
        let Geometry { crop, result } = Geometry::new(source, &given);
        prop_assert!(1 <= result.0 && result.0 <= crop.0 && crop.0 <= source.0);
        prop_assert!(1 <= result.1 && result.1 <= crop.1 && crop.1 <= source.1);
        prop_assert!(result.0 <= given.width.unwrap_or(16_383) && result.1 <= given.height.unwrap_or(16_383));
        prop_assert!(u64::from(result.0) * u64::from(result.1) <= RESULT_PIXELS_MAX);
    }

    #[test]
    fn a_term_lasts_long_enough_and_holds_until_it_renews(
        now in 0..1_u64 << 45, lifetime_s in 1..=604_800_u64, window_s in 1..=604_800_u64, phase: u64,
    ) {
        let at = |now| SignerTerm::new(now, lifetime_s, window_s, phase).unwrap();
        let term = at(now);
        prop_assert!((1000 * lifetime_s..=1000 * (lifetime_s + window_s)).contains(&(term.expires_unix_ms - now)));
        prop_assert_eq!(at(term.renews_unix_ms - 1), term);
        prop_assert_eq!(at(term.renews_unix_ms).renews_unix_ms, term.renews_unix_ms + 1000 * window_s);
    }
}

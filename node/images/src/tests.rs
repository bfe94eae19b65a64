//! Damaged and hostile files. `tests/images` compares the results of real nodes with sharp's.

use std::io::Cursor;

use holdfast_core::error::{Code, Error};
use holdfast_core::image::{ImageFormat, ImageOptions};
use image::{DynamicImage, Rgb, RgbImage};

use crate::encode::Encoding;
use crate::{Job, Resized};

fn picture() -> DynamicImage {
    RgbImage::from_fn(96, 64, |x, y| Rgb([(x * 7) as u8, (y * 11) as u8, (x * y) as u8])).into()
}

fn files() -> [Vec<u8>; 6] {
    let [jpeg, png, webp] = [Encoding::Jpeg, Encoding::Png, Encoding::Webp]
        .map(|encoding| encoding.encode(picture(), 80).unwrap());
    let (mut gif, mut progressive) = (Vec::new(), Vec::new());
    picture().write_to(Cursor::new(&mut gif), image::ImageFormat::Gif).unwrap();
    let mut encoder = jpeg_encoder::Encoder::new(&mut progressive, 80);
    encoder.set_progressive(true);
    encoder.encode(picture().as_bytes(), 96, 64, jpeg_encoder::ColorType::Rgb).unwrap();
    [jpeg, png, webp, gif, progressive, include_bytes!("../../../tests/images/heic/phone.heic").to_vec()]
}

fn resize(source: &[u8], options: ImageOptions) -> Result<Resized, Error> {
    Job::plan(source, options)?.run(source)
}

fn width(pixels: u32) -> ImageOptions {
    ImageOptions::default().width(pixels)
}

#[test]
fn a_result_has_its_sources_format_unless_another_is_asked_for() {
    let types = |options| files().map(|file| resize(&file, options).unwrap().content_type[6..].to_owned());
    assert_eq!(types(width(10)), ["jpeg", "png", "webp", "png", "jpeg", "jpeg"]);
    assert_eq!(types(width(10).format(ImageFormat::Auto)), ["jpeg", "png", "jpeg", "png", "jpeg", "jpeg"]);
    assert_eq!(types(width(10).format(ImageFormat::Webp)), ["webp"; 6]);
}

#[test]
fn a_jpeg_is_turned_by_its_first_exif_segment() {
    let exif = |orientation: u8| {
        [
            b"\xff\xe1\0\x22Exif\0\0MM\0\x2a\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0",
            &[orientation][..],
            &[0; 6],
        ]
        .concat()
    };
    let [jpeg, ..] = files();
    for (first, second, height) in [(6, 1, 72), (1, 6, 32)] {
        let source = [&jpeg[..2], &exif(first), &exif(second), &jpeg[2..]].concat();
        let resized = resize(&source, width(48).format(ImageFormat::Png)).unwrap();
        assert_eq!(image::load_from_memory(&resized.bytes).unwrap().height(), height);
    }
}

#[test]
fn a_truncated_file_is_refused_at_every_scale() {
    for (at, file) in files().iter().enumerate() {
        for (percent, pixels) in
            [2, 30, 60, 90].into_iter().flat_map(|percent| [(percent, 10), (percent, 90)])
        {
            let result = resize(&file[..12.max(file.len() * percent / 100)], width(pixels));
            let error =
                result.err().unwrap_or_else(|| panic!("{percent} % of file {at} gave {pixels} pixels"));
            assert!(error.code == Code::Invalid && error.message.contains("truncated"), "{error}");
        }
    }
}

#[test]
fn a_jpeg_needs_no_end_marker() {
    let mut file = Vec::new();
    let encoder = jpeg_encoder::Encoder::new(&mut file, 80);
    encoder.encode(picture().as_bytes(), 96, 64, jpeg_encoder::ColorType::Rgb).unwrap();
    for options in [width(10), width(90)] {
        assert_eq!(
            resize(&file[..file.len() - 2], options).unwrap().bytes,
            resize(&file, options).unwrap().bytes
        );
        for trailer in [
            &b"\0\0Q\x0cImage_UTC_Data1700000000SEFT"[..],
            b"\xff\xd8\xff\xe1\xff\xffvideo",
            b"\0\xff\xc4\0\x01\xff\xd9",
        ] {
            let trailed = [&file[..file.len() - 2], trailer].concat();
            assert_eq!(resize(&trailed, options).unwrap().bytes, resize(&file, options).unwrap().bytes);
        }
        for cut in [20, 200, file.len() / 2] {
            assert!(resize(&file[..file.len() - cut], options).is_err(), "{cut}");
        }
    }
}

#[test]
fn declared_dimensions_are_refused_before_any_pixel() {
    let [mut jpeg, _, _, mut gif, mut progressive, _] = files();
    let declare = |file: &mut [u8], marker: u8, side: u16| {
        let frame = file.windows(4).position(|bytes| bytes == [0xff, marker, 0, 17]).unwrap();
        file[frame + 5..frame + 9].copy_from_slice(&[side.to_be_bytes(); 2].concat());
    };
    declare(&mut jpeg, 0xc0, 60_000);
    declare(&mut progressive, 0xc2, 15_000);
    gif[6..10].copy_from_slice(&[60_000_u16.to_le_bytes(); 2].concat());
    for (file, says) in
        [(jpeg, "60000 x 60000 pixels"), (gif, "60000 x 60000 pixels"), (progressive, "MiB of memory")]
    {
        let error = Job::plan(&file, width(10)).unwrap_err();
        assert!(matches!(error.code, Code::TooLarge(_)) && error.message.contains(says), "{error}");
    }
}

#[test]
fn other_formats_are_named() {
    for (file, name) in [
        (&b"<!doctype html><html><svg>"[..], "HTML"),
        (b"\xef\xbb\xbf<?xml version='1.0'?><svg>", "SVG"),
        (b"\0\0\0\x18ftypmif1\0\0\0\0mif1avif", "AVIF"),
        (b"\0\0\0\x18ftypavif", "AVIF"),
        (b"", "empty"),
        (b"meow", "not a picture"),
    ] {
        let error = Job::plan(file, width(10)).unwrap_err();
        assert!(error.code == Code::Invalid && error.message.contains(name), "{error}");
    }
}

#[test]
fn a_changed_byte_gives_a_picture_or_a_typed_error() {
    for file in files() {
        for at in (0..file.len().min(700)).step_by(3) {
            let mut changed = file.clone();
            changed[at] ^= 0x15;
            match resize(&changed, width(12).format(ImageFormat::Png)) {
                Ok(resized) => assert!(image::load_from_memory(&resized.bytes).unwrap().width() <= 12),
                Err(error) => assert!(matches!(error.code, Code::Invalid | Code::TooLarge(_)), "{error}"),
            }
        }
    }
}

#[test]
fn a_profiles_texts_and_repeated_tags_are_never_parsed() {
    // 40,000 `desc` tags, each with 40,000 translations that span the whole tag: terabytes if they were copied.
    let (entries, size) = (40_000_u32, 1_u32 << 20);
    let mut profile = moxcms::ColorProfile::new_display_p3().encode().unwrap()[..128].to_vec();
    let words = |words: &[u32]| words.iter().flat_map(|word| word.to_be_bytes()).collect::<Vec<_>>();
    profile.extend(words(&[entries]));
    profile.extend([&b"desc"[..], &words(&[132 + 12 * entries, size])].concat().repeat(entries as usize));
    profile.extend([&b"mluc"[..], &words(&[0, entries, 12])].concat());
    profile.extend([&b"enUS"[..], &words(&[size - 32, 16])].concat().repeat(entries as usize));
    profile.resize((132 + 12 * entries + size) as usize, 1);
    let length = profile.len() as u32;
    profile[..4].copy_from_slice(&length.to_be_bytes());
    let mut file = Vec::new();
    let mut encoder = jpeg_encoder::Encoder::new(&mut file, 80);
    encoder.add_icc_profile(&profile).unwrap();
    encoder.encode(picture().as_bytes(), 96, 64, jpeg_encoder::ColorType::Rgb).unwrap();
    assert_eq!(resize(&file, width(10)).unwrap().content_type, "image/jpeg");
}

#[test]
fn chunks_that_declare_more_than_their_picture_are_refused() {
    let [_, png, webp, ..] = files();
    let texts = [&png[..33], &b"\0\0\0\x02tEXta\0crc.".repeat(10_001), &png[33..]].concat();
    let extended = |flags: u8, more: &[u8]| {
        let chunks =
            [b"WEBPVP8X\x0a\0\0\0", &[flags, 0, 0, 0, 0, 0, 0, 0, 0, 0][..], &webp[12..], more].concat();
        [&b"RIFF"[..], &(chunks.len() as u32).to_le_bytes(), &chunks].concat()
    };
    for (file, says) in [
        (texts, "text chunks"),
        (extended(0, b""), "larger than its canvas"),
        (extended(8, b"EXIF\xf0\xff\xff\xff"), "ends too early"),
    ] {
        let message = Job::plan(&file, width(10)).unwrap_err().message;
        assert!(message.contains(says), "{message}");
    }
    assert_eq!(
        resize(&[&webp[..], b"appended by a program"].concat(), width(10)).unwrap().content_type,
        "image/webp"
    );
}

//! Containers built around one real tile. `tests/images/heic.test.mjs` checks the pixels of whole files.

use holdfast_core::error::Code;
use holdfast_core::image::{ImageFormat, ImageOptions};
use image::DynamicImage;

use super::container;
use crate::Job;

const PHONE: &[u8] = include_bytes!("../../../../tests/images/heic/phone.heic");
/// Of its tiles.
const SIDE: u32 = 64;

#[test]
fn crops_rotations_and_mirrors_apply_in_their_order() {
    type Step = (Vec<u8>, fn(&DynamicImage) -> DynamicImage);
    let steps: [Step; 5] = [
        (boxed(b"irot", &[1]), DynamicImage::rotate270),
        (boxed(b"irot", &[2]), DynamicImage::rotate180),
        (boxed(b"imir", &[0]), DynamicImage::flipv),
        (boxed(b"imir", &[1]), DynamicImage::fliph),
        (boxed(b"clap", &words(&[40, 1, 20, 1, 3, 1, 5, 1])), |whole| whole.crop_imm(15, 27, 40, 20)),
    ];
    let whole = Parts::new().picture();
    for order in (0..125).map(|count| [count % 5, count / 5 % 5, count / 25]) {
        if order.iter().filter(|&&step| step == 4).count() <= 1 {
            let parts = Parts { properties: order.map(|step| steps[step].0.clone()).into(), ..Parts::new() };
            let expected = order.iter().fold(whole.clone(), |picture, &step| steps[step].1(&picture));
            assert!(parts.picture() == expected, "{order:?}");
        }
    }
}

#[test]
fn a_tile_costs_its_coded_size_for_each_slice_however_little_is_shown() {
    let plan = |side, slices| {
        let mut parts = Parts::new();
        (parts.sets[1], parts.data) = (sps(side), parts.data.repeat(slices));
        Job::plan(&parts.file(), ImageOptions::default())
    };
    let job = plan(4000, 3).unwrap();
    assert!(job.pixels() == 48_000_000 && job.memory_bytes() > 128_000_000, "{job:?}");
    for (side, slices, says) in
        [(12_000, 1, "MiB of memory"), (32_000, 1, "megapixels"), (4000, 17, "slices")]
    {
        let error = plan(side, slices).unwrap_err();
        assert!(matches!(error.code, Code::TooLarge(_)) && error.message.contains(says), "{error}");
    }
}

#[test]
fn hostile_tables_are_refused_before_any_pixel() {
    let refuses = |says: &str, change: fn(&mut Parts)| {
        let mut parts = Parts::new();
        change(&mut parts);
        let error = Job::plan(&parts.file(), ImageOptions::default()).unwrap_err();
        assert!(error.code == Code::Invalid && error.message.contains(says), "{says}: {error}");
    };
    refuses("repeated parameter sets", |parts| parts.sets.push(sps(32_000)));
    refuses("too many slices", |parts| parts.data = parts.data.repeat(200));
    refuses("do not cover", |parts| parts.properties.push(boxed(b"ispe", &words(&[0, SIDE + 1, SIDE]))));
    refuses("too many items", |parts| parts.properties = vec![boxed(b"irot", &[1]); 40]);
    refuses("too many items", |parts| parts.sets[0].resize(9000, 1));
    refuses("too many items", |parts| parts.tables = boxed(b"free", &vec![0; 1 << 20]));
    refuses("too many items", |parts| parts.tables = boxed(b"iprp", &boxed(b"ipma", &[0; 40_000])));
    refuses("without an offset", |parts| {
        parts.tables = boxed(b"iloc", b"\0\0\0\0\0\0\0\x01\0\x01\0\0\xff\xff");
    });
    refuses("one piece", |parts| parts.tables = location(2));
}

/// A file with one item.
struct Parts {
    /// VPS, SPS and PPS.
    sets: Vec<Vec<u8>>,
    data: Vec<u8>,
    /// After `hvcC`.
    properties: Vec<Vec<u8>>,
    /// These replace earlier boxes of their type.
    tables: Vec<u8>,
}

impl Parts {
    fn new() -> Self {
        let file = container::open(PHONE).unwrap();
        let tile = file.grid(file.meta.primary).unwrap().unwrap().1[0];
        let sets =
            file.props(tile).unwrap().hvcc.unwrap().parameter_sets().into_iter().map(Vec::from).collect();
        Self { sets, data: file.item_data(tile).unwrap().into(), properties: Vec::new(), tables: Vec::new() }
    }

    fn file(&self) -> Vec<u8> {
        let mut configuration = [&[1; 21][..], &[3, 1, 32, 0, self.sets.len() as u8]].concat();
        for set in &self.sets {
            configuration.extend([&(set.len() as u16).to_be_bytes(), &set[..]].concat());
        }
        let properties = [boxed(b"hvcC", &configuration), self.properties.concat()].concat();
        let count = 1 + self.properties.len() as u8;
        let associations = [words(&[0, 1]), vec![0, 1, count], (1..=count).collect()].concat();
        let meta = [
            words(&[0]),
            boxed(b"hdlr", &[&[0; 8][..], b"pict", &[0; 13]].concat()),
            boxed(b"iinf", &[vec![0, 0, 0, 0, 0, 1], boxed(b"infe", b"\x02\0\0\0\0\x01\0\0hvc1\0")].concat()),
            location(1),
            boxed(b"iprp", &[boxed(b"ipco", &properties), boxed(b"ipma", &associations)].concat()),
            boxed(b"idat", &self.data),
            self.tables.clone(),
        ];
        [boxed(b"ftyp", b"heic\0\0\0\0"), boxed(b"meta", &meta.concat())].concat()
    }

    fn picture(&self) -> DynamicImage {
        let file = self.file();
        let job = Job::plan(&file, ImageOptions::default().format(ImageFormat::Png)).unwrap();
        image::load_from_memory(&job.run(&file).unwrap().bytes).unwrap()
    }
}

/// One extent with all of `idat` (method 1), or of another item (2).
fn location(method: u8) -> Vec<u8> {
    boxed(b"iloc", &[1, 0, 0, 0, 0x40, 0, 0, 1, 0, 1, 0, method, 0, 0, 0, 1, 0, 0, 0, 0])
}

/// Of a square whose conformance window shows only [`SIDE`] pixels a side.
fn sps(side: u32) -> Vec<u8> {
    let code = |number: &u32| format!("{}{:b}", "0".repeat((number + 1).ilog2() as usize), number + 1);
    let codes = |numbers: &[u32]| numbers.iter().map(code).collect::<String>();
    let hidden = (side - SIDE) / 2;
    let (size, window, blocks) =
        (codes(&[0, 1, side, side]), codes(&[0, hidden, 0, hidden]), codes(&[0, 3, 0, 3, 0, 0]));
    let bits = format!("{size}1{window}1111111{blocks}000010000010000000");
    let bytes = bits
        .as_bytes()
        .as_chunks::<8>()
        .0
        .iter()
        .map(|byte| byte.iter().fold(0, |all, bit| 2 * all + bit % 2));
    [0x42].into_iter().chain([1; 14]).chain(bytes).collect()
}

fn boxed(name: &[u8; 4], payload: &[u8]) -> Vec<u8> {
    [&words(&[8 + payload.len() as u32])[..], name, payload].concat()
}

fn words(words: &[u32]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_be_bytes()).collect()
}

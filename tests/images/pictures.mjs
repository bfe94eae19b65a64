// Makes the pictures of the tests with sharp, which is also the reference for the node's results.

import { createCipheriv } from "node:crypto";
import { createRequire } from "node:module";

export const sharp = createRequire(new URL("../../client-wasm/js/package.json", import.meta.url))("sharp");

/** The same random pixels on every run. */
export function noise(width, height) {
  const pixels = createCipheriv("aes-128-ctr", Buffer.alloc(16), Buffer.alloc(16)).update(Buffer.alloc(3 * width * height));
  return sharp(pixels, { raw: { width, height, channels: 3 } });
}

/** Saturated shapes without any symmetry, so that a wrong turn, crop or colour space shows. Its lower right is transparent. */
export function scene(width, height) {
  return sharp(
    Buffer.from(`<svg xmlns="http://www.w3.org/2000/svg" width="${width}" height="${height}" viewBox="0 0 40 30" preserveAspectRatio="none">
      <linearGradient id="sky"><stop stop-color="#1050e0"/><stop offset="1" stop-color="#f0c020"/></linearGradient>
      <path d="M0 0H40V20H28V30H0Z" fill="url(#sky)"/><circle cx="11" cy="9" r="7" fill="#e02828"/>
      <rect x="3" y="19" width="17" height="9" fill="#20c040"/><rect x="24" y="12" width="13" height="14" fill="#c030c0" opacity="0.6"/>
    </svg>`),
  );
}

/** As a phone writes it: sideways, in Display P3, with its position. */
export function phonePhoto(width, height, orientation = 6) {
  const exif = { IFD0: { Make: "Phonemaker" }, IFD3: { GPSLatitudeRef: "N", GPSLatitude: "51/1 30/1 3230/100" } };
  return scene(width, height).flatten().withMetadata({ orientation }).withExifMerge(exif).withIccProfile("p3").jpeg({ quality: 92 });
}

/** Resolves to `[name, bytes]` for each kind of source. */
export async function varied() {
  const base = () => scene(803, 601);
  const frames = [await base().png().toBuffer(), await base().flop().png().toBuffer()];
  const animation = () => sharp(frames, { join: { animated: true } });
  const pictures = {
    ...Object.fromEntries([1, 2, 3, 4, 5, 6, 7, 8].map((turn) => [`phone-${turn}.jpg`, phonePhoto(803, 601, turn)])),
    "progressive.jpg": base().jpeg({ progressive: true }),
    "full-chroma.jpg": base().jpeg({ chromaSubsampling: "4:4:4" }),
    "grey.jpg": base().flatten().toColourspace("b-w").jpeg(),
    "cmyk.jpg": base().flatten({ background: "#fff" }).withIccProfile("cmyk").jpeg(),
    "alpha.png": base().png(),
    "p3.png": base().withIccProfile("p3").png(),
    "16-bit.png": base().toColourspace("rgb16").png(),
    "palette.png": base().png({ palette: true, effort: 1 }),
    "interlaced-grey.png": base().toColourspace("b-w").png({ progressive: true }),
    "sideways.png": base().withMetadata({ orientation: 8 }).png(),
    "lossy.webp": base().flatten().withMetadata({ orientation: 6 }).withIccProfile("p3").webp(),
    "lossless.webp": base().webp({ lossless: true }),
    "animated.webp": animation().webp(),
    "animated.gif": animation().gif({ effort: 1 }),
    "png-named.jpg": base().png(),
    "sliver.png": scene(3000, 2).png(),
  };
  return Promise.all(Object.entries(pictures).map(async ([name, picture]) => [name, await picture.toBuffer()]));
}

/** What sharp makes of the same options. */
export function reference(source, { width, height, fit }) {
  const size = { width, height, fit: fit === "contain" || !width || !height ? "inside" : "cover", withoutEnlargement: true };
  return sharp(source, { failOn: "error" }).autoOrient().resize(size);
}

/** Resolves to the mean difference of two pictures' channels, 0 to 255, on magenta so that transparency counts. */
export async function difference(picture, expected) {
  const pixels = async (of) => sharp(await of.png().toBuffer()).flatten({ background: "#f0f" }).toColourspace("srgb").raw().toBuffer({ resolveWithObject: true });
  const [one, other] = await Promise.all([pixels(sharp(picture)), pixels(expected)]);
  const sizes = [one, other].map(({ info }) => `${info.width}x${info.height}`);
  if (sizes[0] !== sizes[1]) throw new Error(`the size is ${sizes[0]}, and sharp's ${sizes[1]}`);
  return one.data.reduce((sum, value, at) => sum + Math.abs(value - other.data[at]), 0) / one.data.length;
}

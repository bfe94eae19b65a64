/** Generated landscapes. Their noise makes files and thumbnails about as large as those of real photos. */

import sharp from "sharp";

const [WIDTH, HEIGHT] = [512, 384];

/** A JPEG in 4:3. The same seed gives the same picture. */
export async function landscape(seed: number, width = 640): Promise<Buffer> {
  const hue = (seed * 47) % 360;
  const ridges = [1, 2, 3, 4].map((ridge) => {
    const y = (x: number): number => 110 + 55 * ridge + 26 * Math.sin(x / 70 + seed + 2 * ridge) + 7 * Math.sin(x / 17 + seed * ridge);
    const points = Array.from({ length: WIDTH / 4 + 1 }, (_, step) => `${4 * step},${y(4 * step)}`);
    return `<polygon points="0,${HEIGHT} ${points.join(" ")} ${WIDTH},${HEIGHT}" fill="hsl(${hue + 9 * ridge},38%,${72 - 14 * ridge}%)"/>`;
  });
  const svg = `<svg xmlns="http://www.w3.org/2000/svg" width="${WIDTH}" height="${HEIGHT}">
    <linearGradient id="sky" x2="0" y2="0.5"><stop stop-color="hsl(${hue},55%,68%)"/><stop offset="1" stop-color="#fdebd0"/></linearGradient>
    <rect width="100%" height="100%" fill="url(#sky)"/><circle cx="${120 + ((seed * 71) % 270)}" cy="95" r="30" fill="#fffbea"/>${ridges.join("")}</svg>`;
  const pixels = await sharp(Buffer.from(svg)).removeAlpha().raw().toBuffer();
  let random = seed + 1;
  const noisy = new Uint8ClampedArray(pixels).map((value, at) => {
    if (at % 3 === 0) random = (random * 48_271) % 0x7fff_ffff;
    return value + ((random % 41) - 20) * (at / pixels.length);
  });
  return sharp(noisy, { raw: { width: WIDTH, height: HEIGHT, channels: 3 } }).resize(width).jpeg({ quality: 95 }).toBuffer();
}

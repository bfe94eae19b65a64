// Decodable pictures of a chosen size in bytes: uncompressed PNGs of a sky, a sun and hills.

import { crc32, deflateSync } from "node:zlib";

const SIGNATURE = Buffer.from([0x89, 0x50, 0x4e, 0x47, 0x0d, 0x0a, 0x1a, 0x0a]);
/** Eight bits for each of red, green and blue; no interlacing. */
const FORMAT = [8, 2, 0, 0, 0];

/** A square picture of about `bytes`, which `seed` varies. Returns its `file` and its `side` in pixels. */
export function picture(bytes, seed) {
  const side = Math.round(Math.sqrt(bytes / 3));
  // Each row starts with its filter type, which stays 0.
  const rows = Buffer.alloc(side * (1 + 3 * side));
  for (let y = 0; y < side; y++) {
    for (let x = 0; x < side; x++) rows.set(colourAt(x / side, y / side, seed), y * (1 + 3 * side) + 1 + 3 * x);
  }
  const header = Buffer.concat([uint32(side), uint32(side), Buffer.from(FORMAT)]);
  const chunks = [chunk("IHDR", header), chunk("IDAT", deflateSync(rows, { level: 0 })), chunk("IEND", Buffer.alloc(0))];
  return { side, file: Buffer.concat([SIGNATURE, ...chunks]) };
}

function colourAt(x, y, seed) {
  const tint = (seed * 37) % 100;
  if (y > 0.8 + 0.05 * Math.sin(7 * x + 2 * seed)) return [30 + tint / 2, 90, 50];
  if (y > 0.62 + 0.1 * Math.sin(4 * x + seed)) return [60 + tint, 140, 80];
  if ((x - 0.5 - 0.3 * Math.sin(seed)) ** 2 + (y - 0.28) ** 2 < 0.008) return [255, 235, 160];
  return [60 + tint + 130 * y, 130 + 110 * y, 235 - tint * y];
}

function chunk(type, data) {
  const content = Buffer.concat([Buffer.from(type), data]);
  return Buffer.concat([uint32(data.length), content, uint32(crc32(content))]);
}

function uint32(value) {
  const bytes = Buffer.alloc(4);
  bytes.writeUInt32BE(value);
  return bytes;
}

// A seekable WebM video, made without a video encoder: a lossy WebP picture is one VP8 key frame.

import { randomBytes } from "node:crypto";

import { sharp } from "./deployment.mjs";

export const WIDTH = 320;
const HEIGHT = 240;
/** The RIFF header and that of the VP8 chunk. */
const WEBP_HEADER_BYTES = 20;

/** One frame of noise a second, about 60 kB each, so that a browser buffers only a part of it. */
export async function webm(seconds) {
  const picture = await sharp(randomBytes(WIDTH * HEIGHT * 3), { raw: { width: WIDTH, height: HEIGHT, channels: 3 } }).webp({ quality: 90 }).toBuffer();
  const frame = picture.subarray(WEBP_HEADER_BYTES);
  const duration = Buffer.alloc(8);
  duration.writeDoubleBE(seconds * 1000);
  const info = element("1549a966", element("2ad7b1", 1_000_000), element("4489", duration));
  const video = element("e0", element("b0", WIDTH), element("ba", HEIGHT));
  const tracks = element("1654ae6b", element("ae", element("d7", 1), element("73c5", 1), element("83", 1), element("86", "V_VP8"), video));
  const times = Array.from({ length: seconds }, (_, second) => second * 1000);
  // Track 1, no offset in time, a key frame.
  const clusters = times.map((ms) => element("1f43b675", element("e7", ms), element("a3", Buffer.from([0x81, 0, 0, 0x80]), frame)));
  const cuePoint = (ms, position) => element("bb", element("b3", ms), element("b7", element("f7", 1), element("f1", position)));
  const cues = (start) => element("1c53bb6b", ...times.map((ms, at) => cuePoint(ms, start + at * clusters[0].length)));
  const segment = element("18538067", info, tracks, cues(info.length + tracks.length + cues(0).length), ...clusters);
  return Buffer.concat([element("1a45dfa3", element("4282", "webm")), segment]);
}

/** An EBML element. Sizes and integers have fixed widths, so positions are known in advance. */
function element(id, ...parts) {
  const uint32 = (value) => Buffer.from(value.toString(16).padStart(8, "0"), "hex");
  const body = Buffer.concat(parts.map((part) => (typeof part === "number" ? uint32(part) : Buffer.from(part))));
  return Buffer.concat([Buffer.from(`${id}08`, "hex"), uint32(body.length), body]);
}

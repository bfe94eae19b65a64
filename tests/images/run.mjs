// Resizes pictures on a real node: the results against sharp's, bad files, the cache, and one user's thousand sizes.
//
// usage: node run.mjs --node <binary>

import assert from "node:assert/strict";
import { resolve } from "node:path";
import { buffer } from "node:stream/consumers";
import { parseArgs } from "node:util";
import { crc32 } from "node:zlib";

import { Results } from "../browser/harness/scenarios.mjs";
import { BUCKET, bearer, PUBLIC_FOLDER, SecuredNode } from "../browser/harness/secured-node.mjs";
import { mib, residentOf } from "../limits/memory.mjs";
import { difference, noise, phonePhoto, reference, scene, sharp, varied } from "./pictures.mjs";

const binary = resolve(parseArgs({ options: { node: { type: "string" } } }).values.node);
const results = new Results();
const TIMEOUT_MS = 600_000;

async function scenario(name, test) {
  await results.run(name, TIMEOUT_MS, async ({ scope, note }) => {
    const node = await SecuredNode.start(scope, binary, { more: ["--image-workers=1", "--image-cache=16Mi"] });
    const get = (key, query, headers = bearer(node.adminKey), method = "GET") =>
      fetch(`${node.url}/o/${BUCKET}/${key}?${new URLSearchParams(query)}`, { headers, method });
    const count = async (metric) => (await node.metrics())(`holdfast_image_cache_${metric}`)[0][1];
    await test({ scope, node, get, count, note });
  });
}

async function bytesOf(response) {
  const bytes = Buffer.from(await response.arrayBuffer());
  assert.equal(response.status, 200, bytes.toString());
  return bytes;
}

await scenario("results match sharp's, and have no metadata", async ({ node, get, note }) => {
  let worst = [0];
  for (const [name, source] of await varied()) {
    await node.put(name, source);
    // Decoded first: at a reduced size sharp rounds twice, and a side may be a pixel off.
    const upright = await sharp(source).autoOrient().png({ compressionLevel: 0 }).toBuffer();
    // sharp changes the shape of a box that exceeds the source.
    const boxes = name === "sliver.png" ? [] : [{ width: 150, height: 150 }];
    for (const size of [...boxes, { width: 90 }, { height: 280 }, { width: 500, height: 200, fit: "contain" }, { width: 900, height: 900, fit: "contain" }]) {
      const result = await bytesOf(await get(name, { ...size, format: "png" }));
      const apart = await difference(result, reference(upright, size)).catch((error) => assert.fail(`${name}: ${error.message}`));
      // Unconverted Display P3 is 11 apart. Colour engines differ in how they map a printer's black.
      assert(apart < (name.startsWith("cmyk") ? 9 : 3), `${name} at ${JSON.stringify(size)} is ${apart} apart`);
      if (apart > worst[0]) worst = [apart, name];
    }
  }
  note(`largest mean difference: ${worst[0].toFixed(2)} of 255, ${worst[1]}`);
  const source = await phonePhoto(800, 600).toBuffer();
  assert(source.includes("Phonemaker"));
  await node.put("phone", source);
  for (const format of ["jpeg", "png", "webp"]) {
    const response = await get("phone", { width: 300, format });
    const result = await bytesOf(response);
    const { exif, icc, xmp, orientation, ...found } = await sharp(result).metadata();
    assert.deepEqual([found.format, response.headers.get("content-type"), found.height], [format, `image/${format}`, 400]);
    assert.deepEqual([exif, icc, xmp, orientation, result.includes("Phonemaker")], [undefined, undefined, undefined, undefined, false]);
    assert((await difference(result, reference(source, { width: 300 }))) < 4, format);
  }
  const corner = async (format) => {
    const result = sharp(await bytesOf(await get("alpha.png", { width: 200, format })));
    return [...(await result.ensureAlpha().raw().toBuffer()).subarray(-4)];
  };
  assert.deepEqual([await corner("jpeg"), (await corner("webp"))[3]], [[255, 255, 255, 255], 0]);
  const [low, high] = await Promise.all([20, 95].map(async (quality) => bytesOf(await get("phone", { width: 300, quality }))));
  assert(2 * low.length < high.length);
});

await scenario("bad input gets an error that names the cause", async ({ node, get, count }) => {
  const [jpeg, png] = await Promise.all([phonePhoto(800, 600).toBuffer(), scene(80, 60).png().toBuffer()]);
  const huge = Buffer.from(png);
  for (const at of [16, 20]) huge.writeUInt32BE(60_000, at);
  huge.writeUInt32BE(crc32(huge.subarray(12, 29)), 29);
  for (const [source, query, status, says] of [
    [jpeg.subarray(0, jpeg.length * 0.7), "width=400", 400, /JPEG is truncated/],
    [png.subarray(0, png.length / 2), "width=40", 400, /PNG is truncated/],
    [huge, "width=400", 413, /60000 x 60000 pixels/],
    ["<!doctype html><script>alert(1)</script>", "width=400", 400, /is HTML/],
    ['<svg xmlns="http://www.w3.org/2000/svg"/>', "format=png", 400, /SVG/],
    [Buffer.concat([Buffer.from("\0\0\0\x18ftypheic"), Buffer.alloc(3 << 20)]), "width=400", 400, /HEIC/],
    [jpeg, "width=0", 400, /width must be a whole number from 1 to 4096/],
    [jpeg, "format=tiff", 400, /format must be/],
  ]) {
    await node.put("bad.jpg", source);
    for (const _ of ["computed", "cached"]) {
      const response = await get("bad.jpg", query);
      const { message } = await response.json();
      assert.deepEqual([response.status, says.test(message)], [status, true], message);
    }
  }
  assert.equal(await count("misses_total"), 6);
});

await scenario("variants are cached, validated and authorized each time", async ({ node, get, count }) => {
  const key = `${PUBLIC_FOLDER}cat.jpg`;
  await node.put(key, await phonePhoto(1600, 1200).toBuffer());
  const crowd = await Promise.all(Array.from({ length: 20 }, async () => bytesOf(await get(key, "width=400", {}))));
  assert(crowd.every((bytes) => bytes.equals(crowd[0])));
  const head = await get(key, "width=400&quality=80&fit=contain", {}, "HEAD");
  assert.deepEqual([Number(head.headers.get("content-length")), await count("misses_total")], [crowd[0].length, 1]);

  const auto = (headers) => get(key, "width=400&format=auto&download", headers);
  const [modern, old] = [await auto({ accept: "image/webp,*/*" }), await auto({ accept: "image/*" })];
  assert.deepEqual([modern, old].map(({ headers }) => headers.get("content-type")), ["image/webp", "image/jpeg"]);
  assert.match(modern.headers.get("vary"), /\baccept\b/);
  assert.match(modern.headers.get("content-disposition"), /"cat.jpg.webp"/);
  const known = { "if-none-match": old.headers.get("etag") };
  assert.deepEqual([(await auto(known)).status, (await auto({ ...known, accept: "image/webp" })).status], [304, 200]);

  for (const unlisted of ["width=401", "width=400&quality=79", "width=400&format=png", "format=webp"]) {
    const response = await get(key, unlisted, {});
    assert.deepEqual([response.status, /image_sizes \[64, /.test((await response.json()).message)], [403, true], unlisted);
  }
  await bytesOf(await get(key, "width=401", bearer(node.issuer.token("ann"))));

  await node.put(key, await scene(800, 100).jpeg().toBuffer());
  assert.equal((await sharp(await bytesOf(await auto(known))).metadata()).height, 50);
  await get(key, "", undefined, "DELETE");
  assert.equal((await auto({})).status, 404);
});

await scenario("a thousand sizes wait their turn, and nobody else waits for them", async ({ scope, node, get, count, note }) => {
  const [eve, ann] = ["eve", "ann"].map((name) => bearer(node.issuer.token(name)));
  const source = await noise(160, 120).resize(640).jpeg().toBuffer();
  for (const key of ["users/eve/photo", "users/ann/photo"]) await node.put(key, source);
  const [session, before] = [node.session(), await residentOf(node)];
  scope.defer(() => session.destroy());
  let answered = 0;
  const requests = Array.from({ length: 1000 }, async (_, at) => {
    const stream = session.request({ ":path": `/o/${BUCKET}/users/eve/photo?width=${30 + (at % 50)}&quality=${60 + Math.floor(at / 50)}`, ...eve });
    const status = new Promise((done) => stream.on("response", (headers) => done(headers[":status"])));
    await buffer(stream);
    answered += 1;
    return status;
  });
  await requests[20];
  // Counted in the flood's answers and not in time, so that a slow machine changes nothing.
  for (const [who, key, query] of [[ann, "users/ann/photo", "width=77"], [ann, "users/ann/photo", ""], [eve, "users/eve/photo", ""]]) {
    const began = answered;
    await bytesOf(await get(key, query, who));
    note(`${key}?${query} waited for ${answered - began} of the flood's answers`);
    assert(answered - began < 200 && answered < 1000, `${key}?${query} waited for ${answered - began} answers`);
  }
  assert.deepEqual(new Set(await Promise.all(requests)), new Set([200]));
  const growthBytes = (await residentOf(node)).peakBytes - before.nowBytes;
  note(`the resident set grew by ${mib(growthBytes)}`);
  assert(growthBytes < 256 << 20 && (await count("bytes")) <= 16 << 20);
});

results.exit("images");

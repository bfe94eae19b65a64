// Resizes pictures on a real node: the results against sharp's, bad files and the cache.

import assert from "node:assert/strict";
import { test } from "node:test";
import { crc32 } from "node:zlib";

import { Scope } from "../harness/scope.mjs";
import { bearer, PUBLIC_FOLDER } from "../harness/secured-node.mjs";
import { full } from "../harness/settings.mjs";
import { difference, phonePhoto, reference, scene, sharp, varied } from "./pictures.mjs";
import { bytesOf, startResizer } from "./resizer.mjs";

test("results match sharp's, and have no metadata", async (t) => {
  const { node, get } = await startResizer(Scope.of(t));
  let worst = [0];
  for (const [index, [name, source]] of (await varied()).entries()) {
    await node.put(name, source);
    // Decoded first: at a reduced size sharp rounds twice, and a side may be a pixel off.
    const upright = await sharp(source).autoOrient().png({ compressionLevel: 0 }).toBuffer();
    // sharp changes the shape of a box that exceeds the source.
    const boxes = name === "sliver.png" ? [] : [{ width: 150, height: 150 }];
    const sizes = [...boxes, { width: 90 }, { height: 280 }, { width: 500, height: 200, fit: "contain" }, { width: 900, height: 900, fit: "contain" }];
    for (const size of full ? sizes : [sizes[index % sizes.length]]) {
      const result = await bytesOf(await get(name, { ...size, format: "png" }));
      const apart = await difference(result, reference(upright, size)).catch((error) => assert.fail(`${name}: ${error.message}`));
      // Unconverted Display P3 is 11 apart. Colour engines differ in how they map a printer's black.
      assert(apart < (name.startsWith("cmyk") ? 9 : 3), `${name} at ${JSON.stringify(size)} is ${apart} apart`);
      if (apart > worst[0]) worst = [apart, name];
    }
  }
  t.diagnostic(`largest mean difference: ${worst[0].toFixed(2)} of 255, ${worst[1]}`);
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

test("bad input gets an error that names the cause", async (t) => {
  const { node, get, count } = await startResizer(Scope.of(t));
  const [jpeg, png] = await Promise.all([phonePhoto(800, 600).toBuffer(), scene(80, 60).png().toBuffer()]);
  const huge = Buffer.from(png);
  for (const at of [16, 20]) huge.writeUInt32BE(60_000, at);
  huge.writeUInt32BE(crc32(huge.subarray(12, 29)), 29);
  const progressive = await scene(80, 60).jpeg({ progressive: true, chromaSubsampling: "4:4:4" }).toBuffer();
  for (const at of [5, 7]) progressive.writeUInt16BE(9200, progressive.indexOf("ffc2", "hex") + at);
  for (const [source, query, status, says] of [
    [jpeg.subarray(0, jpeg.length * 0.7), "width=400", 400, /JPEG is truncated/],
    [png.subarray(0, png.length / 2), "width=40", 400, /PNG is truncated/],
    [huge, "width=400", 413, /60000 x 60000 pixels/],
    [progressive, "width=400", 413, /9200 x 9200 pixels needs \d+ MiB/],
    ["<!doctype html><script>alert(1)</script>", "width=400", 400, /is HTML/],
    ['<svg xmlns="http://www.w3.org/2000/svg"/>', "format=png", 400, /SVG/],
    [Buffer.concat([Buffer.from("\0\0\0\x18ftypavif"), Buffer.alloc(3 << 20)]), "width=400", 400, /AVIF/],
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
  assert.equal(await count("misses_total"), 7);
});

test("variants are cached, validated and authorized each time", async (t) => {
  const { node, get, count } = await startResizer(Scope.of(t));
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

test("a tiny file with a huge canvas is charged by its pixels, to its caller alone", async (t) => {
  const { node, get } = await startResizer(Scope.of(t), "--user-rate=1");
  const gif = Buffer.from("R0lGODlhAQABAIAAAAAAAP///ywAAAAAAQABAAACAkQBADs=", "base64");
  for (const [user, side, next] of [["eve", 3000, "overloaded"], ["ann", 100, "not-found"]]) {
    const [key, token] = [`users/${user}/a.gif`, bearer(node.issuer.token(user))];
    for (const at of [6, 8]) gif.writeUInt16LE(side, at);
    await node.put(key, gif);
    await bytesOf(await get(key, "width=64", token));
    assert.equal((await (await get(`users/${user}/none`, "", token)).json()).code, next);
  }
});

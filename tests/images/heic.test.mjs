// Resizes HEIC files on a real node, and compares the results with the pictures that heic/make.py encoded.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { difference, reference, sharp } from "./pictures.mjs";
import { bytesOf, startResizer } from "./resizer.mjs";

const fixture = (name) => readFileSync(new URL(`heic/${name}`, import.meta.url));

test("a HEIC comes out upright, in sRGB and without metadata", async (t) => {
  const { node, get } = await startResizer(Scope.of(t));
  for (const [original, format, names] of [
    ["plain.png", "jpeg", ["phone", "mirrored", "limited", "10-bit"]],
    ["alpha.png", "png", ["alpha", "premultiplied"]],
  ]) {
    for (const name of names) {
      await node.put(name, fixture(`${name}.heic`));
      for (const size of [{ width: 200 }, { width: 40, height: 40 }]) {
        const result = await bytesOf(await get(name, { ...size, format: "png" }));
        const apart = await difference(result, reference(fixture(original), size));
        assert(apart < 2, `${name} at ${JSON.stringify(size)} is ${apart} apart`);
      }
      const result = await bytesOf(await get(name, { width: 50 }));
      assert.deepEqual([(await sharp(result).metadata()).format, result.includes("Phonemaker")], [format, false], name);
    }
  }
});

test("a truncated or unsupported HEIC gets an error that names the cause", async (t) => {
  const { node, get } = await startResizer(Scope.of(t));
  for (const [source, says] of [
    [fixture("phone.heic").subarray(0, 100), /HEIC is truncated/],
    [fixture("phone.heic").subarray(0, -200), /HEIC is truncated/],
    [fixture("444.heic"), /4:4:4/],
    [fixture("pq.heic"), /PQ curve/],
  ]) {
    await node.put("bad", source);
    const response = await get("bad", { width: 40 });
    const { code, message } = await response.json();
    assert.deepEqual([response.status, code, says.test(message)], [400, "invalid", true], message);
  }
});

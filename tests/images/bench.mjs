// The CPU that a node spends on a thumbnail, against sharp's in the same run; and on a cached one, against a plain get of as many bytes.

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { basename } from "node:path";

import { Benchmark } from "../bench/driver.mjs";
import { longCpuCounter, ownCpuCounter } from "../bench/processes.mjs";
import { Scope } from "../harness/scope.mjs";
import { BUCKET, SecuredNode } from "../harness/secured-node.mjs";
import { reference, sharp } from "./pictures.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Compares a node's resizing with sharp's, and a cached variant with a plain get.",
  rounds: 5,
  options: { photo: { type: "file", multiple: true, required: true, positional: true, help: "A JPEG to resize; may be repeated" } },
});
const RESIZES = bench.size({ full: 10, smoke: 2 });
const GETS = bench.size({ full: 4000, smoke: 100 });

const scope = new Scope();
const node = await SecuredNode.start(scope, bench.options.binary);
const socket = node.connect();
sharp.cache(false);

const nodeCpuCounter = () => longCpuCounter([node]);

async function get(path) {
  const { status, body } = await node.request("GET", `/o/${BUCKET}/${path}`, { token: node.adminKey, socket });
  assert.equal(status, 200, body.toString());
  return body;
}

/** A side whose sample is the milliseconds of CPU for one of `count` calls of `work`. Each call of any round gets a new number. */
function cpuPerCall(work, { count, startCounter }) {
  return async (round) => {
    const cpuSeconds = startCounter();
    for (let at = 0; at < count; at++) await work((round - 1) * count + at);
    return (1000 * cpuSeconds()) / count;
  };
}

for (const photo of bench.options.photo) {
  const source = await readFile(photo);
  const { width, height } = await sharp(source).metadata();
  // A number after its end makes each copy another source for the cache.
  for (let at = 0; at < bench.roundCount() * RESIZES; at++) await node.put(`${at}`, Buffer.concat([source, Buffer.from(`${at}`)]));
  for (const format of ["jpeg", "webp"]) {
    await bench.compare(`CPU for ${basename(photo)} (${width} x ${height}, ${source.length} bytes) to 400 px as ${format}, ms`, {
      node: cpuPerCall((at) => get(`${at}?width=400&format=${format}`), { count: RESIZES, startCounter: nodeCpuCounter }),
      sharp: cpuPerCall(() => reference(source, { width: 400 }).toFormat(format).toBuffer(), { count: RESIZES, startCounter: ownCpuCounter }),
    });
  }
}
await node.put("plain", await get("0?width=400"));
const gets = (path) => cpuPerCall(() => get(path), { count: GETS, startCounter: nodeCpuCounter });
await bench.compare("CPU per get, ms", { "cached variant": gets("0?width=400"), plain: gets("plain") });
socket.destroy();
await scope.close();

// The CPU that a node spends on a thumbnail, against sharp's in the same run; and on a cached one, against a plain get of as many bytes.
//
// usage: node bench.mjs --node <binary> <photo.jpg>...

import assert from "node:assert/strict";
import { readFile } from "node:fs/promises";
import { basename, resolve } from "node:path";
import { parseArgs } from "node:util";

import { Scope } from "../harness/scope.mjs";
import { BUCKET, SecuredNode } from "../harness/secured-node.mjs";
import { reference, sharp } from "./pictures.mjs";

const [ROUNDS, RESIZES, GETS] = [5, 10, 4000];
const MS_PER_TICK = 10;

const { values, positionals: photos } = parseArgs({ allowPositionals: true, options: { node: { type: "string" } } });
const scope = new Scope();
const node = await SecuredNode.start(scope, resolve(values.node));
const socket = node.connect();
sharp.cache(false);

async function nodeCpuMs() {
  const fields = (await readFile(`/proc/${node.program.pid}/stat`, "utf8")).split(" ");
  return MS_PER_TICK * (Number(fields[13]) + Number(fields[14]));
}

const ownCpuMs = () => (process.cpuUsage().user + process.cpuUsage().system) / 1000;

async function get(path) {
  const { status, body } = await node.request("GET", `/o/${BUCKET}/${path}`, { token: node.adminKey, socket });
  assert.equal(status, 200, body.toString());
  return body;
}

/** Runs two sides, each `[cpuMs, work]`, in alternating rounds, and prints the round with the median ratio. */
async function compare(name, count, ...sides) {
  const rounds = [];
  for (let round = 0; round < ROUNDS; round++) {
    const costs = [];
    for (const [cpuMs, work] of sides) {
      const before = await cpuMs();
      for (let at = 0; at < count; at++) await work(round * count + at);
      costs.push(((await cpuMs()) - before) / count);
    }
    rounds.push(costs);
  }
  const [own, other] = rounds.sort((a, b) => a[0] / a[1] - b[0] / b[1])[ROUNDS >> 1];
  console.log(`${name}: ${own.toPrecision(3)} ms against ${other.toPrecision(3)} ms, ${(own / other).toFixed(2)} x`);
}

for (const photo of photos) {
  const source = await readFile(photo);
  const { width, height } = await sharp(source).metadata();
  // A byte after its end makes each copy another source for the cache.
  for (let at = 0; at < ROUNDS * RESIZES; at++) await node.put(`${at}`, Buffer.concat([source, Buffer.of(at)]));
  for (const format of ["jpeg", "webp"]) {
    await compare(
      `${basename(photo)} (${width} x ${height}, ${source.length} bytes) to 400 px as ${format}`,
      RESIZES,
      [nodeCpuMs, (at) => get(`${at}?width=400&format=${format}`)],
      [ownCpuMs, () => reference(source, { width: 400 }).toFormat(format).toBuffer()],
    );
  }
}
await node.put("plain", await get("0?width=400"));
await compare("a cached variant", GETS, [nodeCpuMs, () => get("0?width=400")], [nodeCpuMs, () => get("plain")]);
socket.destroy();
await scope.close();

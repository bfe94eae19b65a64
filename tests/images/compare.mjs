// Compares a node's thumbnails of a folder's files with sharp's, and draws them side by side: the node's on the left.
//
// usage: node compare.mjs --node <binary> <folder> <sheet.png>

import { readdir, readFile } from "node:fs/promises";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";

import { Scope } from "../harness/scope.mjs";
import { BUCKET, SecuredNode } from "../harness/secured-node.mjs";
import { difference, reference, sharp } from "./pictures.mjs";

const SIZE = { width: 200, height: 200, fit: "contain" };
/** The sheet shows those that differ most. */
const SHOWN = 24;

const { values, positionals: [folder, sheet] } = parseArgs({ allowPositionals: true, options: { node: { type: "string" } } });
const scope = new Scope();
const node = await SecuredNode.start(scope, resolve(values.node));
const compared = [];
for (const name of await readdir(folder)) {
  const source = await readFile(join(folder, name));
  await node.put("source", source);
  const { status, body } = await node.request("GET", `/o/${BUCKET}/source?${new URLSearchParams(SIZE)}&format=png`, { token: node.adminKey });
  const expected = await reference(source, SIZE).png().toBuffer().catch(() => undefined);
  if (status !== 200 || !expected) {
    console.log(`${name}: sharp ${expected ? "resizes" : "refuses"} it; the node ${status === 200 ? "resizes it" : `says: ${JSON.parse(body).message}`}`);
    continue;
  }
  // sharp rounds twice when it decodes at a reduced size, so a side may be a pixel off.
  const { width, height } = await sharp(body).metadata();
  const apart = await difference(body, sharp(expected)).catch((error) => {
    console.log(`${name}: ${error.message}`);
    return difference(body, reference(source, SIZE).resize(width, height, { fit: "fill" }));
  });
  compared.push({ name, apart, pair: [body, expected] });
}
await scope.close();

compared.sort((one, other) => other.apart - one.apart);
for (const { name, apart } of compared.slice(0, SHOWN)) console.log(`${apart.toFixed(2)} ${name}`);
console.log(`${compared.length} files; median of the mean differences: ${compared[compared.length >> 1].apart.toFixed(2)} of 255`);
const tiles = compared.slice(0, SHOWN).flatMap(({ pair }) => pair);
await sharp(tiles, { join: { across: 8, shim: 6, background: "#ccc" } }).flatten({ background: "#ccc" }).toFile(sheet);

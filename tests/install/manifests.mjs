// Checks that the npm manifests agree with each other and with the Cargo workspace. Part of `npm run check`.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** @param {string} path */
const read = (path) => readFileSync(new URL(`../../${path}`, import.meta.url), "utf8");

// npm installs only a git repository's root, so the root manifest repeats the client's with longer paths.
const root = JSON.parse(read("package.json").replaceAll("client-wasm/js/", ""));
const client = JSON.parse(read("client-wasm/js/package.json"));
for (const field of Object.keys({ ...root, ...client })) {
  if (["private", "scripts", "devDependencies", "overrides"].includes(field)) continue;
  // Compared as text, because the order of export conditions matters.
  const message = `"${field}" differs between package.json and client-wasm/js/package.json`;
  assert.equal(JSON.stringify(root[field]), JSON.stringify(client[field]), message);
}

const server = JSON.parse(read("client-wasm/server/package.json"));
const versions = { holdfast: client.version, "holdfast-server": server.version, ...server.optionalDependencies };
const expected = /^version = "(.+)"/m.exec(read("Cargo.toml"))?.[1];
for (const [name, version] of Object.entries(versions)) {
  assert.equal(version, expected, `the npm package ${name} has version ${version}, but Cargo.toml has ${expected}`);
}

assert.equal(read("client-wasm/js/LICENSE"), read("LICENSE"), "client-wasm/js/LICENSE differs from LICENSE");

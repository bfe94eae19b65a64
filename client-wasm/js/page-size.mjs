// Bundles pages as an application would, and fails if one that lists, puts and gets downloads too much. Needs dist/.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { basename } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";

import { build } from "esbuild";

/** The script that a first listing waits for, gzipped. */
const ENTRY_BYTES_MAX = 25_000;
/** Script, chunks and wasm, gzipped. */
export const PAGE_BYTES_MAX = 104_000;

const PAGE = `import { Store } from "holdfast";
globalThis.roundTrip = async (options, key, size) => {
  const store = new Store(options);
  await store.put(key, new Uint8Array(size));
  const keys = [];
  for await (const object of store.list(key)) keys.push(object.key);
  return { keys, size: (await (await store.get(key)).arrayBuffer()).byteLength };
};`;

/** @param {string} path */
const here = (path) => fileURLToPath(new URL(path, import.meta.url));

/** @param {Uint8Array} bytes */
export const gzipped = (bytes) => gzipSync(bytes, { level: 9 }).length;

/** The files that a server would hold for the script `contents`, and the names of those that every visit loads. */
export async function bundlePage(contents = PAGE) {
  const { outputFiles, metafile } = await build({
    stdin: { contents, resolveDir: here(".") },
    absWorkingDir: here("."),
    outdir: "site",
    entryNames: "page",
    bundle: true,
    splitting: true,
    minify: true,
    format: "esm",
    target: "es2022",
    metafile: true,
    write: false,
  });
  /** @type {Map<string, Uint8Array>} */
  const files = new Map(outputFiles.map(({ path, contents }) => [basename(path), contents]));
  // Other bundlers copy these themselves.
  for (const name of ["core_bg.wasm", "hash-worker.js"]) files.set(name, readFileSync(here(`dist/${name}`)));
  const scripts = new Set(["site/page.js"]);
  for (const script of scripts) {
    for (const { path, kind } of metafile.outputs[script]?.imports ?? []) if (kind === "import-statement") scripts.add(path);
  }
  return { files, scripts: [...scripts].map((path) => basename(path)) };
}

/** Gzipped bytes. `onDemand` has each part, and the worker. */
export async function pageSizes() {
  const { files, scripts } = await bundlePage();
  /** @param {string[]} names */
  const sum = (names) => names.reduce((total, name) => total + gzipped(files.get(name) ?? assert.fail(name)), 0);
  const later = [...files.keys()].filter((name) => !scripts.includes(name) && name.endsWith(".js")).sort();
  const onDemand = Object.fromEntries(later.map((name) => [/^browser-([a-z]+)/.exec(name)?.[1] ?? name, sum([name])]));
  const engine = later.find((name) => name.startsWith("browser-engine")) ?? assert.fail("no engine");
  return { script: sum(scripts), wasm: sum(["core_bg.wasm"]), total: sum([...scripts, engine, "core_bg.wasm"]), onDemand };
}

if (process.argv[1] === fileURLToPath(import.meta.url)) {
  const { script, total } = await pageSizes();
  console.log(`a page downloads ${script} B gzip for its first listing, and ${total} B to put and get`);
  assert(script <= ENTRY_BYTES_MAX, `the entry is over ${ENTRY_BYTES_MAX} B: move code into src/parts`);
  assert(total <= PAGE_BYTES_MAX, `that is over ${PAGE_BYTES_MAX} B: move code into src/parts`);
}

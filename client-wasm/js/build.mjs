// Builds dist/ from src/ (or, with --tests, dist-test/). The wasm core must be in src/generated: `cargo xtask wasm` makes it
// and then runs this. Building dist/ also generates the protobuf codecs there, which `tsc` and the tests need.
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, gzipSync } from "node:zlib";

import { build } from "esbuild";

import { pageSizes } from "./page-size.mjs";

const here = (path) => fileURLToPath(new URL(path, import.meta.url));
const node = (script, ...args) => execFileSync(process.execPath, [here(script), ...args], { cwd: here("."), stdio: "inherit" });
const common = { bundle: true, format: "esm", target: "es2022", logLevel: "warning", absWorkingDir: here(".") };
if (process.argv.includes("--tests")) {
  const specs = readdirSync(here("src")).filter((name) => name.endsWith(".spec.ts")).map((name) => `src/${name}`);
  rmSync(here("dist-test"), { recursive: true, force: true });
  await build({ ...common, entryPoints: specs, outdir: "dist-test", platform: "node", sourcemap: true, ignoreAnnotations: true, outExtension: { ".js": ".mjs" } });
} else if (process.argv.includes("--sizes")) {
  await writeSizes();
} else {
  generateCodecs();
  const wasm = readFileSync(here("src/generated/core_bg.wasm"));
  writeFileSync(here("src/generated/core-base64.js"), `export const base64 = "${wasm.toString("base64")}";\n`);
  rmSync(here("dist"), { recursive: true, force: true });
  mkdirSync(here("dist"));
  cpSync(here("src/generated/core_bg.wasm"), here("dist/core_bg.wasm"));
  // Importing holdfast/core.wasm gives a URL or a module, depending on the bundler; preload() takes both.
  writeFileSync(here("dist/core_bg.wasm.d.ts"), 'declare const source: import("./core-source.js").PreloadSource;\nexport default source;\n');
  const minify = { minify: true, legalComments: "none" };
  await build({ ...common, ...minify, entryPoints: ["src/index.ts", "src/admin.ts", "src/hash-worker.ts"], outdir: "dist" });
  await build({ ...common, ...minify, entryPoints: ["src/inline.ts"], outdir: "dist", splitting: true });
  await build({ ...common, ...minify, entryPoints: ["src/workerd.ts", "src/edge-light.ts"], outdir: "dist", external: ["./core_bg.wasm", "./core_bg.wasm?module"] });
  await buildOnDemand(minify);
  await buildIntegrations(minify);
  writeDeclarations();
}

/** dist/browser.js, one chunk that every page loads, and one for each part. */
async function buildOnDemand(options) {
  // esbuild makes a chunk for each set of importers. With every part importing the entry, all shared code has the same set.
  const importEntry = ({ path }) => ({ contents: `import "../browser.js";\n${readFileSync(path, "utf8")}`, loader: "ts" });
  const plugin = { name: "one-shared-chunk", setup: (hooks) => hooks.onLoad({ filter: /[\\/]parts[\\/](calls|engine|large|urls|versions|watch)\.ts$/ }, importEntry) };
  // Only the parts `calls` and `urls` read durations. A copy for each keeps that code out of the shared chunk.
  const ownCopy = ({ importer }) => (importer.endsWith("grant-calls.ts") ? { path: here("src/duration.ts"), suffix: "?calls" } : undefined);
  const copies = { name: "duration-per-part", setup: (hooks) => hooks.onResolve({ filter: /\/duration\.js$/ }, ownCopy) };
  const { outputFiles } = await build({
    ...common, ...options, entryPoints: ["src/browser.ts"], outdir: "dist", splitting: true, chunkNames: "browser-[name]-[hash]",
    // An import that is dropped for having no side effects still places its code.
    plugins: [plugin, copies], logOverride: { "ignored-bare-import": "silent" }, write: false,
  });
  // A retry fetches only the part's own file again, so no two parts may share a chunk that the entry does not load.
  if (outputFiles.length !== 8) throw new Error(`expected the entry, one shared chunk and six parts: ${outputFiles.map(({ path }) => path)}`);
  // Minifying drops these comments.
  const ignored = "import(/* webpackIgnore: true */ /* @vite-ignore */ `";
  for (const { path, text } of outputFiles) writeFileSync(path, text.replaceAll("import(`", ignored));
}

/** They import the package by its name, so that an application has one copy of it, chosen by its own export conditions. */
async function buildIntegrations(options) {
  const external = ["holdfast", "react", "react/*", "@uppy/*"];
  for (const [name, js] of [["react", '"use client";'], ["uppy", ""], ["next", ""], ["folders", ""], ["preview", ""]]) {
    if (existsSync(here(`src/${name}.ts`))) await build({ ...common, ...options, entryPoints: [`src/${name}.ts`], outdir: "dist", external, banner: { js } });
  }
}

/** For `holdfast/admin`. As .js and .d.ts, because tsc would publish the declarations of .ts files. */
function generateCodecs() {
  const local = [process.execPath, here("node_modules/@bufbuild/protoc-gen-es/bin/protoc-gen-es")];
  const template = { version: "v2", plugins: [{ local, out: "src/generated", opt: ["target=js+dts", "import_extension=js"] }] };
  rmSync(here("src/generated/holdfast"), { recursive: true, force: true });
  node("node_modules/@bufbuild/buf/bin/buf", "generate", "../../proto/proto", "--template", JSON.stringify(template));
}

/** protobuf-es is bundled, so users have neither its types nor the generated ones. */
function writeDeclarations() {
  node("node_modules/typescript/bin/tsc", "-p", "tsconfig.types.json");
  for (const internal of ["codec", "connection", "delivery-queue", "hook-replies", "replies"]) rmSync(here(`dist/admin/${internal}.d.ts`));
  const leaks = readdirSync(here("dist"), { recursive: true })
    .filter((name) => name.endsWith(".d.ts") && /@bufbuild\/|_pb\.js/.test(readFileSync(here(`dist/${name}`), "utf8")));
  if (leaks.length > 0) throw new Error(`published declarations refer to protobuf-es or its output: ${leaks.join(", ")}`);
}

/** Sizes as they travel, in bytes: committed, so that a change shows up in review. */
async function writeSizes() {
  const sizes = (name) => {
    const bytes = readFileSync(here(`dist/${name}`));
    return { raw: bytes.length, gzip: gzipSync(bytes, { level: 9 }).length, brotli: brotliCompressSync(bytes).length };
  };
  const report = { command: "npm run sizes", page: await pageSizes(), entry: sizes("index.js"), worker: sizes("hash-worker.js"), wasm: sizes("core_bg.wasm") };
  mkdirSync(here("docs"), { recursive: true });
  writeFileSync(here("docs/bundle-size.json"), `${JSON.stringify(report, null, 2)}\n`);
  console.log(`entry ${report.entry.gzip} B gzip, wasm ${report.wasm.gzip} B gzip (${report.wasm.brotli} B brotli)`);
}

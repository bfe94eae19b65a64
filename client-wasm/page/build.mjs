// Builds dist/, which a node embeds and serves at /. The package must have been built: `cargo xtask page` does both.
import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { basename, dirname } from "node:path";
import { fileURLToPath } from "node:url";
import { brotliCompressSync, constants, gzipSync } from "node:zlib";

import { build } from "esbuild";

/** @param {string} path */
const here = (path) => fileURLToPath(new URL(path, import.meta.url));
/** Not a valid bucket name, so it cannot collide with S3's paths. */
const ASSETS = "_console";
/** Higher qualities take over ten times as long, for files that are a few percent smaller. */
const BROTLI = { params: { [constants.BROTLI_PARAM_QUALITY]: 9 } };
/** Smaller files fit one packet as they are. */
const COMPRESSED_BYTES_MIN = 1_024;
/** Files that pdf.js fetches when a document needs them, and their licenses. Other standard fonts are the browser's own. */
const PDF_ASSETS = ["wasm/jbig2.wasm", "wasm/openjpeg.wasm", "standard_fonts/FoxitDingbats.pfb", "standard_fonts/FoxitSymbol.pfb"];
const PDF_ASSET_LICENSES = [
  "wasm/LICENSE_JBIG2",
  "wasm/LICENSE_PDFJS_JBIG2",
  "wasm/LICENSE_OPENJPEG",
  "wasm/LICENSE_PDFJS_OPENJPEG",
  "wasm/LICENSE_PDFJS_QCMS",
  "standard_fonts/LICENSE_FOXIT",
];
/** The PDF preview is large and seldom loaded, so its files get only the coding that every browser accepts. */
const GZIP_ONLY = new Set(["pdf.js", "pdf-worker.js", ...PDF_ASSETS.map((path) => basename(path))]);

// Without splitting: a tab that stays open through an upgrade could no longer load the old version's chunks.
// The entries `oidc` and `pdf` are the exceptions, which src/shell/on-demand.ts loads.
const { metafile, outputFiles } = await build({
  absWorkingDir: here("."),
  entryPoints: [
    { in: "src/main.tsx", out: "console" },
    { in: "src/console.css", out: "console" },
    { in: "src/session/oidc.ts", out: "oidc" },
    { in: "src/pdf/renderer.ts", out: "pdf" },
    { in: "pdfjs-dist/legacy/build/pdf.worker.mjs", out: "pdf-worker" },
    { in: "../js/dist/hash-worker.js", out: "hash-worker" },
  ],
  outdir: "dist",
  write: false,
  bundle: true,
  minify: true,
  metafile: true,
  format: "esm",
  target: ["es2022", "safari16"],
  alias: { holdfast: here("../js/dist/index.js"), "holdfast/admin": here("../js/dist/admin.js"), "holdfast/folders": here("../js/dist/folders.js") },
  legalComments: "none",
  banner: { js: "/*! Third-party licenses: ../licenses.txt */" },
  logLevel: "warning",
});

// The package looks for its worker and its wasm beside the script.
const versioned = new Map(outputFiles.map(({ path, contents }) => [basename(path), contents]));
for (const name of readdirSync(here("../js/dist")).filter((each) => each.endsWith(".wasm")).sort()) {
  versioned.set(name, readFileSync(here(`../js/dist/${name}`)));
}
for (const path of PDF_ASSETS) versioned.set(basename(path), readFileSync(here(`node_modules/pdfjs-dist/${path}`)));
const folder = `${ASSETS}/v-${hashOf(versioned)}`;

rmSync(here("dist"), { recursive: true, force: true });
for (const [name, contents] of versioned) emit(`${folder}/${name}`, contents);
emit("index.html", readFileSync(here("index.html"), "utf8").replaceAll(`${ASSETS}/v-HASH`, folder));
emit(`${ASSETS}/icon.svg`, readFileSync(here("icon.svg")));
emit(`${ASSETS}/licenses.txt`, licenses(Object.keys(metafile.inputs)));

/** Names the folder that nodes serve as immutable. @param {Map<string, Uint8Array>} files */
function hashOf(files) {
  const hash = createHash("sha256");
  for (const [name, contents] of files) hash.update(`${name} ${contents.length}\n`).update(contents);
  return hash.digest("hex").slice(0, 16);
}

/** Writes a file, and the encodings that a node chooses from. @param {string} name @param {string | Uint8Array} contents */
function emit(name, contents) {
  const path = here(`dist/${name}`);
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, contents);
  if (contents.length < COMPRESSED_BYTES_MIN) return;
  if (!GZIP_ONLY.has(basename(name))) writeFileSync(`${path}.br`, brotliCompressSync(contents, BROTLI));
  writeFileSync(`${path}.gz`, gzipSync(contents, { level: 9 }));
}

/** @param {string[]} inputs */
function licenses(inputs) {
  const bundled = inputs.flatMap((path) => /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? []);
  // pdf.js comes with polyfills from core-js, but without their license.
  const texts = [...new Set([...bundled, "core-js"])].sort().map((name) => {
    const file = readdirSync(here(`node_modules/${name}`)).find((each) => /^licen[cs]e/i.test(each));
    if (file === undefined) throw new Error(`${name} has no license file`);
    return `${name}\n\n${readFileSync(here(`node_modules/${name}/${file}`), "utf8")}`;
  });
  const ofAssets = PDF_ASSET_LICENSES.map((path) => `pdfjs-dist/${path}\n\n${readFileSync(here(`node_modules/pdfjs-dist/${path}`), "utf8")}`);
  return [readFileSync(here("../js/NOTICE"), "utf8"), ...texts, ...ofAssets].join("\n---\n\n");
}

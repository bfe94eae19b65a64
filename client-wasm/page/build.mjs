// Builds dist/, which a node embeds and serves at /. The package must have been built: `cargo xtask page` does both.
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { fileURLToPath } from "node:url";

import { build } from "esbuild";

/** @param {string} path */
const here = (path) => fileURLToPath(new URL(path, import.meta.url));
/** Not a valid bucket name, so it cannot collide with S3's paths. */
const ASSETS = "dist/_console";

rmSync(here("dist"), { recursive: true, force: true });
const { metafile } = await build({
  absWorkingDir: here("."),
  entryPoints: [
    { in: "src/main.tsx", out: "console" },
    { in: "src/console.css", out: "console" },
  ],
  outdir: ASSETS,
  bundle: true,
  minify: true,
  metafile: true,
  format: "esm",
  target: "es2022",
  alias: { holdfast: here("../js/dist/index.js"), "holdfast/admin": here("../js/dist/admin.js") },
  legalComments: "none",
  banner: { js: "/*! Third-party licenses: licenses.txt */" },
  logLevel: "warning",
});
cpSync(here("index.html"), here("dist/index.html"));
cpSync(here("icon.svg"), here(`${ASSETS}/icon.svg`));
// Beside the script, where the package looks for them.
for (const name of ["hash-worker.js", "core_bg.wasm"]) cpSync(here(`../js/dist/${name}`), here(`${ASSETS}/${name}`));

const bundled = Object.keys(metafile.inputs).flatMap(
  (path) => /^node_modules\/((?:@[^/]+\/)?[^/]+)/.exec(path)?.[1] ?? [],
);
const licenses = [...new Set(bundled)]
  .sort()
  .map((name) => `${name}\n\n${readFileSync(here(`node_modules/${name}/LICENSE`), "utf8")}`);
writeFileSync(
  here(`${ASSETS}/licenses.txt`),
  [readFileSync(here("../js/NOTICE"), "utf8"), ...licenses].join("\n---\n\n"),
);

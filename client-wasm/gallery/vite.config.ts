/** An app outside this repository needs only `pdfData` of this: it installs the package, and Vite's defaults work. */

import { readdirSync, readFileSync } from "node:fs";
import { join, resolve } from "node:path";

import { defineConfig, type Plugin } from "vite";

const ROOT = import.meta.dirname;
const PACKAGE = resolve(ROOT, "../js/dist");

/** Copies the files that PDF.js fetches by name into the build's folder `pdfjs`. */
const pdfData: Plugin = {
  name: "pdf-data",
  generateBundle() {
    const library = join(ROOT, "node_modules/pdfjs-dist");
    for (const folder of ["cmaps", "iccs", "standard_fonts", "wasm"]) {
      for (const name of readdirSync(join(library, folder))) {
        this.emitFile({ type: "asset", fileName: `pdfjs/${folder}/${name}`, source: readFileSync(join(library, folder, name)) });
      }
    }
  },
};

export default defineConfig({
  root: ROOT,
  plugins: [pdfData],
  logLevel: "warn",
  resolve: {
    alias: [
      { find: /^holdfast$/, replacement: join(PACKAGE, "browser.js") },
      { find: /^holdfast\/(\w+)$/, replacement: join(PACKAGE, "$1.js") },
    ],
    // The package's folder has copies of its own.
    dedupe: ["react", "@uppy/core"],
  },
  // A dependency that is discovered late reloads the page.
  optimizeDeps: {
    noDiscovery: true,
    include: ["react", "react/jsx-dev-runtime", "react-dom/client", "lucide-react", "@uppy/core", "@uppy/dashboard"],
  },
  // "use client" matters only to frameworks with server components.
  build: { rolldownOptions: { onLog: (level, log, report) => log.code === "MODULE_LEVEL_DIRECTIVE" || report(level, log) } },
  server: {
    watch: { ignored: ["**/.state/**", `${PACKAGE}/**`] },
    // The state folder holds the admin key, so the root as a whole is not served.
    fs: { allow: [PACKAGE, ...["index.html", "src", "test", "node_modules"].map((name) => join(ROOT, name))] },
  },
});

/** An app outside this repository needs none of this: it installs the package, and Vite's defaults work. */

import { join, resolve } from "node:path";

import { defineConfig } from "vite";

const ROOT = import.meta.dirname;
const PACKAGE = resolve(ROOT, "../js/dist");

export default defineConfig({
  root: ROOT,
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

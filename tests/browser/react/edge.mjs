// The package as Next.js's edge runtime loads it: in a sandbox, with wasm that was compiled outside it.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { runInNewContext } from "node:vm";

import { PACKAGE, require } from "./bundle.mjs";

export const scenarios = {
  async "edge-runtime"() {
    const { outputFiles: [{ text }] } = await require("esbuild").build({
      stdin: { contents: 'export * from "holdfast";', resolveDir: PACKAGE },
      conditions: ["edge-light", "worker"], external: ["*.wasm?module"], bundle: true, write: false, globalName: "holdfast",
    });
    assert(!text.includes("WebAssembly.compile"));
    const core = await WebAssembly.compile(readFileSync(require.resolve("holdfast/core.wasm")));
    const globals = { require: () => core, TextDecoder, TextEncoder, Response };
    await runInNewContext(`${text}; holdfast.preload()`, globals, { contextCodeGeneration: { strings: false } });
  },
};

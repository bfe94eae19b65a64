/** The gallery runs on this repository's builds of the node and the npm package. */

import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { resolve } from "node:path";

export const ROOT = resolve(import.meta.dirname, "..");
/** Within a state folder, because servers that share a cache replace each other's files. */
export const VITE_CACHE = "node_modules/.vite";
const REPOSITORY = resolve(ROOT, "../..");

/** Builds both unless `$HOLDFAST_NODE_BIN` is set, and returns the binary's path. */
export function buildHoldfast(): string {
  if (!process.env.HOLDFAST_NODE_BIN) {
    execFileSync("cargo", ["xtask", "build"], { cwd: REPOSITORY, stdio: "inherit" });
    return resolve(REPOSITORY, process.env.CARGO_TARGET_DIR ?? "target", "release/node");
  }
  if (!existsSync(resolve(ROOT, "../js/dist"))) {
    throw new Error("the holdfast package is not built: run `cargo xtask wasm` at the repository's root");
  }
  return resolve(process.env.HOLDFAST_NODE_BIN);
}

// Writes the npm tarballs for this machine: the client (built before), the launcher, and the package with the binary.
//
// usage: node client-wasm/server/pack.mjs --binary FILE --out DIR

import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

import { stageBinary, stageLauncher } from "./stage.mjs";

const LAUNCHER = fileURLToPath(new URL(".", import.meta.url));
const CLIENT = join(LAUNCHER, "../js");

const { version } = JSON.parse(readFileSync(join(LAUNCHER, "package.json"), "utf8"));

const staging = mkdtempSync(join(tmpdir(), "holdfast-pack-"));
try {
  const { binary, out } = parseArgs({ options: { binary: { type: "string" }, out: { type: "string" } } }).values;
  if (!binary || !out) throw new Error("usage: node client-wasm/server/pack.mjs --binary FILE --out DIR");
  checkInputs(resolve(binary));
  mkdirSync(out, { recursive: true });
  const folders = [CLIENT, stageLauncher(join(staging, "launcher")), stageBinaryWithNotices(binary)];
  const args = ["pack", "--loglevel=warn", "--cache", join(staging, "cache"), "--no-update-notifier"];
  execFileSync("npm", [...args, "--pack-destination", resolve(out), ...folders], { cwd: staging, stdio: "inherit" });
} catch (error) {
  console.error(`error: ${error instanceof Error ? error.message : error}`);
  process.exitCode = 1;
} finally {
  rmSync(staging, { recursive: true });
}

/** @param {string} binary */
function checkInputs(binary) {
  if (!existsSync(join(CLIENT, "dist/index.d.ts"))) throw new Error("the client is not built; run `cargo xtask wasm`");
  const reported = execFileSync(binary, ["--version"], { encoding: "utf8" }).trim();
  if (!reported.split(/\s/).includes(version)) throw new Error(`${binary} is "${reported}", not version ${version}`);
}

/** @param {string} binary */
function stageBinaryWithNotices(binary) {
  const folder = stageBinary(join(staging, "binary"), binary);
  execFileSync(process.execPath, [join(LAUNCHER, "notices.mjs"), join(folder, "THIRD-PARTY-NOTICES")]);
  return folder;
}

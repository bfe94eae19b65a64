// Writes the npm tarballs for this machine: the client (built before), the launcher, and the package with the binary.
//
// usage: node client-wasm/server/pack.mjs --binary FILE --out DIR

import { execFileSync } from "node:child_process";
import { chmodSync, cpSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";

import { platformPackage } from "./src/binary.mjs";
import { stageLauncher } from "./stage.mjs";

const LAUNCHER = fileURLToPath(new URL(".", import.meta.url));
const CLIENT = join(LAUNCHER, "../js");
const LICENSE = join(LAUNCHER, "../../LICENSE");

const { version, license } = JSON.parse(readFileSync(join(LAUNCHER, "package.json"), "utf8"));

const staging = mkdtempSync(join(tmpdir(), "holdfast-pack-"));
try {
  const { binary, out } = parseArgs({ options: { binary: { type: "string" }, out: { type: "string" } } }).values;
  if (!binary || !out) throw new Error("usage: node client-wasm/server/pack.mjs --binary FILE --out DIR");
  checkInputs(resolve(binary));
  mkdirSync(out, { recursive: true });
  const folders = [CLIENT, stageLauncher(join(staging, "launcher")), stageBinary(binary)];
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
function stageBinary(binary) {
  const folder = join(staging, "binary");
  const manifest = {
    name: platformPackage(),
    version,
    description: `The ${process.platform}-${process.arch} binary of holdfast-server`,
    license,
    os: [process.platform],
    cpu: [process.arch],
    ...(process.platform === "linux" && { libc: ["glibc"] }),
    // Yarn cannot run a binary from inside a zip file.
    preferUnplugged: true,
  };
  cpSync(binary, join(folder, "bin/holdfast"), { dereference: true });
  chmodSync(join(folder, "bin/holdfast"), 0o755);
  cpSync(LICENSE, join(folder, "LICENSE"));
  execFileSync(process.execPath, [join(LAUNCHER, "notices.mjs"), join(folder, "THIRD-PARTY-NOTICES")]);
  writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  return folder;
}

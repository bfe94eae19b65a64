// Lays out the launcher's package from this repository: for packing, and for examples and tests that run it unpacked.

import assert from "node:assert/strict";
import { cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";

import { platformPackage } from "./src/binary.mjs";

const LAUNCHER = fileURLToPath(new URL(".", import.meta.url));

/** @param {string} folder */
const manifestOf = (folder) => JSON.parse(readFileSync(join(folder, "package.json"), "utf8"));

/**
 * Dependencies are bundled, so that the tarballs install offline. The client's lock file pins them.
 * @param {string} folder
 */
export function stageLauncher(folder) {
  for (const name of ["package.json", "README.md", "src"]) {
    cpSync(join(LAUNCHER, name), join(folder, name), { recursive: true });
  }
  cpSync(join(LAUNCHER, "../../LICENSE"), join(folder, "LICENSE"));
  for (const [name, version] of Object.entries(manifestOf(LAUNCHER).dependencies)) {
    const source = join(LAUNCHER, "../js/node_modules", name);
    assert.equal(manifestOf(source).version, version, `client-wasm/js must have version ${version} of ${name}`);
    cpSync(source, join(folder, "node_modules", name), { recursive: true });
  }
  return folder;
}

/**
 * Installs the launcher in a project, with a link to `binary`. Returns the program that `npx holdfast-server` runs.
 * @param {string} project
 * @param {string} binary
 */
export function installLauncher(project, binary) {
  const launcher = join(project, "node_modules/holdfast-server");
  const platform = join(project, "node_modules", platformPackage());
  for (const folder of [launcher, platform]) rmSync(folder, { recursive: true, force: true });
  mkdirSync(join(platform, "bin"), { recursive: true });
  writeFileSync(join(platform, "package.json"), JSON.stringify({ version: manifestOf(LAUNCHER).version }));
  symlinkSync(resolve(binary), join(platform, "bin/holdfast"));
  return join(stageLauncher(launcher), "src/main.mjs");
}

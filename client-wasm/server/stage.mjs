// Lays out the launcher's and the binary's packages from this repository: for packing, and for examples and tests that run them unpacked.

import assert from "node:assert/strict";
import { chmodSync, cpSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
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
  for (const name of ["package.json", "README.md", "src", "template"]) {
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
 * Lays out the package with this platform's binary, without the third-party notices.
 * @param {string} folder
 * @param {string} binary
 */
export function stageBinary(folder, binary) {
  const { version, license, repository } = manifestOf(LAUNCHER);
  const manifest = {
    name: platformPackage(),
    version,
    description: `The ${process.platform}-${process.arch} binary of holdfast-server`,
    license,
    repository,
    os: [process.platform],
    cpu: [process.arch],
    ...(process.platform === "linux" && { libc: ["glibc"] }),
    // Yarn cannot run a binary from inside a zip file.
    preferUnplugged: true,
  };
  cpSync(binary, join(folder, "bin/holdfast"), { dereference: true });
  chmodSync(join(folder, "bin/holdfast"), 0o755);
  cpSync(join(LAUNCHER, "../../LICENSE"), join(folder, "LICENSE"));
  writeFileSync(join(folder, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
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

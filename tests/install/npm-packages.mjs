// The npm tarballs, and the local store that they start.

import assert from "node:assert/strict";
import { join } from "node:path";

import { platformPackage } from "../../client-wasm/server/src/binary.mjs";
import { VERSION } from "./project.mjs";

/** @import { Job, Project } from "./project.mjs" */

/** Arguments of npx that never fall back to a registry. */
export const NPX_SERVER = ["--offline", "--no", "--", "holdfast-server"];

/** @param {string} packages @param {string} name */
export function tarball(packages, name) {
  return join(packages, `${name}-${VERSION}.tgz`);
}

/**
 * Installs all three tarballs offline, with an empty cache.
 * @param {Project} project @param {string} packages
 */
export function installTarballs(project, packages) {
  const files = ["holdfast", "holdfast-server", platformPackage()].map((name) => tarball(packages, name));
  return project.npmInstall(["--offline", "--cache", project.path(".npm"), ...files]);
}

/**
 * Waits for a local store's banner.
 * @param {Job} server
 */
export async function readBanner(server) {
  await server.waitUntil(() => server.stdout.includes("Ctrl-C"));
  const endpoint = /Console +(\S+)\//.exec(server.stdout)?.[1];
  const snippet = server.stdout.match(/^ {4}.*/gm)?.join("\n");
  assert(endpoint && snippet, server.stdout);
  return { endpoint, snippet };
}

/** @param {Project} project @param {string} packages */
export async function installLocalStore(project, packages) {
  await installTarballs(project, packages);
  return readBanner(project.start("npx", [...NPX_SERVER, "--port", "0"]));
}

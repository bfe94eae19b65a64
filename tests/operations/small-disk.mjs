// File systems that really fill up: a tmpfs in a private mount namespace, which needs no privileges.

import { execFileSync, spawnSync } from "node:child_process";
import { closeSync, mkdirSync, openSync, writeSync } from "node:fs";

const INSIDE = "IN_MOUNT_NAMESPACE";
const UNSHARE = ["--map-root-user", "--mount"];

/** Runs this script again in its own namespace. Returns the options of a test that needs one. */
export function enterMountNamespace() {
  if (process.env[INSIDE]) return {};
  if (spawnSync("unshare", [...UNSHARE, "mount", "-t", "tmpfs", "none", "/tmp"]).status !== 0) {
    return { skip: "this system allows no mount namespaces" };
  }
  const options = { stdio: "inherit", env: { ...process.env, [INSIDE]: "1" } };
  process.exit(spawnSync("unshare", [...UNSHARE, ...process.argv], options).status ?? 1);
}

/** `limits` are tmpfs's, such as `size=64m`. */
export function mountDisk(scope, folder, limits) {
  mkdirSync(folder);
  execFileSync("mount", ["-t", "tmpfs", "-o", limits, "none", folder]);
  scope.defer(() => execFileSync("umount", ["--lazy", folder]));
}

/** Appends to `file` until no byte is left. */
export function takeLastByte(file) {
  const descriptor = openSync(file, "a");
  untilFull(() => writeSync(descriptor, Buffer.alloc(1 << 20)));
  closeSync(descriptor);
}

/** Creates files whose paths begin with `prefix` until no inode is left. */
export function takeLastInode(prefix) {
  untilFull(() => closeSync(openSync(`${prefix}-${crypto.randomUUID()}`, "w")));
}

function untilFull(write) {
  try {
    for (let writes = 0; writes < 10_000; writes++) write();
  } catch (error) {
    if (error.code === "ENOSPC") return;
    throw error;
  }
  throw new Error("the disk does not fill up");
}

// File systems that really fill up: a tmpfs in a private mount namespace, which needs no privileges.

import { execFileSync, spawnSync } from "node:child_process";
import { closeSync, mkdirSync, openSync, writeSync } from "node:fs";

const INSIDE = "IN_MOUNT_NAMESPACE";
const UNSHARE = ["--map-root-user", "--mount"];

/** Runs this script again in its own namespace, and returns only there. */
export function enterMountNamespace() {
  if (process.env[INSIDE]) return;
  const { status, error, stderr } = spawnSync("unshare", [...UNSHARE, "mount", "-t", "tmpfs", "none", "/tmp"]);
  if (status !== 0) {
    throw new Error(`The full-disk tests need user and mount namespaces, but \`unshare ${UNSHARE.join(" ")}\` cannot mount a tmpfs: ${error ?? stderr}`);
  }
  const options = { stdio: "inherit", env: { ...process.env, [INSIDE]: "1" } };
  process.exit(spawnSync("unshare", [...UNSHARE, process.execPath, ...process.execArgv, ...process.argv.slice(1)], options).status ?? 1);
}

/** `limits` are tmpfs's, such as `size=64m`. */
export function mountDisk(scope, folder, limits) {
  mkdirSync(folder);
  execFileSync("mount", ["-t", "tmpfs", "-o", limits, "none", folder]);
  scope.defer(() => execFileSync("umount", ["--lazy", folder]));
}

/** Makes `folder` a mount of its own. It still shares its disk's space, but no hard link crosses a mount. */
export function mountOnItself(scope, folder) {
  execFileSync("mount", ["--bind", folder, folder]);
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

// The builds of etcd under test: the system's, and those that `xtask/prerequisites` puts into target/etcd.

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync } from "node:fs";
import { fileURLToPath } from "node:url";

/** One `{ path, version, minor }` for each version, oldest first. */
export function etcdBuilds() {
  const system = execFileSync("sh", ["-c", "command -v etcd"], { encoding: "utf8" }).trim();
  const further = ["conda-forge", "trixie"].map((source) => fileURLToPath(new URL(`../../../target/etcd/${source}/etcd`, import.meta.url)));
  const byVersion = new Map([system, ...further].map(describe).map((build) => [build.version, build]));
  return [...byVersion.values()].sort((one, other) => one.version.localeCompare(other.version, "en", { numeric: true }));
}

function describe(path) {
  assert.ok(existsSync(path), `${path} is missing: run xtask/prerequisites soak --install`);
  const printed = execFileSync(path, ["--version"], { encoding: "utf8", env: { ETCD_UNSUPPORTED_ARCH: "arm64" } });
  const [, version, minor] = printed.match(/^etcd Version: ((\d+\.\d+)\S+)/m);
  return { path, version, minor };
}

// A private network for one script. Needs Linux, unshare and ip.

import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";

const INSIDE = "IN_NETWORK_NAMESPACE";

/** Runs this script again in its own network, and returns only there. All ports are free there, and all sockets are the script's. */
export function enterNetworkNamespace() {
  if (process.env[INSIDE]) return execFileSync("ip", ["link", "set", "lo", "up"]);
  const options = { stdio: "inherit", env: { ...process.env, [INSIDE]: "1", PATH: `${process.env.PATH}:/usr/sbin` } };
  const script = [process.execPath, ...process.execArgv, ...process.argv.slice(1)];
  const { status, error } = spawnSync("unshare", ["--map-root-user", "--net", ...script], options);
  assert.ifError(error);
  process.exit(status ?? 1);
}

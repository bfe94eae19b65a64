// Coded clusters of real nodes, the objects written to them, and the files that those leave on each disk.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { rmSync, statSync } from "node:fs";

import { forEachNumber, MIB, startServers } from "../harness/server.mjs";
import { uploadFiles } from "../harness/upload-files.mjs";
import { until } from "../harness/wait.mjs";

/** Sizes around the edges of chunks and pieces. */
const SIZES = [MIB + 1, 2 * MIB, 2 * MIB + 63, 3 * MIB - 1, 4 * MIB];

export const shardsOf = (code) => code.split("+").map(Number).reduce((data, parity) => data + parity);
export const codingFlags = (code) => [`--coding=${code}`, ...(code === "2+1" ? ["--accept-one-disk"] : [])];

/** Starts one node for each shard. */
export function startCoded(scope, code, ...flags) {
  return startServers(scope, shardsOf(code), { flags: ["--registry-dir=registry", ...codingFlags(code), ...flags] });
}

/** Large objects that were acknowledged. */
export class Written {
  bodies = new Map();

  get bytes() {
    return [...this.bodies.values()].reduce((sum, body) => sum + body.length, 0);
  }

  async add(server, prefix, count = SIZES.length) {
    await forEachNumber(count, (number) => this.put(server, `b/${prefix}-${number}`, SIZES[number % SIZES.length]), 4);
  }

  async put(server, name, size) {
    const body = randomBytes(size);
    await server.put(name, body);
    this.bodies.set(name, body);
  }

  async assertReadable(server, when) {
    for (const [name, body] of this.bodies) {
      const { status, bytes, text } = await server.object("GET", name);
      assert.equal(status, 200, `${name} ${when}: ${text.slice(0, 300)}`);
      assert(bytes.equals(body), `${name} ${when}`);
    }
  }
}

export function filesOf(servers) {
  const paths = servers.flatMap(({ folder }) => uploadFiles(folder));
  const shards = paths.filter((path) => /-shard(\.joined)?$/.test(path));
  return { shards: shards.length, copies: paths.length - shards.length };
}

/** A file that moves into its bin meanwhile is counted in the next round. */
export function storedBytes(servers) {
  const sizes = servers.flatMap(({ folder }) => uploadFiles(folder)).map((path) => statSync(path, { throwIfNoEntry: false })?.size);
  return sizes.includes(undefined) ? storedBytes(servers) : sizes.reduce((sum, size) => sum + size, 0);
}

export async function untilFiles(servers, { shards = 0, copies = 0 }) {
  const isReached = () => filesOf(servers).shards === shards && filesOf(servers).copies === copies;
  await until(`the disks have ${shards} shards and ${copies} full copies`, isReached, 180_000).catch((error) => {
    throw new Error(`${error.message}, but have ${JSON.stringify(filesOf(servers))}`);
  });
}

export async function destroy(server) {
  await server.stop("SIGKILL");
  rmSync(server.folder, { recursive: true });
}

export function untilHealthy(servers, ...flags) {
  return servers[0].cli.run("cluster", "wait", `--nodes=${servers.length}`, "--timeout=4m", ...flags);
}

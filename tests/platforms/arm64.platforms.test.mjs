// An arm64 build under qemu-user: a put and a get through its server and its CLI, and its data folder on this machine.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

import { Cli } from "../harness/cli.mjs";
import { Scope } from "../harness/scope.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";

const ELF_MACHINE_OFFSET = 18;
const ELF_AARCH64 = 183;

/** Writes a program that runs the arm64 binary under the emulator, and returns its path. */
function emulated(scope) {
  const arm64 = process.env.HOLDFAST_ARM64_BIN;
  assert(arm64, "run this with `cargo xtask soak platforms`, which builds the binary");
  assert.equal(readFileSync(arm64).readUInt16LE(ELF_MACHINE_OFFSET), ELF_AARCH64);
  const path = join(scope.folder, "holdfast-arm64");
  writeFileSync(path, `#!/bin/sh\nexec qemu-aarch64 -L /usr/aarch64-linux-gnu '${arm64}' "$@"\n`, { mode: 0o755 });
  return path;
}

/** Starts a node on the scope's one data folder. */
async function serve(scope, name, path) {
  const flags = [`--data-dir=${join(scope.folder, "data")}`, "--client-listen=127.0.0.1:0", "--peer-listen=127.0.0.1:0"];
  const program = scope.spawn(name, path, ["serve", ...flags]);
  const findUrl = () => `${program.stdout}${program.stderr}`.match(/http:\/\/127\.0\.0\.1:\d+/)?.[0];
  await until(`${name} is ready`, async () => findUrl() !== undefined && (await fetch(`${findUrl()}/readyz`)).ok);
  return { program, url: findUrl() };
}

test("objects pass between arm64 and this machine", async (t) => {
  const scope = Scope.of(t);
  const arm64 = emulated(scope);
  const bodies = { small: randomBytes(1000), large: randomBytes(2_500_000) };
  const first = await serve(scope, "arm64", arm64);
  const cli = new Cli(scope, arm64, first.url, []);
  for (const [name, body] of Object.entries(bodies)) {
    const source = join(scope.folder, name);
    writeFileSync(source, body);
    await cli.run("put", `b/${name}`, source);
    await cli.run("get", `b/${name}`, `${source}.arm64`);
    assert(readFileSync(`${source}.arm64`).equals(body), name);
    // The native client verifies the hashes that the arm64 node has computed.
    await new Cli(scope, binary, first.url, []).run("get", `b/${name}`, `${source}.native`);
    assert(readFileSync(`${source}.native`).equals(body), name);
  }
  first.program.kill("SIGTERM");
  assert.equal(await first.program.exited, 0);

  const second = await serve(scope, "native", binary);
  for (const [name, body] of Object.entries(bodies)) {
    const response = await fetch(`${second.url}/o/b/${name}`);
    assert(body.equals(Buffer.from(await response.arrayBuffer())), name);
  }
});

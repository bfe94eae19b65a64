// Measures a backup against a listing and `rclone copy`. With the variable BASELINE, the path of another binary, it also
// compares the two binaries' CPU for small objects. Run it by hand: docs/performance.md has the results.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { Agent, request } from "node:http";
import { text } from "node:stream/consumers";

import { createSecrets, StorageNode } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB, Server } from "../harness/server.mjs";
import { binary } from "../harness/settings.mjs";
import { untilServing } from "../harness/wait.mjs";

const SETS = { small: [20_000, 1024], large: [100, 4 * MIB] };
const PAIRS = 15;
const OPERATIONS = 10_000;

const scope = new Scope();
const agent = new Agent({ keepAlive: true });
const median = (values) => values.toSorted((a, b) => a - b)[values.length >> 1];

async function send(method, url, body, headers) {
  const response = await new Promise((resolve, reject) => request(url, { method, agent, headers }, resolve).on("error", reject).end(body));
  assert.equal(response.statusCode, 200, await text(response));
}

/** The median of three runs, in seconds. */
async function time(action) {
  const seconds = [];
  for (const run of [1, 2, 3]) {
    const began = performance.now();
    await action(run);
    seconds.push((performance.now() - began) / 1000);
  }
  return median(seconds).toFixed(2);
}

async function measureBackups() {
  const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const { id, token } = await server.json("key", "create", "rclone");
  const s3 = ["--s3-provider=Other", `--s3-endpoint=${server.url}`, `--s3-access-key-id=${id}`, `--s3-secret-access-key=${token}`];
  for (const [bucket, [count, bytes]] of Object.entries(SETS)) {
    const headers = { authorization: `Bearer ${token}` };
    await forEachNumber(count, (number) => send("PUT", `${server.url}/o/${bucket}/${number}`, randomBytes(bytes), headers));
    // A backup ends with a sync, so rclone gets one too.
    const rclone = await time(async (run) => {
      const copy = ["rclone", "copy", ...s3, "--transfers=16", `:s3:${bucket}`, `copy-${bucket}-${run}`];
      const program = scope.spawn("rclone", "env", ["-u", "AWS_CA_BUNDLE", "AWS_EC2_METADATA_DISABLED=true", ...copy]);
      assert.equal(await program.exited, 0, program.stderr);
      await scope.spawn("sync", "sync", ["-f", "."]).exited;
    });
    const first = await time((run) => server.cli.run("backup", `backup-${bucket}-${run}`, bucket));
    const unchanged = await time(() => server.cli.run("backup", `backup-${bucket}-1`, bucket));
    const listing = await time(() => server.cli.run("ls", "--recursive", bucket));
    console.log(`${count} × ${bytes} bytes, in seconds:`, { rclone, first, listing, unchanged });
  }
  await server.stop();
}

async function compareCpu(binaries) {
  const nodes = [];
  for (const [number, binary] of binaries.entries()) {
    const node = await StorageNode.create(scope, `node-${number}`, []);
    nodes.push({ url: node.url, program: node.spawn(binary) });
    await untilServing(nodes.at(-1).program, `${node.url}/readyz`);
  }
  const body = randomBytes(1024);
  async function ticksOfRound({ url, program }) {
    const ticks = () => readFileSync(`/proc/${program.pid}/stat`, "utf8").split(" ").slice(13, 15).reduce((sum, field) => sum + Number(field), 0);
    const before = ticks();
    await forEachNumber(OPERATIONS / 2, async (number) => {
      await send("PUT", `${url}/o/b/${number % 1000}`, body);
      await send("GET", `${url}/o/b/${number % 1000}`);
    });
    return ticks() - before;
  }
  const ratios = [];
  for (let pair = 0; pair < PAIRS; pair++) ratios.push((await ticksOfRound(nodes[0])) / (await ticksOfRound(nodes[1])));
  console.log("CPU ÷ baseline:", { median: median(ratios), least: Math.min(...ratios), most: Math.max(...ratios) });
}

await measureBackups();
if (process.env.BASELINE) await compareCpu([binary, process.env.BASELINE]);
agent.destroy();
await scope.close();

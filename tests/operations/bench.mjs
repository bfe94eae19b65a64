// Measures a backup against a listing and `rclone copy`. Run it by hand: docs/performance.md has the results.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

import { Benchmark, secondsOf } from "../bench/driver.mjs";
import { longCpuCounter } from "../bench/processes.mjs";
import { objectSender, startOpenNode } from "../bench/requests.mjs";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB, Server } from "../harness/server.mjs";

const bench = Benchmark.fromCommandLine({
  summary: "Compares a backup with a listing and with `rclone copy`.",
  options: { baseline: { type: "file", variable: "BASELINE", help: "Also compare the CPU time for small objects with this binary's" } },
});
const SETS = {
  small: { count: bench.size({ full: 20_000, smoke: 50 }), bytes: 1024 },
  large: { count: bench.size({ full: 100, smoke: 2 }), bytes: 4 * MIB },
};
const CPU_ROUNDS = 15;
const PUTS_AND_GETS = bench.size({ full: 5_000, smoke: 100 });

const scope = new Scope();
await measureBackups();
if (bench.options.baseline) await compareCpu();
await scope.close();

async function measureBackups() {
  const server = await Server.start(scope, "node", { secrets: await createSecrets(scope) });
  const { id, token } = await server.json("key", "create", "rclone");
  const s3 = ["--s3-provider=Other", `--s3-endpoint=${server.url}`, `--s3-access-key-id=${id}`, `--s3-secret-access-key=${token}`];
  const send = objectSender(scope, server.url, { authorization: `Bearer ${token}` });
  const copyWithRclone = async (bucket, folder) => {
    const copy = ["rclone", "copy", ...s3, "--transfers=16", `:s3:${bucket}`, folder];
    const program = scope.spawn("rclone", "env", ["-u", "AWS_CA_BUNDLE", "AWS_EC2_METADATA_DISABLED=true", ...copy]);
    assert.equal(await program.exited, 0, program.stderr);
    // A backup ends with a sync, so rclone gets one too.
    await scope.spawn("sync", "sync", ["-f", "."]).exited;
  };
  for (const [bucket, { count, bytes }] of Object.entries(SETS)) {
    await forEachNumber(count, (number) => send("PUT", `${bucket}/${number}`, randomBytes(bytes)));
    const seconds = await bench.alternate({
      "rclone copy": (round) => secondsOf(() => copyWithRclone(bucket, `copy-${bucket}-${round}`)),
      "First backup": (round) => secondsOf(() => server.cli.run("backup", `backup-${bucket}-${round}`, bucket)),
      // Round 1 runs the sides in this order, so its backup exists by now.
      "Without changes": () => secondsOf(() => server.cli.run("backup", `backup-${bucket}-1`, bucket)),
      Listing: () => secondsOf(() => server.cli.run("ls", "--recursive", bucket)),
    });
    bench.printSamples(`${count} × ${bytes / 1024} KiB, seconds`, seconds);
  }
  await server.stop();
}

async function compareCpu() {
  const putAndGet = (node) => async () => {
    const cpuSeconds = longCpuCounter([node]);
    await forEachNumber(PUTS_AND_GETS, async (number) => {
      await node.send("PUT", `b/${number % 1000}`);
      await node.send("GET", `b/${number % 1000}`);
    });
    return (cpuSeconds() * 1e6) / PUTS_AND_GETS;
  };
  const current = await startOpenNode(scope, "current");
  const baseline = await startOpenNode(scope, "baseline", { binary: bench.options.baseline });
  await bench.compare("CPU per put and get of 1 KiB, µs", { current: putAndGet(current), baseline: putAndGet(baseline) }, { rounds: CPU_ROUNDS });
}

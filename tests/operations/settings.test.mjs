// Changes of the settings while nodes are paused or stopped, and many at once.

import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Admin } from "../../client-wasm/js/dist/admin.js";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { assertFails, forEachNumber, MIB, Server, startServers } from "../harness/server.mjs";
import { until } from "../harness/wait.mjs";
import { Receiver } from "../hooks/harness/receiver.mjs";

describe("settings", { concurrency: true }, () => {
  for (const kind of ["open", "secured"]) {
    test(`a paused node obeys the change that it missed: ${kind}`, async (t) => {
      const scope = Scope.of(t);
      const [paused, ...others] = await startServers(scope, 3, { secrets: kind === "secured" ? await createSecrets(scope) : undefined });
      const { cli } = others[0];
      await cli.run("bucket", "create", "b");
      await paused.put("b/k", "old");
      paused.signal("SIGSTOP");
      await cli.run("bucket", "set", "b", await cli.file("versioning = true"), "--endpoints-only", "--timeout=1min");
      for (const other of others) other.signal("SIGSTOP");
      paused.signal("SIGCONT");
      const writing = paused.object("PUT", "b/k", { body: "newer" });
      await sleep(3000);
      for (const other of others) other.signal("SIGCONT");

      const { status, text } = await writing;
      if (status !== 200) assert.equal(JSON.parse(text).code, "unavailable", text);
      const sizes = (await others[0].json("versions", "list", "b/k")).map(({ size }) => size);
      assert.deepEqual(sizes, status === 200 ? [5, 3] : [3]);
    });
  }

  test("a change is unavailable at a stopped node, and in doubt once it was sent", async (t) => {
    const scope = Scope.of(t);
    const [stopped, mute] = [await Server.create(scope, "stopped"), await Receiver.start(scope)];
    mute.answer = (response) => response.destroy();
    const admin = (...more) => new Admin({ endpoints: [stopped.url, ...more] });
    await assert.rejects(admin().revokeKey("id"), { code: "unavailable" });
    await assert.rejects(admin().listKeys(), { code: "network" });
    await assert.rejects(admin(`http://${mute.address}`).revokeKey("id"), { code: "outcome-unknown" });
    for (const command of [["bucket", "create"], ["bucket", "delete"], ["key", "create"], ["issuer", "delete"], ["hook", "delete"]]) {
      assertFails(await stopped.cli.attempt(...command, "name", "--timeout=2s"), /unavailable/);
    }
  });

  test("24 changes at once beside 1,000 buckets each get their own result, and a metric has the size", async (t) => {
    const server = await Server.start(Scope.of(t), "node");
    await forEachNumber(1000, async (number) => assert.equal((await server.request("PUT", `/bucket-${number}`)).status, 200), 200);
    const before = await server.metric("settings_bytes");
    const config = await server.cli.file(`# ${"x".repeat(1000)}`);
    const creations = await Promise.all(Array.from({ length: 24 }, (_, at) => server.cli.attempt("bucket", "create", `new-${at % 20}`, config)));
    assert.deepEqual(creations.map(({ status }) => status).filter(Boolean), [4, 4, 4, 4]);
    assert.equal((await server.json("bucket", "list")).length, 1020);
    // The metric is of the node's cached settings, which follow a change within a second.
    await until("the metric counts the new settings", async () => (await server.metric("settings_bytes")) >= before + 20_000);
    assert((await server.metric("settings_bytes")) < MIB);
  });
});

// Many objects with odd names, backed up from three nodes under load and restored into one empty node.

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";

import { Store } from "../../client-wasm/js/dist/inline.js";
import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { forEachNumber, MIB, Server, startServers } from "../harness/server.mjs";
import { binary, full } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";

const OBJECTS = full ? 100_000 : 15_000;
const BATCH = 500;
const HOT_KEYS = 50;
/** A manifest of 100,000 objects, held in memory, would take about 100 MiB more. */
const MEMORY_BYTES_MAX = 100 * MIB;

const NAMES = [(n) => `${n}`, (n) => `${n - 1}/a`, (n) => `a//${n}`, (n) => `dir${n}/`, (n) => `${"é".repeat(150)}${n}`, (n) => `..${n} "\\%`, (n) => `/😀${n}`];
const keyOf = (number) => NAMES[number % NAMES.length](number);

/** Resolves to its JSON, and asserts that its memory stayed bounded. */
async function runMeasured(scope, server, ...args) {
  const program = scope.spawn(args[0], binary, [...args, "--json", `--endpoint=${server.url}`, server.secrets.cliFlag]);
  let peakBytes = 0;
  const hasEnded = () => {
    try {
      peakBytes = 1024 * Number(readFileSync(`/proc/${program.pid}/status`, "utf8").match(/RssAnon:\s*(\d+)/)[1]) || peakBytes;
      assert.ok(peakBytes < MEMORY_BYTES_MAX, `${args[0]} holds ${peakBytes} bytes`);
    } catch (error) {
      if (error instanceof assert.AssertionError) throw error;
    }
    return program.status !== undefined;
  };
  await until(`${args[0]} ends`, hasEnded, 900_000);
  assert.equal(program.status, 0, program.stderr);
  return JSON.parse(program.stdout);
}

test("three nodes under load become one", async (t) => {
  const scope = Scope.of(t);
  const secrets = await createSecrets(scope);
  const servers = await startServers(scope, 3, { secrets });
  const open = (bucket) => new Store({ bucket, endpoints: servers[0].url, token: secrets.adminKey });
  const store = open("b");
  const putBatch = async (batch) => {
    const numbers = Array.from({ length: BATCH }, (_, at) => batch * BATCH + at);
    for (const { ok, error } of await store.putMany(numbers.map((n) => ({ key: keyOf(n), body: `body ${n}` })))) assert.ok(ok, error);
  };
  await forEachNumber(OBJECTS / BATCH, putBatch, 4);

  const write = (key, round) => store.put(key, `${key} ${round}`, { metadata: { round: `${round}` } });
  await forEachNumber(HOT_KEYS, (number) => write(`hot/${number}`, 0));
  let [rounds, isLoaded] = [0, true];
  const load = (async () => {
    while (isLoaded && ++rounds < 100_000) {
      await Promise.all([write(`hot/${rounds % HOT_KEYS}`, rounds), write(`hot/brief/${rounds}`, rounds), store.delete(`hot/brief/${rounds - 5}`)]);
    }
  })();
  const first = await runMeasured(scope, servers[1], "backup", "backup").finally(() => {
    isLoaded = false;
  });
  await load;
  assert.ok(rounds > 1);
  const isHot = ({ key }) => key.startsWith("hot/");
  const cold = (await servers[0].list("b")).filter((object) => !isHot(object));
  assert.equal(cold.length, OBJECTS);

  const target = await Server.start(scope, "target", { secrets });
  assert.equal((await runMeasured(scope, target, "restore", "backup")).restored, first.objects);
  const restored = await target.list("b");
  assert.deepEqual(restored.filter((object) => !isHot(object)), cold);
  // Each key that existed throughout is there, in one version that it had.
  const hot = restored.filter(isHot);
  assert.equal(hot.filter(({ key }) => !key.includes("brief")).length, HOT_KEYS);
  for (const { key, metadata } of hot) assert.equal((await target.object("GET", `b/${key}`)).text, `${key} ${metadata.round}`);

  const second = await runMeasured(scope, servers[2], "backup", "backup", "--keep=1");
  assert.ok(second.transferred <= HOT_KEYS + 5, `${second.transferred} bodies`);
  assert.deepEqual((await target.json("backup", "backup", "--verify")).intact, [second.generation]);
  store.close();
});

// Events outlast SIGKILL, and agree with the store even where the writer never learned the outcome.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { Webhook } from "standardwebhooks";

import { Scope } from "../harness/scope.mjs";
import { forEachNumber, startAll, startServers } from "../harness/server.mjs";
import { full } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { ALLOW_LOOPBACK, Hook } from "./harness/hook.mjs";
import { hang } from "./harness/receiver.mjs";

const WRITES = full ? 1_000 : 400;
/** Further writes, which one node takes while the others are frozen. Their outcome is unknown however long that lasts. */
const STRANDED_WRITES = 30;
const FROZEN_MS = 300;

test("one node and then all are killed during writes", async (t) => {
  const scope = Scope.of(t);
  const servers = await startServers(scope, 3, { flags: ["--registry-dir=registry", ALLOW_LOOPBACK] });
  const hook = await Hook.create({ scope, cli: servers[0].cli }, "crashes");
  const { acknowledged, unknown } = await writeThroughCrashes(servers, hook.receiver);
  assert(unknown.length > 0 && acknowledged.length > WRITES / 2, `${acknowledged.length} acknowledged, ${unknown.length} unknown`);

  const received = () => new Set(hook.receiver.events.map(({ data }) => data.key));
  // Nothing has read these keys since the crashes, so the nodes must find their events by themselves.
  await until("every acknowledged write is delivered", () => {
    const keys = received();
    return acknowledged.every((key) => keys.has(key));
  });

  // A proposal can still be chosen after a read has missed it. A conditional write settles that.
  const expected = Object.fromEntries(acknowledged.map((key) => [key, "created"]));
  let committed = 0;
  for (const key of unknown) {
    const { status, text } = await servers[0].object("PUT", `crashes/${key}`, { body: "settled", headers: { "if-none-match": "*" } });
    assert([201, 412].includes(status), `${status} ${text}`);
    if (status === 412) committed++;
    expected[key] = "created";
  }
  const events = await hook.assertDelivers(expected);
  const stored = (await servers[0].list("crashes")).map(({ key, hash }) => `${key} ${hash}`);
  assert.deepEqual(events.map(({ data }) => `${data.key} ${data.object.hash}`).sort(), stored.sort());

  const [webhook, byId] = [new Webhook(hook.secret), new Map(events.map((event) => [event.id, event]))];
  for (const { body, headers } of hook.receiver.requests) assert.deepEqual(webhook.verify(body, headers), byId.get(headers["webhook-id"]));
  t.diagnostic(`${committed} of ${unknown.length} unknown outcomes were committed; ${hook.receiver.requests.length} requests`);
});

/** Writes each key once, without retries. Each fault begins while the other writers' requests are in flight. */
async function writeThroughCrashes(servers, receiver) {
  const outcomes = { acknowledged: [], unknown: [] };
  async function write(server, key) {
    const answer = await server.object("PUT", `crashes/${key}`, { body: key }).catch(() => undefined);
    outcomes[answer?.status === 200 ? "acknowledged" : "unknown"].push(key);
  }
  let [running, fault] = [servers, undefined];
  const faults = {
    [0.2 * WRITES]() {
      running = servers.slice(1);
      return servers[0].stop("SIGKILL");
    },
    async [0.4 * WRITES]() {
      await servers[0].start();
      running = servers;
    },
    // So that the crash of all nodes finds events in flight and in the queue, as well as in outboxes.
    [0.6 * WRITES]() {
      receiver.answer = hang;
    },
    async [0.75 * WRITES]() {
      for (const { program } of servers.slice(0, 2)) program.kill("SIGSTOP");
      const stranded = Array.from({ length: STRANDED_WRITES }, (_, number) => write(servers[2], `stranded/${number}`));
      await sleep(FROZEN_MS);
      await Promise.all([...servers.map((server) => server.stop("SIGKILL")), ...stranded]);
      receiver.recover();
      await startAll(servers);
    },
  };
  await forEachNumber(WRITES, async (number) => {
    if (number in faults) fault = faults[number]();
    await fault;
    await write(running[number % running.length], `${number}`);
  }, 32);
  return outcomes;
}

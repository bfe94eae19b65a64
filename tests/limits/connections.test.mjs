// The limits on connections: for each account, and for an address in all.

import assert from "node:assert/strict";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { BUCKET, PUBLIC_FOLDER, SecuredNode } from "../harness/secured-node.mjs";
import { binary } from "../harness/settings.mjs";
import { until } from "../harness/wait.mjs";
import { Bystander } from "./bystander.mjs";

/** The default of `address-connections`. */
const ACCOUNT_CONNECTIONS = 256;
const ADDRESS_CONNECTIONS = 4 * ACCOUNT_CONNECTIONS;
/** Fewer than the audit log takes in a second. */
const EXCESS = 20;
/** Less than the 75 s after which a node closes any idle connection. */
const CLOSE_MS_MAX = 60_000;
const KEY = `${PUBLIC_FOLDER}note`;

test("an admin has no limit of its own", adminIsServed);
test("a user is limited", (t) => accountIsLimited(t, (node) => node.issuer.token("mallory")));
test("anonymous callers are limited", (t) => accountIsLimited(t, () => undefined));
test("an address is limited", addressIsLimited);

async function adminIsServed(t) {
  const { node, connect, get } = await deploy(t);
  const sockets = Array.from({ length: 300 }, connect);
  // The second round shows that all were open at the same time.
  for (const round of [1, 2]) {
    const outcomes = await Promise.all(sockets.map((socket) => get(socket, node.adminKey)));
    assert.deepEqual(tally(outcomes), { served: 300 }, `round ${round}: ${JSON.stringify(tally(outcomes))}`);
  }
  assert.equal(await refusalsCounted(node), 0);
}

async function accountIsLimited(t, tokenOf) {
  const { node, connect, get } = await deploy(t);
  const token = tokenOf(node);
  const allowed = Array.from({ length: ACCOUNT_CONNECTIONS }, connect);
  const outcomes = [];
  for (const socket of allowed) outcomes.push(await get(socket, token));
  assert.deepEqual(tally(outcomes), { served: ACCOUNT_CONNECTIONS });

  for (let count = 0; count < EXCESS; count++) {
    const socket = connect();
    assert.equal(await get(socket, token), "429 overloaded");
    await until("the refused connection closes", () => socket.destroyed, CLOSE_MS_MAX);
  }
  assert.equal(await refusalsCounted(node), EXCESS);
  await untilRefusalLogged(node);
  assert.deepEqual(await new Bystander(node).everySize(), []);
  assert.equal(await get(allowed[0], token), "served");

  allowed[0].destroy();
  await until("a closed connection makes room for another", async () => (await get(connect(), token)) === "served", CLOSE_MS_MAX);
}

async function addressIsLimited(t) {
  const { node, connect, get } = await deploy(t);
  const [sockets, outcomes] = [[], []];
  for (let count = 0; count < ADDRESS_CONNECTIONS + EXCESS; count++) {
    sockets.push(connect());
    outcomes.push(await get(sockets.at(-1), node.adminKey));
  }
  assert.deepEqual(tally(outcomes), { served: ADDRESS_CONNECTIONS, closed: EXCESS });
  assert.equal(await refusalsCounted(node, sockets.at(ADDRESS_CONNECTIONS - 1)), EXCESS);
  await untilRefusalLogged(node);

  for (const socket of sockets) socket.destroy();
  await until("the address is served again", async () => (await get(connect(), node.adminKey)) === "served", CLOSE_MS_MAX);
}

async function deploy(t) {
  const scope = Scope.of(t);
  const node = await SecuredNode.start(scope, binary);
  await node.put(KEY, "note");
  await until("the connections of the set-up have closed", async () => (await node.metrics())("holdfast_client_connections")[0][1] === 1);
  return {
    node,
    connect() {
      const socket = node.connect().on("error", () => {});
      scope.defer(() => socket.destroy());
      return socket;
    },
    /** Resolves to "served", "closed", or the status and code of a refusal. */
    async get(socket, token) {
      if (socket.destroyed) return "closed";
      const response = await node.request("GET", `/o/${BUCKET}/${KEY}`, { token, socket }).catch(() => undefined);
      // Without a reader, the socket would not notice that the node closes it.
      socket.resume();
      if (!response) return "closed";
      return response.status === 200 ? "served" : `${response.status} ${JSON.parse(response.body).code}`;
    },
  };
}

async function refusalsCounted(node, socket) {
  return (await node.metrics(socket))("holdfast_connections_refused_total").reduce((sum, [, count]) => sum + count, 0);
}

function untilRefusalLogged(node) {
  const isRefusal = (line) => ['"node::audit"', "connection", "127.0.0.1"].every((part) => line.includes(part));
  return until("the audit log names the refusal and its address", () => node.program.stderr.split("\n").some(isRefusal), CLOSE_MS_MAX);
}

function tally(outcomes) {
  const counts = {};
  for (const outcome of outcomes) counts[outcome] = (counts[outcome] ?? 0) + 1;
  return counts;
}

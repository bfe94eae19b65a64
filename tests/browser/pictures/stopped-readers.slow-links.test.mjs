// A reader that has really stopped is disconnected, and the memory of its response is freed.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import { budgetsOf, describe } from "../../limits/memory.mjs";
import { Link } from "../../harness/link.mjs";
import { Scope } from "../../harness/scope.mjs";
import { BUCKET, bearer, SecuredNode } from "../../harness/secured-node.mjs";
import { binary } from "../../harness/settings.mjs";
import { until } from "../../harness/wait.mjs";

const KEY = "users/ann/film.mp4";
const PATH = `/o/${BUCKET}/${KEY}`;
/** Far more than the kernel buffers between the node and a reader. */
const FILE_BYTES = 32 << 20;
const HANG_MS = 300_000;
const POLL_MS = 1_000;
/** Slow enough that little arrives between a response's headers and the stop. */
const STARTING_BITS_PER_SECOND = 8_000_000;
const WIDE_WINDOW_BYTES = 1 << 30;

/** Each starts a download through a link, and stops. It resolves to the download's `stream` and `connection`. */
const READERS = {
  async "HTTP/1.1"(node, token, link, port) {
    const socket = node.connect("http/1.1", port).on("error", () => {});
    socket.write(`GET ${PATH} HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer ${token}\r\n\r\n`);
    assert.match(String((await once(socket, "data"))[0]), /^HTTP\/1.1 200 /);
    link.down.bitsPerSecond = 0;
    return { stream: socket, connection: socket };
  },

  async "HTTP/2 with an unread socket"(node, token, link, port) {
    const session = node.session({ port, settings: { initialWindowSize: WIDE_WINDOW_BYTES } });
    await once(session, "connect");
    session.setLocalWindowSize(WIDE_WINDOW_BYTES);
    const stream = await download(session, token);
    link.down.bitsPerSecond = 0;
    return { stream: stream.resume(), connection: session };
  },

  /** It still answers pings. */
  async "HTTP/2 with a closed window"(node, token, _link, port) {
    const session = node.session({ port });
    return { stream: await download(session, token), connection: session };
  },
};

test("stopped readers are disconnected, and their memory is freed", async (t) => {
  const scope = Scope.of(t);
  const node = await SecuredNode.start(scope, binary, { tls: true });
  await node.put(KEY, randomBytes(FILE_BYTES));
  const readers = [];
  for (const [name, start] of Object.entries(READERS)) {
    const link = await Link.open(scope, node.port);
    link.down.bitsPerSecond = STARTING_BITS_PER_SECOND;
    readers.push({ name, link, ...(await start(node, node.issuer.token("ann"), link, Number(new URL(link.url).port))) });
  }

  const stopped = performance.now();
  const held = async () => (await budgetsOf(node)).filter(({ heldBytes }) => heldBytes !== 0);
  // The request for the metrics has a connection too.
  const connections = async () => (await node.metrics())("holdfast_client_connections")[0][1] - 1;
  assert((await connections()) >= readers.length, "the readers are not connected");
  await until("the budgets show the responses", async () => (await held()).length > 0);

  let state;
  const isFreed = async () => {
    await sleep(POLL_MS);
    state = { connections: await connections(), held: describe(await held()) };
    return state.connections === 0 && state.held === "";
  };
  await until("the node has let go", isFreed, HANG_MS).catch((error) => {
    throw new Error(`${error.message}: ${JSON.stringify(state)}`);
  });
  t.diagnostic(`${readers.length} readers disconnected and their memory freed after ${Math.round((performance.now() - stopped) / 1000)} s`);

  for (const { name, link, stream, connection } of readers) {
    link.down.bitsPerSecond = Infinity;
    stream.resume();
    await until(`the reader of ${name} sees its connection end`, () => connection.destroyed);
    assert(link.down.bytes < FILE_BYTES, `the reader of ${name} got the whole file, so it never blocked the node`);
  }
});

async function download(session, token) {
  const stream = session.request({ ":path": PATH, ...bearer(token) }).on("error", () => {});
  assert.equal((await once(stream, "response"))[0][":status"], 200);
  return stream;
}

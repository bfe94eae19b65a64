/** In a runtime without WebAssembly, such as React Native, calls fail before they send anything, and name the cause. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { preload, Store } from "./inline.js";

// Each spec file has its own process.
Reflect.deleteProperty(globalThis, "WebAssembly");

const REFUSAL = { name: "InvalidError", code: "invalid", retryable: false, message: /no WebAssembly: use tus or plain HTTP/ };

const first = (items: AsyncIterable<unknown>): Promise<unknown> => items[Symbol.asyncIterator]().next();

/** One call for each way in which the package loads the core. */
const CALLS: Readonly<Record<string, (store: Store) => Promise<unknown>>> = {
  put: (store) => store.put("k", "v"),
  putMany: (store) => store.putMany([{ key: "k", body: "v" }]),
  get: (store) => store.get("k"),
  getMany: (store) => store.getMany(["k"]),
  head: (store) => store.head("k"),
  delete: (store) => store.delete("k"),
  list: (store) => first(store.list()),
  watch: (store) => first(store.watch()),
  url: (store) => store.url("k"),
  signedUrl: (store) => store.signedUrl("k"),
  whoami: (store) => store.whoami(),
  "buckets.create": (store) => store.buckets.create("b"),
  "versions.list": (store) => first(store.versions.list("k")),
  preload: () => preload(),
};

/** A store whose requests are only recorded in `sent`. */
function storeWithoutNode(sent: unknown[] = []): Store {
  const record: typeof fetch = async (input) => {
    sent.push(input);
    throw new TypeError("no node");
  };
  return new Store({ bucket: "b", endpoints: "http://127.0.0.1:7070", fetch: record });
}

for (const [name, call] of Object.entries(CALLS)) {
  test(`${name} is refused without WebAssembly`, async (context) => {
    const sent: unknown[] = [];
    const store = storeWithoutNode(sent);
    context.after(() => store.close());
    await assert.rejects(call(store), REFUSAL);
    assert.deepEqual(sent, []);
  });
}

test("a refused put leaves its stream unread", async () => {
  const stream = new Blob(["meow"]).stream();
  await assert.rejects(storeWithoutNode().put("k", stream), REFUSAL);
  const { value } = await stream.getReader().read();
  assert.equal(new TextDecoder().decode(value), "meow");
});

test("a watch without WebAssembly stops, and does not reconnect", async (context) => {
  const store = storeWithoutNode();
  context.after(() => store.close());
  const watch = store.watch();
  await new Promise<void>((resolve) => {
    watch.subscribe(() => {
      if (watch.getSnapshot().error) {
        resolve();
      }
    });
  });
  assert.equal(watch.getSnapshot().status, "error");
});

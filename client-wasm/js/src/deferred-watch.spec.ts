import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";

import { coreFromBase64 } from "./core-from-base64.js";
import { BUNDLED } from "./parts/bundled.js";
import type { PartSource } from "./parts/loader.js";
import * as part from "./parts/watch.js";
import { BaseStore } from "./store.js";
import { TestBed, until } from "./test-bed.js";

/** A store whose part for watches arrives when the test says so. Once loaded, its watches fail with `invalid`. */
async function start(context: TestContext) {
  const bed = await TestBed.start(context, 1);
  const state = { loads: 0, arrive: (): void => undefined };
  const arrived = new Promise<void>((resolve) => {
    state.arrive = resolve;
  });
  const watch: PartSource<typeof part> = {
    async load() {
      state.loads += 1;
      await arrived;
      watch.module = part;
      return part;
    },
  };
  const fetch = async (url: RequestInfo | URL, init?: RequestInit) =>
    (String(url).endsWith("/Watch") ? new Response(null, { status: 404 }) : globalThis.fetch(url, init));
  const store = new BaseStore({ bucket: "b", endpoints: bed.cluster.urls, fetch }, coreFromBase64, { ...BUNDLED, watch });
  context.after(() => store.close());
  return { store, state };
}

test("a watch loads its part for the first subscriber, and tells only those who have stayed", async (context) => {
  const { store, state } = await start(context);
  const watch = store.watch("a/");
  assert.equal(watch.getSnapshot(), watch.getServerSnapshot());
  assert.equal(state.loads, 0);
  const told: string[] = [];
  watch.subscribe(() => told.push("left"))();
  watch.subscribe(() => told.push("stayed"));
  const next = watch[Symbol.asyncIterator]().next();
  state.arrive();
  await assert.rejects(next, { code: "invalid" });
  await until(() => told.length > 0);
  assert.deepEqual([new Set(told), watch.getSnapshot().status], [new Set(["stayed"]), "error"]);
});

test("return, abort and close end a watch whose part has not come", async (context) => {
  const { store } = await start(context);
  const iterator = store.watch()[Symbol.asyncIterator]();
  const pending = iterator.next();
  await iterator.return?.();
  assert.equal((await pending).done, true);

  const stop = new AbortController();
  const aborted = store.watch("", { signal: stop.signal })[Symbol.asyncIterator]().next();
  stop.abort("stopped");
  await assert.rejects(aborted, (reason) => reason === "stopped");

  const watch = store.watch();
  const told = new Promise<void>((resolve) => watch.subscribe(resolve));
  const closed = assert.rejects(watch[Symbol.asyncIterator]().next(), { code: "closed" });
  await Promise.all([store.close(), told, closed]);
  assert.deepEqual([watch.getSnapshot().status, watch.getSnapshot().error?.code], ["error", "closed"]);
});

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";

import { fetchError, TestBed, times, until } from "./test-bed.js";
import { sleep } from "./virtual-clock.js";

/** A network that fails as a browser's does: without saying whether a request has left. */
function network(context: TestContext, bed: TestBed) {
  const state = { onLine: true, isUp: true, failed: [] as string[] };
  // Unlike Node.js, a page keeps running while only unreferenced timers are left.
  const page = setInterval(() => undefined, 60_000);
  context.after(() => clearInterval(page));
  const original = Object.getOwnPropertyDescriptor(globalThis, "navigator");
  Object.defineProperty(globalThis, "navigator", { value: state, configurable: true });
  context.after(() => (original ? Object.defineProperty(globalThis, "navigator", original) : Reflect.deleteProperty(globalThis, "navigator")));
  bed.intercept = ({ method, forward }) => {
    if (state.isUp) {
      return forward();
    }
    state.failed.push(method);
    throw new TypeError("Failed to fetch");
  };
  return state;
}

test("calls outlast every stall limit while the browser is offline, whether they began before or after", async (context) => {
  const bed = await TestBed.start(context);
  const link = network(context, bed);
  const token = (): string => (link.onLine ? "t" : assert.fail("the token function needs the network"));
  const [store, cold] = [await bed.warmStore({ token, singleUser: true }), bed.store()];
  const begin = (name: string): Promise<unknown>[] => [
    store.head("k"), store.get("k"), store.delete(`${name}-gone`), cold.delete(`${name}-cold`),
    store.put(`${name}-large`, new Uint8Array(3 << 20)), ...times(3, (at) => store.put(`${name}${at}`, "x")),
  ];
  link.isUp = false;
  const before = begin("before");
  await until(() => link.failed.includes("PutMany"));
  link.onLine = false;
  const all = Promise.all([...before, ...begin("after")]);
  await until(() => store.connection.state === "offline");
  link.failed.length = 0;
  await Promise.race([all, sleep(400_000)]);
  assert.deepEqual(new Set(link.failed), new Set(["Topology"]));
  assert.ok(link.failed.length < 300, `${link.failed.length} probes by two stores of three nodes in 400 s`);
  Object.assign(link, { onLine: true, isUp: true });
  await all;
  assert.equal(store.connection.state, "online");
  assert.equal(bed.cluster.objects.size, 9);
});

test("on a dead network a write that was held back did not happen, and one that was sent may have", async (context) => {
  const bed = await TestBed.start(context);
  const link = network(context, bed);
  const store = await bed.warmStore();
  link.isUp = false;
  const sent = assert.rejects(store.delete("k"), { code: "outcome-unknown", message: /offline/ });
  await until(() => store.connection.state === "offline");
  const held = { code: "network", message: /offline/, attempts: 0, operation: undefined };
  await Promise.all([
    sent, assert.rejects(store.delete("k"), held), ...times(3, (at) => assert.rejects(store.put(`k${at}`, "x", { timeout: 5_000 }), held)),
  ]);
  const closed = [store.delete("k"), store.put("a", ""), store.put("b", "")].map((call) => assert.rejects(call, { code: "closed", message: /offline/ }));
  await sleep(2_000);
  await Promise.all([store.close(), ...closed]);
});

test("one dead node does not make a store offline, and neither does a failed call for long", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const states: string[] = [];
  context.after(store.connection.subscribe((state) => states.push(state)));
  let dead = bed.cluster.urls.slice(0, 1);
  bed.intercept = ({ url, forward }) =>
    (dead.some((each) => url.startsWith(`${each}/`)) ? Promise.reject(fetchError("ECONNREFUSED", "connect")) : forward());
  for (let at = 0; at < 20; at++) {
    await store.put(`k${at}`, "x");
  }
  assert.deepEqual([...states], []);
  dead = bed.cluster.urls;
  await assert.rejects(store.head("k"), { code: "network" });
  dead = [];
  await store.head("k");
  assert.deepEqual(states, ["offline", "online"]);
});

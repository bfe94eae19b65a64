import assert from "node:assert/strict";
import { test } from "node:test";

import { errorOf, type Fault } from "./errors.js";
import { limitsOf } from "./limits.js";
import { TestBed } from "./test-bed.js";
import type { ObjectResponse } from "./types.js";
import { update } from "./update.js";

const CASES: readonly [string, Fault, number][] = [
  ["an unknown outcome is never applied again", { code: "outcome-unknown", message: "" }, 1],
  ["a failed condition without another writer is final", { code: "condition-failed", message: "", currentVersion: null }, 1],
  ["endless contention ends", { code: "condition-failed", message: "", currentVersion: "other" }, 64],
];
for (const [name, fault, expected] of CASES) {
  test(name, async (context) => {
    const updater = context.mock.fn(() => "new");
    const store = {
      get: () => Promise.reject(errorOf({ code: "not-found", message: "" })),
      head: async () => null,
      put(key: string): never {
        throw errorOf(fault, { key });
      },
    };
    await assert.rejects(update(store, "k", updater, {}, limitsOf(undefined)), { code: fault.code });
    assert.equal(updater.mock.callCount(), expected);
  });
}

test("an updater that declines, throws or is aborted writes nothing", async (context) => {
  const bed = await TestBed.start(context, 1);
  const [store, controller, reason] = [await bed.warmStore(), new AbortController(), new Error("mine")];
  assert.equal((await store.update("k", () => undefined))?.size, 3);
  assert.equal(await store.update("none", () => undefined), null);
  await assert.rejects(store.update("k", () => Promise.reject(reason)), reason);
  await assert.rejects(store.update("k", () => new Promise(() => controller.abort(reason)), { signal: controller.signal }), reason);
  assert.deepEqual([...new Set(bed.requests.map(({ method }) => method))], ["Get"]);
});

test("the timeout ends an updater that hangs or blocks, and nothing more is sent", async (context) => {
  let clock = 0;
  context.mock.method(performance, "now", () => clock);
  const large = { bodyUsed: true, info: { size: 2 << 20, version: "1-a" } } as ObjectResponse;
  const store = { get: async () => large, head: () => assert.fail("head"), put: () => assert.fail("put") };
  const hang = (): Promise<string> => new Promise(() => undefined);
  const block = (): string => {
    clock += 3_000;
    return "late";
  };
  for (const updater of [hang, block]) {
    await assert.rejects(update(store, "k", updater, {}, limitsOf(5)), { name: "TimeoutError", key: "k" });
  }
});

test("an update's condition is checked before the updater, and again after a lost race", async (context) => {
  const store = (await TestBed.start(context, 1)).store();
  const stale = (await store.put("k", "first")).version;
  const currentVersion = (await store.update("k", () => "second", { ifMatch: stale }))?.version ?? null;
  for (const condition of [{ ifMatch: stale }, { ifMatch: null }, { ifNoneMatch: "*" }] as const) {
    await assert.rejects(store.update("k", () => assert.fail("ran"), condition), { code: "condition-failed", currentVersion });
  }
  await assert.rejects(store.update("none", () => "x", { ifMatch: "*" }), { currentVersion: null });
  const overtaken = context.mock.fn(() => store.put("k", "theirs").then(() => "mine"));
  await assert.rejects(store.update("k", overtaken, { ifMatch: currentVersion }), { code: "condition-failed" });
  assert.deepEqual([overtaken.mock.callCount(), await (await store.get("k")).text()], [1, "theirs"]);
});

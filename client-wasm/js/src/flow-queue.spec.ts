import assert from "node:assert/strict";
import { test } from "node:test";

import { hexOf } from "./hex.js";
import type { Progress } from "./inline.js";
import { putsIn } from "./peer-double.js";
import { monotonic } from "./progress.js";
import { fetchError, TestBed, times, until } from "./test-bed.js";

const PHOTO = new Uint8Array(800_000);
const LARGE_BYTES = (1 << 20) + 1;

for (const { count, size, bitsPerS } of [{ count: 20, size: 800_000, bitsPerS: 2e6 }, { count: 1, size: 1e6, bitsPerS: 2e5 }]) {
  test(`${count} × ${size} bytes at ${bitsPerS} bit/s are stored and sent once, without upload progress`, async (context) => {
    const bed = await TestBed.start(context);
    const store = await bed.warmStore();
    let freeAt = 0;
    bed.intercept = async ({ method, bytes, forward }) => {
      if (method === "Put") {
        freeAt = Math.max(freeAt, performance.now()) + 8_000 * bytes / bitsPerS;
        await new Promise((resolve) => setTimeout(resolve, freeAt - performance.now()));
      }
      return forward();
    };
    await Promise.all(times(count, (at) => store.put(`k${at}`, new Uint8Array(size))));
    assert.ok(bed.requests.length <= 1.15 * count, `${bed.requests.length} requests`);
  });
}

for (const size of [PHOTO.length, LARGE_BYTES]) {
  test(`queued files of ${size} bytes are not read`, async (context) => {
    const bed = await TestBed.start(context);
    const store = await bed.warmStore();
    const release = bed.hold("Put", "Write");
    const blob = new Blob([new Uint8Array(size)]);
    const spies = [context.mock.method(blob, "arrayBuffer"), context.mock.method(blob, "slice")];
    const puts = times(30, (at) => store.put(`k${at}`, blob));
    await until(() => bed.requests.length > 0);
    // A small call has its own lane.
    await store.head("k");
    const reads = spies.reduce((sum, spy) => sum + spy.mock.callCount(), 0);
    assert.ok(reads <= 16, `${reads} reads`);
    release();
    await Promise.all(puts);
  });
}

for (const size of [10_000, PHOTO.length, LARGE_BYTES]) {
  test(`a queued put of ${size} bytes can be paused and aborted`, async (context) => {
    const bed = await TestBed.start(context);
    const store = await bed.warmStore();
    const release = bed.hold("Put");
    const ahead = times(17, (at) => store.put(`k${at}`, PHOTO));
    await until(() => bed.requests.length > 0);
    const body = new Uint8Array(size);
    const [paused, aborted, last] = [store.put("paused", body), store.put("aborted", body), store.put("last", body)];
    await store.head("k");
    paused.pause();
    aborted.abort();
    await assert.rejects(aborted, { name: "AbortError" });
    release();
    await Promise.all([...ahead, last]);
    assert.deepEqual(["paused", "aborted"].filter((key) => bed.cluster.objects.has(key)), []);
    paused.resume();
    assert.equal((await paused).size, size);
  });
}

test("a caller's timeout includes time in the queue, and then nothing has happened", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const release = bed.hold("Put");
  const ahead = times(17, (at) => store.put(`k${at}`, PHOTO));
  await until(() => bed.requests.length > 0);
  await Promise.all([10_000, 10_000, PHOTO.length].map((size) =>
    assert.rejects(store.put("late", new Uint8Array(size), { timeout: 100 }), { code: "timeout", key: "late", attempts: 0 })));
  release();
  await Promise.all(ahead);
  assert.equal(bed.cluster.objects.has("late"), false);
});

test("puts and gets of every size ride out 150 s offline, each put under one op id", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const sizes = [1, 2, 900_000, LARGE_BYTES];
  await Promise.all(sizes.map((size) => store.put(`old${size}`, new Uint8Array(size))));
  const backAt = performance.now() + 150_000;
  const delivered = new Set<string>();
  bed.intercept = async ({ method, forward }) => {
    if (performance.now() >= backAt) {
      return forward();
    }
    // The first request of each kind arrives, but its answer does not.
    if (!delivered.has(method)) {
      delivered.add(method);
      await forward();
    }
    throw fetchError("ECONNRESET", "read");
  };
  await Promise.all(sizes.flatMap((size) => [
    store.put(`new${size}`, new Blob([new Uint8Array(size)])),
    store.get(`old${size}`).then((response) => response.arrayBuffer()),
  ]));
  const puts = bed.seen.flatMap(putsIn).filter(({ key }) => key.startsWith("new"));
  assert.ok(puts.length > 3);
  assert.equal(new Set(puts.map(({ op }) => hexOf(op))).size, 3);
});

test("without a timeout, calls end when the link stays down or the nodes keep refusing", async (context) => {
  const [down, refusing] = [await TestBed.start(context), await TestBed.start(context)];
  const [cutOff, refused] = [await down.warmStore(), await refusing.warmStore()];
  down.intercept = () => Promise.reject(fetchError("ECONNREFUSED", "connect"));
  for (const node of refusing.cluster.nodes) {
    node.mode = "unavailable";
  }
  const start = performance.now();
  await Promise.all([
    { call: cutOff.head("k"), code: /network/, seconds: 30 },
    { call: refused.get("k"), code: /unavailable/, seconds: 30 },
    { call: down.store().put("k", "x"), code: /network/, seconds: 60 },
    ...times(20, () => ({ call: cutOff.put("k", new Uint8Array(20_000)), code: /network|unavailable/, seconds: 325 })),
  ].map(async ({ call, code, seconds }) => {
    await assert.rejects(call, { code });
    const took = (performance.now() - start) / 1_000;
    assert.ok(took >= seconds - 2 && took < seconds + 120, `${code} after ${took} s, not ${seconds} s`);
  }));
});

test("a file that becomes unreadable after it was sent may have been stored", async (context) => {
  const bed = await TestBed.start(context);
  const store = await bed.warmStore();
  const file = new File(["x"], "gone");
  bed.intercept = () => {
    file.arrayBuffer = () => Promise.reject(new Error("no such file"));
    throw fetchError("ECONNRESET", "read");
  };
  await assert.rejects(store.put("k", file), { code: "outcome-unknown", operation: /^[0-9a-f]{32}$/ });
});

test("progress does not go back when a retry starts over", async () => {
  const seen: Progress[] = [];
  const report = monotonic((progress) => seen.push(progress));
  for (const loaded of [5, 1, 7]) {
    report({ loaded, total: 9 });
  }
  await Promise.resolve();
  assert.deepEqual(seen.map(({ loaded }) => loaded), [5, 5, 7]);
});

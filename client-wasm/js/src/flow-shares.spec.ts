/** On a server, one user's stalled calls hold up no other user's. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";

import { refusal } from "./canned-replies.js";
import type { Store } from "./inline.js";
import { TestBed, times } from "./test-bed.js";
import { sleep } from "./virtual-clock.js";

const [ANN, BOB] = ["hfk_ann_1", "hfk_bob_1"];
const LARGE = new Uint8Array((1 << 20) + 1);
const never = (): Promise<never> => new Promise(() => undefined);

async function* pausedStream(): AsyncGenerator<Uint8Array> {
  yield* [LARGE, LARGE];
  await never();
}

/** Nodes answer Bob's requests of the method `refused` with `overloaded`, as they do at a per-user limit. */
const STALLS: Record<string, { refused?: string; call(store: Store): Promise<unknown> }> = {
  "paused uploads above the limit": { refused: "Write", call: (store) => store.put("b", pausedStream()) },
  "rate-limited gets": { refused: "Get", call: (store) => store.get("large") },
  "rate-limited heads": { refused: "Head", call: (store) => store.head("large") },
  "silent files": { call: (store) => store.put("b", Object.assign(new Blob([LARGE.slice(0, 20_000)]), { arrayBuffer: never })) },
  "unread downloads": { call: async (store) => (await store.get("large", { range: { suffix: 2 } })).body?.getReader().read() },
};

for (const [name, { refused, call }] of Object.entries(STALLS)) {
  for (const by of ["withToken", "a token function"]) {
    test(`${name} hold up no other user of ${by}`, async (context) => {
      const bed = await TestBed.start(context, 1);
      const request = new AsyncLocalStorage<string>();
      const shared = bed.store({ token: async () => request.getStore() });
      const as = <T>(token: string, use: (store: Store) => T): T => (by === "withToken" ? use(shared.withToken(token)) : request.run(token, use, shared));
      await shared.put("large", LARGE);
      bed.intercept = ({ method, headers, forward }) =>
        (method === refused && headers.get("authorization") === `Bearer ${BOB}` ? refusal("overloaded") : forward());
      void Promise.allSettled(times(17, () => as(BOB, call)));
      await sleep(100);
      // One second of virtual time.
      const options = { signal: AbortSignal.timeout(1_000) };
      await as(ANN, (store) => Promise.all([1, 20_000, LARGE.length].map(async (size) => {
        await store.put(`a${size}`, LARGE.subarray(0, size), options);
        assert.equal((await store.head(`a${size}`, options))?.size, size);
        assert.equal((await (await store.get(`a${size}`, options)).arrayBuffer()).byteLength, size);
      }))).finally(() => shared.close());
    });
  }
}

test("a full queue lets each user run two requests, however many views they have", async (context) => {
  const bed = await TestBed.start(context, 1);
  const shared = await bed.warmStore();
  const release = bed.hold("Put");
  const tokens = [ANN, BOB, "opaque-1", "opaque-2"];
  const puts = tokens.flatMap((token) => times(5, () => shared.withToken(token).put("k", LARGE.subarray(0, 100_000))));
  await sleep(100);
  assert.deepEqual(bed.requests.map(({ headers }) => headers.get("authorization")).sort(), tokens.flatMap((token) => times(2, () => `Bearer ${token}`)));
  release();
  await Promise.all(puts);
});

import assert from "node:assert/strict";
import { test } from "node:test";

import { Buffers, readInto } from "./buffers.js";

test("memory that is given back is taken again, but no one else's", () => {
  const buffers = new Buffers();
  const first = buffers.take();
  buffers.giveBack(new Uint8Array(1 << 20));
  buffers.giveBack(first.subarray(5, 9));
  assert.equal(buffers.take().buffer, first.buffer);
  assert.equal(buffers.take().byteLength, first.byteLength);
});

test("streams of either kind are read until they end or the room is full", async () => {
  for (const source of [{}, { type: "bytes" }] as object[]) {
    for (const [room, expected] of [[9, [1, 2, 3, 4, 5]], [5, [1, 2, 3, 4, 5]], [3, [1, 2, 3]]] as const) {
      const stream = new ReadableStream<Uint8Array<ArrayBuffer>>({
        ...source,
        start(to) {
          to.enqueue(Uint8Array.of(1, 2));
          to.enqueue(Uint8Array.of(3, 4, 5));
          to.close();
        },
      });
      const read = await readInto(stream, new Uint8Array(20).subarray(0, room));
      assert.deepEqual([[...read], read.buffer.byteLength], [expected, 20]);
    }
  }
});

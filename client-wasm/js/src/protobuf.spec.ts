import assert from "node:assert/strict";
import { test } from "node:test";

import { NotAReplyError } from "./grpc-web.js";
import { encode, Message } from "./protobuf.js";

test("fields have protobuf's encoding, and survive a round trip", () => {
  assert.deepEqual([...encode([[1, 150], [2, "é"]])], [8, 0x96, 1, 0x12, 2, 0xc3, 0xa9]);
  const message = new Message(encode([[1, Number.MAX_SAFE_INTEGER], [20, "x".repeat(300)]]));
  assert.deepEqual([message.number(1), message.text(20), message.number(3), message.text(4)], [Number.MAX_SAFE_INTEGER, "x".repeat(300), 0, ""]);
});

test("unknown fixed-width fields are skipped, and malformed messages are refused", () => {
  assert.equal(new Message(new Uint8Array([0x15, 1, 2, 3, 4, 8, 7])).number(1), 7);
  for (const bytes of [[8], [8, 0x80], [0x12, 2, 1], [0x0b], [0x12, ...Array(200).fill(0x80), 0]]) {
    assert.throws(() => new Message(new Uint8Array(bytes)), NotAReplyError);
  }
});

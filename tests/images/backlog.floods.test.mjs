// One user asks for a thousand sizes of a picture at once.

import assert from "node:assert/strict";
import { buffer } from "node:stream/consumers";
import { test } from "node:test";

import { Scope } from "../harness/scope.mjs";
import { bearer, BUCKET } from "../harness/secured-node.mjs";
import { mib, residentOf } from "../limits/memory.mjs";
import { noise } from "./pictures.mjs";
import { bytesOf, startResizer } from "./resizer.mjs";

test("a thousand sizes wait their turn, and nobody else waits for them", async (t) => {
  const { node, get, count } = await startResizer(Scope.of(t));
  const [eve, ann] = ["eve", "ann"].map((name) => bearer(node.issuer.token(name)));
  const source = await noise(160, 120).resize(640).jpeg().toBuffer();
  for (const key of ["users/eve/photo", "users/ann/photo"]) await node.put(key, source);
  const [session, before] = [node.session(), await residentOf(node)];
  t.after(() => session.destroy());
  let answered = 0;
  const requests = Array.from({ length: 1000 }, async (_, at) => {
    const stream = session.request({ ":path": `/o/${BUCKET}/users/eve/photo?width=${30 + (at % 50)}&quality=${60 + Math.floor(at / 50)}`, ...eve });
    const status = new Promise((done) => stream.on("response", (headers) => done(headers[":status"])));
    await buffer(stream);
    answered += 1;
    return status;
  });
  await requests[20];
  // Counted in the flood's answers and not in time, so that a slow machine changes nothing.
  for (const [who, key, query] of [[ann, "users/ann/photo", "width=77"], [ann, "users/ann/photo", ""], [eve, "users/eve/photo", ""]]) {
    const began = answered;
    await bytesOf(await get(key, query, who));
    t.diagnostic(`${key}?${query} waited for ${answered - began} of the flood's answers`);
    assert(answered - began < 200 && answered < 1000, `${key}?${query} waited for ${answered - began} answers`);
  }
  assert.deepEqual(new Set(await Promise.all(requests)), new Set([200]));
  const growthBytes = (await residentOf(node)).peakBytes - before.nowBytes;
  t.diagnostic(`the resident set grew by ${mib(growthBytes)}`);
  assert(growthBytes < 256 << 20 && (await count("bytes")) <= 16 << 20);
});

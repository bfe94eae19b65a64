// A node derives one key of MinIO's encrypted admin calls at a time, so a burst of them waits in line.

import assert from "node:assert/strict";
import { argon2Sync, createCipheriv, randomBytes } from "node:crypto";
import { test } from "node:test";

import { Store, secretOf } from "./stores.mjs";

/** At a twentieth of a second for each key, the line is longer than a request's deadline. */
const CALLS = 400;

/** A body of one fragment, in the format of `node/s3/src/minio/envelope.rs`. */
function seal(secret, text) {
  const salt = randomBytes(32);
  const nonce = randomBytes(8);
  const key = argon2Sync("argon2id", { message: secret, nonce: salt, parallelism: 4, tagLength: 32, memory: 64 << 10, passes: 1 });
  const fragment = (number, associated, plain) => {
    const cipher = createCipheriv("aes-256-gcm", key, Buffer.from([...nonce, number, 0, 0, 0])).setAAD(Buffer.from(associated));
    return Buffer.concat([cipher.update(plain), cipher.final(), cipher.getAuthTag()]);
  };
  return Buffer.concat([salt, Buffer.from([0]), nonce, fragment(1, [0x80, ...fragment(0, [], "")], text)]);
}

test("each call of a burst either adds its user, or says that too many are waiting and adds none", async (t) => {
  const store = await Store.start(t);
  const body = seal(secretOf("owner"), JSON.stringify({ secretKey: "user-password", status: "enabled" }));
  const add = async (name) => ({ name, answer: await store.wire().send("PUT", `/minio/admin/v3/add-user?accessKey=${name}`, { body }) });

  const calls = await Promise.all(Array.from({ length: CALLS }, (_, number) => add(`user-${number}`)));

  const { added = [], refused = [] } = Object.groupBy(calls, ({ answer }) => (answer.outcome === "200" ? "added" : "refused"));
  for (const { answer } of refused) assert.match(`${answer.outcome} ${answer.body}`, /^503 .*too many encrypted admin calls/s);
  assert.notEqual(added.length, 0);
  const listed = await store.json("mc admin user ls s");
  assert.deepEqual(listed.map(({ accessKey }) => accessKey).sort(), added.map(({ name }) => name).sort());
});

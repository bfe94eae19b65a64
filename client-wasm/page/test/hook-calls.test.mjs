// The webhook calls of holdfast/admin against a real node, for what the console's view does not reach.

import assert from "node:assert/strict";
import { test } from "node:test";
import { Admin } from "../../js/dist/admin.js";
import { Store } from "../../js/dist/inline.js";
import { startNode, until } from "./nodes.mjs";
import { startReceiver } from "./receiver.mjs";

test("webhook calls on an open node", async (t) => {
  const receiver = await startReceiver(t);
  const node = await startNode(t, [`--hook-hosts=${new URL(receiver.url).host}`]);
  const admin = new Admin({ endpoints: node.url });
  const store = new Store({ endpoints: node.url, bucket: "photos" });
  const hook = { name: "index", bucket: "photos", url: receiver.url };
  const { secret } = await admin.setHook({ ...hook, prefix: ["a/", "b/"], suffix: ".jpg", kinds: ["created"] });
  const pending = async () => {
    const deliveries = [];
    for await (const delivery of admin.listDeliveries("index")) deliveries.push(delivery);
    return deliveries;
  };

  await t.test("prefixes and suffixes become filters", async () => {
    const filters = ["a/", "b/"].map((prefix) => ({ prefix, suffix: ".jpg", kinds: ["created"], id: "" }));
    const { pending: _pending, failed: _failed, ...listed } = (await admin.listHooks())[0] ?? assert.fail("there is no hook");
    assert.deepEqual(listed, { ...hook, filters, format: "holdfast", retryFor: "3d", disabled: false, oldest: undefined });
  });

  await t.test("an event has exactly the fields of its type", async () => {
    const { version, modified } = await store.put("a/cat.jpg", "meow", { contentType: "image/jpeg", metadata: { by: "ann" } });
    await until(() => receiver.accepted.length > 0);
    const { event, isSignedWith } = receiver.accepted[0] ?? assert.fail("no event arrived");
    assert(isSignedWith(secret) && event.type === "object.created");
    /** @type {typeof event} */
    const expected = {
      id: String(event.id),
      type: "object.created",
      timestamp: new Date(event.timestamp).toISOString(),
      data: {
        hook: "index",
        bucket: "photos",
        key: "a/cat.jpg",
        sequence: String(event.data.sequence),
        actor: "anonymous",
        object: {
          version,
          version_id: null,
          size: 4,
          content_type: "image/jpeg",
          metadata: { by: "ann" },
          headers: {},
          hash: String(event.data.object.hash),
          etag: String(event.data.object.etag),
          modified_unix_ms: Number(modified),
          owner: null,
        },
      },
    };
    assert.deepEqual(event, expected);
    await until(async () => (await pending()).length === 0);
  });

  await t.test("more than a page of deliveries is listed, replayed and discarded", async () => {
    receiver.answer = { status: 500, body: "later", headers: { "retry-after": "3600" } };
    await store.putMany(Array.from({ length: 110 }, (_, at) => ({ key: `b/${at}.jpg`, body: "" })));
    await until(() => pending().then((all) => all.length === 110 && all.some(({ lastAnswer }) => lastAnswer?.status === 500)));
    const deliveries = await pending();
    const { lastAnswer, nextAttempt } = deliveries.find((each) => each.lastAnswer?.status === 500) ?? {};
    assert.deepEqual([lastAnswer?.ok, lastAnswer?.text, nextAttempt instanceof Date], [false, "later", true]);
    assert.equal(await admin.discardDeliveries("index", "failed"), 0);
    assert.equal(await admin.replayDeliveries("index", deliveries.map(({ id }) => id)), 110);
    assert.equal(await admin.discardDeliveries("index", "pending"), 110);
    assert.deepEqual(await pending(), []);
  });

  await t.test("an unknown hook is not found", async () => {
    const calls = [admin.testHook("none"), admin.hookSecret("none"), admin.setHookEnabled("none", true), admin.replayDeliveries("none", "failed")];
    await Promise.all(calls.map((call) => assert.rejects(call, { code: "not-found" })));
  });
});

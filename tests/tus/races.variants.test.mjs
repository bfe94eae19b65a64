// Requests that overtake each other or break off, on three nodes. Acknowledged bytes never change, and a full offset means one
// object and one event.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";

import { MIB, USER_RULES } from "../harness/server.mjs";
import { ALLOW_LOOPBACK, Hook } from "../hooks/harness/hook.mjs";
import { resume, upload } from "./harness/clients.mjs";
import { BUCKET, Deployment } from "./harness/deployment.mjs";
import { answers } from "./harness/sender.mjs";

/** A long request ends a part this often. */
const PART_BYTES = 8 * MIB;

test("tus races", async (t) => {
  const deployment = await Deployment.start(t, { nodes: 3, flags: [ALLOW_LOOPBACK] });
  const { node, nodes } = deployment;
  const ann = deployment.user("ann");
  const senders = nodes.map(({ url }) => ann.with({ url }));
  const [, elsewhere] = senders;

  for (const size of [4, 2 * MIB]) {
    await t.test(`a late request of ${size} bytes gets 423, and changes no acknowledged byte`, async () => {
      const bytes = randomBytes(2 * size);
      const location = await ann.create(`late-${size}`, bytes.length);
      const late = await elsewhere.beginPatch(elsewhere.own(location), 0, size);
      await ann.append(location, 0, bytes.subarray(0, size));
      await answers(late.end(randomBytes(size)), 423);
      await ann.append(location, size, bytes.subarray(size));
      await deployment.assertStored(ann, `late-${size}`, bytes);
    });
  }

  await t.test("a request that arrives after the completion is not acknowledged", async () => {
    const location = await ann.create("overtaken", 4);
    const late = await elsewhere.beginPatch(elsewhere.own(location), 0, 4);
    await ann.append(location, 0, "meow");
    await answers(late.end("woof"), 423);
    await deployment.assertStored(ann, "overtaken", "meow");
  });

  await t.test("a request that arrives after the termination makes no object", async () => {
    const location = await ann.create("terminated", 4);
    const late = await elsewhere.beginPatch(elsewhere.own(location), 0, 4);
    await answers(ann.send("DELETE", location), 204);
    await answers(late.end("meow"), 404);
    await deployment.assertAbsent(ann, "terminated");
  });

  await t.test("of three senders with different bytes, one is acknowledged at each offset", async () => {
    const chunkBytes = 1_001;
    const rounds = 12;
    const location = await ann.create("contested", rounds * chunkBytes);
    const acknowledged = [];
    for (let round = 0; round < rounds; round++) {
      const chunks = senders.map(() => randomBytes(chunkBytes));
      const begun = await Promise.all(senders.map((sender) => sender.beginPatch(sender.own(location), round * chunkBytes, chunkBytes)));
      const responses = await Promise.all(begun.map((exchange, index) => exchange.end(chunks[index])));
      const statuses = responses.map(({ status }) => status);
      assert.deepEqual(statuses.toSorted(), [204, 423, 423], `round ${round}`);
      acknowledged.push(chunks[statuses.indexOf(204)]);
    }
    await deployment.assertStored(ann, "contested", Buffer.concat(acknowledged));
  });

  await t.test("two clients that resume the same upload both succeed", async () => {
    const bytes = randomBytes(3 * MIB);
    const location = await ann.create("twice", bytes.length);
    // A client loses a race only when the other has added a chunk, and there are at most 16.
    const retryDelays = Array(32).fill(0);
    await Promise.all([
      resume(ann, location, bytes, { chunkSize: 200_003, retryDelays }),
      resume(elsewhere, elsewhere.own(location), bytes, { chunkSize: 300_007, retryDelays }),
    ]);
    await deployment.assertStored(ann, "twice", bytes);
  });

  await t.test("a key that is taken meanwhile keeps its object, and the upload is aborted with 400", async () => {
    const location = await ann.create("taken", 8, { body: "1234" });
    await node.put(ann.objectOf("taken"), "first");
    await answers(ann.patch(location, 4, "5678"), 400, /aborted/);
    await answers(ann.send("HEAD", location), 404);
    await deployment.assertStored(ann, "taken", "first");
  });

  await t.test("of two uploads of one key, one succeeds", async () => {
    const bodies = ["meow", "woof"];
    const locations = await Promise.all(bodies.map((_, index) => senders[index].create("rivals", 4)));
    const responses = await Promise.all(bodies.map((body, index) => senders[index].patch(locations[index], 0, body)));
    const statuses = responses.map(({ status }) => status);
    assert.deepEqual(statuses.toSorted(), [204, 400]);
    await deployment.assertStored(ann, "rivals", bodies[statuses.indexOf(204)]);
  });

  await t.test("HEAD completes an upload that has all its bytes, and each upload has one event", async () => {
    await deployment.setBucket("events", USER_RULES);
    const hook = await Hook.create(deployment, "events");
    const sender = ann.with({ bucket: "events" });
    const bytes = randomBytes(2 * MIB);
    const location = await sender.create("by HEAD", bytes.length, { body: bytes.subarray(0, -1) });

    // The last part is within this limit, and is stored. The whole is not, so the completion fails.
    await deployment.setBucket("events", `max_size = "1Mi"\n${USER_RULES}`);
    await answers(sender.patch(location, bytes.length - 1, bytes.subarray(-1)), 413);
    await answers(sender.send("HEAD", location), 413);
    await deployment.assertAbsent(sender, "by HEAD");

    await deployment.setBucket("events", USER_RULES);
    const offsets = await Promise.all(senders.map((each) => each.offset(each.own(location))));
    assert.deepEqual(offsets, Array(3).fill(bytes.length));
    await deployment.assertStored(sender, "by HEAD", bytes);

    const finished = await upload(sender, "by PATCH", bytes, { chunkSize: 700_001, headers: { "x-upsert": "true" } });
    await resume(elsewhere, elsewhere.own(finished.location), bytes);
    await upload(sender, "empty", Buffer.alloc(0));
    await sender.create("unfinished", 8, { body: "1234" });
    await hook.assertDelivers({ "users/ann/by HEAD": "created", "users/ann/by PATCH": "created", "users/ann/empty": "created" });
  });

  await t.test("a cut request of a few bytes keeps them", async () => {
    const location = await ann.create("few", 8);
    const request = await ann.beginPatch(location, 0, 8);
    await request.write("123");
    request.cut();
    await ann.untilOffset(location, 3);
    await ann.append(location, 3, "45678");
    await deployment.assertStored(ann, "few", "12345678");
  });

  await t.test("a stalled request does not block its sender, and adds nothing when it closes", async () => {
    const bytes = randomBytes(4 * MIB);
    const location = await ann.create("stalled", bytes.length);
    const stalled = await elsewhere.beginPatch(elsewhere.own(location), 0, bytes.length);
    await stalled.write(randomBytes(2 * MIB + 1));
    await ann.append(location, 0, bytes.subarray(0, MIB));
    stalled.cut();
    await ann.append(location, MIB, bytes.subarray(MIB));
    await deployment.assertStored(ann, "stalled", bytes);
  });

  await t.test("a node that is killed in a long request loses only its unfinished part", async () => {
    const bytes = randomBytes(2 * PART_BYTES + 5);
    const doomed = senders[2];
    const location = await ann.create("killed", bytes.length);
    const request = await doomed.beginPatch(doomed.own(location), 0, bytes.length);
    await request.write(bytes.subarray(0, PART_BYTES + 3 * MIB));
    await doomed.untilOffset(doomed.own(location), PART_BYTES);
    await nodes[2].stop("SIGKILL");
    assert.equal(await elsewhere.offset(elsewhere.own(location)), PART_BYTES);
    await resume(elsewhere, elsewhere.own(location), bytes);
    await deployment.assertStored(ann, "killed", bytes);
  });

  await t.test("without a quorum, requests get a 5xx, and the upload continues afterwards", async () => {
    const location = await ann.create("outage", 8, { body: "1234" });
    await nodes[1].stop("SIGKILL");
    for (const { status } of await Promise.all([ann.patch(location, 4, "5678"), ann.send("HEAD", location)])) {
      assert(status >= 500, `status ${status}`);
    }
    await Promise.all([nodes[1].start(), nodes[2].start()]);
    await deployment.cli.untilHealthy();
    await resume(ann, location, Buffer.from("12345678"));
    await deployment.assertStored(ann, "outage", "12345678");
    assert.deepEqual(await deployment.cli.json("upload", "list", `${BUCKET}/users/ann/outage`), []);
  });
});

test("a node gives up a stalled request, and drops its unfinished part", async (t) => {
  const deployment = await Deployment.start(t);
  const ann = deployment.user("ann");
  const location = await ann.create("stalled", 8, { body: "12" });
  const request = await ann.beginPatch(location, 2, 6);
  await request.write("xx");
  await answers(request.stall(), 504);
  await ann.append(location, 2, "345678");
  await deployment.assertStored(ann, "stalled", "12345678");
});

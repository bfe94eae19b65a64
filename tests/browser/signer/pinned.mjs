// A pinned link serves its bytes or nothing, and serves them whenever they are current.

import assert from "node:assert/strict";

import { photo, pictureAt, statusOf } from "./deployment.mjs";

export const pinnedSmallObject = ({ cluster }) => checkPins(cluster, "small.jpg", 0);
export const pinnedLargeObject = ({ cluster }) => checkPins(cluster, "large.jpg", 1 << 20);

async function checkPins(cluster, key, paddingBytes) {
  const [alice, bob] = ["alice", "bob"].map((user) => cluster.store(user, { bucket: "team" }));
  // Decoders ignore the last bytes, so only the hash tells these apart.
  const picture = await photo();
  const [shared, other] = [1, 2].map((fill) => Buffer.concat([picture, Buffer.alloc(paddingBytes + 1, fill)]));
  const object = await alice.put(key, shared);
  const links = [await alice.shares.create(object), await alice.shares.create(object, { width: 80 }), await alice.shares.create(key)];
  assert.deepEqual(links.map(({ pinned, version }) => [pinned, version]), [[true, undefined], [true, undefined], [false, undefined]]);
  assert.deepEqual(new Set(await alice.shares.list(key)), new Set(links));
  const [original, resized, following] = links.map(({ url }) => url);
  const fromCli = (await cluster.nodes[0].cli.run("share", "create", `team/${key}`, "--pin")).trim();

  const serves = async (url, bytes) => bytes.equals(Buffer.from(await (await fetch(url)).arrayBuffer()));
  const assertOpen = async (when) => {
    assert.deepEqual([await serves(original, shared), await serves(fromCli, shared)], [true, true], when);
    assert.equal(await pictureAt(resized), "jpeg 80x60", when);
  };
  const assertGone = async (when) => {
    for (const init of [{}, { method: "HEAD" }, { headers: { range: "bytes=0-9" } }, { headers: { "if-none-match": "*" } }]) {
      const statuses = await Promise.all([original, resized, fromCli, `${original}&width=64`].map((url) => statusOf(url, init)));
      assert.deepEqual(statuses, [404, 404, 404, 404], `${when}, ${JSON.stringify(init)}: ${statuses}`);
    }
  };
  await assertOpen("at first");
  await alice.setMetadata(key, { metadata: { caption: "Dunes" } });
  await assertOpen("after a metadata edit");
  await alice.delete(key);
  await assertGone("after a delete");
  await alice.trash.undelete(key);
  await assertOpen("after an undelete");
  await alice.rename(key, `moved/${key}`);
  await assertGone("after a rename");
  await bob.put(key, other);
  await assertGone("with another body");
  assert(await serves(following, other));
  await assert.rejects(alice.shares.create(object), { code: "not-found" });
  await bob.put(key, shared);
  await assertOpen("with the same bytes");
}

export async function undecodableLinks({ cluster }) {
  const store = cluster.store("alice", { bucket: "team" });
  const avif = await store.put("a.avif", "\0\0\0\x18ftypavif\0\0\0\0mif1avif", { contentType: "image/avif" });
  for (const object of [avif, avif.key]) await assert.rejects(store.shares.create(object, { width: 1600 }), { code: "invalid", message: /AVIF/ });
  assert.deepEqual(await store.shares.list(avif.key), []);
  assert.equal(await statusOf((await store.shares.create(avif)).url), 200);
}

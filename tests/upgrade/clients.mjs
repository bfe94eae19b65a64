// Runs the object verbs of one version's CLI and npm package. Each client reads what the other wrote.

import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";

import { BUCKET } from "./version.mjs";

/** From 1 MiB on, the encoding of a request depends on the feature level. */
const SIZES = [0, 1_000, 1024 * 1024, 3_000_000];

const bytesOf = async (response) => Buffer.from(await response.arrayBuffer());

export async function checkClients(version, nodes) {
  // Every node is a new client's first contact once: in a mixed cluster they run different versions.
  for (const node of nodes) {
    const clients = { cli: version.cli([node]), store: version.store([node]) };
    for (const size of SIZES) await checkRoundTrips(clients, size);
    await checkOtherVerbs(clients);
  }
}

async function checkRoundTrips({ cli, store }, size) {
  const key = randomUUID();
  const [first, second] = [randomBytes(size), randomBytes(size)];
  await store.put(key, first, { metadata: { album: "grün" } });
  assert.deepEqual({ ...(await store.head(key)).metadata }, { album: "grün" });
  assert(first.equals(await cli.get(`${BUCKET}/${key}`)), `the CLI read different bytes at size ${size}`);
  await cli.put(`${BUCKET}/${key}`, second);
  assert(second.equals(await bytesOf(await store.get(key))), `the package read different bytes at size ${size}`);
}

async function checkOtherVerbs({ cli, store }) {
  const prefix = `${randomUUID()}/`;
  const key = (name) => prefix + name;
  const path = (name) => `${BUCKET}/${key(name)}`;

  const puts = await store.putMany(["a", "b"].map((name) => ({ key: key(name), body: `body ${name}` })));
  assert(
    puts.every(({ ok }) => ok),
    "putMany failed",
  );
  await assert.rejects(store.put(key("a"), "other", { ifNoneMatch: "*" }), { code: "condition-failed" });
  await store.copy(key("a"), key("c"));
  await store.rename(key("c"), key("d"));
  await store.delete(key("a"));
  await cli.run("cp", path("b"), path("e"));
  await cli.run("mv", path("e"), path("f"));
  await cli.run("rm", path("b"));

  const listed = [];
  for await (const object of store.list(prefix)) listed.push(object.key);
  assert.deepEqual(listed, [key("d"), key("f")]);
  assert.deepEqual((await cli.run("ls", path(""), "--json")).match(new RegExp(`${prefix}\\w`, "g")), listed);
  assert.deepEqual(await Promise.all((await store.getMany(listed)).map(({ value }) => value.text())), [
    "body a",
    "body b",
  ]);
  assert.equal(await (await store.get(key("d"), { range: { start: 1, end: 4 } })).text(), "ody");
  assert.equal((await store.cluster()).nodes.length, 3);
  assert.equal((await cli.status()).nodes.length, 3);
}

// Versions, a trash entry and locks that the released version made.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

const BUCKET = "history";
const until = new Date("2199-01-01");
/** By key. */
const LOCKS = {
  governance: { retention: { mode: "governance", until } },
  compliance: { retention: { mode: "compliance", until } },
  held: { legalHold: true },
};
/** Each key's versions, oldest first: one stored in chunks, one inline. */
const BODIES = [1_200_000, 1_000].map((size) => randomBytes(size));

const bytesOf = async (response) => Buffer.from(await response.arrayBuffer());

export class History {
  /** The ids of each key's `BODIES`. */
  #ids = {};
  #listing;

  static async create(released, nodes) {
    const [history, store] = [new History(), released.store(nodes, { bucket: BUCKET })];
    await store.buckets.create(BUCKET);
    await store.buckets.configure(BUCKET, 'trash = "30d"\n[lock]');
    for (const key of ["deleted", ...Object.keys(LOCKS)]) {
      for (const body of BODIES) await store.put(key, body);
      history.#ids[key] = [];
      for await (const { versionId } of store.versions.list(key)) history.#ids[key].unshift(versionId);
      await (key in LOCKS ? store.versions.setLock(key, { versionId: history.#ids[key][0], ...LOCKS[key] }) : store.delete(key));
    }
    history.#listing = await listVersions(store);
    assert.equal(history.#listing.length, 4 * BODIES.length + 1);
    return history;
  }

  async check(version, nodes) {
    for (const node of nodes) {
      const store = version.store([node], { bucket: BUCKET, endpointsOnly: true });
      assert.deepEqual(await listVersions(store), this.#listing);
      for (const [key, ids] of Object.entries(this.#ids)) {
        if (key in LOCKS) await assert.rejects(store.versions.purge(key, ids[0]), { code: "forbidden" });
        for (const [at, id] of ids.entries()) {
          assert(BODIES[at].equals(await bytesOf(await store.versions.get(key, id))), `version ${id} of ${key} differs at ${node.name}`);
        }
      }
    }
  }

  /** Changes the history, so `check` fails afterwards. */
  async checkUndo(current, nodes) {
    const store = current.store(nodes, { bucket: BUCKET });
    const oldest = (key) => this.#ids[key][0];
    await store.trash.undelete("deleted");
    assert(BODIES[1].equals(await bytesOf(await store.get("deleted"))));
    await store.versions.restore("deleted", oldest("deleted"));
    assert(BODIES[0].equals(await bytesOf(await store.get("deleted"))));

    const purge = (key) => store.versions.purge(key, oldest(key), { bypassGovernance: true });
    await assert.rejects(purge("compliance"), { code: "forbidden" });
    await purge("governance");
    await store.versions.setLock("held", { versionId: oldest("held"), legalHold: false });
    await purge("held");
  }
}

async function listVersions(store) {
  const versions = [];
  for await (const { key, versionId, modified, current, deleteMarker, retention, legalHold } of store.versions.listAll()) {
    versions.push({ key, versionId, modified, current, deleteMarker, retention, legalHold });
  }
  return versions;
}

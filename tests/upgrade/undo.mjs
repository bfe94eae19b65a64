// The trash waits for the feature level, and then covers objects that the released version wrote.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

/** Its own bucket: versions cannot be turned off again, and would change the other checks' usage. */
const BUCKET = "undo";
const SETTINGS = 'trash = "30d"';

const bytesOf = async (response) => Buffer.from(await response.arrayBuffer());

export class Undo {
  /** One stored inline, one in chunks. */
  #objects = [1_000, 3_000_000].map((size) => ({ key: `before-${size}`, body: randomBytes(size) }));

  static async create(released, nodes) {
    const [undo, store] = [new Undo(), released.store(nodes, { bucket: BUCKET })];
    // The first release has no `buckets`.
    await store.buckets?.create(BUCKET);
    for (const { key, body } of undo.#objects) await store.put(key, body);
    return undo;
  }

  /** The last of `nodes` still runs the released version. */
  async checkRefused(current, nodes) {
    for (const node of nodes) {
      const cli = current.cli([node]);
      const { status, stderr } = await cli.attempt("bucket", "set", BUCKET, await cli.file(SETTINGS), "--endpoints-only");
      assert.notEqual(status, 0, `${node.name} accepts a trash before the level has risen`);
      if (node !== nodes.at(-1)) assert.match(stderr, /feature level/);
    }
    const old = current.store([nodes.at(-1)], { bucket: BUCKET, endpointsOnly: true });
    await assert.rejects(old.trash.undelete("absent"), { code: "invalid", message: /upgrade/ });
  }

  /** The released package overwrites and deletes, as an app that was not updated would. */
  async checkBroughtBack(released, current, nodes) {
    const [old, store] = [released, current].map((version) => version.store(nodes, { bucket: BUCKET }));
    await store.buckets.configure(BUCKET, SETTINGS);
    for (const { key, body } of this.#objects) {
      await old.delete(key);
      await store.trash.undelete(key);
      assert(body.equals(await bytesOf(await old.get(key))), `${key} differs after its undelete`);

      await old.put(key, "overwritten");
      await old.delete(key);
      assert(body.equals(await bytesOf(await store.versions.get(key, "null"))), `the old version of ${key} differs`);
      await store.versions.restore(key, "null");
      assert(body.equals(await bytesOf(await old.get(key))), `${key} differs after its restore`);
    }
  }
}

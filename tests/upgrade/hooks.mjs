// Hooks wait for the feature level, and then cover objects and clients of the released version.

import assert from "node:assert/strict";

import { Hook } from "../hooks/harness/hook.mjs";
import { Receiver } from "../hooks/harness/receiver.mjs";

/** Its own bucket, which the load does not write to. */
const BUCKET = "hooked";

export class Hooks {
  #receiver;

  static async create(scope, released, nodes) {
    const [hooks, store] = [new Hooks(), released.store(nodes, { bucket: BUCKET })];
    hooks.#receiver = await Receiver.start(scope);
    await store.buckets.create(BUCKET);
    for (const { name } of nodes) await store.put(name, "before");
    return hooks;
  }

  /** The last of `nodes` still runs the released version. */
  async checkRefused(current, nodes) {
    for (const node of nodes) {
      const flags = [`--bucket=${BUCKET}`, `--url=${this.#receiver.url}`, "--endpoints-only"];
      const { status, stderr } = await current.cli([node]).attempt("hook", "set", "early", ...flags);
      assert.notEqual(status, 0, `${node.name} accepts a hook before the level has risen`);
      if (node !== nodes.at(-1)) assert.match(stderr, /feature level/);
    }
  }

  async checkDelivered(released, current, nodes) {
    const hook = new Hook(current.cli(nodes), "upgraded", BUCKET, this.#receiver);
    await hook.set();
    for (const node of nodes) {
      const store = released.store([node], { bucket: BUCKET, endpointsOnly: true });
      await store.put(node.name, "after");
      await store.delete(node.name);
    }
    await hook.assertDelivers(Object.fromEntries(nodes.map(({ name }) => [name, "replaced deleted"])));
  }
}

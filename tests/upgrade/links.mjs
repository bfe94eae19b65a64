// One user's share links from before, during and after an upgrade. An admin would see them all, whatever their ids.

import assert from "node:assert/strict";

const BUCKET = "links";
const RULES = '[[allow]]\nprefix = ""\nverbs = ["read", "share"]';

export class Links {
  /** Each has an `id`, a `url` and the `status` that it must get. */
  #links = [];
  #nodes;
  #user;

  static async create(released, nodes, issuer) {
    const [links, cli] = [new Links(), released.cli(nodes)];
    links.#nodes = nodes;
    links.#user = { tokenFile: await cli.file(issuer.token("ann")) };
    await cli.run("bucket", "create", BUCKET, await cli.file(RULES));
    await cli.put(`${BUCKET}/old`, "shared");
    for (const node of nodes) await links.#share(released, node, "old");
    return links;
  }

  async check(version) {
    const ids = (links) => links.map(({ id }) => id).sort();
    for (const node of this.#nodes) {
      const listed = JSON.parse(await this.#run(version, node, "list", BUCKET, "--json"));
      assert.deepEqual(ids(listed), ids(this.#links.filter(({ status }) => status !== 401)), `the links at ${node.name}`);
      for (const { url, status } of this.#links) {
        const response = await fetch(url.replace(new URL(url).origin, node.url));
        assert.deepEqual([response.status, (await response.text()) === "shared"], [status, status === 200], `${url} at ${node.name}`);
      }
    }
  }

  /** A version link ends at a caption edit, and a pinned one at another body. */
  async checkPin(current, isPinned) {
    const store = current.store(this.#nodes, { bucket: BUCKET });
    await store.put("pinned", "shared");
    const made = await Promise.all(this.#nodes.map((node) => this.#share(current, node, "pinned", "--pin")));
    for (const { pinned, version } of made) assert.deepEqual([pinned, version === null], [isPinned, isPinned]);
    await this.check(current);
    await store.setMetadata("pinned", { metadata: { caption: "edited" } });
    for (const link of made) link.status = isPinned ? 200 : 404;
    await this.check(current);
    await store.put("pinned", "another file");
    for (const link of made) link.status = 404;
    await this.check(current);
  }

  async checkRevoked(released, current) {
    await this.check(released);
    for (const [at, link] of this.#links.entries()) {
      await this.#run(at % 2 ? released : current, this.#nodes[at % this.#nodes.length], "revoke", BUCKET, link.id);
      link.status = 401;
    }
    await this.check(current);
  }

  async #share(version, node, key, ...flags) {
    const link = { ...JSON.parse(await this.#run(version, node, "create", `${BUCKET}/${key}`, "--json", ...flags)), status: 200 };
    this.#links.push(link);
    return link;
  }

  #run(version, node, ...args) {
    return version.signedIn(this.#user).cli([node]).run("share", ...args, "--endpoints-only");
  }
}

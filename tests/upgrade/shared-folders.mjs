// Deletes and renames folders that the released version has shared, in the bucket of released/sample.mjs.

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";

import { bearer } from "../harness/secured-node.mjs";
import { assertFails } from "../harness/server.mjs";

const BUCKET = "drive";
const OPEN = { grant: 200, link: 200 };
const ENDED = { grant: 403, link: 401 };

const newFolder = () => `${BUCKET}/users/ann/${randomUUID()}/`;

export class SharedFolders {
  static async create({ released, current, nodes, issuer }) {
    const ann = { tokenFile: await released.cli(nodes).file(issuer.token("ann")) };
    return Object.assign(new SharedFolders(), { released: released.signedIn(ann), current: current.signedIn(ann), nodes, issuer });
  }

  /** The new CLI ends the sharing through each node, whichever version that runs. */
  async checkDelete() {
    for (const node of this.nodes) await this.#delete(await this.#share(), node);
  }

  /** Below level 5, only an upgraded node renames, and only a folder without sharing. */
  async checkMixedRename({ upgraded, old }) {
    const shared = await this.#share();
    for (const node of [upgraded, old]) {
      assertFails(await this.current.cli([node]).attempt("mv", "-r", shared.folder, newFolder(), "--endpoints-only"), /upgrade/, 2);
    }
    await this.#assertAnswers(shared, OPEN);
    await this.#delete(shared, upgraded);

    const target = newFolder();
    await this.current.cli([upgraded]).run("mv", "-r", shared.folder, target, "--endpoints-only");
    assert.equal(`${await this.released.cli([old]).get(`${target}file`)}`, "a later file");
  }

  /** Shares a folder, and resolves to the check of its rename at level 5. */
  async prepareRename() {
    const shared = await this.#share();
    return async () => {
      const moved = { ...shared, folder: newFolder() };
      await this.current.cli(this.nodes).run("mv", "-r", shared.folder, moved.folder);
      await this.#assertAnswers(moved, OPEN);
      await this.#delete(moved, this.nodes[0]);
    };
  }

  /** The last node is the last to be upgraded, so it writes the released rows. */
  async #share() {
    const cli = this.released.cli(this.nodes.slice(-1));
    const folder = newFolder();
    await cli.put(`${folder}file`, "shared");
    const grant = await cli.json("grant", "create", folder, "--user=bob", "--endpoints-only");
    const link = await cli.json("share", "folder", folder, "--endpoints-only");
    const shared = { folder, grant, link };
    await this.#assertAnswers(shared, OPEN);
    return shared;
  }

  async #delete(shared, node) {
    const cli = this.current.cli([node]);
    await cli.run("rm", "-r", shared.folder, "--endpoints-only");
    await cli.put(`${shared.folder}file`, "a later file");
    await this.#assertAnswers(shared, ENDED);
  }

  async #assertAnswers({ folder, grant, link }, expected) {
    const headers = bearer(`hfa_${BUCKET}_${grant.id}_${this.issuer.token("bob")}`);
    for (const { name, url } of this.nodes) {
      const ofGrant = await fetch(`${url}/o/${folder}file`, { headers });
      const ofLink = await fetch(`${url}${new URL(link.url).pathname}file`);
      assert.deepEqual({ name, grant: ofGrant.status, link: ofLink.status }, { name, ...expected });
    }
  }
}

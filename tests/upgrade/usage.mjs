// Quotas, `holdfast du` and `holdfast upload list`, over data that the released version wrote.

import assert from "node:assert/strict";
import { randomBytes, randomUUID } from "node:crypto";

import { bearer } from "../harness/secured-node.mjs";
import { frame } from "../limits/protobuf.mjs";
import { encodeRequest } from "../limits/schema.mjs";
import { ask, QUOTA_BYTES } from "./access.mjs";
import { BUCKET } from "./version.mjs";

/** One stored inline and one in chunks. They leave less than `PUT_BYTES` of the quota. */
const STORED_SIZES = [500_000, 3_400_000];
const PUT_BYTES = 900_000;
const CHUNK_BYTES = 1 << 20;
const FULL_FOLDER = "users/full/";
const UNFINISHED_KEY = "users/paused/film.mp4";

export class Usage {
  #issuer;
  #upload = randomBytes(16);

  static async create({ issuer }, node) {
    for (const size of STORED_SIZES) {
      const { status, text } = await ask(node, issuer.token("full"), "PUT", FULL_FOLDER + size, randomBytes(size));
      assert.equal(status, 200, text);
    }
    const usage = new Usage(issuer);
    await usage.#writeChunk(node, 0);
    return usage;
  }

  constructor(issuer) {
    this.#issuer = issuer;
  }

  /** Through each node, the full folder takes no more, and an empty one takes exactly what fits. */
  async checkQuotas(nodes) {
    const fitting = Math.floor(QUOTA_BYTES / PUT_BYTES);
    for (const node of nodes) {
      assert.equal(await this.#put(node, "full"), "quota-exceeded", `the full folder, through ${node.name}`);
      const [user, outcomes] = [randomUUID(), []];
      for (let count = 0; count <= fitting; count++) outcomes.push(await this.#put(node, user));
      assert.deepEqual(outcomes, [...Array(fitting).fill("stored"), "quota-exceeded"], `an empty folder, through ${node.name}: ${outcomes}`);
    }
  }

  async checkTotals(current, upgradedNodes) {
    const expected = { objects: STORED_SIZES.length, bytes: STORED_SIZES.reduce((sum, size) => sum + size) };
    for (const node of upgradedNodes) {
      const { objects, bytes } = JSON.parse(await current.cli([node]).run("du", `${BUCKET}/${FULL_FOLDER}`, "--json"));
      assert.deepEqual({ objects, bytes }, expected);
    }
  }

  async checkUploadsNotListed(current, upgradedNodes) {
    for (const node of upgradedNodes) {
      const { status, stderr } = await current.cli([node]).attempt("upload", "list", BUCKET);
      assert.notEqual(status, 0, `${node.name} lists uploads before the level has risen`);
      assert.match(stderr, /feature level/);
    }
  }

  /** The released version stores no key with an unfinished upload, so its next chunk has to supply that. */
  async checkResumedUploadListed(current, nodes) {
    await this.#writeChunk(nodes[0], 1);
    for (const node of nodes) {
      const listing = await current.cli([node]).run("upload", "list", BUCKET, "--json");
      const upload = JSON.parse(listing).find(({ key }) => key === UNFINISHED_KEY);
      assert.equal(upload?.bytes, 2 * CHUNK_BYTES, `${node.name} lists: ${listing}`);
    }
  }

  async #writeChunk(node, index) {
    const chunk = { bucket: BUCKET, key: UNFINISHED_KEY, upload: this.#upload, index, body: randomBytes(CHUNK_BYTES) };
    const response = await fetch(`${node.url}/holdfast.v1.Chunks/Write`, {
      method: "POST",
      headers: { "content-type": "application/grpc-web+proto", ...bearer(this.#issuer.token("paused")) },
      body: frame(encodeRequest("WriteChunkRequest", chunk)),
    });
    assert.match(await response.text(), /grpc-status: ?0\r\n/, `Chunks/Write: ${response.headers.get("grpc-message")}`);
  }

  async #put(node, user) {
    const { status, text } = await ask(node, this.#issuer.token(user), "PUT", `users/${user}/${randomUUID()}`, randomBytes(PUT_BYTES));
    return status === 200 ? "stored" : JSON.parse(text).code;
  }
}

// Sends tus requests without a client library: those that no client would send, and where retries would hide an answer.

import assert from "node:assert/strict";
import { once } from "node:events";
import { request } from "node:http";
import { text } from "node:stream/consumers";

import { bearer } from "../../harness/secured-node.mjs";
import { until } from "../../harness/wait.mjs";

export const VERSION = "1.0.0";
export const BODY_TYPE = { "content-type": "application/offset+octet-stream" };

/** The value of `Upload-Metadata` for an object of strings or bytes. */
export function encodeMetadata(metadata) {
  const pairs = Object.entries(metadata).filter(([, value]) => value !== undefined);
  return pairs.map(([name, value]) => `${name} ${Buffer.from(value).toString("base64")}`).join(",");
}

/** Asserts a response's status, and that an error has a text that matches `cause`. Resolves to the response. */
export async function answers(pending, status, cause = /\w/) {
  const response = await pending;
  const { method, headers, body } = response;
  assert.equal(response.status, status, `${method}: expected ${status}, got ${response.status}: ${body}`);
  assert.equal(headers["tus-resumable"], VERSION);
  if (status >= 400 && method !== "HEAD") {
    assert.match(headers["content-type"], /^text\/plain/);
    assert.match(body, cause);
  }
  return response;
}

/** One caller, who uploads to a folder of a bucket. A header or metadata value of `undefined` leaves out the default. */
export class Sender {
  constructor({ url, token, bucket, folder }) {
    Object.assign(this, { url, token, bucket, folder });
    this.endpoint = `${url}/_tus`;
  }

  /** A sender who differs in these fields. */
  with(changes) {
    return new Sender({ ...this, ...changes });
  }

  /** `BUCKET/KEY` of a file. */
  objectOf(fileName) {
    return `${this.bucket}/${this.folder}${fileName}`;
  }

  metadataOf(fileName) {
    return { bucketName: this.bucket, objectName: this.folder + fileName };
  }

  /** The URL of an upload that was created elsewhere, at this sender's node. */
  own(location) {
    return this.url + location.slice(location.indexOf("/_tus/"));
  }

  post(fileName, length, { metadata, headers, body } = {}) {
    const described = { "upload-length": length, "upload-metadata": encodeMetadata({ ...this.metadataOf(fileName), ...metadata }) };
    return this.send("POST", this.endpoint, { headers: { ...described, ...(body && BODY_TYPE), ...headers }, body });
  }

  /** Creates an upload, and resolves to its URL. */
  async create(fileName, length, options) {
    const { headers } = await answers(this.post(fileName, length, options), 201);
    return headers.location;
  }

  patch(location, offset, body, headers) {
    return this.send("PATCH", location, { headers: { ...BODY_TYPE, "upload-offset": offset, ...headers }, body });
  }

  /** Sends a chunk that must be acknowledged. */
  async append(location, offset, body) {
    const { headers } = await answers(this.patch(location, offset, body), 204);
    assert.equal(Number(headers["upload-offset"]), offset + Buffer.byteLength(body));
  }

  async offset(location) {
    const { headers } = await answers(this.send("HEAD", location), 200);
    return Number(headers["upload-offset"]);
  }

  untilOffset(location, offset) {
    return until(`the offset is at least ${offset}`, async () => (await this.offset(location)) >= offset);
  }

  /** Starts a PATCH of `length` bytes, and resolves once the server asks for its body. */
  beginPatch(location, offset, length) {
    return this.#begin("PATCH", location, { "upload-offset": offset, "content-length": length });
  }

  /** Starts a POST that carries a whole file, and resolves once the server asks for its body. */
  beginPost(fileName, length) {
    const metadata = encodeMetadata(this.metadataOf(fileName));
    return this.#begin("POST", this.endpoint, { "upload-length": length, "upload-metadata": metadata, "content-length": length });
  }

  /** Resolves to the response's `status`, `headers` and `body`. */
  send(method, url, { headers, body } = {}) {
    return new Exchange(method, url, this.#headers(headers)).end(body);
  }

  async #begin(method, url, headers) {
    const exchange = new Exchange(method, url, this.#headers({ ...BODY_TYPE, ...headers, expect: "100-continue" }));
    await exchange.untilContinue();
    return exchange;
  }

  #headers(headers) {
    const all = { "tus-resumable": VERSION, ...bearer(this.token), ...headers };
    return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== undefined));
  }
}

/** One request on a connection of its own. */
class Exchange {
  #request;
  #response;

  constructor(method, url, headers) {
    this.#request = request(url, { method, headers, agent: false });
    this.#response = new Promise((resolve, reject) => {
      this.#request.on("response", resolve).on("error", reject);
    }).then(async (response) => ({ method, status: response.statusCode, headers: response.headers, body: await text(response) }));
    // A request that is cut has no response, and nobody waits for one.
    this.#response.catch(() => {});
  }

  async untilContinue() {
    const refusal = await Promise.race([once(this.#request, "continue").then(() => undefined), this.#response]);
    assert.equal(refusal, undefined);
  }

  /** Resolves once the kernel has taken the bytes. */
  write(bytes) {
    return new Promise((resolve) => this.#request.write(bytes, resolve));
  }

  /** Sends the rest of the body, and resolves to the response. */
  end(bytes) {
    this.#request.end(bytes);
    return this.#response;
  }

  /** Sends no more, and resolves to the response. */
  stall() {
    return this.#response;
  }

  /** Closes the connection in the middle of the body. The bytes written so far still arrive. */
  cut() {
    this.#request.socket.end();
  }
}

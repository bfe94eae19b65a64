// An honest user at the flooder's address. It opens new connections every time, and never retries.

import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";

import { BUCKET } from "../harness/secured-node.mjs";
import { MIB } from "./accounts.mjs";
import { BEGIN, BODY, call, END, STREAMED_BODY_BYTES } from "./grpc.mjs";
import { decode, encode } from "./protobuf.mjs";
import { encodeRequest } from "./schema.mjs";

const SMALL_BYTES = 1_000;
const LARGE_BYTES = MIB + 100_000;

export class Bystander {
  #node;
  #token;
  #bytes = randomBytes(2 * LARGE_BYTES);
  #offset = 0;

  constructor(node) {
    this.#node = node;
    this.#token = node.issuer.token("bob");
  }

  /** Puts small objects and reads them back. Resolves to the failures. */
  small() {
    return this.#attempt([
      [viaHttp, SMALL_BYTES],
      [viaUnaryCalls, SMALL_BYTES],
    ]);
  }

  /** The same with every size that takes another path through the node. */
  everySize() {
    return this.#attempt([
      [viaHttp, SMALL_BYTES],
      [viaHttp, LARGE_BYTES],
      [viaUnaryCalls, SMALL_BYTES],
      [viaUnaryCalls, MIB],
      [viaStreams, LARGE_BYTES],
    ]);
  }

  async #attempt(trips) {
    const client = { node: this.#node, token: this.#token, session: this.#node.session() };
    const failures = [];
    // Each time has other bytes, so that the previous object cannot pass for the new one.
    this.#offset = (this.#offset + 1) % LARGE_BYTES;
    const attempts = trips.map(async ([trip, size]) => {
      const body = this.#bytes.subarray(this.#offset, this.#offset + size);
      try {
        assert(body.equals(await trip(client, `users/bob/${trip.name}-${size}`, body)), "it read other bytes");
      } catch (error) {
        failures.push(`another user's ${size} bytes ${trip.name}: ${error.message}`);
      }
    });
    await Promise.all(attempts);
    client.session.destroy();
    return failures;
  }
}

async function viaHttp({ node, token }, key, body) {
  const send = async (method, options) => {
    const response = await node.request(method, `/o/${BUCKET}/${key}`, { token, ...options });
    if (response.status !== 200) throw new Error(`${method}: ${response.status} ${response.body}`);
    return response.body;
  };
  await send("PUT", { body });
  return send("GET");
}

async function viaUnaryCalls({ session, token }, key, body) {
  await call(session, token, "Objects/Put", [encodeRequest("PutRequest", { bucket: BUCKET, key, body })]);
  return bodyOf(await call(session, token, "Objects/Get", [encodeRequest("GetRequest", { bucket: BUCKET, key })]));
}

async function viaStreams({ session, token }, key, body) {
  const parts = [[BEGIN, encodeRequest("PutRequest", { bucket: BUCKET, key })]];
  for (let at = 0; at < body.length; at += STREAMED_BODY_BYTES) parts.push([BODY, body.subarray(at, at + STREAMED_BODY_BYTES)]);
  parts.push([END, ""]);
  await call(session, token, "Streams/Put", parts.map((part) => encode([part])));
  return bodyOf(await call(session, token, "Streams/Get", [encodeRequest("GetStreamRequest", { bucket: BUCKET, key })]));
}

function bodyOf(messages) {
  return Buffer.concat(messages.flatMap((message) => decode(message).get(BODY) ?? []));
}

// One well-behaved gRPC call over HTTP/2, never retried.

import assert from "node:assert/strict";

import { bearer } from "../harness/secured-node.mjs";
import { within } from "../harness/wait.mjs";
import { frame, unframe } from "./protobuf.mjs";

export const GRPC_HEADERS = { "content-type": "application/grpc", te: "trailers" };
/** Field numbers: `body` in every message, and the other parts of PutStreamRequest. */
export const [BODY, BEGIN, END] = [15, 1, 2];
/** The largest `body` of Streams/Put. */
export const STREAMED_BODY_BYTES = 64 << 10;

const CALL_TIMEOUT_MS = 60_000;

/** Sends `messages` to an RPC such as "Objects/Get", which must succeed. Resolves to the response's messages. */
export async function call(session, token, rpc, messages) {
  const stream = session.request({ ":method": "POST", ":path": `/holdfast.v1.${rpc}`, ...GRPC_HEADERS, ...bearer(token) });
  const [headers, pieces] = [{}, []];
  for (const event of ["response", "trailers"]) stream.on(event, (received) => Object.assign(headers, received));
  stream.on("data", (piece) => pieces.push(piece));
  const ended = new Promise((resolve, reject) => stream.on("end", resolve).on("close", resolve).on("error", reject));
  stream.end(Buffer.concat(messages.map((message) => frame(message))));
  await within(CALL_TIMEOUT_MS, rpc, ended);
  const status = headers["grpc-status"];
  assert(status === "0", `${rpc}: status ${status}: ${decodeURIComponent(headers["grpc-message"] ?? "")}`);
  return unframe(Buffer.concat(pieces));
}

// Native calls over grpc-web, with answers in the shape of wire.mjs.

import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { request } from "node:http";

import { operationId } from "../../limits/operation-id.mjs";
import { frame } from "../../limits/protobuf.mjs";
import { encodeRequest, RPCS } from "../../limits/schema.mjs";
import { MIB } from "./objects.mjs";

export const [OK, FORBIDDEN, UNAUTHENTICATED] = ["grpc 0", "grpc 7", "grpc 16"];

const IF_VERSION = 3;
/** What an RPC needs beyond the common fields. */
const FIELDS = {
  "Access/ExportSettings": { reader: "0".repeat(16) },
  "Access/Sign": { verbs: "read", expires_in_s: 3600 },
  "Chunks/Begin": { size: 2 * MIB },
  "Chunks/Write": { body: "x" },
  "Chunks/Complete": { size: 2 * MIB, hash: randomBytes(32) },
  "Chunks/Read": { size: 2 * MIB, hash: randomBytes(32) },
  "Folders/Rename": { from: "folder/", to: "renamed/" },
  "Folders/Unshare": { prefix: "folder/" },
  "Grants/Create": { path: "folder/", role: "viewer" },
  "Grants/SetRole": { id: "0".repeat(32), role: "viewer" },
  "Metadata/Replace": { condition: { kind: IF_VERSION, version: `1-1-1-${"1".repeat(32)}` } },
  "Shares/CreateFolder": { prefix: "folder/" },
  "Shares/CreateResizedFolder": { prefix: "folder/", image: "width=64" },
  "Shares/Revoke": { id: "0".repeat(44) },
  "Versions/Rewind": { unix_ms: Date.now() },
  "Versions/SetLock": { legal_hold: 1 },
  "Versions/Undelete": { version_id: "" },
};

/** Fields with which any RPC gets as far as its authorization. */
export function validFields(name, bucket, key) {
  const ids = { op_id: operationId(), upload: randomBytes(16), version_id: "null" };
  return { bucket, key, from: { bucket, key: "absent" }, name: "absent", dry_run: 1, ...ids, ...FIELDS[name] };
}

/** `name` is as in "Objects/Get", and `values` has the request's fields by name. */
export function rpc(url, name, values, headers) {
  const message = encodeRequest(RPCS.find((rpc) => rpc.name === name).request, { request_id: operationId(), ...values });
  return sendMessage(`${url}/holdfast.v1.${name}`, message, headers);
}

/** A watch is left after its first bytes. A refusal's `body` is its message. */
export async function sendMessage(url, message, given) {
  const outgoing = request(url, { method: "POST", headers: { "content-type": "application/grpc-web+proto", ...given } });
  const [response] = await once(outgoing.end(frame(message)), "response");
  const { headers, headersDistinct: lines, statusCode } = response;
  let body = decodeURIComponent(headers["grpc-message"] ?? "");
  for await (const piece of response.setEncoding("latin1")) {
    body += piece;
    if (url.endsWith("/Watch")) break;
  }
  const status = headers["grpc-status"] ?? body.match(/grpc-status: ?(\d+)/)?.[1] ?? 0;
  return { outcome: statusCode === 200 ? `grpc ${status}` : `${statusCode}`, headers, lines, body };
}

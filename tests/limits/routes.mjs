// Every RPC and route of the client port, as requests of one account.
//
// A route has a `name`, the `protocols` that it is flooded on, `method`, `path`, `headers`, and these bodies:
//
//   valid      a complete request
//   largest    about the largest that the node has to accept
//   opening    the start of one that never ends, and `filler`, which may follow it any number of times
//   oversized  the start of one that is far too large
//
// `buffers` is "request" or "response" where that side is large enough to fill a memory budget.
// `prepare`, if a route has it, runs before each wave and resolves to changes of the route.

import { randomBytes } from "node:crypto";

import { BUCKET, bearer } from "../harness/secured-node.mjs";
import { MIB } from "./accounts.mjs";
import { BODY, END, GRPC_HEADERS, STREAMED_BODY_BYTES } from "./grpc.mjs";
import { operationId } from "./operation-id.mjs";
import { encode, frame } from "./protobuf.mjs";
import { s3Routes, sessionRoutes } from "./s3-routes.mjs";
import { carriesBody, encodeRequest, isBatch, RPCS } from "./schema.mjs";
import { tusRoutes } from "./tus-routes.mjs";

const EMPTY = Buffer.alloc(0);
const ZEROS = Buffer.alloc(MIB);
/** With a MiB each, just within the limit of docs/http.md. */
const BATCH_ITEMS = 15;
/** A field that no message has, and that decoders skip. */
const PADDING = encode([[1000, ZEROS]]);

/** The services that are not Holdfast's own, with a valid message. */
export const STANDARD_RPCS = [
  ["grpc.health.v1.Health/Check", EMPTY],
  ["grpc.health.v1.Health/Watch", EMPTY],
  ["grpc.reflection.v1.ServerReflection/ServerReflectionInfo", encode([[4, "holdfast.v1.Objects"]])],
  ["grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo", encode([[4, "holdfast.v1.Objects"]])],
];

/** A user signs S3 requests in a session. Those of the anonymous account name `accessKeyId`, but lack its secret. */
export async function routesOf(node, account, accessKeyId) {
  const native = [
    ...RPCS.flatMap((rpc) => ownRpc(rpc, account)),
    ...STANDARD_RPCS.flatMap(([name, message]) => standardRpc(name, message)),
    ...plainRoutes(account, await consoleFiles(node)),
    ...tusRoutes(node, account),
  ].map((route) => ({ ...route, headers: { ...route.headers, ...bearer(account.token) } }));
  const defaults = { protocols: ["h1", "h2"], valid: EMPTY, largest: ZEROS, opening: EMPTY, filler: ZEROS, oversized: EMPTY };
  const s3 = account.token ? sessionRoutes(node, account) : s3Routes(account, accessKeyId);
  return [...native, ...s3].map((route) => ({ ...defaults, ...route }));
}

function ownRpc({ name, request, response, streamsRequests }, account) {
  const values = { bucket: BUCKET, prefix: account.folder, ...subjectOf(name, account) };
  const valid = frame(encodeRequest(request, values, BATCH_ITEMS));
  const buffers = (carriesBody(request) && "request") || (carriesBody(response) && "response");
  const bodies = { valid, opening: valid, oversized: frame(EMPTY, 1024 * MIB) };
  if (streamsRequests) {
    const part = frame(encode([[BODY, ZEROS.subarray(0, STREAMED_BODY_BYTES)]]));
    bodies.filler = Buffer.concat(Array(MIB / STREAMED_BODY_BYTES).fill(part));
    bodies.largest = Buffer.concat([valid, bodies.filler, bodies.filler]);
    bodies.valid = Buffer.concat([valid, part, frame(encode([[END, EMPTY]]))]);
  } else if (buffers === "request") {
    bodies.filler = frame(encodeRequest(request, { ...values, body: ZEROS }));
    bodies.largest = isBatch(request) ? frame(encodeRequest(request, { ...values, body: ZEROS }, BATCH_ITEMS)) : bodies.filler;
  } else {
    bodies.filler = frame(Buffer.concat([valid.subarray(5), PADDING]));
    bodies.largest = bodies.filler;
  }
  return dialects(name, `/holdfast.v1.${name}`, { ...bodies, buffers });
}

/** Reads name the stored objects. Every other RPC gets a key that it may overwrite or delete. */
function subjectOf(rpc, { folder, inline, large, scratch, chunks }) {
  if (rpc === "Chunks/Read") return { key: large, ...chunks };
  if (rpc === "Streams/Get") return { key: large };
  if (rpc.startsWith("Versions/")) return versionSubjectOf(rpc, inline, scratch);
  if (/\/(Get|Head)/.test(rpc)) return { key: inline };
  // A real run would end the link that other routes read through.
  if (rpc.startsWith("Folders/")) return { from: `${folder}from/`, to: `${folder}to/`, dry_run: 1 };
  if (rpc === "Shares/CreateResizedFolder") return { request_id: randomBytes(16), image: "width=64" };
  if (rpc.startsWith("Shares/")) return { key: inline, request_id: randomBytes(16), id: "0".repeat(44) };
  if (rpc.startsWith("Grants/")) return { path: folder, role: "editor", request_id: randomBytes(16), id: "0".repeat(32) };
  if (rpc === "Search/Find") return { sort: "newest", limit: 1000 };
  if (rpc.startsWith("Hooks/")) return { name: "absent", request_id: randomBytes(16) };
  const write = { key: scratch, upload: randomBytes(16) };
  if (rpc === "Objects/Copy") return { ...write, from_key: inline };
  if (rpc === "Objects/Rename") return { key: `${scratch}-renamed`, from_key: scratch };
  if (rpc === "Objects/Outcome") return { ...write, op_id: operationId() };
  if (rpc === "Chunks/Write") return { ...write, body: "x" };
  if (rpc === "Chunks/Complete") return { ...chunks, ...write };
  return write;
}

/** The bucket has no versioning, so each object is its key's version `null`. */
function versionSubjectOf(rpc, inline, scratch) {
  if (rpc === "Versions/Get") return { key: inline, version_id: "null" };
  if (rpc === "Versions/Undelete") return { key: scratch };
  if (/Restore|Purge|SetLock/.test(rpc)) return { key: scratch, version_id: "null" };
  return { dry_run: 1, unix_ms: Date.now() };
}

function standardRpc(name, message) {
  const [valid, largest] = [frame(message), frame(Buffer.concat([message, PADDING]))];
  return dialects(name, `/${name}`, { valid, largest, opening: valid, filler: largest, oversized: frame(EMPTY, 1024 * MIB) });
}

function dialects(name, path, bodies) {
  const route = { name, method: "POST", path, ...bodies };
  return [
    { ...route, protocols: ["h2"], headers: GRPC_HEADERS },
    { ...route, headers: { "content-type": "application/grpc-web+proto" } },
  ];
}

function plainRoutes({ folder, link, inline, large, picture, scratch }, files) {
  const route = (name, method, path, more) => ({ name, method, path, ...more });
  const object = (key) => `/o/${BUCKET}/${key}`;
  const preflight = { origin: "https://app.test", "access-control-request-method": "PUT" };
  return [
    route("PUT /o/ inline", "PUT", object(scratch), { buffers: "request" }),
    route("PUT /o/ large", "PUT", object(scratch), { buffers: "request", largest: Buffer.alloc(3 * MIB) }),
    route("GET /o/ inline", "GET", object(inline), { buffers: "response" }),
    route("GET /o/ large", "GET", object(large), { buffers: "response" }),
    // Its variant has 3.6 MB, which is more than a read reserves at first.
    route("GET /o/ resized", "GET", `${object(picture)}?width=1200`, { buffers: "response" }),
    route("GET /o/ no picture", "GET", `${object(large)}?width=64`),
    route("GET /o/ forged signer", "GET", `${object(picture)}?width=64&token=hfg_AAAA.${"0".repeat(64)}`),
    route("GET /o/ forged share", "GET", `${object(picture)}?token=hfl_${"0".repeat(44)}_${"0".repeat(32)}`),
    route("GET /_s/ large", "GET", `${link}large`, { buffers: "response" }),
    route("GET /_s/ listing", "GET", link),
    route("PUT /_s/", "PUT", `${link}scratch`),
    route("HEAD /o/", "HEAD", object(large)),
    ...["DELETE", "POST", "PATCH"].map((method) => route(`${method} /o/`, method, object(scratch))),
    route("OPTIONS /o/", "OPTIONS", object(scratch), { headers: preflight }),
    route("GET /o/ listing", "GET", `/o/${BUCKET}?prefix=${folder}`),
    ...["/metrics", "/healthz", "/readyz", "/minio/health/cluster", "/minio/admin/v3/info", ...files].map((path) => route(`GET ${path}`, "GET", path)),
  ];
}

/** The console's page, and the files that it names. */
async function consoleFiles(node) {
  const page = (await node.request("GET", "/")).body.toString();
  const named = [...page.matchAll(/(?:src|href)="(?:\.?\/)?([\w./-]+\.(?:js|css))"/g)].map(([, path]) => `/${path}`);
  return ["/", ...new Set(named)];
}

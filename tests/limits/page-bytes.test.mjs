// A page of a gRPC listing stays below the 4 MiB that clients accept by default, and paging loses and repeats nothing.

import assert from "node:assert/strict";
import { connect } from "node:http2";
import { test } from "node:test";

import { createSecrets } from "../harness/cluster.mjs";
import { Scope } from "../harness/scope.mjs";
import { bearer } from "../harness/secured-node.mjs";
import { forEachNumber, MIB, Server } from "../harness/server.mjs";
import { call, GRPC_HEADERS } from "./grpc.mjs";
import { operationId } from "./operation-id.mjs";
import { decode, decodeAll, encode, frame } from "./protobuf.mjs";
import { encodeRequest } from "./schema.mjs";

/** A debug build on a busy machine can need more than the default 10 s to read 1,000 of these heads. */
const LONG_DEADLINE = { "grpc-timeout": "55S" };
const WITH_ATTRIBUTES = { "x-holdfast-attributes": "1" };
/** Every tenth key is in a folder of its own, so that common prefixes lie on both sides of a page's end. */
const KEYS = Array.from({ length: 1000 }, (_, at) => `${1000 + at}${at % 10 === 5 ? "/" : "-"}`.padEnd(1024, "k"));
const FILES = KEYS.filter((key) => !key.includes("/"));
const FOLDERS = KEYS.filter((key) => key.includes("/")).map((key) => key.slice(0, 5));
const VERSIONS_OF_ONE_KEY = 300;

/** The metadata, stored headers and attributes of a PutRequest, each at its limit. */
const LARGEST_HEAD = encode([
  ...mapEntries({ field: 6, count: 64, bytes: 32, name: (at) => `m${at}` }),
  ...mapEntries({ field: 13, count: 1, bytes: 3072, name: () => "cache-control" }),
  ...mapEntries({ field: 13, count: 256, bytes: 32, name: (at) => `s3:a${at}` }),
]);

const valuesOf = (messages, field) => messages.flatMap(decodeAll).flatMap(([number, value]) => (number === field ? [value] : []));
const textsOf = (messages, field) => valuesOf(messages, field).map(String);
/** The first field of each listing leads to its keys, through `depth` further messages. */
const keysOf = (messages, { depth }) => (depth === 0 ? textsOf(messages, 1) : keysOf(valuesOf(messages, 1), { depth: depth - 1 }));

test("listings of the largest heads", async (t) => {
  const scope = Scope.of(t);
  const secrets = await createSecrets(scope);
  const { cli, url } = await Server.start(scope, "node", { secrets });
  await cli.run("bucket", "create", "b", await cli.file("versioning = true"));
  const connection = connect(url);
  scope.defer(() => connection.destroy());
  const plain = { request: (headers) => connection.request({ ...headers, ...LONG_DEADLINE }) };
  const withAttributes = { request: (headers) => plain.request({ ...headers, ...WITH_ATTRIBUTES }) };
  const mutation = (type, key) => encodeRequest(type, { bucket: "b", key, op_id: operationId() });
  const put = (key) => call(withAttributes, secrets.adminKey, "Objects/Put", [Buffer.concat([mutation("PutRequest", key), LARGEST_HEAD])]);
  await forEachNumber(KEYS.length, (at) => put(KEYS[at]));

  async function pagesOf({ rpc, type, session = withAttributes, tokenField = 3, ...fields }) {
    const pages = [];
    let token = "";
    do {
      const request = encodeRequest(type, { bucket: "b", page_size: 1000, page_token: token, cursor: token, ...fields });
      const [page] = await call(session, secrets.adminKey, rpc, [request]);
      assertFits(page);
      pages.push(page);
      assert(pages.length <= KEYS.length, "the listing does not end");
      token = decode(page).get(tokenField);
    } while (token);
    return pages;
  }

  async function assertListsAll({ depth, ...request }) {
    assert.deepEqual(keysOf(await pagesOf({ ...request, session: plain }), { depth }), KEYS);
    const pages = await pagesOf({ ...request, delimiter: "/" });
    assert.deepEqual(keysOf(pages, { depth }), FILES);
    assert.deepEqual(textsOf(pages, 2), FOLDERS);
  }

  await t.test("objects", () => assertListsAll({ rpc: "Objects/List", type: "ListRequest", depth: 1 }));
  await t.test("versions", () => assertListsAll({ rpc: "Versions/List", type: "ListVersionsRequest", depth: 2 }));

  for (const sort of ["key", "newest"]) {
    await t.test(`a search by ${sort}`, async () => {
      const pages = await pagesOf({ rpc: "Search/Find", type: "FindRequest", tokenField: 2, sort, limit: 1000 });
      assert.deepEqual(keysOf(pages, { depth: 1 }).sort(), KEYS);
    });
  }

  await t.test("a watch", async () => {
    const headers = { ":method": "POST", ":path": "/holdfast.v1.Watch/Watch", ...GRPC_HEADERS, ...bearer(secrets.adminKey) };
    const stream = connection.request({ ...headers, ...WITH_ATTRIBUTES });
    stream.end(frame(encodeRequest("WatchRequest", { bucket: "b" })));
    const pages = [];
    for await (const message of messagesOf(stream)) {
      assertFits(message);
      pages.push(...valuesOf([message], 4));
      const isListed = decode(message).has(3);
      if (isListed) break;
    }
    assert.deepEqual(keysOf(pages, { depth: 1 }), KEYS);
  });

  await t.test("the trash", async () => {
    await forEachNumber(KEYS.length, (at) => call(plain, secrets.adminKey, "Objects/Delete", [mutation("DeleteRequest", KEYS[at])]));
    await assertListsAll({ rpc: "Versions/ListTrash", type: "ListRequest", depth: 3 });
  });

  await t.test("a page that ends among the versions of one key", async () => {
    for (let count = 0; count < VERSIONS_OF_ONE_KEY; count++) await put("one");
    for (const selection of [{ key: "one" }, { prefix: "one" }]) {
      const pages = await pagesOf({ rpc: "Versions/List", type: "ListVersionsRequest", ...selection });
      const ids = textsOf(valuesOf(pages, 1), 2);
      assert.equal(ids.length, VERSIONS_OF_ONE_KEY);
      assert.equal(new Set(ids).size, VERSIONS_OF_ONE_KEY);
    }
  });
});

function assertFits(message) {
  assert(message.length < 4 * MIB, `a message has ${message.length} bytes`);
}

/** The entries of a map field, each with `bytes` in its name and value together. */
function mapEntries({ field, count, bytes, name }) {
  return Array.from({ length: count }, (_, at) => [field, encode([[1, name(at)], [2, "v".repeat(bytes - name(at).length)]])]);
}

async function* messagesOf(stream) {
  let buffered = Buffer.alloc(0);
  for await (const piece of stream) {
    buffered = Buffer.concat([buffered, piece]);
    while (buffered.length >= 5) {
      const end = 5 + buffered.readUInt32BE(1);
      if (buffered.length < end) break;
      yield buffered.subarray(5, end);
      buffered = buffered.subarray(end);
    }
  }
}

/** Failover and decoding, with a fake `fetch`. The console's tests run every call against real nodes. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { Admin, type AdminOptions, histogramQuantile, type KeyRequest, parseMetrics, usage } from "./admin.js";
import { CONTENT_TYPE, frame } from "./grpc-web.js";
import { encode, type Field, Message } from "./protobuf.js";
import "./virtual-clock.js";

const [A, B] = ["https://a.test", "https://b.test"];

function reply(...fields: Field[]): Response {
  const trailer = "grpc-status:0";
  const body = new Blob([frame([encode(fields)], () => 0).body, Uint8Array.of(0x80, 0, 0, 0, trailer.length), trailer]);
  return new Response(body, { headers: { "content-type": CONTENT_TYPE } });
}

function refusal(code: string): Response {
  const details = Buffer.from(encode([[3, encode([[2, encode([[1, code]])]])]])).toString("base64");
  return new Response(null, {
    headers: { "content-type": CONTENT_TYPE, "grpc-status": "2", "grpc-status-details-bin": details },
  });
}

/** `undefined` is a lost answer. */
function scripted(answers: (Response | undefined)[], options: AdminOptions = {}) {
  const requests: Request[] = [];
  const fetch: AdminOptions["fetch"] = async (url, init) => {
    requests.push(new Request(url, init));
    return answers.shift() ?? Promise.reject(new TypeError("fetch failed"));
  };
  return { requests, admin: new Admin({ endpoints: [A, B], fetch, ...options }) };
}

test("a change fails over with the same request id", async () => {
  const { admin, requests } = scripted([undefined, reply([1, "id"], [2, "token"])]);
  assert.deepEqual(await admin.createKey({ name: "backup" }), { id: "id", token: "token" });
  assert.deepEqual(
    requests.map(({ url }) => new URL(url).origin),
    [A, B],
  );
  assert.deepEqual(await requests[0]?.arrayBuffer(), await requests[1]?.arrayBuffer());
});

test("a key's S3 id is the imported one, or else its own", async () => {
  const { admin } = scripted([reply([1, encode([[1, "a"]])], [1, encode([[1, "b"]])], [2, encode([[1, "b"], [2, "shop"]])])]);
  assert.deepEqual((await admin.listKeys()).map(({ accessKeyId }) => accessKeyId), ["a", "shop"]);
});

test("an import with a misspelt scope or without a secret is refused", async () => {
  const key = { name: "shop", accessKeyId: "shop", secretAccessKey: "kept-from-minio" };
  for (const mistake of [{ buckets: "media" }, { secretAccessKey: undefined as never }]) {
    await assert.rejects(scripted([reply()]).admin.importKey({ ...key, ...mistake }), { code: "invalid" });
  }
});

test("an expiry that a node would ignore creates no key", async () => {
  const { admin, requests } = scripted([reply([16, 3]), reply([16, 3])]);
  const key = { name: "shop", expires: new Date("2100-01-01") };
  const refused = { code: "invalid", message: /feature level 4/ };
  await assert.rejects(admin.createKey(key), refused);
  await assert.rejects(admin.importKey({ ...key, accessKeyId: "shop", secretAccessKey: "kept-from-minio" }), refused);
  for (const expires of [new Date(0), new Date("soon"), "90d", 0, null]) {
    await assert.rejects(admin.createKey({ ...key, expires: expires as Date }), { code: "invalid" });
  }
  assert.deepEqual(requests.map(({ url }) => url.split("/").at(-1)), ["Status", "Status"]);
});

test("scopes that are malformed, or that a node would ignore, create no key", async () => {
  const { admin, requests } = scripted([reply([16, 3])]);
  const key = { name: "shop", scopes: [{ bucket: "media" }, { bucket: "logs" }] };
  await assert.rejects(admin.createKey(key), { code: "invalid", message: /feature level 4/ });
  await assert.rejects(admin.createKey({ ...key, verbs: ["read"] }), { code: "invalid", message: /either scopes/ });
  for (const scopes of [[], null, "media", ["media"], [null], Array(1), [{}], [{ bucket: "media", verb: "read" }]]) {
    await assert.rejects(admin.createKey({ ...key, scopes: scopes as never }), { code: "invalid" });
  }
  assert.equal(requests.length, 1);
});

const READER: Field[] = [[3, "data"], [4, "media"], [5, "a/"], [6, "read"], [6, "list"]];
const SECOND_SCOPE = encode([[1, "logs"], [3, "delete"]]);

/** What is left of a listed key without the fields that a node assigns. */
async function restOfListed(key: Field[], ...details: Field[]) {
  const { admin } = scripted([reply([1, encode([[1, "id"], [2, "shop"], ...key])], [4, encode([[1, "id"], [2, encode(details)]])])]);
  const { id: _id, accessKeyId: _accessKeyId, created: _created, ...rest } = (await admin.listKeys())[0] ?? assert.fail();
  return rest;
}

/** The encoded key and further scopes that `createKey` sends. */
async function sentFor(key: KeyRequest): Promise<Uint8Array[]> {
  const { admin, requests } = scripted([reply([16, 4]), reply()]);
  await admin.createKey(key);
  const sent = new Message(new Uint8Array(await (requests.at(-1) ?? assert.fail()).arrayBuffer()).subarray(5));
  return [...sent.repeated(2), ...sent.repeated(4)];
}

test("the rest of a listed key creates a key with the same rights", async () => {
  assert.deepEqual(await sentFor(await restOfListed([[3, "admin"]])), [encode([[2, "shop"], [3, "admin"]])]);
  assert.deepEqual(await sentFor(await restOfListed(READER)), [encode([[2, "shop"], ...READER])]);
  assert.deepEqual(await sentFor(await restOfListed(READER, [1, SECOND_SCOPE])), [encode([[2, "shop"], ...READER]), SECOND_SCOPE]);
});

test("an edit that narrows a listed key applies or is refused", async () => {
  const key = await restOfListed(READER);
  const narrower = { bucket: "media", prefix: "a/b/", verbs: ["read"] } as const;
  assert.deepEqual(await sentFor({ ...key, ...narrower }), await sentFor({ name: "shop", ...narrower }));
  const ambiguous = [
    { ...key, scopes: [] },
    { ...key, scopes: [{ bucket: "media", verbs: narrower.verbs }] },
    { ...key, scopes: [{ bucket: "media", prefix: narrower.prefix }] },
    { ...key, scopes: [{ bucket: "logs" }] },
    { ...(await restOfListed(READER, [1, SECOND_SCOPE])), ...narrower },
  ];
  for (const edited of ambiguous) await assert.rejects(sentFor(edited), { code: "invalid", message: /scopes/ });
});

test("a listed key is not copied without its policies, its parent or being disabled", async () => {
  await assert.rejects(sentFor(await restOfListed(READER, [2, "readonly"])), { code: "invalid", message: /with policies/ });
  await assert.rejects(sentFor(await restOfListed(READER, [3, "root"])), { code: "invalid", message: /with a parent/ });
  await assert.rejects(sentFor(await restOfListed(READER, [4, 1])), { code: "invalid", message: /created disabled/ });
});

test("a retired key is marked, and can be replaced by a copy", async () => {
  const { admin } = scripted([reply([1, encode([[1, "a"]])], [1, encode([[1, "b"]])], [5, "b"])]);
  assert.deepEqual((await admin.listKeys()).map(({ retired }) => retired), [undefined, true]);
  const key = { ...(await restOfListed(READER)), retired: true };
  assert.deepEqual(await sentFor(key), [encode([[2, "shop"], ...READER])]);
});

test("a status without findings differs from that of an older node", async () => {
  const finding = encode([[1, "space"], [2, "critical"], [3, "full"], [4, "add a disk"]]);
  const { admin } = scripted([reply([25, finding], [27, 1]), reply([27, 1]), reply()]);
  assert.deepEqual((await admin.status()).findings, [{ code: "space", severity: "critical", problem: "full", remedy: "add a disk" }]);
  assert.deepEqual((await admin.status()).findings, []);
  assert.equal((await admin.status()).findings, undefined);
});

test("a node has its host, folder and maintenance, where they are known", async () => {
  const nodes: Field[][] = [[[18, "b.test:7071"], [19, "/mnt/1"], [21, 7]], [[18, "[::1]:7071"]], [[1, "older"]]];
  const { admin } = scripted([reply(...nodes.map((node): Field => [7, encode(node)]))]);
  assert.deepEqual((await admin.status()).nodes.map(({ host, folder, maintenanceUntil }) => [host, folder, maintenanceUntil]), [
    ["b.test", "/mnt/1", new Date(7)],
    ["[::1]", undefined, undefined],
    [undefined, undefined, undefined],
  ]);
});

test("a status has its machine, unless the node is older", async () => {
  const machine = encode([[1, encode([[1, "/b"], [2, "hangs"]])], [1, encode([[1, "/a"]])], [2, encode([[1, A]])], [3, 7]]);
  const { admin } = scripted([reply([24, machine]), reply()]);
  assert.deepEqual((await admin.status()).machine, {
    disks: [{ folder: "/a", fault: "" }, { folder: "/b", fault: "hangs" }],
    etcdMembers: [{ url: A, healthy: false, certificateExpires: undefined }],
    etcdCertificateExpires: new Date(7_000),
  });
  const older = await admin.status();
  assert.deepEqual([older.warnings, older.risks, older.machine], [[], [], undefined]);
});

test("a refusal is final, but leaves a change with a lost answer in doubt", async () => {
  await assert.rejects(scripted([refusal("forbidden"), reply()]).admin.revokeKey("id"), { code: "forbidden" });
  await assert.rejects(scripted([undefined, refusal("forbidden")]).admin.revokeKey("id"), { code: "outcome-unknown" });
  await assert.rejects(scripted([]).admin.listKeys(), { code: "network" });
});

test("a refused token is refreshed once", async () => {
  const { admin, requests } = scripted([refusal("unauthenticated"), refusal("unauthenticated")], {
    token: ({ refresh }) => (refresh ? "new" : "old"),
  });
  await assert.rejects(admin.listKeys(), { code: "unauthenticated" });
  assert.deepEqual(
    requests.map(({ headers }) => headers.get("authorization")),
    ["Bearer old", "Bearer new"],
  );
});

test("a call ends on its signal or timeout in browsers without AbortSignal.any", async (t) => {
  t.mock.method(AbortSignal, "any", () => assert.fail("Safari before 17.4 lacks it"));
  const stop = new AbortController();
  const { signal } = stop;
  assert.deepEqual(await scripted([reply()]).admin.listKeys({ signal }), []);

  const silent = (onSent: () => void) =>
    scripted([], {
      fetch: (_url, init) =>
        new Promise((_resolve, reject) => {
          init?.signal?.addEventListener("abort", () => reject(init.signal?.reason));
          onSent();
        }),
    }).admin;
  // The timeout's own timer does not keep the process running, as a socket would.
  await assert.rejects(silent(() => setTimeout(() => undefined, 10)).listKeys({ signal, timeout: 5 }), { code: "timeout" });
  await assert.rejects(silent(() => stop.abort()).listKeys({ signal }), { name: "AbortError" });
});

test("a signal ends a call that waits for its token function", async () => {
  const { admin, requests } = scripted([reply()], { token: () => new Promise(() => undefined) });
  const stop = new AbortController();
  const call = admin.listKeys({ signal: stop.signal });
  stop.abort();
  await assert.rejects(call, { name: "AbortError" });
  assert.equal(requests.length, 0);
});

const STAFF = { name: "staff", url: "https://login.test", audience: "console" };
const STAFF_FIELDS: Field[] = [[1, "staff"], [2, "https://login.test"], [3, "console"]];

test("an issuer's details that are malformed, or that a node would ignore, are not sent", async () => {
  const details = [{ moreAudiences: ["phone"] }, { console: true }, { consoleScopes: "openid" }, { admin: ["a=b"] }, { monitor: ["a=b"] }];
  for (const detail of details) {
    const { admin, requests } = scripted([reply([16, 4]), reply()]);
    await assert.rejects(admin.setIssuer({ ...STAFF, ...detail }), { code: "invalid", message: /feature level 5/ });
    assert.deepEqual(requests.map(({ url }) => url.split("/").at(-1)), ["Status"]);
  }
  for (const mistake of [{ admins: ["a=b"] }, { admin: "a=b" }, { console: "false" }, { consoleScopes: ["openid"] }, { monitor: null }]) {
    await assert.rejects(scripted([]).admin.setIssuer({ ...STAFF, ...(mistake as object) }), { code: "invalid" });
  }
});

test("a listed issuer is set again with its details, and needs no feature level without any", async () => {
  const details = encode([[1, "phone"], [2, 1], [3, "openid groups"], [4, "groups=ops"], [5, "groups=support"]]);
  for (const sentDetails of [[details], []]) {
    const listedDetails = sentDetails.map((each): Field => [3, encode([[1, "staff"], [2, each]])]);
    const status = sentDetails.map(() => reply([16, 5]));
    const { admin, requests } = scripted([reply([1, encode(STAFF_FIELDS)], ...listedDetails), ...status, reply()]);
    const { hasSecret: _hasSecret, ...listed } = (await admin.listIssuers())[0] ?? assert.fail();
    await admin.setIssuer(listed);
    const sent = new Message(new Uint8Array(await (requests.at(-1) ?? assert.fail()).arrayBuffer()).subarray(5));
    assert.deepEqual(sent.repeated(2), [encode(STAFF_FIELDS)]);
    assert.deepEqual(sent.repeated(3), sentDetails);
  }
});

test("a call neither fails over nor refreshes as another user", async () => {
  for (const [first, code] of [
    [refusal("unauthenticated"), "user-changed"],
    [undefined, "outcome-unknown"],
  ] as const) {
    const tokens = ["hfk_ann_1", "hfk_bob_1"];
    const { admin, requests } = scripted([first, reply()], { token: () => tokens.shift() });
    await assert.rejects(admin.revokeKey("id"), { code });
    assert.equal(requests.length, 1);
  }
});

test("a node that is too old for a call is passed over", async () => {
  const old = () => new Response(null, { headers: { "content-type": CONTENT_TYPE, "grpc-status": "12" } });
  assert.deepEqual(await scripted([old(), reply([2, 1])]).admin.listUploads("b"), { uploads: [], truncated: true });
  await assert.rejects(scripted([old(), old()]).admin.listUploads("b"), { code: "invalid", message: /too old/ });
});

test("advertised addresses are used, unless they lack TLS or endpointsOnly is set", async () => {
  const nodes = [B, "http://c.test"].map(
    (url): Field => [
      7,
      encode([
        [2, url],
        [4, 1],
      ]),
    ],
  );
  for (const endpointsOnly of [false, true]) {
    const { admin, requests } = scripted([reply(...nodes)], { endpoints: A, endpointsOnly });
    await admin.status();
    await assert.rejects(admin.listKeys());
    await assert.rejects(admin.metrics("http://c.test"), { code: "invalid" });
    assert.deepEqual(
      requests.map(({ url }) => new URL(url).origin),
      endpointsOnly ? [A, A] : [A, A, B],
    );
  }
});

test("a misspelt scope creates no key", async () => {
  const key = { name: "backup", buckets: "photos" };
  await assert.rejects(scripted([reply()]).admin.createKey(key), { code: "invalid" });
});

test("a scrub at 0 percent differs from none", async () => {
  const reports: Field[][] = [[], [[6, 0]], [[6, 1]]];
  const { admin } = scripted([reply(...reports.map((report): Field => [7, encode([[14, encode(report)]])]))]);
  assert.deepEqual(
    (await admin.status()).nodes.map((node) => node.report?.scrubPercent),
    [undefined, 0, 1],
  );
});

test("idle compaction differs from a version without compaction", async () => {
  const busy = encode([
    [1, 5e9],
    [2, 1],
    [3, 7],
  ]);
  const reports: Field[][] = [[], [[13, encode([])]], [[13, busy]]];
  const { admin } = scripted([reply(...reports.map((report): Field => [7, encode([[14, encode(report)]])]))]);
  assert.deepEqual(
    (await admin.status()).nodes.map((node) => node.report?.compaction),
    [
      undefined,
      { garbageBytes: 0, running: false, unmigratedBodies: 0 },
      { garbageBytes: 5e9, running: true, unmigratedBodies: 7 },
    ],
  );
});

test("a key keeps its leading U+FEFF", async () => {
  const { uploads } = await scripted([reply([1, encode([[2, "\uFEFFa"]])])]).admin.listUploads("b");
  assert.equal(uploads[0]?.key, "\uFEFFa");
});

test("a value that does not fit its field is not sent", async () => {
  const { admin, requests } = scripted([]);
  for (const scope of ["bucket", "prefix"]) {
    await assert.rejects(admin.createKey({ name: "backup", [scope]: null }), { code: "invalid" });
  }
  await assert.rejects(admin.planLayout({ replication: 2 ** 32 }), { code: "invalid" });
  assert.equal(requests.length, 0);
});

test("a mistaken filter or selection of deliveries is not sent", async () => {
  const { admin, requests } = scripted([]);
  const mistakes: object[] = [
    { prefixes: ["a/"] },
    { prefix: null },
    { prefix: [] },
    { kinds: [] },
    { filters: ["a/"] },
    { filters: [{ kind: "created" }] },
    { filters: [{ prefix: "a/" }], suffix: ".jpg" },
    { retryFor: "31d" },
    { disabled: "false" },
  ];
  for (const mistake of mistakes) {
    await assert.rejects(admin.setHook({ name: "h", bucket: "b", url: A, ...mistake }), { name: "AdminError", code: "invalid" });
  }
  for (const selection of ["evt_1", undefined, { failed: true }]) {
    await assert.rejects(admin.discardDeliveries("h", selection as never), { code: "invalid" });
  }
  assert.equal(await admin.discardDeliveries("h", []), 0);
  assert.equal(requests.length, 0);
});

test("a hook's test outlasts the receiver's timeout, unless the call has its own", async (t) => {
  const { mock } = t.mock.method(AbortSignal, "timeout");
  const { admin } = scripted([reply(), reply()], { timeout: 2_000 });
  await admin.testHook("h");
  await admin.testHook("h", { timeout: 3_000 });
  assert.deepEqual(mock.calls.flatMap((call) => call.arguments), [17_000, 3_000]);
});

test("a replay goes on past an empty page", async () => {
  const { admin } = scripted([reply([2, "next"]), reply([1, encode([[1, "evt_1"]])]), reply([1, 1])]);
  assert.equal(await admin.replayDeliveries("h", "failed"), 1);
});

test("an uncounted queue differs from an empty one", async () => {
  const [hook] = await scripted([reply([1, encode([[1, encode([])], [2, 0]])])]).admin.listHooks();
  assert.deepEqual([hook?.pending, hook?.failed], [0, undefined]);
});

test("metrics are parsed, and quantiles interpolated", () => {
  assert.deepEqual(parseMetrics('# HELP a b\na{x="\\"} \\n"} 1e3\n'), [
    { name: "a", labels: { x: '"} \n' }, value: 1_000 },
  ]);
  const buckets = parseMetrics('h{le="1"} 2\nh{le="3"} 8\nh{le="+Inf"} 10');
  assert.deepEqual(
    [0.1, 0.5, 0.99].map((quantile) => histogramQuantile(quantile, buckets)),
    [0.5, 2, 3],
  );
  assert.equal(histogramQuantile(0.5, parseMetrics('h{le="+Inf"} 0')), undefined);
});

test("usage charges at least 1 KiB, and once per group", async () => {
  async function* list() {
    yield { key: "a", size: 1 };
    yield { key: "b", size: 2_000 };
  }
  const { groups, ...total } = await usage({ list }, "", { groupsOf: (key) => [key, key] });
  assert.deepEqual(total, { objects: 2, bytes: 2_001, chargedBytes: 3_024 });
  assert.deepEqual(groups.get("a"), { objects: 1, bytes: 1, chargedBytes: 1_024 });
});

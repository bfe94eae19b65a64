import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";
import { inspect } from "node:util";

import { itemRefusals, messageOf, refusal } from "./canned-replies.js";
import { hexOf } from "./hex.js";
import { ForbiddenError, type ManyResult, QuotaExceededError, TimeoutError, UnauthenticatedError } from "./inline.js";
import { Message } from "./protobuf.js";
import { fetchError, type Intercepted, TestBed, times } from "./test-bed.js";
import { Tokens } from "./tokens.js";

const DENIALS = ["unauthenticated", "forbidden", "quota-exceeded"] as const;
const KEYS = ["a", "b", "c"];
const ITEMS = KEYS.map((key) => ({ key, body: key }));

const codesOf = (results: ManyResult<unknown>[]): string[] => results.map((result) => (result.ok ? "ok" : result.error.code));
const isExpired = ({ headers }: Intercepted): boolean => headers.get("authorization") === "Bearer t0";
const lost = (): Promise<never> => Promise.reject(fetchError("ECONNRESET", "read"));

/** A store whose first token, `t0`, the node now refuses. */
async function expiredSession(context: TestContext) {
  const bed = await TestBed.start(context, 1);
  let refreshes = 0;
  const store = await bed.warmStore({
    token({ refresh }) {
      refreshes += Number(refresh);
      return `t${refreshes}`;
    },
  });
  bed.intercept = (request) => (isExpired(request) ? refusal("unauthenticated") : request.forward());
  return { bed, store, refreshes: () => refreshes };
}

/** The distinct op ids in Put and PutMany requests. */
async function opIds({ requests }: TestBed): Promise<Set<string>> {
  const puts = (await Promise.all(requests.map(messageOf))).flatMap((message, at) =>
    (requests[at]?.method === "PutMany" ? message.repeated(1).map((item) => new Message(item)) : [message]));
  return new Set(puts.flatMap((put) => put.repeated(3).map(hexOf)));
}

test("the token replaces an authorization header, and no token means anonymous", async (context) => {
  const bed = await TestBed.start(context, 1);
  await bed.store({ token: "hfk_1", headers: { Authorization: "other" } }).head("k");
  await bed.store({ token: () => undefined }).head("k");
  assert.deepEqual(bed.seen.map(({ headers }) => headers.authorization), ["Bearer hfk_1", undefined]);
});

test("concurrent requests share a call of the function, and refusals share a refresh", async (context) => {
  const source = context.mock.fn(async () => "t");
  const tokens = new Tokens(source);
  for (const credential of await Promise.all(times(5, () => tokens.current()))) {
    await tokens.refresh(credential);
  }
  assert.equal(source.mock.callCount(), 2);
  await tokens.refresh(await tokens.current());
  assert.equal(source.mock.callCount(), 4);
});

for (const count of [1, 3]) {
  test(`a refused token is refreshed, and ${count} put(s) keep their op ids`, async (context) => {
    const { bed, store, refreshes } = await expiredSession(context);
    assert.deepEqual(codesOf(await store.putMany(ITEMS.slice(0, count))), times(count, () => "ok"));
    assert.deepEqual([refreshes(), bed.requests.length, (await opIds(bed)).size], [1, 2, count]);
  });
}

test("a put in doubt is sent again as a retry after a refresh", async (context) => {
  const { bed, store } = await expiredSession(context);
  const { intercept } = bed;
  bed.intercept = (request) => (bed.requests.length === 1 ? lost() : intercept(request));
  await store.put("k", "new");
  assert.deepEqual([(await opIds(bed)).size, (await messageOf(bed.requests.at(-1))).number(8)], [1, 1]);
});

test("a refresh in mid-upload sends no accepted chunk again", async (context) => {
  const { bed, store, refreshes } = await expiredSession(context);
  const { intercept } = bed;
  bed.intercept = (request) => (bed.requests.length <= 2 ? request.forward() : intercept(request));
  assert.equal((await store.put("large", new Uint8Array(4 << 20))).size, 4 << 20);
  assert.deepEqual([refreshes(), bed.seen.filter(({ method }) => method === "Chunks/Write").length], [1, 4]);
});

test("a call refreshes only once", async (context) => {
  const { bed, store, refreshes } = await expiredSession(context);
  bed.intercept = () => refusal("unauthenticated");
  await assert.rejects(store.put("k", "new"), UnauthenticatedError);
  assert.deepEqual([refreshes(), bed.requests.length], [1, 2]);
});

test("denials are typed and final, unless an earlier attempt is in doubt", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore({ token: () => "unchanged" });
  for (const [at, code] of DENIALS.entries()) {
    const expected = { code, retryable: false, name: [UnauthenticatedError, ForbiddenError, QuotaExceededError][at]?.name };
    bed.requests.length = 0;
    bed.intercept = () => (bed.requests.length === 3 ? lost() : refusal(code));
    await assert.rejects(store.get("k"), expected);
    await assert.rejects(store.put("k", "new"), expected);
    // The core treats a retry that exceeds a quota like one that finds the disk full: as a fence.
    await assert.rejects(store.put("k", "new"), { code: code === "quota-exceeded" ? code : "outcome-unknown" });
  }
});

test("denied items of a batch are final, unless an earlier attempt is in doubt", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  bed.intercept = ({ method }) => (bed.requests.length === 3 ? lost() : method === "Put" ? refusal("forbidden") : itemRefusals(DENIALS));
  assert.deepEqual(codesOf(await store.getMany(KEYS)), DENIALS);
  assert.deepEqual(codesOf(await store.putMany(ITEMS)), DENIALS);
  assert.deepEqual(codesOf(await store.putMany(ITEMS)), times(3, () => "outcome-unknown"));
});

test("a refused token puts no item of a batch in doubt", async (context) => {
  const { bed, store } = await expiredSession(context);
  const codes = times(3, () => "forbidden" as const);
  bed.intercept = (request) => (isExpired(request) ? refusal("unauthenticated") : itemRefusals(codes));
  assert.deepEqual(codesOf(await store.putMany(ITEMS)), codes);
});

test("items that are refused as anonymous ask for a token", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore({ singleUser: true, token: ({ refresh }) => (refresh ? "t" : undefined) });
  bed.intercept = ({ method, headers, forward }) =>
    (headers.has("authorization") ? forward() : method === "Put" ? refusal(DENIALS[0]) : itemRefusals(times(3, () => DENIALS[0])));
  assert.deepEqual(codesOf(await store.putMany(ITEMS)), ["ok", "ok", "ok"]);
});

test("a malformed token or a throwing function sends nothing, and is not quoted", async (context) => {
  const bed = await TestBed.start(context, 1);
  for (const token of ["", "secret\n", "Bearer secret", "secreté", () => ({ secret: 1 }) as never]) {
    await assert.rejects(bed.store({ token }).put("k", "v"), (error) => error instanceof UnauthenticatedError && !inspect(error).includes("secret"));
  }
  const cause = new Error("secret");
  await assert.rejects(bed.store({ token: () => Promise.reject(cause) }).put("k", "v"), { code: "unauthenticated", cause, message: /^(?!.*secret)/ });
  assert.equal(bed.requests.length, 0);
});

test("a hanging function ends by timeout, abort or stall, and is asked again later", async (context) => {
  const bed = await TestBed.start(context, 1);
  let token = Promise.resolve("t");
  const store = await bed.warmStore({ token: () => token });
  token = new Promise(() => undefined);
  await assert.rejects(store.put("k", "v", { timeout: 1_000 }), TimeoutError);
  const controller = new AbortController();
  setTimeout(() => controller.abort(), 100);
  await assert.rejects(store.get("k", { signal: controller.signal }), { name: "AbortError" });
  await Promise.all(times(40, () => assert.rejects(store.delete("k"), { code: "timeout", message: /token function/ })));
  assert.equal(bed.requests.length, 0);
  token = Promise.resolve("t");
  await new Promise((resolve) => setTimeout(resolve, 1_000));
  bed.intercept = () => refusal("not-found");
  assert.equal(await store.head("k"), null);
});

test("with https endpoints, advertised http addresses are not contacted", async (context) => {
  const bed = await TestBed.start(context);
  const schemes = new Set<string>();
  bed.intercept = ({ url, forward }) => {
    schemes.add(new URL(url).protocol);
    return forward(url.replace("https:", "http:"));
  };
  const store = await bed.warmStore({ token: "t", endpoints: bed.cluster.urls.slice(2).map((url) => url.replace("http:", "https:")) });
  assert.deepEqual(codesOf([...await store.putMany(ITEMS), ...await store.getMany(KEYS)]), times(6, () => "ok"));
  assert.deepEqual([...schemes], ["https:"]);
});

test("a conditional large put needs no right to read", async (context) => {
  const bed = await TestBed.start(context, 1);
  // Without an answer to Begin, the client reads the version itself.
  bed.intercept = ({ method, forward }) =>
    (method === "Begin" ? new Response(null, { status: 404 }) : method === "Head" ? refusal("forbidden") : forward());
  assert.equal((await bed.store().put("k", new Uint8Array(2 << 20), { ifNoneMatch: "*" })).size, 2 << 20);
});

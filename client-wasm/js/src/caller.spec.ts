/** Calls belong to their user and their store. tests/browser/watch/users.mjs has the cases that need real nodes. */

import assert from "node:assert/strict";
import { type TestContext, test } from "node:test";

import { refusal } from "./canned-replies.js";
import { CancelledError, type ManyResult, type Store, StoreError } from "./inline.js";
import { type Intercepted, TestBed, times, until } from "./test-bed.js";
import { pendingTimers } from "./virtual-clock.js";
import { ANONYMOUS, UNNAMED, userOf } from "./user.js";

const PHOTO = new Uint8Array(800_000);
const LARGE = new Uint8Array((1 << 20) + 1);

const jwt = (sub: string, claims: object = {}): string => `e30.${Buffer.from(JSON.stringify({ iss: "i", sub, ...claims })).toString("base64url")}.sig`;
const tokenOf = ({ headers }: Intercepted): string | undefined => headers.get("authorization")?.replace("Bearer ", "");
const codeOf = (call: Promise<unknown>): Promise<string> => call.then(() => "ok", (error) => (error instanceof StoreError ? error.code : String(error)));
const first = ([result]: ManyResult<unknown>[]): unknown => (result?.ok ? result.value : Promise.reject(result?.error));

const CALLS: Readonly<Record<string, (store: Store) => Promise<unknown>>> = {
  put: (store) => store.put("new", "v"),
  "large put": (store) => store.put("new", LARGE),
  "file put": (store) => store.put("new", new File([LARGE], "f")),
  "stream put": (store) => store.put("new", new Blob([LARGE]).stream()),
  putMany: (store) => store.putMany([{ key: "a", body: "" }, { key: "b", body: "" }]).then(first),
  get: (store) => store.get("k"),
  getMany: (store) => store.getMany(["k", "k"]).then(first),
  saveTo: (store) => store.saveTo("k", new WritableStream()),
  head: (store) => store.head("k"),
  delete: (store) => store.delete("k"),
  deleteMany: (store) => store.deleteMany(["k"]).then(first),
  deletePrefix: (store) => store.deletePrefix("k"),
  update: (store) => store.update("k", () => "v"),
  setMetadata: (store) => store.setMetadata("k", {}),
  copy: (store) => store.copy("k", "new"),
  rename: (store) => store.rename("k", "new"),
  list: (store) => store.list()[Symbol.asyncIterator]().next(),
  listPage: (store) => store.listPage(),
  usage: (store) => store.usage(),
  outcome: (store) => store.outcome("k", "01".repeat(16)),
  cluster: (store) => store.cluster(),
  signedUrl: (store) => store.signedUrl("k"),
  "buckets.list": (store) => store.buckets.list(),
  "buckets.create": (store) => store.buckets.create("b"),
};

async function signedIn(context: TestContext, isAsync = false) {
  const bed = await TestBed.start(context, 1);
  const session: { token: string | undefined } = { token: jwt("ann") };
  return { bed, session, store: await bed.warmStore({ singleUser: true, token: isAsync ? async () => session.token : () => session.token }) };
}

async function assertAllFail(store: Store, code: string, between: () => unknown = () => undefined): Promise<void> {
  const codes = Object.entries(CALLS).map(async ([name, call]) => [name, await codeOf(call(store))]);
  between();
  assert.deepEqual(await Promise.all(codes), Object.keys(CALLS).map((name) => [name, code]));
}

test("a user is a JWT's issuer and subject, or an access key's id", () => {
  assert.equal(userOf(jwt("änn?>", { exp: 1 })), userOf(jwt("änn?>", { exp: 2 })));
  assert.equal(new Set([jwt("ann"), jwt("bob"), jwt("ann", { iss: "j" }), "hfk_1_s", "hfk_2_s"].map(userOf)).size, 5);
  assert.deepEqual([undefined, "hfk_1_secret", "hfk_secret", "hfs_link", "a.bnVsbA.c", "a.%.c"].map(userOf), [ANONYMOUS, "hfk_1", ...times(4, () => UNNAMED)]);
});

for (const isAsync of [false, true]) {
  test(`no call runs as the next user (${isAsync ? "async" : "plain"} token function)`, async (context) => {
    const { bed, session, store } = await signedIn(context, isAsync);
    for (const [token, code] of [[jwt("bob"), "user-changed"], [undefined, "unauthenticated"]] as const) {
      session.token = jwt("ann");
      await assertAllFail(store, code, () => Object.assign(session, { token }));
    }
    await store.close();
    assert.deepEqual(bed.requests.filter((request) => request.method !== "Abort" || tokenOf(request) !== jwt("ann")), []);
  });
}

test("a later step of a call does not run as the next user", async (context) => {
  for (const name of ["large put", "file put", "deletePrefix", "update", "setMetadata", "copy", "rename"]) {
    const { bed, session, store } = await signedIn(context);
    bed.intercept = ({ forward }) => {
      session.token = jwt("bob");
      return forward();
    };
    await assert.rejects(CALLS[name]?.(store) ?? Promise.resolve(), CancelledError, name);
    await store.close();
    assert.deepEqual([...new Set(bed.requests.map(tokenOf))], [jwt("ann")], name);
  }
});

test("two users' calls of one tick share no batch, and a renewed token continues", async (context) => {
  const { bed, session, store } = await signedIn(context);
  const ofAnn = times(3, (at) => codeOf(store.put(`ann${at}`, "")));
  session.token = jwt("bob");
  const ofBob = times(3, (at) => codeOf(store.put(`bob${at}`, "")));
  session.token = jwt("bob", { exp: 2 });
  assert.deepEqual(await Promise.all([...ofAnn, ...ofBob]), [...times(3, () => "user-changed"), ...times(3, () => "ok")]);
  assert.deepEqual(bed.requests.map((request) => [request.method, tokenOf(request)]), [["PutMany", session.token]]);
});

test("a write in doubt stays in doubt when the user changes", async (context) => {
  const { bed, session, store } = await signedIn(context);
  bed.intercept = () => {
    session.token = jwt("bob");
    return bed.requests.length === 1 ? Promise.reject(new TypeError("lost")) : refusal("unauthenticated");
  };
  await assert.rejects(store.put("k", "v"), { code: "outcome-unknown", message: /another user/ });
});

test("a function that returns nothing until it is told to refresh has not signed out", async (context) => {
  const bed = await TestBed.start(context, 1);
  const cached = [jwt("ann")];
  await bed.store({ token: ({ refresh }) => (refresh ? jwt("ann", { exp: 2 }) : cached.pop()) }).put("k", "v");
  assert.deepEqual(bed.requests.map(tokenOf), [jwt("ann", { exp: 2 })]);
});

test("80 uploads outlast several tokens that are renewed only on refusal", async (context) => {
  const bed = await TestBed.start(context, 1);
  const bytesPerToken = 12 * PHOTO.length;
  let sentBytes = 0;
  const valid = (): string => jwt("ann", { exp: Math.floor(sentBytes / bytesPerToken) });
  let cached = valid();
  const store = await bed.warmStore({
    token({ refresh }) {
      cached = refresh ? valid() : cached;
      return cached;
    },
  });
  let link = Promise.resolve();
  bed.intercept = async (request) => {
    const isValid = request.method !== "Put" || tokenOf(request) === valid();
    // 2 Mbit/s. Tokens age by the bytes stored.
    link = link.then(() => new Promise((resolve) => setTimeout(resolve, isValid ? request.bytes / 250 : 0)));
    await link;
    sentBytes += isValid ? request.bytes : 0;
    return isValid ? request.forward() : refusal("unauthenticated");
  };
  assert.deepEqual(await Promise.all(times(80, (at) => codeOf(store.put(`k${at}`, PHOTO)))), times(80, () => "ok"));
});

test("a token of 24,576 bytes is sent", async (context) => {
  const bed = await TestBed.start(context, 1);
  bed.intercept = ({ method, forward }) => (method === "Head" ? refusal("not-found") : forward());
  await bed.store({ token: "t".repeat(24_576) }).head("k");
  assert.deepEqual(bed.requests.map((request) => tokenOf(request)?.length), [24_576]);
});

test("close fails calls that have not left, and later ones, without asking for a token", async (context) => {
  const bed = await TestBed.start(context, 1);
  const token = context.mock.fn(() => jwt("ann"));
  const store = await bed.warmStore({ token });
  await assertAllFail(store, "closed", () => store.close());
  token.mock.resetCalls();
  await assertAllFail(store, "closed");
  for (const call of [store.url("k"), store.unfinished(), store.watch()[Symbol.asyncIterator]().next()]) {
    await assert.rejects(call, { code: "closed", name: "CancelledError", retryable: false });
  }
  assert.deepEqual([token.mock.callCount(), bed.requests.filter(({ method }) => method !== "Abort")], [0, []]);
});

test("close cancels running requests, and a write that was sent is in doubt", async (context) => {
  const sentIn = { put: "Put", putMany: "PutMany", delete: "Delete", update: "Put", rename: "Rename", "file put": "Complete", "buckets.create": "PutBucket" };
  for (const [name, method] of [...Object.entries(sentIn), ["get", "Get"] as const]) {
    const { bed, store } = await signedIn(context);
    bed.hold(method);
    const code = codeOf(CALLS[name]?.(store) ?? Promise.resolve());
    await until(() => bed.requests.at(-1)?.method === method);
    await store.close();
    assert.deepEqual([name, await code, bed.requests.at(-1)?.signal?.aborted], [name, name === "get" ? "closed" : "outcome-unknown", true]);
  }
});

test("close ends every kind of wait, and leaves no timer", async (context) => {
  const { bed, store } = await signedIn(context);
  await store.put("large", LARGE);
  const body = await store.get("large");
  const [before, never] = [pendingTimers(), new Promise<never>(() => undefined)];
  const [tokenless, unreachable] = [bed.store({ token: () => never }), bed.store({ fetch: () => never })];
  let isUpdating = false;
  bed.hold("Put");
  const paused = store.put("paused", PHOTO);
  paused.pause();
  const waiting = [
    paused, store.put("silent", new ReadableStream()), store.putMany([{ key: "silent", body: new ReadableStream() }]).then(first),
    store.update("k", () => {
      isUpdating = true;
      return never;
    }),
    tokenless.head("k"), unreachable.put("k", ""),
  ].map(codeOf);
  const queued = times(20, (at) => codeOf(store.put(`k${at}`, PHOTO)));
  await until(() => isUpdating && bed.requests.at(-1) !== undefined);
  await Promise.all([store, tokenless, unreachable].map((each) => each.close()));
  assert.deepEqual([...await Promise.all(waiting), await queued.at(-1), await codeOf(body.arrayBuffer())], times(8, () => "closed"));
  await Promise.all(queued);
  assert.equal(pendingTimers(), before);
});

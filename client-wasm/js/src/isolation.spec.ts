/** On a server, every call gives the result that it would give alone, whatever other users do with the same Store. */

import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { test } from "node:test";

import { answer, refusal } from "./canned-replies.js";
import { type ManyResult, type Store, StoreError } from "./inline.js";
import { type Intercepted, TestBed } from "./test-bed.js";
import { sleep } from "./virtual-clock.js";

const ROUNDS = process.env.HOLDFAST_FULL === "1" ? 20 : 2;
const ID = "01".repeat(16);

const jwt = (sub: string, state: string): string => `e30.${Buffer.from(JSON.stringify({ sub })).toString("base64url")}.${state}`;
const next = (items: AsyncIterable<unknown>): Promise<unknown> => {
  const iterator = items[Symbol.asyncIterator]();
  return iterator.next().finally(() => iterator.return?.());
};
const all = (results: ManyResult<unknown>[]): Promise<unknown> => Promise.all(results.map((each) => each.ok || Promise.reject(each.error)));

/** Each gives its token. The node serves only Alice. */
const VISITORS = {
  alice: () => jwt("alice", "valid"),
  expiring: (refresh: boolean) => jwt("alice", refresh ? "renewed-valid" : "expiring"),
  expired: () => jwt("alice", "expired"),
  bob: () => jwt("bob", "valid"),
  anonymous: () => undefined,
  throwing: () => assert.fail("no session"),
};
type Visitor = keyof typeof VISITORS;
const NAMES = Object.keys(VISITORS) as Visitor[];

/** By method, and after a space a variant. `key` exists, and no other visitor writes it. */
const CALLS: Readonly<Record<string, (store: Store, key: string) => Promise<unknown>>> = {
  put: (store, key) => store.put(key, "v"),
  "put large": (store, key) => store.put(key, new Uint8Array((1 << 20) + 1)).then(() => store.get(key)).then((got) => got.blob()),
  putMany: (store, key) => store.putMany([{ key, body: "" }, { key: `${key}2`, body: "" }]).then(all),
  get: (store) => store.get("alice"),
  getMany: (store, key) => store.getMany(["alice", key]).then(all),
  saveTo: (store) => store.saveTo("alice", new WritableStream()),
  head: (store) => store.head("alice"),
  delete: (store, key) => store.delete(key),
  deleteMany: (store, key) => store.deleteMany([key]).then(all),
  deletePrefix: (store, key) => store.deletePrefix(key),
  update: (store, key) => store.update(key, () => "v"),
  setMetadata: (store, key) => store.setMetadata(key, {}),
  copy: (store, key) => store.copy(key, `${key}2`),
  rename: (store, key) => store.rename(key, `${key}2`),
  list: (store) => next(store.list()),
  listPage: (store) => store.listPage(),
  watch: (store) => next(store.watch()),
  usage: (store) => store.usage(),
  outcome: (store) => store.outcome("alice", ID),
  cluster: (store) => store.cluster(),
  signedUrl: (store) => store.signedUrl("alice"),
  signer: (store) => store.signer("").then((signer) => signer.renew()),
  withToken: (store) => store.withToken(token).get("alice"),
  through: (store) => through(store).get("alice"),
  "through watch": (store) => next(through(store).watch()),
  whoami: (store) => store.whoami(),
  find: (store) => store.find(),
  "grants.create": ({ grants }) => grants.create("alice", { to: { user: "bob" }, role: "viewer" }),
  "grants.invite": ({ grants }) => grants.invite("alice", { role: "viewer" }),
  "grants.accept": ({ grants }) => grants.accept(ID),
  "grants.list": ({ grants }) => grants.list(),
  "grants.received": ({ grants }) => next(grants.received()),
  "grants.setRole": ({ grants }) => grants.setRole(ID, "viewer"),
  "grants.revoke": ({ grants }) => grants.revoke(ID),
  "buckets.list": ({ buckets }) => buckets.list(),
  "buckets.create": ({ buckets }) => buckets.create("b"),
  "buckets.configure": ({ buckets }) => buckets.configure("b", ""),
  "buckets.delete": ({ buckets }) => buckets.delete("b"),
  "shares.create": ({ shares }) => shares.create("alice"),
  "shares.list": ({ shares }) => shares.list(),
  "shares.createFolder": ({ shares }) => shares.createFolder("alice/"),
  "shares.listAll": ({ shares }) => shares.listAll(),
  "shares.revoke": ({ shares }) => shares.revoke(ID),
  "versions.list": ({ versions }) => next(versions.list("alice")),
  "versions.listAll": ({ versions }) => next(versions.listAll()),
  "versions.get": ({ versions }) => versions.get("alice", ID),
  "versions.restore": ({ versions }, key) => versions.restore(key, ID),
  "versions.purge": ({ versions }, key) => versions.purge(key, ID),
  "versions.setLock": ({ versions }, key) => versions.setLock(key, { legalHold: true }),
  "versions.rewind": ({ versions }, key) => versions.rewind(key, new Date(1_000)),
  "trash.list": ({ trash }) => next(trash.list()),
  "trash.undelete": ({ trash }, key) => trash.undelete(key),
  "trash.purge": ({ trash }, key) => trash.purge(key),
  "trash.empty": ({ trash }, key) => trash.empty(key),
};
/** These give every visitor the same result. */
const UNAUTHORIZED_CALLS: typeof CALLS = {
  url: (store) => store.url("alice"),
  srcset: (store) => store.srcset("alice", [64]),
  unfinished: (store) => store.unfinished(),
  close: (store) => store.withToken(token).close(),
  identity: async (store) => store.identity(),
  "connection.subscribe": async ({ connection }) => connection.subscribe(() => undefined)(),
};
const EVERY_CALL = Object.entries({ ...CALLS, ...UNAUTHORIZED_CALLS });

const request = new AsyncLocalStorage<Visitor>();
const token = ({ refresh } = { refresh: false }): string | undefined => VISITORS[request.getStore() ?? "throwing"](refresh);
/** A view takes no token from `headers`. */
const through = (store: Store): Store => (store.identity().tokens ? store : store.withToken(token)).through(ID);
const always = (store: Store) => (): Store => store;

/** The ways in which a server gets the Store for a request. */
const SERVERS: Readonly<Record<string, (bed: TestBed) => () => Store>> = {
  "a token function": (bed) => always(bed.store({ token })),
  "an async token function": (bed) => always(bed.store({ token: (given) => sleep(3 * Math.random()).then(() => token(given)) })),
  "a headers function": (bed) => always(bed.store({ headers: () => ({ authorization: `Bearer ${token()}` }) })),
  "a Store per request": (bed) => () => bed.store({ token, fetch: bed.fetch }),
  withToken(bed) {
    const shared = bed.store({ token: VISITORS.alice() });
    return () => shared.withToken(request.getStore() === "throwing" ? token : token());
  },
};

/** A method that the double lacks tells Alice `invalid`, which no other visitor may get from it. */
function serve({ method, headers, forward }: Intercepted): Promise<Response> | Response {
  const given = headers.get("authorization") ?? "";
  if (method !== "Topology" && !(given.includes(jwt("alice", "")) && given.endsWith("valid"))) {
    return refusal(given.endsWith("valid") ? "forbidden" : "unauthenticated");
  }
  if (method === "Watch") {
    const listing = answer([2, 1], [3, 1]);
    return new Response(listing.body?.pipeThrough(new TransformStream(), { preventClose: true }), listing);
  }
  return method === "CreateSigner" ? answer([1, "grant"]) : forward();
}

test("every public method is listed", async (context) => {
  const methodsOf = (object: object | null): string[] => (object === null || object === Object.prototype ? [] : [
    ...Object.entries(Object.getOwnPropertyDescriptors(object)).flatMap(([name, { value }]) =>
      (typeof value === "object" ? methodsOf(value).map((inner) => `${name}.${inner}`) : typeof value === "function" && name !== "constructor" ? [name] : [])),
    ...methodsOf(Object.getPrototypeOf(object)),
  ]);
  const listed = EVERY_CALL.map(([name]) => name).filter((name) => !name.includes(" "));
  assert.deepEqual(methodsOf((await TestBed.start(context, 1)).store()).sort(), listed.sort());
});

for (const [server, start] of Object.entries(SERVERS)) {
  test(`with ${server}, each call gives the result that it would give alone`, async (context) => {
    const bed = await TestBed.start(context, 1);
    await bed.store().putMany(NAMES.map((key) => ({ key, body: key })));
    const [objects, differences] = [[...bed.cluster.objects], new Set<string>()];
    bed.intercept = serve;
    for (const [method, call] of EVERY_CALL) {
      const visit = (name: Visitor, store: () => Store): Promise<string> => request.run(name, async () => call(store(), name))
        .then(() => "ok", (error) => (error instanceof StoreError ? `${error.code} ${error.cause ?? ""}`.trim() : String(error)));
      const reset = (): void => objects.forEach(([key, object]) => void bed.cluster.objects.set(key, object));
      const alone = new Map<Visitor, string>();
      for (const name of NAMES) {
        reset();
        alone.set(name, await visit(name, start(bed)));
      }
      if (method in CALLS ? alone.get("bob") !== "forbidden" : alone.get("bob") !== "ok") {
        differences.add(`${method} is not exercised: ${alone.get("bob")}`);
      }
      const shared = start(bed);
      for (let round = 0; round < 2 * ROUNDS; round += 1) {
        reset();
        await Promise.all([...NAMES].sort(() => Math.random() - 0.5).map(async (name) => {
          // Calls of one tick meet in batches, and staggered ones in refreshes and streams.
          await (round % 2 === 0 ? undefined : sleep(6 * Math.random()));
          const result = await visit(name, shared);
          if (result !== alone.get(name)) {
            differences.add(`${method}: ${name} got ${result}, but alone ${alone.get(name)}`);
          }
        }));
      }
    }
    assert.equal([...differences].join("\n"), "");
  });
}

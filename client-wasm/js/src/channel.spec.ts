import assert from "node:assert/strict";
import { test } from "node:test";

import type { ManyResult, Store } from "./inline.js";
import { fetchError, TestBed } from "./test-bed.js";

const unwrap = <T>([result]: ManyResult<T>[]): Promise<T> => (result?.ok ? Promise.resolve(result.value) : Promise.reject(result?.error));

const MUTATIONS: Record<string, (store: Store) => Promise<unknown>> = {
  put: (store) => store.put("k", "x"),
  putMany: (store) => store.putMany([{ key: "k", body: "x" }, { key: "l", body: "y" }]).then(unwrap),
  copy: (store) => store.copy("k", "copied"),
  rename: (store) => store.rename("k", "renamed"),
  delete: (store) => store.delete("k"),
};
const VERBS: typeof MUTATIONS = {
  get: (store) => store.get("k"),
  getMany: (store) => store.getMany(["k", "l"]).then(unwrap),
  head: (store) => store.head("k"),
  list: (store) => store.list()[Symbol.asyncIterator]().next(),
  cluster: (store) => store.cluster(),
  "large put": (store) => store.put("large", new File([new Uint8Array(2 << 20)], "film")),
  ...MUTATIONS,
};

for (const [status, code] of [[401, "invalid"], [403, "invalid"], [404, "invalid"], [405, "invalid"], [413, "too-large"]] as const) {
  test(`a proxy's ${status} fails every verb at once, before and after the first topology`, async (context) => {
    const bed = await TestBed.start(context, 1);
    const warm = await bed.warmStore();
    bed.intercept = () => new Response("<h1>no</h1>", { status });
    for (const [verb, call] of Object.entries(VERBS)) {
      for (const store of [warm, bed.store()]) {
        bed.requests.length = 0;
        const start = performance.now();
        await assert.rejects(call(store), { code, status, retryable: false, message: new RegExp(`HTTP status ${status}`) }, verb);
        assert.ok(bed.requests.length <= 4 && performance.now() - start < 5_000, `${verb}: ${bed.requests.length} requests`);
      }
    }
  });
}

for (const status of [408, 429, 502, 503, 504]) {
  test(`a proxy's ${status} is retried`, async (context) => {
    const bed = await TestBed.start(context, 1);
    const refused = new Set<string>();
    bed.intercept = ({ method, forward }) => (refused.has(method) ? forward() : refused.add(method) && new Response("", { status }));
    const store = await bed.warmStore();
    for (const call of Object.values(VERBS)) {
      await call(store);
    }
  });
}

test("one refusing endpoint fails no call while another works", async (context) => {
  const bed = await TestBed.start(context, 2);
  for (const bad of bed.cluster.urls) {
    bed.intercept = ({ url, forward }) => (url.startsWith(`${bad}/`) ? new Response("", { status: 403 }) : forward());
    await bed.store().put("k", "x");
  }
});

test("a refusal after a lost request leaves the outcome unknown, and names the status", async (context) => {
  const bed = await TestBed.start(context, 1);
  const store = await bed.warmStore();
  for (const [verb, call] of Object.entries(MUTATIONS)) {
    const statuses = [502];
    bed.intercept = ({ method, forward }) => (/Topology|Head/.test(method) ? forward() : new Response("", { status: statuses.pop() ?? 401 }));
    await assert.rejects(call(store), { code: "outcome-unknown", status: 401, message: /401/ }, verb);
  }
});

for (const [name, error, code] of [
  ["EHOSTUNREACH from read", fetchError("EHOSTUNREACH", "read"), "outcome-unknown"],
  ["ENETUNREACH from write", fetchError("ENETUNREACH", "write"), "outcome-unknown"],
  ["EHOSTUNREACH from connect", fetchError("EHOSTUNREACH", "connect"), "network"],
  ["ENOTFOUND", fetchError("ENOTFOUND", "getaddrinfo"), "network"],
  ["ECONNREFUSED at every address", new TypeError("", { cause: new AggregateError([fetchError("ECONNREFUSED", "connect").cause]) }), "network"],
] as const) {
  test(`${name} ends a mutation as ${code}`, async (context) => {
    const bed = await TestBed.start(context);
    const store = await bed.warmStore({ timeout: 1_000 });
    bed.intercept = ({ method, forward }) => (/Topology|Head/.test(method) ? forward() : Promise.reject(error));
    await Promise.all(Object.entries(MUTATIONS).map(([verb, call]) => assert.rejects(call(store), { code }, verb)));
  });
}

const AUTHORIZATION = { Authorization: "Bearer t", "Content-Type": "text/plain" };
for (const [form, headers] of Object.entries({
  "an object": AUTHORIZATION, Headers: new Headers(AUTHORIZATION), "a function": () => AUTHORIZATION, "an async function": async () => AUTHORIZATION,
})) {
  test(`headers given as ${form} go with every request, without replacing the protocol's`, async (context) => {
    const bed = await TestBed.start(context);
    const sent = new Set<string>();
    const store = await bed.warmStore({ headers, fetch: (input, init) => {
      sent.add(["authorization", "content-type"].map((name) => new Headers(init?.headers).get(name)).join());
      return fetch(input, init);
    } });
    for (const call of Object.values(VERBS)) {
      await call(store);
    }
    assert.deepEqual([...sent], ["Bearer t,application/grpc-web+proto"]);
  });
}

test("a headers function that throws fails the call, and is asked again by the next", async (context) => {
  const bed = await TestBed.start(context);
  let cause: Error | undefined = new Error("logged out");
  const store = bed.store({ headers: () => (cause ? Promise.reject(cause) : {}) });
  await assert.rejects(store.put("k", "x"), { code: "invalid", cause });
  cause = undefined;
  await store.put("k", "x");
});

for (const endpointsOnly of [false, true]) {
  test(`behind a proxy with a path, url() names no private address (endpointsOnly: ${endpointsOnly})`, async (context) => {
    const bed = await TestBed.start(context);
    const node = bed.cluster.urls[0] ?? "";
    const proxy = `${node}/storage`;
    let direct = 0;
    bed.intercept = ({ url, forward }) => {
      direct += Number(!url.startsWith(proxy));
      return url.startsWith(proxy) ? forward(url.replace(proxy, node)) : Promise.reject(fetchError("EHOSTUNREACH", "connect"));
    };
    const store = await bed.warmStore({ endpoints: new URL(`${proxy}/`), endpointsOnly });
    for (const call of Object.values(VERBS)) {
      await call(store);
      assert.equal(await store.url("k"), `${proxy}/o/b/k`);
    }
    assert.ok(!endpointsOnly || direct === 0, `${direct} requests to private addresses`);
  });
}

test("the first url() of a store skips a dead endpoint", async (context) => {
  const bed = await TestBed.start(context, 2);
  await bed.cluster.nodes[0]?.stop();
  assert.equal(await bed.store().url("k"), `${bed.cluster.urls[1]}/o/b/k`);
});

// Checks of batching, request sizes and op ids. They run like those of checks.mjs.

export const flow = {
  "concurrent gets of photos are not answered in one batch": async ({ endpoints, run }) => {
    let largest = 0;
    const store = new holdfast.Store({ bucket: "e2e", endpoints, fetch: async (url, init) => {
      const response = await fetch(url, init);
      const { size } = await response.clone().blob();
      largest = Math.max(largest, size);
      return response;
    } });
    const puts = await Promise.all(Array.from({ length: 12 }, (_, at) => store.put(`${run}/photo/${at}`, new Uint8Array(200_000))));
    await Promise.all(puts.map(async ({ key, size }) => same((await (await store.get(key)).blob()).size, size, key)));
    if (largest > 210_000) throw new Error(`an answer of ${largest} bytes`);
  },

  "a batch whose answer is lost takes effect once": async ({ endpoints, run }) => {
    let toLose = 3;
    const store = new holdfast.Store({ bucket: "e2e", endpoints, fetch: async (url, init) => {
      const response = await fetch(url, init);
      return url.endsWith("PutMany") && toLose-- > 0 ? new Response("", { status: 502 }) : response;
    } });
    await store.put(`${run}/once/0`, "taken");
    const codes = await Promise.all(Array.from({ length: 30 }, (_, at) =>
      store.put(`${run}/once/${at}`, "x", { ifNoneMatch: "*" }).then(() => "ok", ({ code }) => code)));
    same(codes, ["condition-failed", ...Array(29).fill("ok")], "results");
  },

  "requests stay within 1 MiB and may carry the caller's headers": async ({ endpoints, run }) => {
    const limited = async (url, init) => (init.body.size > 1 << 20 ? new Response("", { status: 413 }) : fetch(url, init));
    const headers = { authorization: "Bearer t", "x-tenant": "7" };
    for (const size of [(1 << 20) - 50, 1 << 20, 3 << 20]) {
      const store = new holdfast.Store({ bucket: "e2e", endpoints, headers, fetch: limited });
      const info = await store.put(`${run}/`.padEnd(1024, "k"), new Uint8Array(size), { metadata: { long: "ü".repeat(1000) } });
      same(info.size, size, "the size");
    }
  },

  "a put succeeds after the clock goes back an hour": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    for (let round = 0; round < 20; round += 1) await store.put(`${run}/clock`, "before");
    const { now } = Date;
    Date.now = () => now() - 3_600_000;
    try {
      await store.put(`${run}/clock`, "after");
    } finally {
      Date.now = now;
    }
  },
};

export const manyCalls = {
  "10,000 concurrent puts and gets": async ({ endpoints, run }) => {
    const store = new holdfast.Store({ bucket: "e2e", endpoints });
    const keys = Array.from({ length: 10_000 }, (_, at) => `${run}/tiny/${at}`);
    const start = performance.now();
    await Promise.all(keys.map((key) => store.put(key, key)));
    const putMs = Math.round(performance.now() - start);
    await Promise.all(keys.map(async (key) => same(await (await store.get(key)).text(), key, "a body")));
    return { putMs };
  },
};

// Calls while the browser is offline, or its network is dead.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { REMOTE } from "../../harness/browsers.mjs";
import { full } from "../../harness/settings.mjs";
import { until } from "../../harness/wait.mjs";

const OUTAGE_MS = full ? 60_000 : 3_000;

const isIn = (page, state) => until(`the store is ${state}`, () => page.evaluate((wanted) => store.connection.state === wanted, state), 60_000);

/** Stores objects, loads all parts of the package, and starts a watch. */
async function warmUp() {
  await store.putMany(["a", "b", "x"].map((key) => ({ key, body: key })));
  await store.rename("x", "c");
  await store.put("large", new Uint8Array(1_100_000));
  await (await store.get("large")).blob();
  globalThis.watch = store.watch();
  await new Promise((resolve) => watch.subscribe(() => watch.getSnapshot().status === "live" && resolve()));
}

function beginCalls() {
  globalThis.calls = Promise.all([
    store.put("new", "x"), store.put("new-large", new Uint8Array(1_100_000)), store.get("large").then((response) => response.blob()),
    store.head("a"), store.listPage(), store.delete("b"), store.rename("c", "d"),
  ].map(ended));
}

/** Calls begin during an outage, send almost nothing, and succeed after it. */
async function rideOut({ direct, note, outageMs = OUTAGE_MS }, page, setOffline) {
  await page.evaluate(warmUp);
  const failed = [];
  await setOffline(true);
  await isIn(page, "offline");
  page.on("requestfailed", (request) => failed.push(request.url()));
  await page.evaluate(beginCalls);
  await sleep(outageMs);
  await until("the watch says so", () => page.evaluate(() => watch.getSnapshot().status === "reconnecting"), 60_000);
  note(`${failed.length} failed requests in ${outageMs / 1_000} s`);
  assert.deepEqual(failed.filter((url) => !/\/(Topology|Watch)$/.test(url)), []);
  await setOffline(false);
  assert.deepEqual(await page.evaluate(() => calls), Array(7).fill({ code: "ok" }));
  assert.deepEqual(await page.evaluate(() => states), ["offline", "online"]);
  const keys = ["a", "d", "large", "new", "new-large"];
  assert.deepEqual((await direct.listPage()).objects.map(({ key }) => key), keys);
  await until("the watch has caught up", async () => await page.evaluate(() => watch.getSnapshot().objects.map(({ key }) => key).join()) === keys.join());
}

export const scenarios = {
  offline: async (test) => rideOut(test, await test.open({ host: REMOTE }), (isOffline) => test.context.setOffline(isOffline)),

  async "limits-while-offline"({ open, context, direct }) {
    const page = await open();
    await page.evaluate(warmUp);
    await context.setOffline(true);
    await isIn(page, "offline");
    const { timedOut, aborted, closed } = await page.evaluate(async () => {
      const all = (on, options) => Promise.all([
        on.delete("a", options), on.put("a", "x", options), on.put("a", new Uint8Array(1_100_000), options), on.get("a", options),
        on.rename("a", "z", options), on.listPage("", options),
      ].map(ended));
      const closing = all(store, {});
      const timedOut = [...await all(store, { timeout: 200 }), ...await all(newStore(), { timeout: 200 })];
      const aborted = await all(store, { signal: AbortSignal.timeout(200) });
      await store.close();
      return { timedOut, aborted, closed: await closing };
    });
    for (const [errors, code] of [[timedOut, "network"], [closed, "closed"]]) {
      for (const error of errors) assert(error.code === code && /offline/.test(error.message) && error.attempts === 0, JSON.stringify(errors));
    }
    assert.deepEqual(aborted.map(({ name }) => name), Array(6).fill("TimeoutError"));
    assert.equal(await (await direct.get("a")).text(), "a");
  },

  async "sent-before-the-outage"({ open, context, links, direct }) {
    await direct.put("a", "a");
    // The page has passed the preflight, and the answers stay in the link.
    const client = await open({ through: [links[0]] });
    await client.evaluate(() => store.delete("c"));
    links[0].down.bitsPerSecond = 0;
    await client.evaluate(() => {
      globalThis.call = ended(store.delete("a"));
    });
    await until("the delete has taken effect", async () => (await direct.head("a")) === null);
    await context.setOffline(true);
    links[0].disconnect();
    await isIn(client, "offline");
    assert.equal((await client.evaluate(() => store.close().then(() => call))).code, "outcome-unknown");
  },
};

export const variants = {
  /** As with the developer tools' switch. */
  "offline-on-loopback": async (test) => rideOut(test, await test.open(), (isOffline) => test.context.setOffline(isOffline)),

  /** `navigator.onLine` stays true, so the outage must end before calls stall. */
  "dead-network": async (test) => rideOut({ ...test, outageMs: Math.min(OUTAGE_MS, 20_000) }, await test.open(), (isOffline) => {
    for (const link of test.links) link[isOffline ? "disconnect" : "reconnect"]();
  }),

  /** A laptop without a network, and nodes on it. */
  async "browser-is-wrong"({ open }) {
    for (const [host, expected] of [["127.0.0.1", []], [REMOTE, ["offline", "online"]]]) {
      const page = await open({ host });
      const seen = await page.evaluate(async () => {
        Object.defineProperty(navigator, "onLine", { value: false });
        dispatchEvent(new Event("offline"));
        await store.put("a", "x");
        await store.delete("a");
        for await (const _ of store.watch()) break;
        return states;
      });
      assert.deepEqual(seen, expected);
    }
  },

  /** The core is not loaded yet either. */
  async "first-call-offline"({ open, context }) {
    const page = await open({ host: REMOTE });
    await context.setOffline(true);
    await isIn(page, "offline");
    await page.evaluate(async () => {
      globalThis.call = ended(store.put("a", "x"));
      await ended(store.head("a", { timeout: 300 }));
    });
    await context.setOffline(false);
    assert.deepEqual(await page.evaluate(() => call), { code: "ok" });
  },

  async worker({ open, context }) {
    const page = await open();
    const started = page.waitForEvent("worker");
    await page.evaluate(() => {
      globalThis.worker = new Worker(URL.createObjectURL(new Blob([""], { type: "text/javascript" })), { type: "module" });
    });
    const worker = await started;
    await worker.evaluate(async ([origin, options]) => {
      const { Store } = await import(`${origin}/dist/browser.js`);
      globalThis.store = new Store(options);
      store.connection.subscribe(() => undefined);
      await store.put("a", "x");
    }, await page.evaluate(() => [location.origin, defaults]));
    await context.setOffline(true);
    await isIn(worker, "offline");
    await worker.evaluate(() => {
      globalThis.call = store.delete("a");
    });
    await context.setOffline(false);
    assert.equal(await worker.evaluate(() => call), true);
  },
};

// What a page can do while the wasm core is late or missing, and how the core takes over.

import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";

import { until } from "../../harness/wait.mjs";
import { openPage, statusOf } from "./deployment.mjs";

const CORE = /core_bg\.wasm|browser-engine/;

/** A page with `Store`, `options`, `listed` and one object, `key` in `folder`. It gets the core after `core.release()`. */
async function open(test) {
  const folder = `users/${test.name}/`;
  const [key, options, node] = [`${folder}é.txt`, test.cluster.optionsOf(test.name), test.cluster.store(test.name)];
  await node.put(key, "text", { metadata: { colour: "red" }, cacheControl: "no-cache" });
  const page = await openPage(test);
  const core = { isAsked: false };
  const released = new Promise((resolve) => {
    core.release = resolve;
  });
  await page.route(CORE, (route) => {
    core.isAsked = true;
    return released.then(() => route.continue());
  });
  await page.evaluate(async (given) => {
    const listed = (store, more) => store.listPage(folder, more).then(({ objects }) => objects.length, (error) => error.code ?? error);
    Object.assign(globalThis, given, { Store: (await import("/dist/browser.js")).Store, listed });
  }, { options, folder, key });
  return { page, core, node, folder, key };
}

export async function readsBeforeTheCore(test) {
  const { page, core, node, folder, key } = await open(test);
  const seen = await page.evaluate(async () => {
    globalThis.store = new Store(options);
    globalThis.updates = store.watch(folder)[Symbol.asyncIterator]();
    return {
      page: await store.listPage(folder),
      head: await store.head(key),
      watched: (await updates.next()).value.objects,
      refused: await store.watch("users/")[Symbol.asyncIterator]().next().catch(({ code }) => code),
      found: (await store.find(folder)).objects,
      url: (await store.signer(folder)).url(key),
    };
  });
  const { objects } = seen.page;
  const url = (await node.signer(folder)).url(key);
  assert.deepEqual(seen, { page: await node.listPage(folder), head: await node.head(key), watched: objects, refused: "forbidden", found: objects, url });
  assert.equal(await statusOf(seen.url), 200);

  await until("the page asks for the core by itself", () => core.isAsked);
  assert.equal(await page.evaluate(() => store.delete(key, { timeout: 100 }).catch(({ code }) => code)), "timeout");
  core.release();
  assert.equal(await page.evaluate(() => store.put(`${folder}new`, "").then(() => updates.next()).then(({ value }) => value.objects.length)), 2);
}

export async function coreRepeatsFirstReads(test) {
  const { page, core } = await open(test);
  const results = page.evaluate(() => {
    globalThis.sent = 0;
    const firstly = (outcome, more) => {
      let calls = 0;
      const send = (...request) => {
        sent += 1;
        return (calls++ === 0 ? outcome : fetch)(...request);
      };
      return new Store({ ...options, ...more, fetch: send });
    };
    const busy = firstly(fetch);
    return Promise.all([
      firstly(() => Promise.reject(new TypeError("reset"))),
      firstly(() => new Promise(() => {})),
      firstly(async () => new Response("<h1>Bad gateway", { status: 502 })),
      firstly(fetch, { token: ({ refresh }) => (refresh ? options.token : `${options.token}wrong`) }),
      ...Array(20).fill(busy),
      firstly(fetch, { token: undefined }),
      firstly(fetch, { endpoints: "no-scheme" }),
    ].map((store) => listed(store)));
  });
  await until("the page asks for the core", () => core.isAsked);
  assert.equal(await page.evaluate(() => sent), 5 + 6, "one attempt each, and six of the twenty");
  core.release();
  assert.deepEqual(await results, [...Array(24).fill(1), "unauthenticated", "invalid"]);
}

export async function firstReadsEnd(test) {
  const { page } = await open(test);
  const ends = await page.evaluate(async () => {
    const signals = [];
    const hanging = (onSent) => new Store({ ...options, fetch: (_, { signal }) => new Promise(() => onSent(signals.push(signal))) });
    const [stop, closed] = [new AbortController(), hanging(() => closed.close())];
    const codes = [await listed(closed), await listed(hanging(() => stop.abort("stop")), stop), await listed(hanging(() => {}), { timeout: 100 })];
    return { codes, aborted: signals.map(({ aborted }) => aborted) };
  });
  assert.deepEqual(ends, { codes: ["closed", "stop", "timeout"], aborted: [true, true, true] });
}

export async function missingCore(test) {
  const { page, core } = await open(test);
  // The script fails last: a later call must not join that request.
  const block = (route) => sleep(route.request().url().endsWith(".wasm") ? 0 : 1000).then(() => route.abort());
  await page.route(CORE, block);
  const failed = page.waitForEvent("requestfailed");
  await page.exposeFunction("coreHasFailed", () => failed.then(() => undefined));
  const late = await page.evaluate(() => listed(new Store({ ...options, fetch: (...request) => coreHasFailed().then(() => fetch(...request)) })));
  assert.equal(late, 1);
  const put = () => page.evaluate(() => new Store(options).put(key, "new").then(({ size }) => size, ({ message }) => message));
  assert.match(await put(), /the wasm core could not be loaded/);
  await page.unroute(CORE, block);
  core.release();
  assert.equal(await put(), 3);
}

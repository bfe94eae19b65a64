// What a bundled page downloads, and what its calls do while a part of the package cannot be loaded.

import assert from "node:assert/strict";

import { bundlePage, gzipped, PAGE_BYTES_MAX } from "../../../client-wasm/js/page-size.mjs";
import { until } from "../../harness/wait.mjs";
import { openPage } from "./deployment.mjs";

/** Loads the bundle of `script`. `site.served` lists the files sent; while `site.isDown`, none is. */
async function openBundle(test, script) {
  const { files } = await bundlePage(script);
  const site = { served: [], isDown: false, bytes: () => site.served.reduce((sum, name) => sum + gzipped(files.get(name)), 0) };
  const page = await openPage(test, (path, _request, response) => {
    const name = path.slice(1);
    if (site.isDown || !files.has(name)) return false;
    site.served.push(name);
    return response.setHeader("content-type", name.endsWith(".wasm") ? "application/wasm" : "text/javascript").end(files.get(name));
  });
  await page.evaluate(() => import("/page.js").then(() => undefined));
  return { page, site };
}

export async function pageBytes(test) {
  const { page, site } = await openBundle(test);
  const roundTrip = async (key, size) =>
    assert.deepEqual(await page.evaluate((given) => globalThis.roundTrip(...given), [test.cluster.optionsOf("hal"), key, size]), { keys: [key], size });
  await roundTrip("users/hal/small", 1 << 20);
  const small = site.bytes();
  assert(small <= PAGE_BYTES_MAX, `${small} B: ${site.served}`);
  await roundTrip("users/hal/large", 3 << 20);
  await until("the worker is loaded", () => site.served.includes("hash-worker.js"));
  assert(site.served.some((name) => name.includes("large")));
  test.note(`${small} B gzip for objects of up to 1 MiB, ${site.bytes()} B with larger ones`);
}

export async function failingParts(test) {
  const { page, site } = await openBundle(test, 'import { Store } from "holdfast"; globalThis.Store = Store;');
  await page.evaluate(async (options) => {
    globalThis.store = new Store(options);
    await store.put("users/ivy/a", "a");
  }, test.cluster.optionsOf("ivy"));

  site.isDown = true;
  const failure = await page.evaluate(() => store.usage("users/ivy/", { timeout: 1_000 }).catch(({ retryable, message }) => ({ retryable, message })));
  assert.deepEqual(failure, { retryable: true, message: `the package's "calls" script could not be loaded: nothing was sent` });
  await page.evaluate(() => {
    globalThis.watch = store.watch("users/ivy/");
    watch.subscribe(() => {
      globalThis.shown = watch.getSnapshot();
    });
    globalThis.upload = store.put("users/ivy/b", new Uint8Array(2 << 20));
  });
  await page.waitForFunction(() => globalThis.shown?.status === "loading" && shown.error?.code === "network");
  site.isDown = false;
  assert.equal(await page.evaluate(async () => (await upload).size), 2 << 20);
  assert.equal(await page.evaluate(async () => (await store.usage("users/ivy/")).objects), 2);
  await page.waitForFunction(() => shown.status === "live" && shown.objects.length === 2 && shown.error === undefined);

  await page.context().setOffline(true);
  const failed = page.waitForEvent("requestfailed", (request) => request.url().includes("urls"));
  await page.evaluate(() => {
    const options = { download: "first" };
    globalThis.link = store.signedUrl("users/ivy/a", options);
    options.download = "changed meanwhile";
  });
  await failed;
  await page.context().setOffline(false);
  assert.match(await page.evaluate(() => link), /&download=first$/);
}

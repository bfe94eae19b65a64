// Listings, pictures, usage and the connection, for one user.

import assert from "node:assert/strict";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";

import { Store } from "../../../client-wasm/js/dist/inline.js";
import { until } from "../../harness/wait.mjs";
import { bundle, require } from "./bundle.mjs";
import { photo } from "./deployment.mjs";

const picturesLoaded = (page, count) => page.waitForFunction((count) => {
  return document.images.length === count && [...document.images].every((image) => image.naturalWidth > 0);
}, count);

export const scenarios = {
  /** The manual's example. */
  async album({ page, load, admin, ann, count, screenshot }) {
    await load("hooks-page.mjs");
    await page.evaluate(() => show(h(Album, { store, folder: ann.folder })));
    await page.getByText("0 photos, 0 bytes").waitFor();
    const colours = ["teal", "tomato", "gold", "navy", "plum", "olive"];
    const files = await Promise.all(colours.map(async (name) => ({ name: `${name} #1.jpg`, mimeType: "image/jpeg", buffer: await photo(name) })));
    await page.setInputFiles("input", files);
    await picturesLoaded(page, 6);
    await page.getByText(`6 photos, ${files.reduce((sum, { buffer }) => sum + buffer.length, 0)} bytes`).waitFor();
    assert.deepEqual(await page.evaluate(() => [document.images[0].naturalWidth, document.images[0].naturalHeight]), [200, 200]);
    await screenshot("react-album");

    await page.setInputFiles("input", files.slice(0, 1));
    await page.getByText("7 photos").waitFor();
    const { objects } = await admin.listPage(ann.folder);
    await admin.deleteMany(objects.map(({ key }) => key).filter((key) => key.endsWith("teal #1.jpg")));
    await picturesLoaded(page, 5);
    await page.getByText("5 photos").waitFor();
    const sources = () => page.evaluate(() => [...document.images].map(({ srcset }) => srcset));
    const before = await sources();
    await page.evaluate(() => show(null));
    await page.evaluate(() => show(h(Album, { store, folder: ann.folder })));
    await picturesLoaded(page, 5);
    assert.deepEqual(await sources(), before);
    assert.equal(await count("signer"), 1, "for all pictures, StrictMode and a remount");
  },

  async hydration({ page, load, admin, ann, node, scope, react }) {
    const object = await admin.put(`${ann.folder}a.jpg`, await photo());
    const file = join(scope.folder, "server.cjs");
    await writeFile(file, (await bundle("server-render.mjs", { react, platform: "node" })).script);
    const used = [];
    const store = new Store({ bucket: admin.bucket, endpoints: node.url, token: () => void used.push("token"), fetch: () => used.push("fetch") });
    const html = require(file).render({ store, folder: ann.folder, object });
    assert.match(html, /<output><\/output>.*<a>Download<\/a>online/);

    await load("hooks-page.mjs");
    await page.evaluate(({ html, object }) => {
      const props = { store, folder: ann.folder, object };
      hydrate(html, h("div", null, h(Album, props), h(Download, props), h(() => useConnection(store))));
    }, { html, object });
    await picturesLoaded(page, 1);
    const response = await fetch(await page.locator("a[href]").getAttribute("href"));
    assert.match(response.headers.get("content-disposition"), /^attachment/);
    assert.deepEqual(used, []);
  },

  async sorting({ page, load, admin, ann }) {
    for (const [name, size] of [["b", 3], ["c", 1], ["a", 2], ["d/e", 2]]) {
      const { modified } = await admin.put(ann.folder + name, new Uint8Array(size));
      await until("the clock has moved on", () => Date.now() > modified.getTime());
    }
    await load("hooks-page.mjs");
    const names = async (options) => {
      await page.evaluate((options) => {
        const sort = options.sort === "backwards" ? (a, b) => b.key.localeCompare(a.key) : options.sort;
        probe(() => useListing(store, ann.folder, { ...options, sort }));
      }, options);
      await page.waitForFunction(() => now.status === "live");
      return page.evaluate(() => [...now.objects.map(({ key }) => key), ...now.prefixes].join(" ").replaceAll(ann.folder, ""));
    };
    const orders = { key: "a b c d/e", newest: "d/e a c b", oldest: "b c a d/e", largest: "b a d/e c", smallest: "c a d/e b", backwards: "d/e c b a" };
    for (const [sort, expected] of Object.entries(orders)) assert.equal(await names({ sort }), expected, sort);
    assert.equal(await names({ sort: "largest", delimiter: "/" }), "b a c d/");
  },

  async renewal({ page, load, admin, ann }) {
    const object = await admin.put(`${ann.folder}a.jpg`, await photo());
    await load("hooks-page.mjs");
    await page.evaluate((object) => show(h(Renewing, { store, folder: ann.folder, object })), object);
    await picturesLoaded(page, 1);
    const urls = () => page.evaluate(() => [document.images[0].src, document.links[0].href]);
    const before = await urls();
    await until("both URLs have changed", async () => (await urls()).every((url, at) => url !== before[at]));
    for (const url of await urls()) assert.equal((await fetch(url)).status, 200);
  },

  async errors({ page, load, count }) {
    await load("hooks-page.mjs");
    await page.evaluate(() => probe(() => [
      useListing(store, bob.folder),
      useUsage(store, bob.folder),
      usePicture(store, `${bob.folder}a.jpg`),
      usePicture(store, `${ann.folder}a.jpg`, { width: 0 }),
      usePicture(store, "elsewhere/a.jpg", { prefix: ann.folder }),
      usePicture(store, null),
    ]));
    await page.waitForFunction(() => now.slice(0, -1).every(({ error }) => error));
    const results = await page.evaluate(() => now.map(({ error, src }) => [error?.code, error?.message, src]));
    assert.deepEqual(results.map(([code]) => code), ["forbidden", "forbidden", "forbidden", "invalid", "invalid", undefined]);
    assert.match(results[3][1], /width must be/);
    assert.match(results[4][1], /outside the signer's prefix/);
    assert(results.every(([, , src]) => src === undefined));
    assert.equal(await count("signer"), 3, "one for each folder, and one for the file in the forbidden folder");
  },

  async "unwatched-usage"({ page, load, admin, ann, count }) {
    await load("hooks-page.mjs");
    await page.evaluate(() => probe(() => ({ ...useUsage(store, ann.folder, { watch: false }), ...useUploads(store) })));
    await page.waitForFunction(() => now.usage?.objects === 0);
    await page.evaluate(() => now.upload(`${ann.folder}a`, "größe"));
    await page.waitForFunction(() => now.usage.bytes === 7);
    await admin.delete(`${ann.folder}a`);
    await page.evaluate(() => now.refresh());
    await page.waitForFunction(() => now.usage.objects === 0);
    assert.deepEqual([await count("watch"), await count("usage")], [0, 3]);
  },
};

export const variants = {
  async "large-listing"({ page, load, admin, ann, note }) {
    const items = Array.from({ length: 10_000 }, (_, at) => ({ key: `${ann.folder}${at}`, body: "x".repeat((at * 7919) % 101) }));
    assert((await admin.putMany(items)).every(({ ok }) => ok));
    await load("hooks-page.mjs");
    await page.evaluate(() => probe(() => useListing(store, ann.folder, { sort: "largest" })));
    await page.waitForFunction(() => now.status === "live" && now.objects.length === 10_000);
    note(`${await page.evaluate(() => commits.length)} renders for 10,000 objects`);
    await page.evaluate(() => Object.assign(globalThis, { before: now.objects }) && undefined);
    await admin.put(`${ann.folder}largest`, "x".repeat(200));
    await page.waitForFunction(() => now.objects[0].size === 200);
    assert(await page.evaluate(() => before.every((object, at) => object === now.objects[at + 1])), "objects keep their identity and order");
  },

  async outage({ page, load, link }) {
    await load("hooks-page.mjs");
    link.disconnect();
    await page.evaluate(() => {
      const impatient = newStore({ token: ann.token, timeout: 1500 });
      probe(() => ({
        connection: useConnection(impatient),
        picture: usePicture(impatient, `${ann.folder}a.jpg`),
        usage: useUsage(impatient, ann.folder, { watch: false }),
      }));
    });
    await page.waitForFunction(() => now.connection === "offline" && now.picture.error?.retryable && now.usage.error?.retryable);
    link.reconnect();
    await page.waitForFunction(() => now.connection === "online" && now.picture.src && now.usage.usage);
    assert.deepEqual(await page.evaluate(() => [now.picture.error, now.usage.error]), [undefined, undefined]);
  },
};

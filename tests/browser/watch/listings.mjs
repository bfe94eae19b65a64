// Scenarios for `store.watch`. Each gets a fresh page and an empty bucket.

import assert from "node:assert/strict";
import { isDeepStrictEqual } from "node:util";

import { until } from "../../harness/wait.mjs";
import { PACKAGE } from "./deployment.mjs";

const range = (length) => Array.from({ length }, (_, index) => index);
const listable = (...prefixes) => ({ allow: prefixes.map((prefix) => ({ prefix, verbs: ["list"] })) });
const streamCount = (page) => page.evaluate(() => streams.length);

/** Waits until each of the page's watches is live with these prefixes and keys, or has failed with this code. */
async function shows(page, ...expected) {
  let actual;
  await until("the page shows the listing", async () => {
    actual = await page.evaluate(() => watches.map((watch) => {
      const { status, prefixes, objects, error } = watch.getSnapshot();
      return { live: [...prefixes, ...objects.map(({ key }) => key)], error: error?.code }[status] ?? `${status}: ${error}`;
    }));
    return isDeepStrictEqual(actual, expected);
  }).catch((error) => {
    assert.deepEqual(actual, expected);
    throw error;
  });
}

export const scenarios = {
  async "ten-prefixes"({ page, admin }) {
    await page.evaluate(() => {
      for (let index = 0; index < 10; index++) follow(newStore().watch(`${index}/`));
      follow(newStore({ bucket: "other" }).watch());
    });
    await shows(page, ...range(11).map(() => []));
    await admin.putMany(range(10).map((index) => ({ key: `${index}/a`, body: "" })));
    const listings = [...range(10).map((index) => [`${index}/a`]), []];
    await shows(page, ...listings);
    assert.equal(await streamCount(page), 1);
    await page.evaluate(() => dispatchEvent(new Event("online")));
    await until("the stream is reopened", async () => (await streamCount(page)) === 2);
    // Other credentials must not see the shared listing.
    await page.evaluate(() => follow(newStore({ token: undefined }).watch("0/")));
    await shows(page, ...listings, "unauthenticated");
  },

  async folders({ page }) {
    const steps = await page.evaluate(async () => {
      await store.putMany(["😀", "\uFFFD"].map((key) => ({ key, body: "" })));
      const writes = [
        () => store.put("dir/a", ""), () => store.delete("dir/a"), () => store.setMetadata("😀", { metadata: { a: "b" } }), () => store.delete("😀"),
      ];
      const seen = [];
      for await (const { changes } of store.watch("", { delimiter: "/" })) {
        seen.push(changes.map(({ type, key }) => `${type} ${key}`).join());
        if (writes.length === 0) return seen;
        await writes.shift()();
      }
    });
    assert.deepEqual(steps, ["put \uFFFD,put 😀", "prefix dir/", "prefix-gone dir/", "put 😀", "delete 😀"]);
  },

  async "token-expiry"({ page, admin, userToken }) {
    await admin.buckets.create(admin.bucket, listable(""));
    await page.evaluate(([brief, lasting]) => {
      follow(newStore({ token: brief }).watch());
      follow(newStore({
        token({ refresh }) {
          globalThis.isRefreshed ||= refresh;
          return globalThis.isRefreshed ? lasting : brief;
        },
      }).watch());
    }, [userToken(3), userToken(600)]);
    await until("the token is refreshed", () => page.evaluate(() => globalThis.isRefreshed));
    await admin.put("later", "");
    await shows(page, "unauthenticated", ["later"]);
    assert.deepEqual(await page.evaluate(() => watches[0].getSnapshot().objects), []);
  },

  async "rule-change"({ page, admin, userToken }) {
    await admin.buckets.create(admin.bucket, listable("a/", "b/"));
    await page.evaluate((token) => ["a/", "b/", "c/"].map((prefix) => follow(newStore({ token }).watch(prefix))), userToken(600));
    await shows(page, [], [], "forbidden");
    await admin.buckets.configure(admin.bucket, listable("a/"));
    await admin.putMany(["a/1", "b/1"].map((key) => ({ key, body: "" })));
    await shows(page, ["a/1"], "forbidden", "forbidden");
    assert.deepEqual(await page.evaluate(() => watches[1].getSnapshot().objects), []);
  },
};

/** These leave a node dead, so they run last. */
export const lastScenarios = {
  async "node-killed"({ page, admin, nodes }) {
    await admin.putMany(["counter", "gone", "kept"].map((key) => ({ key, body: "" })));
    await page.evaluate(() => follow(store.watch()));
    await shows(page, ["counter", "gone", "kept"]);
    const address = await page.evaluate(() => {
      globalThis.snapshots = [];
      watches[0].subscribe(() => snapshots.push(watches[0].getSnapshot()));
      return streams.at(-1);
    });
    const serving = nodes.find((node) => node.address === address);
    for (const size of range(21)) {
      if (size === 10) {
        serving.signal("SIGKILL");
        await admin.delete("gone");
      }
      await admin.put("counter", "x".repeat(size));
    }
    await shows(page, ["counter", "kept"]);
    await admin.put("counter", "x".repeat(21));
    await until("the counter converges", () => page.evaluate(() => snapshots.at(-1).objects[0].size === 21));
    const { sizes, ...seen } = await page.evaluate(() => ({
      sizes: snapshots.map(({ objects }) => objects[0].size),
      statuses: [...new Set(snapshots.map(({ status }) => status))],
      identities: new Set(snapshots.map(({ objects }) => objects.at(-1))).size,
    }));
    assert.deepEqual(sizes, sizes.toSorted((a, b) => a - b));
    assert.deepEqual(seen, { statuses: ["live", "reconnecting"], identities: 1 });
  },
};

export const endurance = {
  /** A stopped process reads nothing, and 8 MB of heads exceed the socket buffers. It must also exit by itself. */
  async "stalled-watcher"({ scope, admin, nodes, adminKey }) {
    const count = 2_800;
    const options = { bucket: admin.bucket, endpoints: nodes[0].url, endpointsOnly: true, token: adminKey };
    const watcher = scope.spawn("watcher", process.execPath, ["--input-type=module", "--eval", `
      import { Store } from "${PACKAGE}/inline.js";
      for await (const { objects } of new Store(${JSON.stringify(options)}).watch()) {
        console.log(objects.length);
        if (objects.length === ${count}) break;
      }`]);
    await until("the watcher has listed", () => watcher.stdout !== "" || watcher.status !== undefined);
    watcher.kill("SIGSTOP");
    const metadata = { padding: "x".repeat(1_900) };
    const results = await admin.putMany(range(count).map((index) => ({ key: String(index).padEnd(900, "x"), body: "", metadata })));
    assert.equal(results.find(({ ok }) => !ok), undefined);
    watcher.kill("SIGCONT");
    assert.equal(await watcher.exited, 0, watcher.stderr);
  },
};

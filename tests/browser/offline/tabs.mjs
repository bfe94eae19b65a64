// Watching tabs over HTTP/1.1, where a browser has six connections to a node.

import assert from "node:assert/strict";

import { REMOTE } from "../../harness/browsers.mjs";
import { until } from "../../harness/wait.mjs";

/** Opens tabs one after the other. Each watches a folder of its own, and is then hidden if `hide` is set. */
async function watchingTabs({ open, links: [link] }, count, { host, hide }) {
  const tabs = [];
  for (let index = 0; index < count; index++) {
    const tab = await open({ host, through: [link] });
    await tab.evaluate((prefix) => new Promise((resolve) => {
      globalThis.statuses = new Set();
      globalThis.watch = store.watch(prefix);
      watch.subscribe(() => statuses.add(watch.getSnapshot().status).has("live") && resolve());
    }), `${index}/`);
    await tab.evaluate((isHidden) => setHidden(isHidden), hide);
    tabs.push(tab);
  }
  return tabs;
}

const shows = (tab, keys) => until(
  `a tab shows ${keys}`,
  async () => await tab.evaluate(() => watch.getSnapshot().objects.map(({ key }) => key).join()) === keys.join(),
  60_000,
);

/** The last tab writes into every folder, and each tab sees only its own change, without an interruption. */
async function assertAllFollow(tabs) {
  await tabs.at(-1).evaluate((count) => Promise.all(Array.from({ length: count }, (_, at) => store.put(`${at}/a`, "", { timeout: 60_000 }))), tabs.length);
  await Promise.all(tabs.map((tab, at) => shows(tab, [`${at}/a`])));
  for (const tab of tabs) assert.deepEqual(await tab.evaluate(() => [...statuses].filter((status) => status !== "loading")), ["live"]);
}

export const scenarios = {
  async "hidden-tabs-leave-seats"(test) {
    const tabs = await watchingTabs(test, 3, { hide: true });
    const seats = (count) => until(`${count} streams are open`, () => tabs[0].evaluate(async (n) => (await navigator.locks.query()).held.length === n, count));
    await seats(2);
    await tabs[2].evaluate(() => {
      // From here on, only being shown ends the stream's pause.
      const timer = setTimeout;
      globalThis.setTimeout = (action, ms) => timer(action, ms >= 10_000 ? 1e9 : ms);
      setHidden(false);
    });
    await seats(3);
    await tabs[2].evaluate(() => setHidden(true));
    await seats(2);
    await test.direct.put("2/a", "");
    await tabs[2].evaluate(() => setHidden(false));
    await shows(tabs[2], ["2/a"]);
  },
};

export const variants = {
  "six-windows": async (test) => assertAllFollow(await watchingTabs(test, 6, { hide: false })),

  /** The page is not a secure context, so it has no Web Locks. */
  "six-hidden-tabs": async (test) => assertAllFollow(await watchingTabs(test, 6, { host: REMOTE, hide: true })),

  async "hint-names-the-tabs"(test) {
    const [first] = await watchingTabs(test, 5, { host: REMOTE, hide: false });
    await first.evaluate(async () => {
      await store.put("a", "");
      // Other options give it a stream of its own: the sixth.
      const watch = newStore({ fetch: (...request) => fetch(...request) }).watch();
      await new Promise((resolve) => watch.subscribe(() => watch.getSnapshot().status === "live" && resolve()));
    });
    // On a busy machine a timeout can pass before its request is made, and such an error has no hint.
    await until("every error names the tabs", () => first.evaluate(async () => {
      const options = { timeout: 1_000 };
      const errors = await Promise.all([store.put("a", "", options), store.get("a", options), newStore().put("a", "", options)].map(ended));
      return errors.every(({ hint }) => hint?.startsWith("Requests hang: are six tabs watching"));
    }));
    test.links[0].disconnect();
    await until("the store is offline", () => first.evaluate(() => store.connection.state === "offline"));
    assert.match((await first.evaluate(() => ended(store.head("a", { timeout: 2_000 })))).hint, /^Is a node running there/);
  },
};

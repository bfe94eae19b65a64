// A bucket with all its objects in one folder. Times and bytes are reported, not asserted.

import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Store } from "../../js/dist/inline.js";
import { openTab, reviews } from "./browser.mjs";
import { full } from "./harness.mjs";
import { consoleUrl, startNode } from "./nodes.mjs";

const [COUNT, LOADS, IDLE_MS] = full ? [100_000, 5, 60_000] : [3_000, 1, 3_000];
/** @param {number} at */
const nameAt = (at) => `file-${String(at).padStart(6, "0")}.txt`;

reviews.wanted = /./;

test(`a bucket of ${COUNT} objects`, async (t) => {
  const node = await startNode(t);
  const store = new Store({ endpoints: node.url, bucket: `large-${COUNT}` });
  for (let from = 0; from < COUNT; from += 1_000) {
    const items = Array.from({ length: 1_000 }, (_, at) => ({ key: nameAt(from + at), body: String(from + at) }));
    assert((await store.putMany(items)).every(({ ok }) => ok));
  }
  const url = await consoleUrl(t, node.url);
  const tab = await openTab(t);
  const { page } = tab;
  const devtools = await page.context().newCDPSession(page);
  await devtools.send("Network.enable");
  await page.addInitScript(() => {
    // Element Timing reports when a row near the bottom of the screen was presented.
    const tag = () => document.querySelector("#row-13 .size")?.setAttribute("elementtiming", "row");
    new MutationObserver(tag).observe(document, { subtree: true, childList: true });
    new PerformanceObserver((list) => {
      for (const { startTime } of list.getEntries()) performance.mark("painted", { startTime });
    }).observe({ type: "element" });
  });

  await tab.step("it loads completely", async () => {
    for (let load = 0; load < LOADS; load++) {
      await page.goto("about:blank");
      await devtools.send("Network.clearBrowserCache");
      await page.goto(`${url}#/files/${store.bucket}`);
      await tab.sees(/^Live$/);
      await tab.sees(`${COUNT.toLocaleString("en")} files`);
      const [first, all] = await page.evaluate(() => [
        performance.getEntriesByName("painted")[0]?.startTime,
        performance.now(),
      ]);
      t.diagnostic(`from navigation: first screen ${first?.toFixed()} ms, complete ${all?.toFixed()} ms`);
    }
  });

  await tab.step("an idle view does not poll", async () => {
    let bytes = 0;
    /** @type {string[]} */
    const requests = [];
    devtools.on("Network.dataReceived", (event) => {
      // Not encodedDataLength, which lags and would include the end of the listing.
      bytes += event.dataLength;
    });
    page.on("request", (request) => requests.push(request.url()));
    await sleep(IDLE_MS);
    t.diagnostic(`idle for ${IDLE_MS} ms: ${bytes} body bytes received, ${requests.length} requests`);
    assert.deepEqual(
      requests.filter((each) => !each.endsWith("/Topology")),
      [],
    );
  });

  await tab.step("objects are reachable by keyboard, scrolling and search", async () => {
    await tab.press("End", "Enter");
    assert.equal(await tab.field("Preview").inputValue(), String(COUNT - 1));
    await tab.file(nameAt(COUNT - 1)).waitFor();
    await tab.press("Escape");
    await tab.review("large");
    await page.getByRole("grid").evaluate((grid) => grid.scrollTo(0, grid.scrollHeight / 2));
    await tab.file(nameAt(COUNT / 2)).waitFor();
    assert((await page.getByRole("row").count()) < 50);
    await tab.field("Select all").click();
    await tab.sees(`${COUNT.toLocaleString("en")} selected`);
    await tab.press("Escape");
    await tab.field("Search names").fill("E-00123");
    await tab.sees("0 folders, 10 files");
    await tab.field("Match").selectOption("Starts with");
    await tab.sees("No matches");
    await tab.field("Search names").fill("file-0012");
    await tab.sees("0 folders, 100 files");
    await tab.field("Search names").fill("");
    await tab.sees(`${COUNT.toLocaleString("en")} files`);
  });

  await tab.step("all of them can be sorted, filtered, and shown as tiles", async () => {
    /** @param {string} name @param {() => Promise<unknown>} act @param {number} shown */
    const measure = async (name, act, shown) => {
      const start = performance.now();
      await act();
      await tab.file(nameAt(shown)).waitFor();
      t.diagnostic(`${name}: ${(performance.now() - start).toFixed()} ms`);
    };
    await measure("sorting by size", () => tab.field("Sort").selectOption("Largest first"), 10 ** (`${COUNT - 1}`.length - 1));
    await tab.field("Match").selectOption("Contains");
    await measure("filtering", () => tab.field("Search names").fill("002999."), 2_999);
    await tab.field("Search names").fill("");
    await tab.field("Sort").selectOption("Name, descending");
    await measure("switching to tiles", () => tab.click("Thumbnails"), COUNT - 1);
    await measure("going to the last tile", () => page.getByRole("grid").press("End"), 0);
    assert((await page.getByRole("gridcell").count()) < 60);
  });

  await tab.step("a selection over the archive's limit is refused before any download", async () => {
    const other = new Store({ endpoints: node.url, bucket: "archive" });
    await other.putMany(Array.from({ length: 10_001 }, (_, at) => ({ key: `many/${at}`, body: "" })));
    await page.goto(`${url}#/files/archive`);
    await tab.field("Select many").click();
    await tab.click("Download selection");
    await tab.sees("The selection has more than 10,000 files");
    assert(await tab.front.getByRole("button", { name: "Download" }).isDisabled());
  });
});

// The Quotas and Uploads views, with more users' folders than the console reads at once.

import assert from "node:assert/strict";
import { Store } from "../../js/dist/inline.js";
import { openTab } from "./browser.mjs";
import { consoleUrl, initSecrets, startNode, until } from "./nodes.mjs";
import { options } from "./options.mjs";
import { suite } from "./suites.mjs";

const FOLDERS = options.full ? 5_000 : 520;
/** @param {number} at */
const folderAt = (at) => `users/${String(at).padStart(4, "0")}/`;

suite(`usage of ${FOLDERS} folders, and unfinished uploads`, async (t) => {
  const { flag, token } = initSecrets();
  const node = await startNode(t, [flag]);
  const connection = { endpoints: node.url, bucket: "photos", token };
  const store = new Store(connection);
  const keys = [...Array.from({ length: FOLDERS }, (_, at) => `${folderAt(at)}a`), "teams/red/ann/inbox/a"];
  assert((await store.putMany(keys.map((key) => ({ key, body: "a" })))).every(({ ok }) => ok));
  await store.put(`${folderAt(510)}b`, new Uint8Array(899 << 10));
  await store.buckets.configure("photos", {
    allow: ["users/{sub}/", "teams/{team}/{sub}/inbox/", "unused/{sub}/"].map((prefix) => ({
      prefix,
      verbs: ["create"],
      quota: "1Mi",
    })),
  });
  const tab = await openTab(t);
  const { page } = tab;
  let reads = 0;
  page.on("request", (request) => {
    reads += Number(request.url().endsWith("Usage/Get"));
  });
  /** @param {RegExp} name */
  const row = (name) => page.getByRole("row", { name }).waitFor();
  /** @param {string} prefix */
  const find = async (prefix) => {
    await tab.field("Prefix").fill(prefix);
    await tab.click("Find");
  };

  await tab.step("the first folders are read, and more on demand", async () => {
    await page.goto(`${await consoleUrl(t, node.url)}#/quotas/photos`);
    await tab.field("Access key or JWT").fill(token);
    await tab.press("Enter");
    await tab.sees("The 200 fullest of the first 502 prefixes");
    const firstReads = reads;
    assert(firstReads >= 502, `${firstReads} counters were read`);
    await tab.click("Check 500 more");
    await row(/users\/0510\/.*900 KiB of 1 MiB/);
    // Not exact, because a slow request is hedged.
    assert(reads - firstReads < Math.min(FOLDERS, 1_000), "the first folders were read again");
  });

  await tab.step("a search finds any folder, also below several placeholders", async () => {
    await find("teams/red/a");
    await row(/teams\/red\/ann\/inbox\/.*1 KiB of 1 MiB/);
    await find("nothing/");
    await tab.sees("No quota under this prefix");
    await find("users/051");
    await row(/users\/0519\//);
    await tab.review("quotas-search");
    await store.put(`${folderAt(519)}b`, new Uint8Array(2 << 10));
    await tab.click("Refresh");
    await row(/users\/0519\/.*3 KiB of 1 MiB/);
  });

  await tab.step("an unfinished upload is listed, counted and aborted", async () => {
    let isSent = false;
    const interrupted = new Store({
      ...connection,
      fetch(url, init) {
        isSent ||= String(url).endsWith("/Complete");
        return isSent ? new Promise(() => undefined) : fetch(url, init);
      },
    });
    const put = assert.rejects(interrupted.put("videos/holiday.webm", new Uint8Array(3 << 20)));
    await until(() => isSent);
    await Promise.all([interrupted.close(), put]);
    await until(async () => (await store.usage()).uploadBytes > 0);
    await tab.click("Refresh");
    await page.locator(".stat", { hasText: /Unfinished uploads\s*3 MiB/ }).waitFor();
    await tab.click("Uploads", "link");
    await row(/videos\/holiday\.webm.*Chunked.*3 MiB/);
    await tab.review("unfinished-uploads");
    await tab.click("Abort videos/holiday.webm");
    await tab.review("abort-upload");
    await tab.confirm("Abort upload");
    await tab.sees("No unfinished uploads");
    await until(async () => (await store.usage()).uploadBytes === 0);
  });
});
